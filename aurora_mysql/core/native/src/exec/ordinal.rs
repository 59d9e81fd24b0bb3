//! Gives values a total order for comparing, sorting and grouping.

use super::decimal::{Decimal, MAX_SCALE};
use super::temporal::to_microseconds;
use crate::context::{Attempt, Declined};
use crate::value::Value;

/// The planner converts operands to a common type, and replaces text with its key. Integers and decimals may be mixed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ordinal<'a> {
    Null,
    /// The integer part and the fraction.
    Number(i128, i128),
    String(&'a [u8]),
}

impl<'a> Ordinal<'a> {
    #[inline]
    pub fn from_value(value: Value<'a>) -> Attempt<Self> {
        Ok(match value {
            Value::Null => Self::Null,
            Value::Int(number) => Self::Number(number, 0),
            Value::Text(data) | Value::Bytes(data) => Self::String(data),
            Value::Decimal(_) => {
                let Decimal { units, scale } = Decimal::from_value(value).ok_or(Declined::Value)?;
                let one = 10i128.pow(scale);
                Self::Number(units / one, units % one * 10i128.pow(MAX_SCALE - scale))
            }
            Value::Float(number) => {
                let magnitude = i128::from(number.abs().to_bits());
                Self::Number(if number < 0.0 { -magnitude } else { magnitude }, 0)
            }
            _ => Self::Number(to_microseconds(value).ok_or(Declined::Value)?.into(), 0),
        })
    }
}
