//! Prints values for the text protocol, and for the types that the binary protocol sends as strings.

use std::iter::repeat_n;

use super::EncodeError::WrongType;
use super::{Column, Result, Type, require_finite, split_time};
use crate::values::columns::WIDE_SCALE;
use crate::values::float_text::{format_double, format_float};
use crate::values::{DAY_US, Value, split_day};

/// `TAG_UNIT` in `catalog/values/json_tags.py`.
const JSON_TAG_UNIT: &[u8] = b"\r\t\r";
/// The decimals of a floating-point column without a fixed scale.
const NOT_FIXED: usize = 31;
/// From this magnitude on, MySQL prints only the significant digits of a double.
const LARGE_DOUBLE: f64 = 1e15;

/// Returns the text of a value, which is either the value's own bytes or the new contents of `out`.
pub fn format<'a>(column: &Column, value: Value<'a>, out: &'a mut Vec<u8>) -> Result<&'a [u8]> {
    out.clear();
    match (column.kind, value) {
        (_, Value::Null) => return Err(WrongType),
        (Type::Json, Value::Text(text)) if memchr::memchr(JSON_TAG_UNIT[0], text).is_some() => {
            append_untagged(out, text)
        }
        (Type::Decimal, Value::Decimal(digits)) if column.decimals < WIDE_SCALE && is_wide(digits) => {
            round_wide(out, digits, column.decimals);
        }
        (_, Value::Text(data) | Value::Bytes(data) | Value::Decimal(data)) if !column.is_zerofill => return Ok(data),
        (_, Value::Text(data) | Value::Bytes(data) | Value::Decimal(data)) => out.extend_from_slice(data),
        (Type::Bit, Value::Int(bits)) => {
            let (bytes, size) = (bits.to_be_bytes(), column.length.div_ceil(8).max(1));
            out.resize(size.saturating_sub(bytes.len()), 0);
            out.extend_from_slice(&bytes[bytes.len().saturating_sub(size)..]);
        }
        (Type::Year, Value::Int(year)) => append_padded(out, year, 4),
        (_, Value::Int(number)) => match i64::try_from(number) {
            Ok(small) => append_padded(out, small, 0),
            Err(_) => append_padded(out, number, 0),
        },
        (Type::Float | Type::Double, Value::Float(number))
            if column.decimals < NOT_FIXED && (column.decimals > 0 || number.fract() == 0.0) =>
        {
            append_fixed(out, require_finite(number)?, column.decimals);
        }
        (Type::Float, Value::Float(number)) => append_float(out, require_finite(number)?)?,
        (_, Value::Float(number)) => append_double(out, require_finite(number)?)?,
        (Type::DateTime, Value::Date(days)) => append_datetime(out, days, 0, column.decimals)?,
        (_, Value::Date(days)) => append_date(out, days)?,
        (_, Value::DateTime(time_us)) => {
            append_datetime(out, time_us.div_euclid(DAY_US), time_us.rem_euclid(DAY_US), column.decimals)?;
        }
        (_, Value::Time(time_us)) => append_time(out, time_us, column.decimals),
    }
    if column.is_zerofill {
        out.splice(..0, repeat_n(b'0', column.length.saturating_sub(out.len())));
    }
    Ok(out)
}

pub fn append_padded(out: &mut Vec<u8>, number: impl itoa::Integer, width: usize) {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(number).as_bytes();
    out.extend(repeat_n(b'0', width.saturating_sub(digits.len())));
    out.extend_from_slice(digits);
}

fn append_untagged(out: &mut Vec<u8>, mut document: &[u8]) {
    while let Some(at) = document.windows(JSON_TAG_UNIT.len()).position(|window| window == JSON_TAG_UNIT) {
        out.extend_from_slice(&document[..at]);
        document = &document[at + JSON_TAG_UNIT.len()..];
    }
    out.extend_from_slice(document);
}

/// A wide decimal has the largest scale, whatever its column's is.
fn is_wide(digits: &[u8]) -> bool {
    digits.iter().nth_back(WIDE_SCALE) == Some(&b'.')
}

/// Fills the empty `out` with a wide decimal, rounded half away from zero.
fn round_wide(out: &mut Vec<u8>, digits: &[u8], scale: usize) {
    let (kept, dropped) = digits.split_at(digits.len() - WIDE_SCALE + scale);
    out.extend_from_slice(kept.strip_suffix(b".").unwrap_or(kept));
    if dropped[0] < b'5' {
        return;
    }
    for digit in out.iter_mut().rev().filter(|byte| byte.is_ascii_digit()) {
        if *digit < b'9' {
            *digit += 1;
            return;
        }
        *digit = b'0';
    }
    out.insert(digits.starts_with(b"-").into(), b'1');
}

/// Prints six significant digits.
fn append_float(out: &mut Vec<u8>, number: f64) -> Result<()> {
    // The product of a single-precision number and one of these is exact, so arithmetic rounds as `format_float` does.
    const FACTORS: [f64; 10] = [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9];
    if f64::from(number as f32) == number
        && let Some(factor) =
            FACTORS.iter().find(|&factor| number == 0.0 || (1e5..1e6).contains(&(number.abs() * factor)))
    {
        return append_double(out, (number * factor).round_ties_even() / factor);
    }
    out.extend_from_slice(format_float(number).ok_or(WrongType)?.as_bytes());
    Ok(())
}

fn append_double(out: &mut Vec<u8>, number: f64) -> Result<()> {
    // zmij is several times faster than `format_double`, but has other rules for exponents.
    let mut buffer = zmij::Buffer::new();
    let text = buffer.format_finite(number);
    if number.abs() < LARGE_DOUBLE && !text.contains('e') {
        out.extend_from_slice(text.strip_suffix(".0").unwrap_or(text).as_bytes());
    } else {
        out.extend_from_slice(format_double(number).ok_or(WrongType)?.as_bytes());
    }
    Ok(())
}

fn append_fixed(out: &mut Vec<u8>, number: f64, decimals: usize) {
    let shortest = number.to_string();
    let significant = shortest.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    // Only formatting with a precision rounds a tie to the even digit.
    let kept = significant.min(decimals);
    let text = if significant == 0 { shortest } else { format!("{number:.kept$}") };
    let point = (kept == 0 && decimals > 0).then_some(b'.');
    out.extend(text.bytes().chain(point).chain(repeat_n(b'0', decimals - kept)));
}

fn append_field(out: &mut Vec<u8>, separator: u8, number: u8) {
    out.extend([separator, b'0' + number / 10, b'0' + number % 10]);
}

fn append_date(out: &mut Vec<u8>, days: i64) -> Result<()> {
    let (year, month, day) = split_day(days).ok_or(WrongType)?;
    append_padded(out, year, 4);
    append_field(out, b'-', month);
    append_field(out, b'-', day);
    Ok(())
}

fn append_datetime(out: &mut Vec<u8>, days: i64, clock_us: i64, decimals: usize) -> Result<()> {
    append_date(out, days)?;
    out.push(b' ');
    append_time(out, clock_us, decimals);
    Ok(())
}

fn append_time(out: &mut Vec<u8>, time_us: i64, decimals: usize) {
    let (hours, minute, second, fraction_us) = split_time(time_us);
    out.extend((time_us < 0).then_some(b'-'));
    append_padded(out, hours, 2);
    append_field(out, b':', minute);
    append_field(out, b':', second);
    if (1..=6).contains(&decimals) {
        out.push(b'.');
        append_padded(out, fraction_us, 6);
        out.truncate(out.len() - (6 - decimals));
    }
}
