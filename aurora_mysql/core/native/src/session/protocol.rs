//! Parses the commands that the core runs, and encodes the packets that end a response.
//!
//! The parsers return `None` for anything unusual or malformed. Python then handles the packet.

use std::borrow::Cow;

use crate::context::Written;
use crate::literals::{Literal, find_literals};
use crate::packet::HEADER_BYTES;
use crate::value::Value;

pub const COM_QUERY: u8 = 0x03;
pub const COM_PING: u8 = 0x0e;
pub const COM_STMT_EXECUTE: u8 = 0x17;

pub const STATUS_IN_TRANSACTION: u16 = 1;
pub const STATUS_AUTOCOMMIT: u16 = 2;
pub const STATUS_NO_BACKSLASH_ESCAPES: u16 = 512;
pub const STATUS_READ_ONLY: u16 = 8192;

/// A larger or a negative parameter changes the statement's plan.
const INTEGER_PARAMETERS: std::ops::Range<i128> = 0..1_000_000_000_000_000_000;

#[derive(Debug, PartialEq)]
pub enum Frame<'a> {
    Command(&'a [u8]),
    Incomplete,
    Unusual,
}

pub fn read_frame(input: &[u8], max_bytes: usize) -> Frame<'_> {
    let Some((&[low, middle, high, sequence], rest)) = input.split_first_chunk() else { return Frame::Incomplete };
    let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
    if sequence != 0 || length > max_bytes {
        return Frame::Unusual;
    }
    rest.get(..length).map_or(Frame::Incomplete, Frame::Command)
}

/// A statement's text, split into its key in the statement cache and its literals.
pub struct Query<'a> {
    pub key: Vec<u8>,
    pub has_escapes: bool,
    literals: Vec<(Literal, Cow<'a, [u8]>)>,
}

impl<'a> Query<'a> {
    pub fn parse(sql: &'a [u8], short_decimal_digits: usize) -> Option<Self> {
        std::str::from_utf8(sql).ok()?;
        let has_escapes = sql.contains(&b'\\');
        let (mut key, mut literals, mut end) = (Vec::with_capacity(sql.len()), Vec::new(), 0);
        for (literal, span) in find_literals(sql)? {
            let text = &sql[span.clone()];
            // The marks never occur in UTF-8.
            let (mark, text) = match literal {
                Literal::Integer(_) => (0xff, text.into()),
                Literal::Decimal { integer_digits } if integer_digits <= short_decimal_digits => (0xfe, text.into()),
                Literal::Decimal { .. } => (0xfd, text.into()),
                Literal::String if has_escapes => (0xfc, unescape(&text[1..text.len() - 1]).into()),
                Literal::String => (0xfc, text[1..text.len() - 1].into()),
            };
            key.extend_from_slice(&sql[end..span.start]);
            key.push(mark);
            literals.push((literal, text));
            end = span.end;
        }
        key.extend_from_slice(&sql[end..]);
        Some(Self { key, has_escapes, literals })
    }

    pub fn values(&self) -> Vec<Value<'_>> {
        let values = self.literals.iter().map(|(literal, text)| match *literal {
            Literal::Integer(number) => Value::Int(number.into()),
            Literal::Decimal { .. } => Value::Decimal(text),
            Literal::String => Value::Text(text),
        });
        values.collect()
    }
}

fn unescape(text: &[u8]) -> Vec<u8> {
    let mut bytes = text.iter().copied();
    let next = || match bytes.next()? {
        b'\\' => Some(match bytes.next()? {
            b'0' => 0,
            b'b' => 0x08,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'Z' => 0x1a,
            other => other,
        }),
        other => Some(other),
    };
    std::iter::from_fn(next).collect()
}

/// Reads the parameters of COM_STMT_EXECUTE from the bytes after the statement id.
///
/// `types` has two bytes per parameter, as the client last sent them, and only integer and text types.
pub fn read_parameters<'a>(body: &'a [u8], types: &[u8]) -> Option<Vec<Value<'a>>> {
    let mut rest = body.strip_prefix(&[0, 1, 0, 0, 0])?; // No cursor, and one iteration.
    let (pairs, _) = types.as_chunks();
    if !pairs.is_empty() {
        let has_nulls = rest.split_off(..pairs.len().div_ceil(8))?.iter().any(|&bits| bits != 0);
        rest = match rest {
            [0, values @ ..] if !has_nulls => values,
            [1, typed @ ..] if !has_nulls => typed.strip_prefix(types)?,
            _ => return None,
        };
    }
    let values = pairs.iter().map(|&[code, flags]| read_parameter(&mut rest, code, flags & 0x80 != 0));
    let values = values.collect::<Option<_>>()?;
    rest.is_empty().then_some(values)
}

fn read_parameter<'a>(rest: &mut &'a [u8], code: u8, is_unsigned: bool) -> Option<Value<'a>> {
    let to_number = |bytes: &[u8]| bytes.iter().rev().fold(0, |number, &byte| number << 8 | i128::from(byte));
    let size = match code {
        0x01 => 1,
        0x02 => 2,
        0x03 | 0x09 => 4,
        0x08 => 8,
        _ => {
            let length = match *rest.split_off_first()? {
                short @ 0..=250 => short.into(),
                0xfc => to_number(rest.split_off(..2)?) as usize,
                _ => return None,
            };
            return std::str::from_utf8(rest.split_off(..length)?).ok().map(|text| Value::Text(text.as_bytes()));
        }
    };
    let number = to_number(rest.split_off(..size)?);
    let is_negative = !is_unsigned && number >> (8 * size - 1) != 0;
    (!is_negative && INTEGER_PARAMETERS.contains(&number)).then_some(Value::Int(number))
}

pub fn append_packet(out: &mut Vec<u8>, sequence: u8, append_payload: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend([0, 0, 0, sequence]);
    append_payload(out);
    let length = out.len() - start - HEADER_BYTES;
    out[start..start + 3].copy_from_slice(&length.to_le_bytes()[..3]);
}

pub fn append_ok(out: &mut Vec<u8>, status: u16, written: &Written) {
    append_packet(out, 1, |out| {
        out.push(0);
        append_integer(out, written.affected_rows);
        append_integer(out, written.insert_id);
        out.extend(u32::from(status).to_le_bytes());
        if !written.info.is_empty() {
            append_integer(out, written.info.len() as u64);
            out.extend(written.info.as_bytes());
        }
    });
}

/// Appends an EOF packet, or the OK packet that replaces it.
pub fn append_eof(out: &mut Vec<u8>, sequence: u8, status: u16, is_deprecated: bool) {
    let [low, high] = status.to_le_bytes();
    append_packet(out, sequence, |out| out.extend(&[0xfe, 0, 0, low, high, 0, 0][..if is_deprecated { 7 } else { 5 }]));
}

fn append_integer(out: &mut Vec<u8>, number: u64) {
    let (marker, size) = match number {
        0..251 => (None, 1),
        251..0x1_0000 => (Some(0xfc), 2),
        0x1_0000..0x100_0000 => (Some(0xfd), 3),
        _ => (Some(0xfe), 8),
    };
    out.extend(marker);
    out.extend(&number.to_le_bytes()[..size]);
}

#[cfg(test)]
mod tests {
    use super::*;

    const TYPES: &[u8] = b"\x03\0\xfe\0";
    const EXECUTE: &[u8] = b"\0\x01\0\0\0\0\x01\x03\0\xfe\0\x07\0\0\0\x02ab";
    const SQL: &[u8] = "SELECT 12, 1.50, 'a\\'\\né' FROM t1".as_bytes();

    #[test]
    fn commands_are_parsed() {
        assert_eq!(read_parameters(EXECUTE, TYPES).unwrap(), [Value::Int(7), Value::Text(b"ab")]);
        let query = Query::parse(SQL, 10).unwrap();
        assert_eq!(query.key, b"SELECT \xff, \xfe, \xfc FROM t1");
        assert_eq!(query.values(), [Value::Int(12), Value::Decimal(b"1.50"), Value::Text("a'\né".as_bytes())]);
    }

    #[test]
    fn mutated_commands_give_valid_values_or_none() {
        let mut seed = 1u64;
        let mut random = |below: usize| {
            seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            (seed >> 33) as usize % below
        };
        for _ in 0..300_000 {
            let original = [EXECUTE, SQL, b"\x02\0\0\0\x03a"][random(3)];
            let mut data = original.to_vec();
            for _ in 0..=random(4) {
                let (at, byte) = (random(data.len() + 1), [original[random(original.len())], random(256) as u8]);
                let removed = [0, 1, 1, 100][random(4)].min(data.len() - at);
                data.splice(at..at + removed, std::iter::repeat_n(byte[random(2)], [0, 1, 1, 20][random(4)]));
            }
            assert!(!matches!(read_frame(&data, 8), Frame::Command(payload) if payload.len() > 8));
            let query = Query::parse(&data, 10);
            for value in query.iter().map(Query::values).chain(read_parameters(&data, TYPES)).flatten() {
                match value {
                    Value::Int(number) => assert!(INTEGER_PARAMETERS.contains(&number)),
                    Value::Text(text) | Value::Decimal(text) => assert!(std::str::from_utf8(text).is_ok()),
                    other => panic!("unexpected {other:?}"),
                }
            }
        }
    }
}
