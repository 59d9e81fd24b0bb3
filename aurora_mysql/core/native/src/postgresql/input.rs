//! Reads a client's values in text and binary format. Anything unusual or invalid gives `None`.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use bumpalo::Bump;

use super::{EPOCH_DAYS, EPOCH_US, NEGATIVE_NUMERIC, Parameter, Type, jsonb};
use crate::collation::trim_spaces;
use crate::values::decimal::Decimal;
use crate::values::temporal::{SECOND_US, to_date, to_microseconds};
use crate::values::zone::Zone;
use crate::values::{Value, encode_values, is_calendar_day};

const DATE_CHARS: usize = 10;
const MAX_NUMERIC_GROUPS: usize = 9;

/// `zone` is the session's time zone, if the core knows its rules.
pub fn read_parameter<'a>(
    parameter: Parameter,
    is_binary: bool,
    data: &'a [u8],
    zone: Option<&Zone>,
    arena: &'a Bump,
) -> Option<Value<'a>> {
    let kind = match parameter {
        Parameter::One(kind) => return read_value(kind, is_binary, data, zone, arena),
        Parameter::Unread => return Some(Value::Null),
        Parameter::List(kind) => kind,
    };
    let elements = if is_binary { split_binary_array(data, kind)? } else { split_text_array(data)? };
    let values = elements.into_iter().map(|element| read_value(kind, is_binary, element, zone, arena));
    Some(Value::Bytes(arena.alloc_slice_copy(&encode_values(&values.collect::<Option<Vec<_>>>()?))))
}

pub fn read_value<'a>(
    kind: Type,
    is_binary: bool,
    data: &'a [u8],
    zone: Option<&Zone>,
    arena: &'a Bump,
) -> Option<Value<'a>> {
    Some(match (kind, is_binary) {
        (Type::Text, _) | (Type::Opaque, false) => Value::Text(check_text(data)?),
        (Type::Char(_), _) => Value::Text(trim_spaces(check_text(data)?)),
        (Type::Json, _) => Value::Text(check_text(data).filter(|text| jsonb::is_valid(text))?),
        (Type::Jsonb, _) => {
            let text = if is_binary { data.strip_prefix(&[1])? } else { data };
            Value::Text(arena.alloc_slice_copy(&jsonb::normalize(text)?))
        }
        (_, true) => read_binary(kind, data, arena)?,
        (_, false) => read_text(kind, str::from_utf8(data).ok()?, zone, arena)?,
    })
}

pub fn check_text(data: &[u8]) -> Option<&[u8]> {
    (!data.contains(&0) && str::from_utf8(data).is_ok()).then_some(data)
}

fn read_text<'a>(kind: Type, text: &str, zone: Option<&Zone>, arena: &'a Bump) -> Option<Value<'a>> {
    let is_one_of = |words: [&str; 3]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    Some(match kind {
        Type::Bool if is_one_of(["t", "true", "1"]) => Value::Int(1),
        Type::Bool if is_one_of(["f", "false", "0"]) => Value::Int(0),
        Type::Int2 | Type::Int4 | Type::Int8 => Value::Int(text.parse().ok().filter(|&it| kind.holds_integer(it))?),
        Type::Numeric => Decimal::from_value(Value::Text(text.as_bytes()))?.to_value(arena)?,
        Type::Float4 | Type::Float8 => {
            let number = if kind == Type::Float4 { text.parse::<f32>().ok()?.into() } else { text.parse().ok()? };
            // PostgreSQL refuses a number that is rounded to zero.
            check_float(number).filter(|_| number != 0.0 || !text.bytes().any(|byte| matches!(byte, b'1'..=b'9')))?
        }
        Type::Bytea => Value::Bytes(arena.alloc_slice_copy(&read_hex(text.strip_prefix("\\x")?.as_bytes())?)),
        Type::Uuid => {
            let has_hyphens =
                text.len() == 36 && [8, 13, 18, 23].iter().all(|&at| text.as_bytes().get(at) == Some(&b'-'));
            let digits = if has_hyphens { text.replace('-', "") } else { text.to_owned() };
            format_uuid(&read_hex(digits.as_bytes())?, arena)?
        }
        Type::Date if text.len() == DATE_CHARS => to_date(Value::Text(text.as_bytes()))?,
        Type::Timestamp => Value::DateTime(read_timestamp(text)?.0),
        Type::Timestamptz => {
            let (local_us, offset_us) = read_timestamp(text)?;
            let own_offset = || zone?.find_offsets_us(local_us).filter(|(least, most)| least == most).map(|it| it.0);
            make_timestamp(local_us.checked_sub(offset_us.or_else(own_offset)?)?)?
        }
        _ => return None,
    })
}

fn read_binary<'a>(kind: Type, data: &'a [u8], arena: &'a Bump) -> Option<Value<'a>> {
    let read_integer = |size: usize| {
        let (&first, rest) = data.split_first().filter(|_| data.len() == size)?;
        Some(rest.iter().fold(i64::from(first as i8), |number, &byte| number << 8 | i64::from(byte)))
    };
    Some(match kind {
        Type::Bool => Value::Int((read_integer(1)? != 0).into()),
        Type::Int2 | Type::Int4 | Type::Int8 => Value::Int(read_integer(kind.count_integer_bytes()?)?.into()),
        Type::Numeric => read_numeric(data)?.to_value(arena)?,
        Type::Float4 => check_float(f32::from_be_bytes(data.try_into().ok()?).into())?,
        Type::Float8 => check_float(f64::from_be_bytes(data.try_into().ok()?))?,
        Type::Bytea => Value::Bytes(data),
        Type::Uuid => format_uuid(data, arena)?,
        Type::Date => Value::Date(read_integer(4)?.checked_add(EPOCH_DAYS).filter(|&days| is_calendar_day(days))?),
        Type::Timestamp | Type::Timestamptz => make_timestamp(read_integer(8)?.checked_add(EPOCH_US)?)?,
        _ => return None,
    })
}

/// The row executor has neither NaN nor infinity, and its keys tell -0 from 0.
pub fn check_float(number: f64) -> Option<Value<'static>> {
    (number.is_finite() && (number != 0.0 || number.is_sign_positive())).then_some(Value::Float(number))
}

pub fn make_timestamp(time_us: i64) -> Option<Value<'static>> {
    to_microseconds(Value::DateTime(time_us)).map(Value::DateTime)
}

fn read_hex(digits: &[u8]) -> Option<Vec<u8>> {
    let (pairs, []) = digits.as_chunks() else { return None };
    let read = |digit: u8| char::from(digit).to_digit(16);
    pairs.iter().map(|&[high, low]| Some((read(high)? << 4 | read(low)?) as u8)).collect()
}

pub fn read_uuid(text: &[u8]) -> Option<Vec<u8>> {
    let digits: Vec<u8> = text.iter().copied().filter(|&byte| byte != b'-').collect();
    read_hex(&digits).filter(|bytes| bytes.len() == 16)
}

pub fn format_uuid<'a>(bytes: &[u8], arena: &'a Bump) -> Option<Value<'a>> {
    let digits = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
    let groups = [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]];
    Some(Value::Text(arena.alloc_str(&groups.join("-")).as_bytes()))
}

/// Returns the local time of an ISO 8601 text, and its offset from UTC if it has one.
#[expect(clippy::arithmetic_side_effects, reason = "the offset has four digits")]
fn read_timestamp(text: &str) -> Option<(i64, Option<i64>)> {
    let text = text.as_bytes();
    let end = text.iter().enumerate().position(|(at, byte)| at > DATE_CHARS && b"+-Z".contains(byte));
    let (local, offset) = text.split_at(end.unwrap_or(text.len()));
    let mut local = local.to_vec();
    local.get_mut(DATE_CHARS).filter(|byte| **byte == b'T').into_iter().for_each(|byte| *byte = b' ');
    let pair = |high: u8, low: u8| Some(i64::from(char::from(high).to_digit(10)? * 10 + char::from(low).to_digit(10)?));
    let (hours, minutes) = match *offset {
        [] => return Some((to_microseconds(Value::Text(&local))?, None)),
        [b'Z'] => (0, 0),
        [b'+' | b'-', a, b] => (pair(a, b)?, 0),
        [b'+' | b'-', a, b, b':', c, d] | [b'+' | b'-', a, b, c, d] => (pair(a, b)?, pair(c, d)?),
        _ => return None,
    };
    let offset_us = (hours * 60 + minutes) * 60 * SECOND_US * if offset.starts_with(b"-") { -1 } else { 1 };
    (hours <= 15 && minutes <= 59).then_some((to_microseconds(Value::Text(&local))?, Some(offset_us)))
}

/// Reads a header, and then digits to the base 10,000.
#[expect(clippy::arithmetic_side_effects, reason = "there are at most 36 digits, and the header's fields have 16 bits")]
fn read_numeric(data: &[u8]) -> Option<Decimal> {
    let (pairs, []) = data.as_chunks() else { return None };
    let words: Vec<u16> = pairs.iter().copied().map(u16::from_be_bytes).collect();
    let (&[count, weight, sign @ (0 | NEGATIVE_NUMERIC), scale], groups) = words.split_first_chunk()? else {
        return None;
    };
    if groups.len() != usize::from(count) || groups.len() > MAX_NUMERIC_GROUPS || groups.iter().any(|&it| it > 9999) {
        return None;
    }
    let units =
        groups.iter().fold(0, |units, &group| units * 10_000 + i128::from(group)) * if sign == 0 { 1 } else { -1 };
    let exponent = 4 * (i32::from(weight as i16) + 1 - i32::from(count));
    let number = match u32::try_from(exponent) {
        Ok(zeros) => Decimal { units: units.checked_mul(10i128.checked_pow(zeros)?)?, scale: 0 },
        Err(_) => Decimal { units, scale: exponent.unsigned_abs() },
    };
    number.rescale(scale.into()).filter(|_| scale < 38)
}

/// Splits an array of one dimension whose elements need no escapes.
fn split_text_array(data: &[u8]) -> Option<Vec<&[u8]>> {
    let mut is_quoted = false;
    let is_separator = |&byte: &u8| {
        is_quoted ^= byte == b'"';
        byte == b',' && !is_quoted
    };
    let elements = data.strip_prefix(b"{")?.strip_suffix(b"}")?.split(is_separator).map(|element| match element {
        [b'"', inner @ .., b'"'] => (!inner.iter().any(|byte| b"\"\\".contains(byte))).then_some(inner),
        _ if element.is_empty() || element.eq_ignore_ascii_case(b"null") => None,
        _ => (!element.iter().any(|byte| *byte <= b' ' || b"\"\\{}".contains(byte))).then_some(element),
    });
    elements.collect()
}

fn split_binary_array(mut data: &[u8], kind: Type) -> Option<Vec<&[u8]>> {
    fn take_number(data: &mut &[u8]) -> Option<usize> {
        usize::try_from(i32::from_be_bytes(data.split_off(..4)?.try_into().ok()?)).ok()
    }
    let header: Vec<_> = (0..5).map(|_| take_number(&mut data)).collect::<Option<_>>()?;
    let [1, 0, type_oid, count @ (1..), 0 | 1] = header[..] else { return None };
    if !matches!(
        (kind, type_oid),
        (Type::Int2, 21) | (Type::Int4, 23) | (Type::Int8, 20) | (Type::Text, 25 | 1043) | (Type::Uuid, 2950)
    ) {
        return None;
    }
    let elements = (0..count).map(|_| take_number(&mut data).and_then(|size| data.split_off(..size)));
    elements.collect::<Option<Vec<_>>>().filter(|_| data.is_empty())
}
