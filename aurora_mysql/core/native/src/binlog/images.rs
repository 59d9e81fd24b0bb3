//! Encodes stored rows as the images of rows events. `binlog/values.py` describes the columns, and decodes images.

use std::collections::HashMap;

use super::{Conversion, Failure};
use crate::values::columns::scale_digits;
use crate::values::{DAY_US, Value, Values, is_calendar_day, split_day};

const SECOND_US: i64 = 1_000_000;
const BASE_YEAR: i128 = 1900;
const DECIMAL_GROUP_DIGITS: usize = 9;

/// Most formats start with a number of bytes.
#[derive(serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    Signed(usize),
    Unsigned(usize),
    Bit(usize),
    Float(usize),
    Decimal {
        precision: usize,
        scale: usize,
    },
    /// `drops_zeros` removes trailing zero bytes. With `keeps_ascii`, ASCII text needs no conversion.
    String {
        length_bytes: usize,
        drops_zeros: bool,
        keeps_ascii: bool,
    },
    /// These two take `size` bytes.
    Enum {
        size: usize,
        numbers: HashMap<String, u64>,
    },
    Set {
        size: usize,
        bits: HashMap<String, u64>,
    },
    Year,
    Date,
    /// These have the number of fractional digits.
    Time(usize),
    DateTime(usize),
    Timestamp(usize),
}

pub struct Column {
    pub position: usize,
    pub format: Format,
    /// Converts text to binary JSON or to another character set.
    pub conversion: Option<Conversion>,
}

/// Appends the full image of a row. `columns` omits the hidden ones.
pub fn append_image(columns: &[Column], row: &[u8], out: &mut Vec<u8>) -> Result<(), Failure> {
    let (nulls_at, values) = (out.len(), Values(row).collect::<Vec<_>>());
    out.resize(nulls_at + columns.len().div_ceil(8), 0);
    for (number, column) in columns.iter().enumerate() {
        match (&column.format, *values.get(column.position).ok_or(Failure::Unfit)?) {
            (_, Value::Null) => out[nulls_at + number / 8] |= 1 << (number % 8),
            (&Format::String { length_bytes, drops_zeros, keeps_ascii }, Value::Text(data) | Value::Bytes(data)) => {
                let start = out.len() + length_bytes;
                out.resize(start, 0);
                match column.conversion.as_ref().filter(|_| !(keeps_ascii && data.is_ascii())) {
                    Some(convert) => convert(data, out)?,
                    None => out.extend_from_slice(data),
                }
                while drops_zeros && out.len() > start && out.pop_if(|byte| *byte == 0).is_some() {}
                let length = (out.len() - start) as u64;
                (length >> (8 * length_bytes) == 0).then_some(()).ok_or(Failure::Unfit)?;
                out[start - length_bytes..start].copy_from_slice(&length.to_le_bytes()[..length_bytes]);
            }
            (format, value) => append_fixed(format, value, out).ok_or(Failure::Unfit)?,
        }
    }
    Ok(())
}

fn append_fixed(format: &Format, value: Value, out: &mut Vec<u8>) -> Option<()> {
    match (format, value) {
        (&Format::Signed(size), Value::Int(number)) if matches!(number >> (8 * size - 1), 0 | -1) => {
            out.extend(&number.to_le_bytes()[..size]);
        }
        (&Format::Unsigned(size), Value::Int(number)) => append_little(number, size, out)?,
        (&Format::Bit(size), Value::Int(number)) => append_big(number, size, out)?,
        (Format::Float(4), Value::Float(number)) if (number as f32).is_finite() => {
            out.extend((number as f32).to_le_bytes());
        }
        (Format::Float(8), Value::Float(number)) => out.extend(number.to_le_bytes()),
        (Format::Float(_), Value::Int(number)) => append_fixed(format, Value::Float(number as f64), out)?,
        (&Format::Decimal { precision, scale }, _) => {
            append_decimal(&scale_digits(value, scale)?, precision, scale, out)?
        }
        (Format::Enum { size, numbers }, Value::Text(text)) => {
            append_little((*numbers.get(str::from_utf8(text).ok()?)?).into(), *size, out)?;
        }
        (Format::Set { size, bits }, Value::Text(text)) => {
            let mut members = str::from_utf8(text).ok()?.split(',').filter(|_| !text.is_empty());
            append_little(members.try_fold(0, |mask, member| Some(mask | bits.get(member)?))?.into(), *size, out)?;
        }
        (Format::Year, Value::Int(year)) => append_little((year - BASE_YEAR).max(0), 1, out)?,
        (Format::Date, Value::Date(days)) => {
            let (year, month, day) = split_day(days)?;
            append_little(i128::from(year) << 9 | i128::from(month) << 5 | i128::from(day), 3, out)?;
        }
        (&Format::Time(digits), Value::Time(time_us)) => {
            let fields = time_us.signum() * pack_clock(time_us.checked_abs()?);
            append_time(fields + (1 << 23), time_us % SECOND_US, 3, digits, out)?;
        }
        (&Format::DateTime(digits), Value::DateTime(time_us)) => {
            let ((year, month, day), clock_us) = (split_day(time_us.div_euclid(DAY_US))?, time_us.rem_euclid(DAY_US));
            let date = (i64::from(year) * 13 + i64::from(month)) << 5 | i64::from(day);
            append_time((date << 17 | pack_clock(clock_us)) + (1 << 39), clock_us % SECOND_US, 5, digits, out)?;
        }
        (&Format::Timestamp(digits), Value::DateTime(time_us)) => {
            let time_us = if is_calendar_day(time_us.div_euclid(DAY_US)) { time_us } else { 0 };
            append_time(time_us.div_euclid(SECOND_US), time_us.rem_euclid(SECOND_US), 4, digits, out)?;
        }
        _ => return None,
    }
    Some(())
}

fn append_little(number: i128, size: usize, out: &mut Vec<u8>) -> Option<()> {
    (number >> (8 * size) == 0).then(|| out.extend(&number.to_le_bytes()[..size]))
}

fn append_big(number: i128, size: usize, out: &mut Vec<u8>) -> Option<()> {
    (number >> (8 * size) == 0).then(|| out.extend(&number.to_be_bytes()[16 - size..]))
}

fn pack_clock(time_us: i64) -> i64 {
    let seconds = time_us / SECOND_US;
    (seconds / 3600) << 12 | (seconds / 60 % 60) << 6 | (seconds % 60)
}

/// Each byte of the fraction holds two digits. The fraction of a negative time is subtracted.
fn append_time(fields: i64, fraction_us: i64, whole_bytes: usize, digits: usize, out: &mut Vec<u8>) -> Option<()> {
    let fraction_bytes = digits.div_ceil(2);
    let fraction = fraction_us.div_euclid(100_i64.pow(3 - fraction_bytes as u32));
    append_big((i128::from(fields) << (8 * fraction_bytes)) + i128::from(fraction), whole_bytes + fraction_bytes, out)
}

/// Appends the format that `binlog/decimals.py` describes. `scaled` is the number in units of its last digit.
fn append_decimal(scaled: &str, precision: usize, scale: usize, out: &mut Vec<u8>) -> Option<()> {
    let (start, magnitude) = (out.len(), scaled.trim_start_matches('-'));
    let digits = "0".repeat(precision.checked_sub(magnitude.len())?) + magnitude;
    let (whole, fraction) = digits.as_bytes().split_at(precision - scale);
    for group in whole.rchunks(DECIMAL_GROUP_DIGITS).rev().chain(fraction.chunks(DECIMAL_GROUP_DIGITS)) {
        append_big(str::from_utf8(group).ok()?.parse().ok()?, group.len().div_ceil(2).min(4), out)?;
    }
    if scaled.starts_with('-') {
        out[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
    out[start] ^= 0x80;
    Some(())
}
