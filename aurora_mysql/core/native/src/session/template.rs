//! Maps the values in a command to the parameters of a plan, if that plan serves them.

use bumpalo::Bump;

use crate::exec::temporal::format_datetime;
use crate::literals::SHORT_DECIMAL_DIGITS;
use crate::value::{Value, Values};

/// The fields of `Template` in `core/types.py`.
#[derive(Default)]
pub struct Template {
    /// The encoded parameters with which the statement was planned.
    pub sample: Vec<u8>,
    pub count: usize,
    /// The ascending positions of the parameters that a command supplies.
    pub given: Vec<usize>,
    /// The positions of the parameters that must equal the sample's, because the plan or a column name has them.
    pub pinned: Vec<usize>,
    /// The positions of the parameters that must have the size of the sample's.
    pub sized: Vec<usize>,
    /// For a prepared statement, the kind of each value, and the placeholders at which a string counts as a number.
    pub kinds: Vec<String>,
    pub numeric: Vec<usize>,
    /// The values are cells of an INSERT, which keep their signs and bytes.
    pub has_cells: bool,
    /// The positions of the literals of a text that are hexadecimal cells of an INSERT.
    pub hex_cells: Vec<usize>,
    /// The name or the length of a column depends on how a literal is written.
    pub names_columns: bool,
}

impl Template {
    /// Returns true if the plan serves the literals of a command.
    pub fn accepts(&self, given: &[Value]) -> bool {
        if given.len() != self.given.len() || (self.pinned.is_empty() && self.sized.is_empty()) {
            return given.len() == self.given.len();
        }
        let samples: Vec<_> = Values(&self.sample).collect();
        self.given.iter().zip(given).all(|(at, &value)| {
            (!self.pinned.contains(at) || samples[*at].is_identical(&value))
                && (!self.sized.contains(at) || measure(samples[*at]) == measure(value))
        })
    }

    /// Returns the plan's parameters for such literals.
    pub fn fill<'a>(&'a self, mut given: Vec<Value<'a>>, arena: &'a Bump) -> Vec<Value<'a>> {
        for &at in &self.hex_cells {
            if let Some(&Value::Text(digits)) = given.get(at) {
                let add = |byte: u8, &digit: &u8| byte << 4 | char::from(digit).to_digit(16).unwrap_or(0) as u8;
                let bytes = digits.rchunks(2).rev().map(|pair| pair.iter().fold(0, add));
                given[at] = Value::Bytes(arena.alloc_slice_fill_iter(bytes));
            }
        }
        if given.len() == self.count {
            return given;
        }
        let mut values: Vec<_> = Values(&self.sample).collect();
        self.given.iter().zip(given).for_each(|(&at, value)| values[at] = value);
        values
    }

    /// Converts a prepared statement's values as `sql/parse/bound_values.py` does, if the plan serves them.
    pub fn to_literals<'a>(&self, given: &[Value<'a>], arena: &'a Bump) -> Option<Vec<Value<'a>>> {
        let mut literals = Vec::with_capacity(given.len());
        for (number, (&value, kind)) in given.iter().zip(&self.kinds).enumerate() {
            let value = if self.numeric.contains(&number) { to_number(value) } else { value };
            if classify(value)? != kind {
                return None;
            }
            literals.push(match value {
                Value::Null => continue,
                Value::Date(_) => Value::Text(arena.alloc_str(&format_datetime(value, 0)?[..10]).as_bytes()),
                Value::DateTime(_) => {
                    Value::Text(arena.alloc_str(&format_datetime(value, if kind == "T" { 6 } else { 0 })?).as_bytes())
                }
                _ if self.has_cells => value,
                Value::Int(number) => Value::Int(number.abs()),
                Value::Float(number) if number < 0.0 => Value::Float(-number),
                Value::Decimal([b'-', digits @ ..]) => Value::Decimal(digits),
                Value::Bytes(data) => {
                    let digit = |at: usize| b"0123456789abcdef"[usize::from(data[at / 2] >> (4 - at % 2 * 4) & 15)];
                    Value::Text(arena.alloc_slice_fill_with(2 * data.len(), digit))
                }
                _ => value,
            });
        }
        self.accepts(&literals).then_some(literals)
    }
}

/// Splits a decimal into its sign, and the digits before and after its point. Returns `None` unless it is canonical.
fn split_decimal(text: &[u8]) -> Option<(bool, &[u8], &[u8])> {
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

fn to_number(value: Value) -> Value {
    match value {
        Value::Text(text) => match split_decimal(text) {
            Some((_, _, [])) => {
                let number = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
                number.map_or(Value::Decimal(text), Value::Int)
            }
            Some(_) => Value::Decimal(text),
            None => value,
        },
        _ => value,
    }
}

fn classify(value: Value) -> Option<&'static str> {
    let signed = |kind: &'static str, is_negative: bool| &kind[usize::from(!is_negative)..];
    Some(match value {
        Value::Null => "n",
        Value::Int(number) => i64::try_from(number.unsigned_abs()).ok().map(|_| signed("-i", number < 0))?,
        Value::Float(number) => signed("-f", number < 0.0),
        Value::Decimal(text) => {
            let (is_negative, whole, fraction) = split_decimal(text)?;
            signed(if whole.len().max(fraction.len()) <= SHORT_DECIMAL_DIGITS { "-d" } else { "-D" }, is_negative)
        }
        Value::Text(_) => "s",
        Value::Bytes(_) => "x",
        Value::Date(_) => "a",
        Value::DateTime(time_us) if time_us % 1_000_000 == 0 => "t",
        Value::DateTime(_) => "T",
        Value::Time(_) => return None,
    })
}

/// Returns what `measure_literal` in `sql/parse/fingerprint.py` does.
fn measure(value: Value) -> Option<(usize, usize)> {
    match value {
        Value::Int(number) => Some((number.unsigned_abs().checked_ilog10().unwrap_or(0) as usize + 1, 0)),
        Value::Decimal(text) => {
            split_decimal(text).map(|(_, whole, fraction)| (whole.len() - usize::from(whole == b"0"), fraction.len()))
        }
        Value::Text(text) => Some((matches!(text, [b'%' | b'_', ..]).into(), 0)),
        _ => None,
    }
}
