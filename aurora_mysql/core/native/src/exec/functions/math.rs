//! The functions of doubles. A result that is not finite is left to the caller's fallback.

use serde::Deserialize;

use crate::values::Value;

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Function {
    Sqrt,
    Pow,
    Exp,
    Ln,
    Log2,
    Log10,
    Sin,
    Cos,
    Tan,
    Asin,
    Acos,
    Atan,
    Degrees,
    Radians,
}

pub fn call(function: Function, arguments: &[Value]) -> Option<Value<'static>> {
    use Function::*;
    let result = match (function, arguments) {
        (Pow, &[Value::Float(base), Value::Float(exponent)]) => base.powf(exponent),
        (Atan, &[Value::Float(y), Value::Float(x)]) => y.atan2(x),
        (_, &[Value::Float(number)]) => match function {
            Sqrt if number < 0.0 => return Some(Value::Null),
            Asin | Acos if number.abs() > 1.0 => return Some(Value::Null),
            Sqrt => number.sqrt(),
            Exp => number.exp(),
            Ln => number.ln(),
            Log2 => number.log2(),
            Log10 => number.log10(),
            Sin => number.sin(),
            Cos => number.cos(),
            Tan => number.tan(),
            Asin => number.asin(),
            Acos => number.acos(),
            Atan => number.atan(),
            Degrees => number * (180.0 / std::f64::consts::PI),
            Radians => number * (std::f64::consts::PI / 180.0),
            Pow => return None,
        },
        _ => return None,
    };
    result.is_finite().then_some(Value::Float(result))
}
