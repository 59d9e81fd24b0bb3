//! Exact arithmetic on decimals of up to 38 digits. An operation that would overflow or round returns `None`.

use bumpalo::Bump;

use crate::value::Value;

pub const MAX_SCALE: u32 = 30;

/// The number `units / 10^scale`.
#[derive(Clone, Copy)]
pub struct Decimal {
    pub units: i128,
    pub scale: u32,
}

impl Decimal {
    /// Converts an exact number, or a text that has only a minus sign, digits and a point.
    pub fn from_value(value: Value) -> Option<Self> {
        match value {
            Value::Int(units) => Some(Self { units, scale: 0 }),
            Value::Decimal(text) | Value::Text(text) => Self::parse(text),
            _ => None,
        }
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let (sign, digits) = text.strip_prefix(b"-").map_or((1, text), |digits| (-1, digits));
        let mut parts = digits.splitn(2, |&byte| byte == b'.');
        let (whole, fraction) = (parts.next()?, parts.next().unwrap_or_default());
        if whole.is_empty() || fraction.len() > MAX_SCALE as usize || whole.len() + fraction.len() > 38 {
            return None;
        }
        let append = |units: i128, digit: &u8| digit.is_ascii_digit().then(|| units * 10 + i128::from(digit - b'0'));
        Some(Self { units: sign * whole.iter().chain(fraction).try_fold(0, append)?, scale: fraction.len() as u32 })
    }

    pub fn rescale(self, scale: u32) -> Option<Self> {
        if scale == self.scale {
            return Some(self);
        }
        let factor = 10i128.checked_pow(scale.abs_diff(self.scale))?;
        if scale > self.scale {
            return Some(Self { units: self.units.checked_mul(factor)?, scale });
        }
        (self.units % factor == 0).then(|| Self { units: self.units / factor, scale })
    }

    pub fn add(self, other: Self) -> Option<Self> {
        let scale = self.scale.max(other.scale);
        Some(Self { units: self.rescale(scale)?.units.checked_add(other.rescale(scale)?.units)?, scale })
    }

    pub fn negate(self) -> Option<Self> {
        Some(Self { units: self.units.checked_neg()?, ..self })
    }

    pub fn multiply(self, other: Self) -> Option<Self> {
        let scale = self.scale + other.scale;
        (scale <= MAX_SCALE).then_some(Self { units: self.units.checked_mul(other.units)?, scale })
    }

    pub fn format(self) -> Vec<u8> {
        let (mut buffer, scale) = (itoa::Buffer::new(), self.scale as usize);
        let digits = buffer.format(self.units.unsigned_abs()).as_bytes();
        let mut text = Vec::with_capacity(48);
        text.extend((self.units < 0).then_some(b'-'));
        text.extend(std::iter::repeat_n(b'0', (scale + 1).saturating_sub(digits.len())));
        text.extend_from_slice(digits);
        if scale > 0 {
            text.insert(text.len() - scale, b'.');
        }
        text
    }

    pub fn to_value(self, arena: &Bump) -> Value<'_> {
        Value::Decimal(arena.alloc_slice_copy(&self.format()))
    }
}

/// Returns the nearest double.
pub fn to_double(value: Value) -> Option<f64> {
    match value {
        Value::Float(number) => Some(number),
        Value::Int(number) => Some(number as f64),
        // The text '-0' keeps its sign in some conversions.
        Value::Text([b'-', ..]) if Decimal::from_value(value)?.units == 0 => None,
        _ => str::from_utf8(&Decimal::from_value(value)?.format()).ok()?.parse().ok(),
    }
}
