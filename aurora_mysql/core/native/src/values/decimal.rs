//! Exact arithmetic on decimals of up to 38 digits. An operation that would overflow returns `None`.

use bumpalo::Bump;

use super::Value;

pub const MAX_SCALE: u32 = 30;

const MAX_DIGITS: u32 = 38;
const POWERS_OF_TEN: [u128; MAX_DIGITS as usize + 1] = {
    let (mut powers, mut at) = ([1; _], 1);
    while at < powers.len() {
        powers[at] = 10 * powers[at - 1];
        at += 1;
    }
    powers
};

#[derive(Clone, Copy, PartialEq, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rounding {
    /// Half away from zero.
    Nearest,
    Truncate,
    Floor,
    Ceiling,
}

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

    /// Also converts a double, by the shortest digits that identify it.
    pub fn from_number(value: Value) -> Option<Self> {
        if let Value::Float(number) = value {
            Self::parse(number.to_string().as_bytes())
        } else {
            Self::from_value(value)
        }
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let (sign, digits) = text.strip_prefix(b"-").map_or((1, text), |digits| (-1, digits));
        let mut parts = digits.splitn(2, |&byte| byte == b'.');
        let (whole, fraction) = (parts.next()?, parts.next().unwrap_or_default());
        if whole.is_empty() || whole.len() + fraction.len() > MAX_DIGITS as usize {
            return None;
        }
        if whole.len() + fraction.len() < 19 {
            // Checked arithmetic of 128 bits is several times slower.
            let append = |units: u64, digit: &u8| digit.is_ascii_digit().then(|| units * 10 + u64::from(digit - b'0'));
            let units = fraction.iter().try_fold(whole.iter().try_fold(0, append)?, append)?;
            return Some(Self { units: sign * i128::from(units), scale: fraction.len() as u32 });
        }
        let append = |units: i128, digit: &u8| digit.is_ascii_digit().then(|| units * 10 + i128::from(digit - b'0'));
        Some(Self { units: sign * whole.iter().chain(fraction).try_fold(0, append)?, scale: fraction.len() as u32 })
    }

    /// Changes the scale, or returns `None` if that would round.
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

    pub fn round(self, scale: u32, rounding: Rounding) -> Option<Self> {
        if scale >= self.scale {
            return self.rescale(scale);
        }
        Some(Self { units: divide_units(self.units, 10i128.checked_pow(self.scale - scale)?, rounding)?, scale })
    }

    pub fn divide(self, other: Self, scale: u32, rounding: Rounding) -> Option<Self> {
        let dividend = self.units.checked_mul(10i128.checked_pow((scale + other.scale).checked_sub(self.scale)?)?)?;
        Some(Self { units: divide_units(dividend, other.units, rounding)?, scale })
    }

    pub fn remainder(self, other: Self) -> Option<Self> {
        let scale = self.scale.max(other.scale);
        Some(Self { units: self.rescale(scale)?.units.checked_rem(other.rescale(scale)?.units)?, scale })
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

    pub fn format(self, arena: &Bump) -> &[u8] {
        let (mut buffer, scale, size) = (itoa::Buffer::new(), self.scale as usize, self.units.unsigned_abs());
        // Division of 128 bits is several times slower.
        let digits = if let Ok(small) = u64::try_from(size) { buffer.format(small) } else { buffer.format(size) };
        let (whole, fraction) = digits.as_bytes().split_at(digits.len().saturating_sub(scale));
        let point = usize::from(self.units < 0) + whole.len().max(1);
        let text = arena.alloc_slice_fill_copy(point + usize::from(scale > 0) + scale, b'0');
        let length = text.len();
        text[point - whole.len()..point].copy_from_slice(whole);
        text[length - fraction.len()..].copy_from_slice(fraction);
        if self.units < 0 {
            text[0] = b'-';
        }
        if scale > 0 {
            text[point] = b'.';
        }
        text
    }

    pub fn to_value(self, arena: &Bump) -> Option<Value<'_>> {
        has_precision(self.units, MAX_DIGITS).then(|| Value::Decimal(self.format(arena)))
    }
}

/// Returns true if a number has at most `precision` digits, and that is at most `MAX_DIGITS`.
#[inline]
pub fn has_precision(units: i128, precision: u32) -> bool {
    POWERS_OF_TEN.get(precision as usize).is_some_and(|&limit| units.unsigned_abs() < limit)
}

pub fn divide_units(dividend: i128, divisor: i128, rounding: Rounding) -> Option<i128> {
    let (quotient, rest) = (dividend.checked_div(divisor)?, dividend.checked_rem(divisor)?.unsigned_abs());
    let is_negative = (dividend < 0) != (divisor < 0);
    let grows = match rounding {
        Rounding::Nearest => rest >= divisor.unsigned_abs() - rest,
        Rounding::Truncate => false,
        Rounding::Floor => is_negative && rest > 0,
        Rounding::Ceiling => !is_negative && rest > 0,
    };
    quotient.checked_add(i128::from(grows) * if is_negative { -1 } else { 1 })
}

/// Returns the nearest double. A text must be just a number.
pub fn to_double(value: Value) -> Option<f64> {
    match value {
        Value::Float(number) => Some(number),
        Value::Int(number) => Some(number as f64),
        Value::Decimal(text) | Value::Text(text) => {
            let number: f64 = str::from_utf8(text).ok()?.parse().ok()?;
            // The text '-0' keeps its sign only in some conversions.
            (number.is_finite() && (number != 0.0 || number.is_sign_positive())).then_some(number)
        }
        _ => None,
    }
}

/// Splits a decimal into its sign, and the digits before and after its point. Returns `None` unless it is canonical.
pub fn split_decimal(text: &[u8]) -> Option<(bool, &[u8], &[u8])> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let (whole, fraction) = match digits.iter().position(|&byte| byte == b'.') {
        Some(point) => (&digits[..point], Some(&digits[point + 1..]).filter(|rest| !rest.is_empty())?),
        None => (digits, &[][..]),
    };
    let is_negative = digits.len() < text.len();
    let is_canonical = !matches!(whole, [] | [b'0', _, ..]) && whole.iter().chain(fraction).all(u8::is_ascii_digit);
    let is_zero = whole.iter().chain(fraction).all(|&digit| digit == b'0');
    (is_canonical && !(is_negative && is_zero)).then_some((is_negative, whole, fraction))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_is_printed_as_it_was_read() {
        let long =
            ["-18446744073709551616", "0.000000000000000000000000000001", "12345678901234567890.123456789012345678"];
        for text in ["0", "0.00", "-0.05", "0.5", "-1", "10.250", "-7.0"].into_iter().chain(long).map(str::as_bytes) {
            assert_eq!(Decimal::parse(text).unwrap().format(&Bump::new()), text);
        }
    }

    #[test]
    fn the_precision_counts_digits() {
        for (precision, limit) in (0..=MAX_DIGITS).map(|digits| (digits, 10i128.pow(digits))) {
            assert!(has_precision(1 - limit, precision) && !has_precision(limit, precision));
        }
        assert!(!has_precision(0, MAX_DIGITS + 1));
    }
}
