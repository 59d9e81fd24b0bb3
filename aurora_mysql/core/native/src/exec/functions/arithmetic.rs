//! Checked arithmetic and rounding. The operands are either all doubles, or all exact.

use bumpalo::Bump;
use serde::Deserialize;

use crate::values::Value;
use crate::values::Value::{Float, Int};
use crate::values::decimal::{Decimal, Rounding, divide_units};

/// The range of an integer result.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Signedness {
    Signed,
    Unsigned,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operator {
    Add(Signedness),
    Subtract(Signedness),
    Multiply(Signedness),
    /// An exact quotient gets this scale.
    Divide {
        scale: u32,
        rounding: Rounding,
    },
    IntegerDivide(Signedness),
    Modulo,
    Negate,
    Abs(Signedness),
    Sign,
    /// Rounds to the number of decimals in the second argument.
    Round {
        rounding: Rounding,
        signedness: Signedness,
    },
    BitAnd,
    BitOr,
    BitXor,
    ShiftLeft,
    ShiftRight,
}

fn check_range(number: i128, signedness: Signedness) -> Option<Value<'static>> {
    let fits = match signedness {
        Signedness::Signed => i64::try_from(number).is_ok(),
        Signedness::Unsigned => u64::try_from(number).is_ok(),
    };
    fits.then_some(Int(number))
}

#[inline]
pub fn call<'a>(operator: Operator, arguments: &[Value<'a>], arena: &'a Bump) -> Option<Value<'a>> {
    use Operator::*;
    let shift = |count: i128| u32::try_from(count).unwrap_or(u32::MAX);
    match (operator, arguments) {
        (Add(range), &[Int(left), Int(right)]) => check_range(left.checked_add(right)?, range),
        (Subtract(range), &[Int(left), Int(right)]) => check_range(left.checked_sub(right)?, range),
        (Multiply(range), &[Int(left), Int(right)]) => check_range(left.checked_mul(right)?, range),
        (Modulo, &[Int(left), Int(right)]) => left.checked_rem(right).map(Int),
        (Negate, &[Int(number)]) => check_range(number.checked_neg()?, Signedness::Signed),
        (Abs(range), &[Int(number)]) => check_range(number.checked_abs()?, range),
        (BitAnd, &[Int(left), Int(right)]) => Some(Int(left & right)),
        (BitOr, &[Int(left), Int(right)]) => Some(Int(left | right)),
        (BitXor, &[Int(left), Int(right)]) => Some(Int(left ^ right)),
        (ShiftLeft, &[Int(bits), Int(count)]) => Some(Int((bits as u64).unbounded_shl(shift(count)).into())),
        (ShiftRight, &[Int(bits), Int(count)]) => Some(Int((bits as u64).unbounded_shr(shift(count)).into())),
        (Sign, &[Float(number)]) => Some(Int(i128::from(number > 0.0) - i128::from(number < 0.0))),
        (Sign, &[value]) => Some(Int(Decimal::from_value(value)?.units.signum())),
        (IntegerDivide(range), &[left, right]) => {
            let (left, right) = (Decimal::from_number(left)?, Decimal::from_number(right)?);
            let scale = left.scale.max(right.scale);
            check_range(left.rescale(scale)?.units.checked_div(right.rescale(scale)?.units)?, range)
        }
        (Round { rounding, signedness: range }, &[Int(number), Int(decimals)]) => {
            check_range(round_exact(Decimal { units: number, scale: 0 }, decimals, rounding)?.units, range)
        }
        (_, [Float(_), ..]) => calculate_doubles(operator, arguments).filter(|result| result.is_finite()).map(Float),
        _ => calculate_decimals(operator, arguments)?.to_value(arena),
    }
}

fn calculate_doubles(operator: Operator, arguments: &[Value]) -> Option<f64> {
    use Operator::*;
    Some(match (operator, arguments) {
        (Add(_), &[Float(left), Float(right)]) => left + right,
        (Subtract(_), &[Float(left), Float(right)]) => left - right,
        (Multiply(_), &[Float(left), Float(right)]) => left * right,
        (Divide { .. }, &[Float(left), Float(right)]) => left / right,
        (Modulo, &[Float(left), Float(right)]) => left % right,
        (Negate, &[Float(number)]) => -number,
        (Abs(_), &[Float(number)]) => number.abs(),
        (Round { rounding, .. }, &[Float(number), Int(decimals @ -22..=22)]) => {
            let round = match rounding {
                Rounding::Nearest => f64::round_ties_even,
                Rounding::Truncate => f64::trunc,
                Rounding::Floor => f64::floor,
                Rounding::Ceiling => f64::ceil,
            };
            let factor = 10i128.pow(decimals.unsigned_abs() as u32) as f64;
            if decimals < 0 { round(number / factor) * factor } else { round(number * factor) / factor }
        }
        _ => return None,
    })
}

fn calculate_decimals(operator: Operator, arguments: &[Value]) -> Option<Decimal> {
    use Operator::*;
    let (left, right) = (Decimal::from_value(*arguments.first()?)?, Decimal::from_value(*arguments.last()?)?);
    match operator {
        Add(_) => left.add(right),
        Subtract(_) => left.add(right.negate()?),
        Multiply(_) => left.multiply(right),
        Divide { scale, rounding } => left.divide(right, scale, rounding),
        Modulo => left.remainder(right),
        Abs(_) if left.units >= 0 => Some(left),
        Negate | Abs(_) => left.negate(),
        Round { rounding, .. } => round_exact(left, right.units, rounding),
        _ => None,
    }
}

fn round_exact(number: Decimal, decimals: i128, rounding: Rounding) -> Option<Decimal> {
    let Ok(dropped) = u32::try_from(i128::from(number.scale).checked_sub(decimals)?) else {
        return (decimals > 0).then_some(number);
    };
    let unit = 10i128.checked_pow(dropped)?;
    Some(Decimal { units: divide_units(number.units, unit, rounding)?.checked_mul(unit)?, ..number })
}
