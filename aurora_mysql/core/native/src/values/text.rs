//! Measures, splits and parses UTF-8 text that is held as bytes.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

fn starts_char(byte: u8) -> bool {
    byte & 0xc0 != 0x80
}

pub fn count_chars(text: &[u8]) -> usize {
    text.iter().filter(|&&byte| starts_char(byte)).count()
}

/// Returns the position of the byte that follows `count` characters.
pub fn find_offset(text: &[u8], count: usize) -> usize {
    text.iter().enumerate().filter(|&(_, &byte)| starts_char(byte)).nth(count).map_or(text.len(), |(at, _)| at)
}

pub fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

#[inline]
pub fn count_while(text: &[u8], test: fn(&u8) -> bool) -> usize {
    text.iter().position(|byte| !test(byte)).unwrap_or(text.len())
}

#[inline]
pub fn split_while(text: &[u8], test: fn(&u8) -> bool) -> (&[u8], &[u8]) {
    text.split_at(count_while(text, test))
}
