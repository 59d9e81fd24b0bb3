//! Converts values to a column's type, where that needs no warning.

use bumpalo::Bump;
use serde::Deserialize;

use super::decimal::{Decimal, to_double};
use super::functions::strings::count_chars;
use super::temporal::{SECOND_US, to_date, to_microseconds, truncate};
use crate::collation::{has_only_bytes_up_to, trim_spaces};
use crate::value::Value;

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
    Date,
    DateTime {
        digits: u32,
        rounds: bool,
        is_timestamp: bool,
    },
    /// Only NULL can be assigned.
    Other,
}

impl Storage {
    /// Returns the stored form of a value that is not NULL.
    pub fn convert<'a>(&self, value: Value<'a>, arena: &'a Bump) -> Option<Value<'a>> {
        match (self, value) {
            (&Self::Int { min, max }, _) => {
                let number = Decimal::from_value(value)?.rescale(0)?.units;
                (min..=max).contains(&number).then_some(Value::Int(number))
            }
            (&Self::Decimal { precision, scale, is_unsigned }, _) => {
                let number = Decimal::from_value(value)?.rescale(scale)?;
                let fits = number.units.unsigned_abs() < 10u128.checked_pow(precision)?;
                number.to_value(arena).filter(|_| fits && !(is_unsigned && number.units < 0))
            }
            (Self::Double, _) => to_double(value).map(Value::Float),
            (Self::Text { .. }, Value::Int(number)) => {
                self.convert(Value::Text(arena.alloc_str(itoa::Buffer::new().format(number)).as_bytes()), arena)
            }
            (&Self::Text { max_length, counts_chars, trims, max_byte }, Value::Text(text)) => {
                let text = if trims { trim_spaces(text) } else { text };
                let fits = text.len() <= max_length || (counts_chars && count_chars(text) <= max_length);
                (fits && has_only_bytes_up_to(text, max_byte)).then_some(Value::Text(text))
            }
            (&Self::Bytes { min_length, max_length }, Value::Text(data) | Value::Bytes(data)) => {
                (min_length..=max_length).contains(&data.len()).then_some(Value::Bytes(data))
            }
            (Self::Enum(members), Value::Text(text)) => {
                members.iter().any(|member| member.as_bytes() == text).then_some(value)
            }
            (Self::Date, _) => to_date(value),
            (&Self::DateTime { digits, rounds, is_timestamp }, _) => {
                let half_us = if rounds { SECOND_US / 10i64.pow(digits) / 2 } else { 0 };
                let time_us = to_microseconds(Value::DateTime(truncate(to_microseconds(value)? + half_us, digits)))?;
                (!is_timestamp || (SECOND_US..SECOND_US << 31).contains(&time_us)).then_some(Value::DateTime(time_us))
            }
            _ => None,
        }
    }
}
