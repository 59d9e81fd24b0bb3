//! Decodes the strings that a collation weighs.
//!
//! They are UTF-8, except that a string from Python may have lone surrogates, which stand for a client's invalid bytes.
//! A surrogate has three bytes like its neighbours in Unicode. Any other invalid byte counts as U+FFFD.

use std::borrow::Cow;

/// Splits a string into runs of characters, each with the surrogate that follows it, if any.
pub fn split_at_surrogates(mut text: &[u8]) -> impl Iterator<Item = (Cow<'_, str>, Option<u32>)> {
    std::iter::from_fn(move || {
        if text.is_empty() {
            return None;
        }
        let find = |at: usize| match text[at..] {
            [_, middle @ 0xa0..=0xbf, low @ 0x80..=0xbf, ..] => {
                Some((at, 0xd000 | u32::from(middle & 0x3f) << 6 | u32::from(low & 0x3f)))
            }
            _ => None,
        };
        let found = memchr::memchr_iter(0xed, text).find_map(find);
        let run = &text[..found.map_or(text.len(), |(at, _)| at)];
        text = found.map_or(&[], |(at, _)| &text[at + 3..]);
        Some((String::from_utf8_lossy(run), found.map(|(_, code)| code)))
    })
}

/// Calls `visit` with each code point of a string.
pub fn visit_code_points(text: &[u8], mut visit: impl FnMut(u32)) {
    for (run, surrogate) in split_at_surrogates(text) {
        run.chars().map(u32::from).chain(surrogate).for_each(&mut visit);
    }
}

/// Appends a character or a surrogate.
pub fn append_code_point(out: &mut Vec<u8>, code: u32) {
    match char::from_u32(code) {
        Some(character) => out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
        None => out.extend([0xed, 0x80 | (code >> 6 & 0x3f) as u8, 0x80 | (code & 0x3f) as u8]),
    }
}
