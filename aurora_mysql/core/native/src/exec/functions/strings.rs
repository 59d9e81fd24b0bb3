//! String functions, on UTF-8 text unless they say otherwise. Positions count characters from 1.

use ring::digest::{SHA256, digest};
use serde::Deserialize;

use super::{Environment, like};
use crate::values::Value;
use crate::values::Value::{Bytes, Int, Null, Text};
use crate::values::text::{count_chars, find_offset};

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Function {
    Concat,
    /// Skips NULL arguments after the separator.
    ConcatWs,
    /// The number of bytes of any string.
    Length,
    CharLength,
    /// These two convert only ASCII.
    Lower,
    Upper,
    Left,
    Right,
    Substring,
    SubstringIndex,
    Reverse,
    Repeat,
    Replace,
    /// Removes the second argument from the start, and from the end.
    Trim {
        leading: bool,
        trailing: bool,
    },
    Lpad,
    Rpad,
    /// These three ignore the case of letters if their flag is set, and then accept only ASCII.
    Like(bool),
    Locate(bool),
    FindInSet(bool),
    LikeBytes,
    LikeEscape,
    LikePrefix,
    /// These four take or return bytes.
    Sha2,
    Ascii,
    Hex,
    Unhex,
    /// Returns a text unless it has more bytes than the second argument.
    LimitLength,
}

/// Returns a count, or 0 for a negative one.
fn clamp(count: i128) -> usize {
    count.clamp(0, u32::MAX.into()) as usize
}

fn write_hex(data: &[u8], digits: &[u8; 16]) -> Vec<u8> {
    data.iter().flat_map(|byte| [byte >> 4, byte & 15]).map(|digit| digits[usize::from(digit)]).collect()
}

fn as_str(text: &[u8]) -> Option<&str> {
    str::from_utf8(text).ok()
}

pub fn call<'a>(function: Function, arguments: &[Value<'a>], environment: &Environment<'a>) -> Option<Value<'a>> {
    use Function::*;
    let int = |number: usize| Int(number as i128);
    let fits = |bytes: usize, times: usize| bytes.saturating_mul(times) <= environment.max_string_bytes;
    Some(match (function, arguments) {
        (Concat, _) => concatenate(arguments, b"", environment)?,
        (Length, &[Text(data) | Bytes(data)]) => int(data.len()),
        (CharLength, &[Text(text)]) => int(count_chars(text)),
        (Lower, &[Text(text)]) if text.is_ascii() => environment.make_text(text.to_ascii_lowercase())?,
        (Upper, &[Text(text)]) if text.is_ascii() => environment.make_text(text.to_ascii_uppercase())?,
        (Left, &[Text(text), Int(count)]) => Text(&text[..find_offset(text, clamp(count))]),
        (Right, &[Text(text), Int(count)]) => {
            Text(&text[find_offset(text, count_chars(text).saturating_sub(clamp(count)))..])
        }
        (Substring, &[Text(text), Int(start)]) => Text(take_from(text, start)),
        (Substring, &[Text(text), Int(start), Int(count)]) => {
            call(Left, &[Text(take_from(text, start)), Int(count)], environment)?
        }
        (SubstringIndex, &[Text(text), Text(delimiter), Int(count)]) => {
            Text(cut_at_delimiter(as_str(text)?, as_str(delimiter)?, count).as_bytes())
        }
        (Reverse, &[Text(text)]) => environment.make_text(as_str(text)?.chars().rev().collect::<String>())?,
        (Repeat, &[Text(text), Int(count)]) if fits(text.len(), clamp(count)) => {
            environment.make_text(text.repeat(clamp(count)))?
        }
        (Replace, &[text, Text([]), _]) | (Trim { .. }, &[text, Text([])]) => text,
        (Replace, &[Text(text), Text(old), Text(new)]) => {
            let (text, old, new) = (as_str(text)?, as_str(old)?, as_str(new)?);
            environment.make_text(fits(new.len(), text.matches(old).count()).then(|| text.replace(old, new))?)?
        }
        (Trim { leading, trailing }, &[Text(text), Text(removed)]) => {
            let (text, removed) = (as_str(text)?, as_str(removed)?);
            let text = if leading { text.trim_start_matches(removed) } else { text };
            Text(if trailing { text.trim_end_matches(removed) } else { text }.as_bytes())
        }
        (Lpad | Rpad, &[_, Int(..0), _]) => Null,
        (Lpad | Rpad, &[Text(text), Int(length), Text(padding @ [_, ..])]) if fits(4, clamp(length)) => {
            let (kept, missing) =
                (&text[..find_offset(text, clamp(length))], clamp(length).saturating_sub(count_chars(text)));
            let filler: String = as_str(padding)?.chars().cycle().take(missing).collect();
            let parts = if matches!(function, Lpad) { [filler.as_bytes(), kept] } else { [kept, filler.as_bytes()] };
            environment.make_text(parts.concat())?
        }
        (Like(folds), &[Text(text), Text(pattern)]) => Int(like::match_text(text, pattern, folds)?.into()),
        (LikeBytes, &[Text(data) | Value::Bytes(data), Text(pattern) | Value::Bytes(pattern)]) => {
            Int(like::match_bytes(data, pattern)?.into())
        }
        (LikeEscape, &[Text(pattern), Text(&[escape])]) => {
            environment.make_text(like::change_escape(pattern, escape)?)?
        }
        (LikePrefix, &[Text(pattern) | Value::Bytes(pattern)]) => environment.make_text(like::read_prefix(pattern))?,
        (Locate(folds), &[Text(needle @ [_, ..]), Text(text), Int(start)]) => {
            let (needle, text) = (fold(needle, folds)?, fold(text, folds)?);
            let offset = find_offset(text.as_bytes(), clamp(start - 1));
            let found = text.get(offset..)?.find(&needle).filter(|_| start > 0);
            int(found.map_or(0, |at| 1 + count_chars(&text.as_bytes()[..offset + at])))
        }
        (FindInSet(folds), &[Text(member), Text(set)]) if !member.ends_with(b" ") && !set.contains(&b' ') => {
            let (member, set) = (fold(member, folds)?, fold(set, folds)?);
            int(set.split(',').position(|other| other == member && !set.is_empty()).map_or(0, |at| at + 1))
        }
        (Ascii, &[Bytes(data)]) => Int(data.first().copied().unwrap_or(0).into()),
        (Hex, &[Bytes(data)]) => environment.make_text(write_hex(data, b"0123456789ABCDEF"))?,
        (Sha2, &[Bytes(data), Int(0 | 256)]) => {
            environment.make_text(write_hex(digest(&SHA256, data).as_ref(), b"0123456789abcdef"))?
        }
        (Unhex, &[Text(digits)]) if digits.len().is_multiple_of(2) => {
            let read = |digit: u8| char::from(digit).to_digit(16);
            let bytes = digits.as_chunks().0.iter().map(|&[high, low]| Some((read(high)? * 16 + read(low)?) as u8));
            Bytes(environment.arena.alloc_slice_copy(&bytes.collect::<Option<Vec<_>>>()?))
        }
        (LimitLength, &[Text(text), Int(max_bytes)]) if text.len() as i128 <= max_bytes => Text(text),
        _ => return None,
    })
}

/// Computes CONCAT_WS.
pub fn join<'a>(arguments: &[Value<'a>], environment: &Environment<'a>) -> Option<Value<'a>> {
    if let [Text(separator), parts @ ..] = arguments { concatenate(parts, separator, environment) } else { Some(Null) }
}

fn concatenate<'a>(values: &[Value], separator: &[u8], environment: &Environment<'a>) -> Option<Value<'a>> {
    let read = |value: &Value<'_>| if let Text(text) = *value { Some(text.to_vec()) } else { None };
    let size_bytes: usize = values.iter().map(|value| value.count_bytes() + separator.len()).sum();
    if size_bytes > environment.max_string_bytes {
        return None;
    }
    environment.make_text(values.iter().filter_map(read).collect::<Vec<_>>().join(separator))
}

/// Returns the characters from `start`, which counts from the end if it is negative.
fn take_from(text: &[u8], start: i128) -> &[u8] {
    let first = if start > 0 { start - 1 } else { count_chars(text) as i128 + start };
    if first < 0 { b"" } else { &text[find_offset(text, clamp(first))..] }
}

fn cut_at_delimiter<'a>(text: &'a str, delimiter: &str, count: i128) -> &'a str {
    if count == 0 || delimiter.is_empty() {
        return "";
    }
    // As in MySQL, overlapping delimiters are found from the start, whatever the direction.
    let found: Vec<usize> = text.match_indices(delimiter).map(|(at, _)| at).collect();
    if count > 0 {
        found.get(clamp(count - 1)).map_or(text, |&end| &text[..end])
    } else {
        found.len().checked_sub(clamp(-count)).map_or(text, |at| &text[found[at] + delimiter.len()..])
    }
}

fn fold(text: &[u8], folds_case: bool) -> Option<String> {
    let text = as_str(text)?;
    if folds_case { text.is_ascii().then(|| text.to_ascii_lowercase()) } else { Some(text.to_owned()) }
}
