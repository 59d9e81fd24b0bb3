//! Rewrites the names in double quotes of ANSI_QUOTES, so that the scanners and the tokenizer read one dialect.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use std::borrow::Cow;

use super::literals::{measure_comment, split_string};

/// Replaces the double quotes around names with backticks. From a quote without an end on, the text stays as it is.
pub fn to_backticks(sql: &[u8], has_backslash_escapes: bool) -> Cow<'_, [u8]> {
    if memchr::memchr(b'"', sql).is_none() {
        return sql.into();
    }
    let (mut out, mut rest) = (Vec::with_capacity(sql.len()), sql);
    while let Some(after) = copy_token(rest, has_backslash_escapes, &mut out) {
        rest = after;
    }
    out.extend_from_slice(rest);
    out.into()
}

/// Appends the start of `text` to `out`, and returns the rest.
fn copy_token<'a>(text: &'a [u8], has_backslash_escapes: bool, out: &mut Vec<u8>) -> Option<&'a [u8]> {
    let length = match text.split_first()? {
        (b'"', rest) => return copy_name(rest, out),
        (b'\'', _) if has_backslash_escapes => text.len().checked_sub(split_string(text)?.1.len())?,
        // A doubled quote reads as two tokens, which are copied all the same.
        (&quote @ (b'\'' | b'`'), rest) => memchr::memchr(quote, rest)?.checked_add(2)?,
        (b'/', [b'*', next, ..]) if !matches!(next, b'!' | b'+') => measure_comment(text)?,
        (b'-' | b'#', _) => measure_comment(text).unwrap_or(1),
        (_, rest) => rest.iter().position(|byte| b"\"'`/-#".contains(byte)).unwrap_or(rest.len()).checked_add(1)?,
    };
    let (token, rest) = text.split_at_checked(length)?;
    out.extend_from_slice(token);
    Some(rest)
}

/// Appends the name whose opening quote precedes `text`, and returns the text after its closing quote.
fn copy_name<'a>(text: &'a [u8], out: &mut Vec<u8>) -> Option<&'a [u8]> {
    let (start, mut rest) = (out.len(), text);
    out.push(b'`');
    loop {
        rest = match rest {
            [b'"', b'"', after @ ..] => {
                out.push(b'"');
                after
            }
            [b'"', after @ ..] => {
                // Adjacent names must not merge into one with a doubled backtick.
                out.extend_from_slice(if after.starts_with(b"`") { b"` " } else { b"`" });
                if start.checked_sub(1).and_then(|at| out.get(at)) == Some(&b'`') {
                    out.insert(start, b' ');
                }
                return Some(after);
            }
            [byte, after @ ..] => {
                out.extend(std::iter::repeat_n(*byte, if *byte == b'`' { 2 } else { 1 }));
                after
            }
            [] => {
                out.truncate(start);
                return None;
            }
        };
    }
}
