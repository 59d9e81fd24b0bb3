//! Parses JSON and prints it as `catalog/values/json_format.py` does, which also reports the errors.

use std::borrow::Cow;

use crate::values::float_text::format_double;
use crate::values::is_utf8;
use crate::values::text::{parse, split_while};

/// Python normalizes a longer document on a thread. It may also have a key that is too long.
pub const MAX_BYTES: usize = 65_535;
const MAX_DEPTH: usize = 100;
pub const TAG_UNIT: &[u8] = b"\r\t\r";

/// Returns the stored form of a valid document without type tags.
pub fn normalize(mut text: &[u8]) -> Option<Vec<u8>> {
    if text.len() > MAX_BYTES || !is_utf8(text) {
        return None;
    }
    let mut out = Vec::with_capacity(text.len() + text.len() / 4);
    copy_value(&mut text, &mut out, 0)?;
    skip_space(&mut text).is_empty().then_some(out)
}

pub fn format_number(number: f64) -> Option<String> {
    let text = format_double(Some(number).filter(|number| number.is_finite())?)?;
    Some(if text.contains(['.', 'e']) { text } else { text + ".0" })
}

/// Appends a text as a JSON string.
pub fn quote(text: &[u8], out: &mut Vec<u8>) -> Option<()> {
    serde_json::to_writer(out, str::from_utf8(text).ok()?).ok()
}

/// Skips white space up to a type tag, and returns the rest.
fn skip_space<'a>(text: &mut &'a [u8]) -> &'a [u8] {
    while let [b' ' | b'\t' | b'\n' | b'\r', rest @ ..] = *text
        && !text.starts_with(TAG_UNIT)
    {
        *text = rest;
    }
    text
}

fn try_skip(text: &mut &[u8], byte: u8) -> bool {
    skip_space(text).strip_prefix(&[byte]).inspect(|rest| *text = rest).is_some()
}

fn copy_value(text: &mut &[u8], out: &mut Vec<u8>, depth: usize) -> Option<()> {
    match skip_space(text).first()? {
        b'[' if depth < MAX_DEPTH => copy_array(text, out, depth + 1),
        b'{' if depth < MAX_DEPTH => copy_object(text, out, depth + 1),
        b'"' => quote(&read_string(text)?, out),
        _ => {
            let token;
            (token, *text) = split_while(text, |byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte));
            let is_word = matches!(token, b"true" | b"false" | b"null");
            if is_word || !serde_json::from_slice::<serde_json::Number>(token).ok()?.is_f64() {
                out.extend_from_slice(token);
            } else {
                // The parser of the standard library rounds correctly.
                out.extend(format_number(parse(token).filter(|_| token != b"-0")?)?.bytes());
            }
            Some(())
        }
    }
}

fn copy_array(text: &mut &[u8], out: &mut Vec<u8>, depth: usize) -> Option<()> {
    out.push(*text.split_off_first()?);
    let start = out.len();
    while !try_skip(text, b']') {
        if out.len() > start {
            out.extend(try_skip(text, b',').then_some(b", ")?);
        }
        copy_value(text, out, depth)?;
    }
    out.push(b']');
    Some(())
}

/// Copies an object with its keys in order. Of several equal keys, the last counts.
fn copy_object(text: &mut &[u8], out: &mut Vec<u8>, depth: usize) -> Option<()> {
    out.push(*text.split_off_first()?);
    let (mut members, mut values) = (Vec::new(), Vec::new());
    while !try_skip(text, b'}') {
        (members.is_empty() || try_skip(text, b',')).then_some(())?;
        let (key, start) = (read_string(text).filter(|_| try_skip(text, b':'))?, values.len());
        copy_value(text, &mut values, depth)?;
        members.push((key, start..values.len()));
    }
    members.reverse();
    members.sort_by(|(one, _), (other, _)| (one.len(), one).cmp(&(other.len(), other)));
    members.dedup_by(|later, earlier| later.0 == earlier.0);
    for (number, (key, value)) in members.into_iter().enumerate() {
        out.extend(if number > 0 { ", " } else { "" }.bytes());
        quote(&key, out)?;
        out.extend(b": ");
        out.extend_from_slice(&values[value]);
    }
    out.push(b'}');
    Some(())
}

fn read_string<'a>(text: &mut &'a [u8]) -> Option<Cow<'a, [u8]>> {
    let (plain, rest) =
        split_while(skip_space(text).strip_prefix(b"\"")?, |byte| !matches!(byte, ..0x20 | b'"' | b'\\'));
    if let [b'"', after @ ..] = rest {
        *text = after;
        return Some(plain.into());
    }
    let mut strings = serde_json::Deserializer::from_slice(text).into_iter::<String>();
    let value = strings.next()?.ok()?;
    *text = &text[strings.byte_offset()..];
    Some(value.into_bytes().into())
}
