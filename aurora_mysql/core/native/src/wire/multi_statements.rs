//! Takes the first statement off a COM_QUERY with several, so that each can run like a command of its own.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use super::literals::{is_end, measure_comment, skip_comments, split_string};
use super::packet::HEADER_BYTES;
use super::protocol::COM_QUERY;
use crate::values::text::split_while;

/// No statement that begins with one of these words has a semicolon in its body, as CREATE PROCEDURE may.
const SIMPLE_STATEMENTS: [&str; 15] = [
    "SELECT",
    "INSERT",
    "UPDATE",
    "DELETE",
    "REPLACE",
    "SET",
    "CALL",
    "BEGIN",
    "START",
    "COMMIT",
    "ROLLBACK",
    "SAVEPOINT",
    "RELEASE",
    "WITH",
    "DO",
];

/// Positions in a command: the end of its first statement, and the start of the next.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Split {
    pub end: usize,
    pub next: usize,
}

/// The flags of the sql_mode that decide where a quoted text ends.
#[derive(Clone, Copy)]
pub struct Quoting {
    pub has_backslash_escapes: bool,
    pub has_ansi_quotes: bool,
}

/// Returns `None` for a command with one statement, and if only the parser can tell where the first one ends.
pub fn split_command(command: &[u8], quoting: Quoting) -> Option<Split> {
    let sql = command.strip_prefix(&[COM_QUERY]).filter(|sql| memchr::memchr(b';', sql).is_some())?;
    let (word, mut rest) = split_while(skip_comments(sql).trim_ascii_start(), u8::is_ascii_alphabetic);
    SIMPLE_STATEMENTS.iter().find(|one| word.eq_ignore_ascii_case(one.as_bytes()))?;
    while !rest.starts_with(b";") {
        rest = skip_token(rest, quoting)?;
    }
    let next = rest.get(1..)?.trim_ascii_start();
    // Some clients send the terminating NUL of a C string.
    let code = next.get(..next.iter().rposition(|&byte| byte != 0)?.checked_add(1)?)?;
    let (end, next) = (command.len().checked_sub(rest.len())?, command.len().checked_sub(next.len())?);
    (!is_end(code)).then_some(Split { end, next })
}

fn skip_token(text: &[u8], quoting: Quoting) -> Option<&[u8]> {
    let has_escapes = |quote| quoting.has_backslash_escapes && (quote == b'\'' || !quoting.has_ansi_quotes);
    let length = match text {
        [quote @ (b'\'' | b'"'), ..] if has_escapes(*quote) => return Some(split_string(text)?.1),
        [quote @ (b'\'' | b'"' | b'`'), rest @ ..] => memchr::memchr(*quote, rest)?.checked_add(2)?,
        [b'/', b'*', b'!' | b'+', rest @ ..] => {
            // Such a comment holds code, in which these could hide its end.
            let inner = rest.get(..memchr::memmem::find(rest, b"*/")?)?;
            inner.len().checked_add(5).filter(|_| !inner.iter().any(|byte| b"'\"`#;-/".contains(byte)))?
        }
        [b'/', b'*', ..] => measure_comment(text)?,
        [b'-', b'-', 0x7f..=0xff, ..] | [b'\\', ..] | [] => return None,
        [b'-' | b'#', ..] => measure_comment(text).unwrap_or(1),
        [_, rest @ ..] => rest.iter().position(|byte| b"'\"`/-#;\\".contains(byte))?.checked_add(1)?,
    };
    text.get(length..)
}

/// Numbers the packets of a response from `sequence` on, and returns the number after them.
pub fn renumber_packets(mut packets: &mut [u8], mut sequence: u8) -> u8 {
    while let Some(([low, middle, high, number], rest)) = packets.split_first_chunk_mut::<HEADER_BYTES>() {
        (*number, sequence) = (sequence, sequence.wrapping_add(1));
        packets = rest.get_mut(u32::from_le_bytes([*low, *middle, *high, 0]) as usize..).unwrap_or_default();
    }
    sequence
}
