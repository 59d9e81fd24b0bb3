//! Finds the literals of a statement without tokenizing it, so that the remaining text can identify a cached plan.
//!
//! The scan knows nothing about comments or quoted names. The planner therefore caches a text only after the full
//! tokenizer has found the same literals in it.

use std::ops::Range;

const MAX_INTEGER_DIGITS: usize = 18;
const MAX_FRACTION_DIGITS: usize = 10;

#[derive(Debug, PartialEq)]
pub enum Literal {
    Integer(i64),
    Decimal {
        integer_digits: usize,
    },
    /// A string in single quotes. Its only escapes are those that mean the same to LIKE.
    String,
}

/// Returns the literals and their byte ranges, or `None` if a number has a leading zero, which a heading may show.
pub fn find_literals(sql: &[u8]) -> Option<Vec<(Literal, Range<usize>)>> {
    let (mut found, mut at) = (Vec::new(), 0);
    while let Some(distance) = sql[at..].iter().position(|&byte| byte == b'\'' || byte.is_ascii_digit()) {
        at += distance;
        let rest = &sql[at..];
        let literal = match sql[..at].last() {
            Some(before) if continues_name(before) || b"@`'".contains(before) => None,
            _ if rest[0] == b'\'' => read_string(rest),
            _ => read_number(rest),
        };
        match literal {
            Some(_) if matches!(rest, [b'0', b'0'..=b'9', ..]) => return None,
            Some((literal, length)) => {
                found.push((literal, at..at + length));
                at += length;
            }
            None => at += 1,
        }
    }
    Some(found)
}

fn continues_name(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"_$.".contains(byte)
}

fn read_string(text: &[u8]) -> Option<(Literal, usize)> {
    let mut at = 1;
    loop {
        at += text[at..].iter().position(|&byte| byte == b'\'' || byte == b'\\')?;
        match (text[at], text.get(at + 1)) {
            (b'\\', Some(escaped)) if b"0bnrtZ'\"\\".contains(escaped) => at += 2,
            (b'\\', _) | (_, Some(b'\'')) => return None,
            _ => return Some((Literal::String, at + 1)),
        }
    }
}

fn read_number(text: &[u8]) -> Option<(Literal, usize)> {
    let count_digits = |text: &[u8], max| text.iter().take(max).take_while(|byte| byte.is_ascii_digit()).count();
    let integer_digits = count_digits(text, MAX_INTEGER_DIGITS);
    let (integer, rest) = text.split_at(integer_digits);
    let (literal, length) = match rest.strip_prefix(b".").map_or(0, |rest| count_digits(rest, MAX_FRACTION_DIGITS)) {
        0 => (Literal::Integer(integer.iter().fold(0, |n, digit| 10 * n + i64::from(digit - b'0'))), integer_digits),
        fraction_digits => (Literal::Decimal { integer_digits }, integer_digits + 1 + fraction_digits),
    };
    (!text.get(length).is_some_and(continues_name)).then_some((literal, length))
}
