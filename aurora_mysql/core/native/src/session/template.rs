//! Maps the values in a command to the parameters of a plan, if that plan serves them.

use bumpalo::Bump;

use super::column_names::ColumnName;
use crate::collation::has_only_bytes_up_to;
use crate::context::session_values::{Name, SessionValues, VariableType};
use crate::folding::Folded;
use crate::values::decimal::split_decimal;
use crate::values::{Value, Values};
use crate::wire::literal_kinds::{classify, format_bound_time, format_hex, measure, strip_sign};

/// The fields of `Template` in `core/types.py`.
#[derive(Default)]
pub struct Template {
    /// The encoded parameters with which the statement was planned.
    pub sample: Vec<u8>,
    pub count: usize,
    /// The ascending positions of the parameters that a command supplies.
    pub given: Vec<usize>,
    /// The positions of the parameters that must equal the sample's, because the plan or a column depends on them.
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
    /// The positions of the strings that must have the sample's number of characters, which a column's length shows.
    pub same_length: Vec<usize>,
    /// The columns that each command names after its own literals.
    pub names: Vec<ColumnName>,
    /// The name of a folded statement's column has a pinned literal, and so depends on how that is written.
    pub names_columns: bool,
    /// Set for the plan of a folded statement. A text with a larger byte is outside the session's character set.
    pub max_folded_byte: Option<u8>,
    /// The user variables that the plan reads, and the types that they must have.
    pub variables: Vec<(Name, VariableType)>,
}

impl Template {
    /// Returns true if the plan serves the literals of a command.
    pub fn accepts(&self, given: &[Value]) -> bool {
        if given.len() != self.given.len()
            || (self.pinned.is_empty() && self.sized.is_empty() && self.same_length.is_empty())
        {
            return given.len() == self.given.len();
        }
        let samples: Vec<_> = Values(&self.sample).collect();
        self.given.iter().zip(given).all(|(at, &value)| {
            (!self.pinned.contains(at) || samples[*at].is_identical(&value))
                && (!self.sized.contains(at) || measure(samples[*at]) == measure(value))
                && (!self.same_length.contains(at) || count_chars(samples[*at]) == count_chars(value))
        })
    }

    /// Returns true if the plan serves a session's user variables.
    pub fn accepts_variables(&self, session: Option<&SessionValues>) -> bool {
        let has_type = |(name, kind): &(Name, VariableType)| {
            session.is_some_and(|values| values.variables.lock().unwrap().get_type(name) == kind)
        };
        self.variables.iter().all(has_type)
    }

    /// Returns true if the plan serves the sample of a folded statement, and all that the sample stands for.
    pub fn accepts_folded(&self, folded: &Folded) -> bool {
        let Some(max_byte) = self.max_folded_byte else { return false };
        let samples: Vec<_> = Values(&self.sample).collect();
        let mut rules = vec![(false, false); self.count];
        self.pinned.iter().for_each(|&at| rules[at].0 = true);
        self.sized.iter().for_each(|&at| rules[at].1 = true);
        !(folded.has_unusual_spelling && self.names_columns)
            && folded.test_literals(|at, value| {
                let (is_pinned, is_sized) = rules[at];
                (!is_pinned || samples[at].is_identical(&value))
                    && (!is_sized || measure(samples[at]) == measure(value))
                    && (!self.same_length.contains(&at) || count_chars(samples[at]) == count_chars(value))
                    && !matches!(value, Value::Text(text) if !has_only_bytes_up_to(text, max_byte))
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
        if given.len() >= self.count {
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
                Value::Date(_) | Value::DateTime(_) => {
                    Value::Text(arena.alloc_str(&format_bound_time(value)?).as_bytes())
                }
                _ if self.has_cells => value,
                Value::Bytes(data) => Value::Text(arena.alloc_slice_copy(&format_hex(data))),
                _ => strip_sign(value),
            });
        }
        self.accepts(&literals).then_some(literals)
    }
}

fn count_chars(value: Value) -> Option<usize> {
    let Value::Text(text) = value else { return None };
    Some(str::from_utf8(text).ok()?.chars().count())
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
