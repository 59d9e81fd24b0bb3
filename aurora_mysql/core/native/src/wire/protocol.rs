//! Parses the commands that the core runs, and encodes the packets that end a response.
//!
//! The parsers return `None` for anything unusual or malformed. Python then handles the packet.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use super::packet::HEADER_BYTES;
use crate::context::Written;
use crate::values::Value;
use crate::values::temporal::{to_date, to_microseconds};

pub const COM_QUERY: u8 = 0x03;
pub const COM_PING: u8 = 0x0e;
pub const COM_STMT_PREPARE: u8 = 0x16;
pub const COM_STMT_EXECUTE: u8 = 0x17;
pub const COM_STMT_CLOSE: u8 = 0x19;

pub const STATUS_IN_TRANSACTION: u16 = 1;
pub const STATUS_AUTOCOMMIT: u16 = 2;
pub const STATUS_MORE_RESULTS: u16 = 8;
pub const STATUS_NO_BACKSLASH_ESCAPES: u16 = 512;
pub const STATUS_READ_ONLY: u16 = 8192;

const STATUS_STATE_CHANGED: u16 = 0x4000;
/// The position of the status flags in an EOF packet.
pub const STATUS_OFFSET: usize = 3;
/// The flags of COM_STMT_EXECUTE for no cursor, and its one iteration.
const PLAIN_EXECUTION: &[u8] = &[0, 1, 0, 0, 0];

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

/// Returns the types in the bytes after the statement id of COM_STMT_EXECUTE, if the client has sent them.
pub fn read_types(body: &[u8], count: usize) -> Option<&[u8]> {
    body.strip_prefix(PLAIN_EXECUTION)?.get(count.div_ceil(8)..)?.strip_prefix(&[1])?.get(..count.checked_mul(2)?)
}

/// Returns the bitmap of NULLs and the encoded values in the same bytes, which don't depend on whether types are sent.
pub fn split_parameters(body: &[u8], count: usize) -> Option<[&[u8]; 2]> {
    let (nulls, rest) = body.get(PLAIN_EXECUTION.len()..)?.split_at_checked(count.div_ceil(8))?;
    let values = match rest {
        [1, typed @ ..] => typed.get(count.checked_mul(2)?..)?,
        [_, values @ ..] | values => values,
    };
    Some([nulls, values])
}

/// Reads the parameters from the same bytes. `types` has two bytes per parameter, as the client last sent them.
pub fn read_parameters<'a>(body: &'a [u8], types: &[u8]) -> Option<Vec<Value<'a>>> {
    let mut rest = body.strip_prefix(PLAIN_EXECUTION)?;
    let (pairs, _) = types.as_chunks();
    let nulls = rest.split_off(..pairs.len().div_ceil(8))?;
    if !pairs.is_empty() {
        rest = match rest {
            [0, values @ ..] => values,
            [1, typed @ ..] => typed.strip_prefix(types)?,
            _ => return None,
        };
    }
    let values = pairs.iter().enumerate().map(|(at, &[code, flags])| match nulls.get(at / 8)? >> (at % 8) & 1 {
        0 => read_parameter(&mut rest, code, flags & 0x80 != 0),
        _ => Some(Value::Null),
    });
    let values = values.collect::<Option<_>>()?;
    rest.is_empty().then_some(values)
}

fn to_number(bytes: &[u8]) -> i128 {
    bytes.iter().rev().fold(0, |number, &byte| number << 8 | i128::from(byte))
}

fn read_string<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = match *rest.split_off_first()? {
        short @ 0..=250 => short.into(),
        0xfc => to_number(rest.split_off(..2)?) as usize,
        0xfd => to_number(rest.split_off(..3)?) as usize,
        _ => return None,
    };
    rest.split_off(..length)
}

fn read_parameter<'a>(rest: &mut &'a [u8], code: u8, is_unsigned: bool) -> Option<Value<'a>> {
    let size = match code {
        0x01 => 1,
        0x02 => 2,
        0x03 | 0x09 => 4,
        0x08 => 8,
        0x05 => {
            let number = f64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?);
            return number.is_finite().then_some(Value::Float(number));
        }
        0x06 => return Some(Value::Null),
        0x07 | 0x0a | 0x0c => return read_datetime(read_string(rest)?, code == 0x0a),
        0x00 | 0xf6 => {
            let is_digits = |text: &&[u8]| text.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'-'));
            return read_string(rest).filter(is_digits).map(Value::Decimal);
        }
        0xf9..=0xfc => return read_string(rest).map(Value::Bytes),
        // Many drivers send binary data as a string.
        0x0f | 0xf5 | 0xfd | 0xfe => {
            let data = read_string(rest)?;
            return Some(if str::from_utf8(data).is_ok() { Value::Text(data) } else { Value::Bytes(data) });
        }
        _ => return None,
    };
    let bytes = rest.split_off(..size)?;
    let sign = if !is_unsigned && bytes.last()? & 0x80 != 0 { -1 } else { 0 };
    Some(Value::Int(bytes.iter().rev().fold(sign, |number, &byte| number << 8 | i128::from(byte))))
}

fn read_datetime(fields: &[u8], is_date: bool) -> Option<Value<'static>> {
    let mut all = [0; 11];
    all.get_mut(..fields.len()).filter(|_| matches!(fields.len(), 4 | 7 | 11))?.copy_from_slice(fields);
    let [_, _, month, day, hour, minute, second, ..] = all;
    let (year, fraction) = (to_number(&all[..2]), to_number(&all[7..]));
    let text = format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}.{fraction:06}");
    let time = Value::DateTime(to_microseconds(Value::Text(text.as_bytes()))?);
    if is_date && fields.len() == 4 { to_date(time) } else { Some(time) }
}

#[expect(clippy::indexing_slicing, clippy::arithmetic_side_effects, reason = "this writes into its own output")]
pub fn append_packet(out: &mut Vec<u8>, sequence: u8, append_payload: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend([0, 0, 0, sequence]);
    append_payload(out);
    let length = out.len() - start - HEADER_BYTES;
    out[start..start + 3].copy_from_slice(&length.to_le_bytes()[..3]);
}

pub fn append_ok(out: &mut Vec<u8>, status: u16, warning_count: u16, written: &Written) {
    let earlier = written.results.as_ref().inspect(|results| out.extend_from_slice(&results.packets));
    append_packet(out, earlier.map_or(1, |results| results.packet_count.wrapping_add(1)), |out| {
        out.push(0);
        append_integer(out, written.affected_rows);
        append_integer(out, written.insert_id);
        out.extend(status.to_le_bytes());
        out.extend(warning_count.to_le_bytes());
        if !written.info.is_empty() {
            append_integer(out, written.info.len() as u64);
            out.extend(written.info.as_bytes());
        }
    });
}

/// Appends the OK packet that tells a client which tracks the session's state about a new value of autocommit.
pub fn append_autocommit_change(out: &mut Vec<u8>, status: u16) {
    let value: &[u8] = if status & STATUS_AUTOCOMMIT == 0 { b"\x03OFF" } else { b"\x02ON" };
    let change = [b"\x0aautocommit", value].concat();
    append_state_change(out, status, &[&[0, change.len() as u8], &change[..]].concat());
}

/// Appends an OK packet with the blocks that describe a change of the session's state, if there are any.
pub fn append_state_change(out: &mut Vec<u8>, status: u16, blocks: &[u8]) {
    if blocks.is_empty() {
        return append_ok(out, status, 0, &Written::default());
    }
    let [low, high] = (status | STATUS_STATE_CHANGED).to_le_bytes();
    append_packet(out, 1, |out| {
        out.extend([0, 0, 0, low, high, 0, 0, 0]);
        append_integer(out, blocks.len() as u64);
        out.extend(blocks);
    });
}

/// Appends an EOF packet, or the OK packet that replaces it.
pub fn append_eof(out: &mut Vec<u8>, sequence: u8, status: u16, warning_count: u16, is_deprecated: bool) {
    let (status, count) = (status.to_le_bytes(), warning_count.to_le_bytes());
    let fields: &[[u8; 2]] = if is_deprecated { &[[0, 0], status, count] } else { &[count, status] };
    append_packet(out, sequence, |out| out.extend([0xfe].iter().chain(fields.as_flattened())));
}

fn append_integer(out: &mut Vec<u8>, number: u64) {
    let (marker, size) = match number {
        0..251 => (None, 1),
        251..0x1_0000 => (Some(0xfc), 2),
        0x1_0000..0x100_0000 => (Some(0xfd), 3),
        _ => (Some(0xfe), 8),
    };
    out.extend(marker);
    out.extend(number.to_le_bytes().iter().take(size));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::literals::Query;

    const TYPES: &[u8] = b"\x03\0\xfe\0";
    const EXECUTE: &[u8] = b"\0\x01\0\0\0\0\x01\x03\0\xfe\0\x07\0\0\0\x02ab";
    const SQL: &[u8] = "SELECT 12, 1.50, 'a\\'\\né' FROM t1".as_bytes();

    #[test]
    fn commands_are_parsed() {
        assert_eq!(read_parameters(EXECUTE, TYPES).unwrap(), [Value::Int(7), Value::Text(b"ab")]);
        let query = Query::parse(SQL).unwrap();
        assert_eq!(query.key, b"SELECT \xffi, \xffd, \xffs FROM t1");
        assert_eq!(query.values(), [Value::Int(12), Value::Decimal(b"1.50"), Value::Text("a'\né".as_bytes())]);
    }
}
