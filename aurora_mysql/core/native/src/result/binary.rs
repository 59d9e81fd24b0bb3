//! Encodes numbers, dates and times in the binary protocol. A value of another type is converted to its column's.

use super::EncodeError::{OutOfRange, WrongType};
use super::{Result, require_finite, split_time};
use crate::values::temporal::{SECOND_US, to_microseconds};
use crate::values::{DAY_US, Value, split_day};

pub fn append_integer(out: &mut Vec<u8>, value: Value, size: usize, is_unsigned: bool) -> Result<()> {
    let number = match value {
        Value::Int(number) => Some(number),
        Value::Float(number) => Some(require_finite(number)? as i128),
        Value::Decimal(digits) => digits.split(|&byte| byte == b'.').next().and_then(parse),
        Value::Text(text) | Value::Bytes(text) => Some(parse(text).ok_or(WrongType)?),
        _ => return Err(WrongType),
    };
    let number = if is_unsigned {
        number.filter(|number| number >> (8 * size) == 0).ok_or(OutOfRange("BIGINT UNSIGNED"))?
    } else {
        number.filter(|number| matches!(number >> (8 * size - 1), 0 | -1)).ok_or(OutOfRange("BIGINT"))?
    };
    out.extend_from_slice(&number.to_le_bytes()[..size]);
    Ok(())
}

pub fn to_double(value: Value) -> Result<f64> {
    require_finite(match value {
        Value::Float(number) => number,
        Value::Int(number) => number as f64,
        Value::Decimal(text) | Value::Text(text) | Value::Bytes(text) => parse(text).ok_or(WrongType)?,
        _ => return Err(WrongType),
    })
}

pub fn append_float(out: &mut Vec<u8>, value: Value) -> Result<()> {
    let number = to_double(value)? as f32;
    require_finite(number.into())?;
    out.extend(number.to_le_bytes());
    Ok(())
}

pub fn append_datetime(out: &mut Vec<u8>, value: Value) -> Result<()> {
    let split = |time_us: i64| (split_day(time_us.div_euclid(DAY_US)), time_us.rem_euclid(DAY_US));
    let (date, clock_us) = match value {
        Value::Date(days) => (split_day(days), 0),
        Value::DateTime(time_us) => split(time_us),
        // System tables have their dates as text, including '0000-00-00'.
        Value::Text(_) => to_microseconds(value).map_or((Some((0, 0, 0)), 0), split),
        _ => return Err(WrongType),
    };
    let ((year, month, day), (hour, minute, second, fraction_us)) = (date.ok_or(WrongType)?, split_time(clock_us));
    let length = match (clock_us, fraction_us) {
        (0, _) if (year, month, day) == (0, 0, 0) => 0,
        (0, _) => 4,
        (_, 0) => 7,
        _ => 11,
    };
    let end = out.len() + 1 + usize::from(length);
    out.extend([length, year as u8, (year >> 8) as u8, month, day, hour as u8, minute, second]);
    out.extend(fraction_us.to_le_bytes());
    out.truncate(end);
    Ok(())
}

pub fn append_time(out: &mut Vec<u8>, value: Value) -> Result<()> {
    let time_us = match value {
        Value::Time(time_us) => time_us,
        Value::Text(text) => parse_duration(text).ok_or(WrongType)?,
        _ => return Err(WrongType),
    };
    let (hours, minute, second, fraction_us) = split_time(time_us);
    let length = match (time_us, fraction_us) {
        (0, _) => 0,
        (_, 0) => 8,
        _ => 12,
    };
    let end = out.len() + 1 + usize::from(length);
    out.extend([length, u8::from(time_us < 0)]);
    out.extend(((hours / 24) as u32).to_le_bytes());
    out.extend([(hours % 24) as u8, minute, second]);
    out.extend(fraction_us.to_le_bytes());
    out.truncate(end);
    Ok(())
}

/// Returns the microseconds of `[-]h:m:s[.f]`.
fn parse_duration(text: &[u8]) -> Option<i64> {
    let (sign, magnitude) = text.strip_prefix(b"-").map_or((1.0, text), |rest| (-1.0, rest));
    let mut fields = magnitude.splitn(3, |&byte| byte == b':').map(parse::<f64>);
    let seconds = fields.next()?? * 3600.0 + fields.next()?? * 60.0 + fields.next()??;
    Some((sign * seconds * SECOND_US as f64).round() as i64)
}

fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.trim().parse().ok()
}
