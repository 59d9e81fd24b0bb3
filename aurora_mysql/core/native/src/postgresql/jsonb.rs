//! Converts the documents that PostgreSQL and MySQL spell alike. `postgresql/rows/storage.py` handles the others.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use serde_json::Value as Json;

const MAX_DEPTH: usize = 90;
/// A double keeps this many digits.
const MAX_DECIMAL_CHARS: usize = 16;
const MAX_INTEGER_CHARS: usize = 18;

pub fn is_valid(text: &[u8]) -> bool {
    serde_json::from_slice::<Json>(text).is_ok()
}

/// Returns the stored form of a client's document.
pub fn normalize(text: &[u8]) -> Option<Vec<u8>> {
    let survives = |token: &str| match token.parse::<f64>() {
        _ if is_special_number(token.as_bytes()) => false,
        Ok(number) if token.contains('.') => token.len() <= MAX_DECIMAL_CHARS && format!("{number:?}") == token,
        _ => token.len() <= MAX_INTEGER_CHARS,
    };
    let mut out = Vec::with_capacity(text.len().saturating_add(16));
    append_document(&mut out, &serde_json::from_slice(text).ok()?, 0)?;
    (!has_nul(text) && list_numbers(text).all(|token| str::from_utf8(token).is_ok_and(survives))).then_some(out)
}

/// Appends a stored document without its type tags, which are the only raw control characters in it.
pub fn append_text(out: &mut Vec<u8>, stored: &[u8]) -> Option<()> {
    let is_alike = !has_nul(stored) && !list_numbers(stored).any(is_special_number);
    is_alike.then(|| out.extend(stored.iter().filter(|byte| !b"\r\t".contains(byte))))
}

fn has_nul(text: &[u8]) -> bool {
    text.contains(&b'\\') && text.windows(6).any(|part| part == b"\\u0000")
}

/// PostgreSQL has neither exponents nor a negative zero.
fn is_special_number(token: &[u8]) -> bool {
    token.iter().any(|byte| b"eE".contains(byte))
        || (token.starts_with(b"-") && token.iter().all(|byte| b"-0.".contains(byte)))
}

fn list_numbers(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let is_outside_number = move |byte: &u8| {
        is_quoted ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_quoted || !matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E')
    };
    text.split(is_outside_number).filter(|token| matches!(token, [b'0'..=b'9' | b'-', ..]))
}

fn append_document(out: &mut Vec<u8>, document: &Json, depth: usize) -> Option<()> {
    let (brackets, children): (_, Vec<_>) = match document {
        _ if depth > MAX_DEPTH => return None,
        Json::Array(elements) => (b"[]", elements.iter().map(|element| (None, element)).collect()),
        Json::Object(members) => {
            let mut members: Vec<_> = members.iter().map(|(key, value)| (Some(key), value)).collect();
            members.sort_by_key(|(key, _)| key.map(|key| (key.len(), key)));
            (b"{}", members)
        }
        Json::Number(number) if number.is_f64() => {
            return number.as_f64().map(|number| out.extend(format!("{number:?}").bytes()));
        }
        scalar => return serde_json::to_writer(out, scalar).ok(),
    };
    out.push(brackets[0]);
    for (number, (key, value)) in children.into_iter().enumerate() {
        out.extend(if number > 0 { ", " } else { "" }.bytes());
        if let Some(key) = key {
            serde_json::to_writer(&mut *out, key).ok()?;
            out.extend(b": ");
        }
        append_document(out, value, depth.checked_add(1)?)?;
    }
    out.push(brackets[1]);
    Some(())
}
