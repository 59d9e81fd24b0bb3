//! Converts values to a column's type, where that needs no warning. `catalog/values/converters.py` does the rest.

use bumpalo::Bump;
use serde::Deserialize;

use crate::collation::{has_only_bytes_up_to, trim_spaces};
use crate::exec::functions::json_text;
use crate::inverted::elements::ElementType;
use crate::values::decimal::{Decimal, Rounding, has_precision, split_decimal, to_double};
use crate::values::temporal::{SECOND_US, parse_time, to_date, to_microseconds, truncate};
use crate::values::text::count_chars;
use crate::values::zone::Zone;
use crate::values::{DAY_US, Value, geometry, is_utf8};

/// Python may round a longer decimal before it prints it.
const MAX_TEXT_DIGITS: usize = 30;

#[derive(Deserialize)]
pub enum Storage {
    Int {
        min: i128,
        max: i128,
    },
    Decimal {
        precision: u32,
        scale: u32,
        is_unsigned: bool,
    },
    Double,
    Float,
    Bit(u32),
    Json,
    /// The hidden column of a multi-valued index.
    Elements(ElementType),
    /// A geometry column that accepts points, with its SRID if it has one.
    Point(Option<u32>),
    Text {
        max_length: usize,
        counts_chars: bool,
        trims: bool,
        max_byte: u8,
    },
    Bytes {
        min_length: usize,
        max_length: usize,
    },
    Enum(Vec<String>),
    Set(Vec<String>),
    Date,
    /// The number of fractional digits.
    Time(u32),
    DateTime {
        digits: u32,
        rounds: bool,
        is_timestamp: bool,
    },
    Other,
}

/// Returns whether a text is a number without a sign, exactly as a column of up to 38 digits stores it.
fn is_stored_decimal(text: &[u8], precision: usize, scale: usize) -> bool {
    let Some((whole, [b'.', fraction @ ..])) = text.split_at_checked(text.len().wrapping_sub(scale + 1)) else {
        return false;
    };
    let fits = scale > 0 && (whole.len() + scale..=38).contains(&precision);
    fits && matches!(whole, [_] | [b'1'..=b'9', ..]) && whole.iter().chain(fraction).all(u8::is_ascii_digit)
}

impl Storage {
    /// Returns the stored form of the current time.
    pub fn convert_clock(&self, utc_us: i64, zone: &Zone) -> Option<Value<'static>> {
        let &Self::DateTime { digits, is_timestamp, .. } = self else { return None };
        Some(Value::DateTime(truncate(utc_us + if is_timestamp { 0 } else { zone.find_offset_us(utc_us)? }, digits)))
    }

    /// Rounds a number that fits a DECIMAL column. MySQL adds a note for that, unless the number is a double.
    pub fn round_decimal<'a>(&self, value: Value, arena: &'a Bump) -> Option<Value<'a>> {
        let &Self::Decimal { precision, scale, is_unsigned } = self else { return None };
        let exact = Decimal::from_number(value).filter(|exact| !is_unsigned || exact.units >= 0)?;
        let number = exact.round(scale, Rounding::Nearest)?;
        (number.units.unsigned_abs() < 10u128.checked_pow(precision)?).then(|| number.to_value(arena))?
    }

    /// Returns the stored form of a value that is not NULL. `is_json` says that it is a normalized document.
    pub fn convert<'a>(&self, value: Value<'a>, is_json: bool, zone: &Zone, arena: &'a Bump) -> Option<Value<'a>> {
        match (self, value) {
            (Self::Json, Value::Text(text)) if is_json => {
                (text.len() <= json_text::MAX_BYTES || !text.contains(&b'\r')).then_some(value)
            }
            (Self::Json, Value::Text(text)) => Some(Value::Text(arena.alloc_slice_copy(&json_text::normalize(text)?))),
            (Self::Elements(element_type), Value::Text(text)) => {
                Some(Value::Text(arena.alloc_slice_copy(&element_type.convert(text)?)))
            }
            (Self::Point(srid), Value::Bytes(stored)) => {
                let has_srid = srid.is_none() || *srid == geometry::read_srid(stored);
                (has_srid && geometry::visit(stored, drop) == Some(geometry::POINT)).then_some(value)
            }
            (&Self::Bit(bits), Value::Int(number)) => (0..1 << bits).contains(&number).then_some(value),
            (Self::Float, _) => {
                to_double(value).filter(|it| it.abs() < f32::MAX.into()).map(|it| Value::Float((it as f32).into()))
            }
            (Self::Bit(_), Value::Bytes(data)) if data.len() <= 8 => {
                let number = data.iter().fold(0, |number, &byte| number << 8 | i128::from(byte));
                self.convert(Value::Int(number), false, zone, arena)
            }
            (&Self::Int { min, max }, Value::Int(number)) => (min..=max).contains(&number).then_some(value),
            (Self::Int { .. }, Value::Float(number)) if number.is_finite() => {
                self.convert(Value::Int(number.round_ties_even() as i128), false, zone, arena)
            }
            (&Self::Int { min, max }, Value::Decimal(_)) => {
                let exact = Decimal::from_value(value).filter(|exact| min < 0 || exact.units >= 0)?;
                let number = exact.round(0, Rounding::Nearest)?.units;
                (min..=max).contains(&number).then_some(Value::Int(number))
            }
            (Self::Decimal { .. }, Value::Float(_)) => self.round_decimal(value, arena),
            (&Self::Decimal { precision, scale, .. }, Value::Decimal(text) | Value::Text(text))
                if is_stored_decimal(text, precision as usize, scale as usize) =>
            {
                Some(Value::Decimal(text))
            }
            (&Self::Int { min, max }, Value::Text(text @ [_, ..]))
                if text.len() < 19 && text.iter().all(u8::is_ascii_digit) =>
            {
                let number = text.iter().fold(0, |number, digit| 10 * number + u64::from(digit - b'0')).into();
                (min..=max).contains(&number).then_some(Value::Int(number))
            }
            (&Self::Int { min, max }, _) => {
                let number = Decimal::from_value(value)?.rescale(0)?.units;
                (min..=max).contains(&number).then_some(Value::Int(number))
            }
            (&Self::Decimal { precision, scale, is_unsigned }, _) => {
                let number = Decimal::from_value(value)?.rescale(scale)?;
                let fits = has_precision(number.units, precision);
                number.to_value(arena).filter(|_| fits && !(is_unsigned && number.units < 0))
            }
            (Self::Double, _) => to_double(value).filter(|it| it.is_finite()).map(Value::Float),
            (Self::Text { .. }, Value::Int(number)) => self.convert(
                Value::Text(arena.alloc_str(itoa::Buffer::new().format(number)).as_bytes()),
                false,
                zone,
                arena,
            ),
            (&Self::Text { max_length, .. }, Value::Decimal(digits))
                if digits.len() <= max_length.min(MAX_TEXT_DIGITS) =>
            {
                split_decimal(digits).map(|_| Value::Text(digits))
            }
            (&Self::Text { max_length, counts_chars, trims, max_byte }, Value::Text(text)) => {
                let text = if trims { trim_spaces(text) } else { text };
                let fits = text.len() <= max_length || (counts_chars && count_chars(text) <= max_length);
                (fits && has_only_bytes_up_to(text, max_byte) && is_utf8(text)).then_some(Value::Text(text))
            }
            (Self::Bytes { .. }, Value::Text(text)) if str::from_utf8(text).is_err() => None,
            (&Self::Bytes { min_length, max_length }, Value::Text(data) | Value::Bytes(data)) => {
                let pad = || &*arena.alloc_slice_fill_with(min_length, |at| data.get(at).copied().unwrap_or(0));
                (data.len() <= max_length).then(|| Value::Bytes(if data.len() < min_length { pad() } else { data }))
            }
            (Self::Enum(members), Value::Text(text)) => {
                members.iter().any(|member| member.as_bytes() == text).then_some(value)
            }
            (Self::Set(members), Value::Text(text)) => {
                // The stored form has the members in the order of their definition.
                let mut later = members.iter();
                let is_stored =
                    text.split(|&byte| byte == b',').all(|one| later.any(|it| it.as_bytes() == one) && !one.is_empty());
                (is_stored || text.is_empty()).then_some(value)
            }
            (Self::Time(_), Value::Text(text)) => self.convert(Value::Time(parse_time(text)?), false, zone, arena),
            (&Self::Time(digits), Value::Time(time_us)) => {
                ((0..DAY_US).contains(&time_us) && truncate(time_us, digits) == time_us).then_some(value)
            }
            (Self::Date, _) => to_date(value),
            (&Self::DateTime { digits, rounds, is_timestamp }, _) => {
                let half_us = if rounds { SECOND_US / 10i64.pow(digits) / 2 } else { 0 };
                let utc_text = match value {
                    Value::Text(text) if is_timestamp => text.strip_suffix(b"+00:00").filter(|it| it.contains(&b':')),
                    _ => None,
                };
                let value = utc_text.map_or(value, Value::Text);
                let time_us = to_microseconds(Value::DateTime(truncate(to_microseconds(value)? + half_us, digits)))?;
                if !is_timestamp {
                    return Some(Value::DateTime(time_us));
                }
                let utc_us = match utc_text {
                    Some(_) => time_us,
                    None => time_us - zone.find_offsets_us(time_us).filter(|(least, greatest)| least == greatest)?.0,
                };
                (SECOND_US..SECOND_US << 31).contains(&utc_us).then_some(Value::DateTime(utc_us))
            }
            _ => None,
        }
    }
}
