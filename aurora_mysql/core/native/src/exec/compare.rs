//! Compares values, and encodes the keys by which rows are sorted and grouped. Text is already replaced with its key.

use std::cmp::Ordering;

use super::plan::Comparison;
use crate::values::decimal::to_double;
use crate::values::{DAY_US, Row, Value, key};

/// Returns the order of two values, of which NULL is the least, or `None` if their types can't be compared.
#[inline]
pub fn compare(left: Value, right: Value) -> Option<Ordering> {
    use Value::*;
    Some(match (left, right) {
        (Int(left), Int(right)) => left.cmp(&right),
        (Text(left) | Bytes(left), Text(right) | Bytes(right)) => left.cmp(right),
        (Null, _) | (_, Null) => right.is_null().cmp(&left.is_null()),
        (Float(_), _) | (_, Float(_)) => to_double(left)?.partial_cmp(&to_double(right)?)?,
        (Int(_) | Decimal(_), Int(_) | Decimal(_)) => encode_exact(left).cmp(&encode_exact(right)),
        (Time(left), Time(right)) => left.cmp(&right),
        _ => rank_date(left)?.cmp(&rank_date(right)?),
    })
}

#[inline]
pub fn test(comparison: Comparison, left: Value, right: Value) -> Option<Value<'static>> {
    if (left.is_null() || right.is_null()) && !matches!(comparison, Comparison::NullSafeEqual) {
        return Some(Value::Null);
    }
    let ordering = compare(left, right)?;
    let holds = match comparison {
        Comparison::Equal | Comparison::NullSafeEqual => ordering.is_eq(),
        Comparison::NotEqual => ordering.is_ne(),
        Comparison::Less => ordering.is_lt(),
        Comparison::LessOrEqual => ordering.is_le(),
        Comparison::Greater => ordering.is_gt(),
        Comparison::GreaterOrEqual => ordering.is_ge(),
    };
    Some(Value::Int(holds.into()))
}

/// Encodes an integer or a decimal of any size, so that both sort among each other.
fn encode_exact(value: Value) -> Vec<u8> {
    let (mut encoded, mut buffer) = (Vec::with_capacity(24), itoa::Buffer::new());
    let value = if let Value::Int(number) = value { Value::Decimal(buffer.format(number).as_bytes()) } else { value };
    key::append_unchecked(&mut encoded, value);
    encoded
}

fn rank_date(value: Value) -> Option<i128> {
    match value {
        Value::Date(days) => Some(key::rank_time(days, 0)),
        Value::DateTime(time_us) => Some(key::rank_time(time_us.div_euclid(DAY_US), time_us.rem_euclid(DAY_US))),
        _ => None,
    }
}

/// Returns bytes that sort like the given columns of `row`. The values of one column must have one type.
pub fn encode_key(row: &[Value], columns: impl IntoIterator<Item = (usize, bool)> + Clone) -> Vec<u8> {
    let mut encoded = Vec::with_capacity(columns.clone().into_iter().map(|(at, _)| row[at].count_bytes() + 16).sum());
    for (column, descends) in columns {
        let start = encoded.len();
        key::append_unchecked(&mut encoded, row[column]);
        if descends {
            encoded[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
    encoded
}

/// Sorts stably by columns, each of which may be descending.
pub fn sort(rows: &mut [Row], order: &[(usize, bool)]) {
    let has_only = |at: usize, test: fn(Value) -> bool| rows.iter().all(|row| row[at].is_null() || test(row[at]));
    let is_plain = |&(at, _): &(usize, bool)| {
        has_only(at, |value| matches!(value, Value::Int(_)))
            || has_only(at, |value| matches!(value, Value::Text(_) | Value::Bytes(_)))
    };
    if !order.iter().all(is_plain) {
        return rows.sort_by_cached_key(|row| encode_key(row, order.iter().copied()));
    }
    // Integers and strings are compared faster than they are encoded.
    rows.sort_by(|one, other| {
        let mut orderings = order.iter().filter_map(|&(at, descends)| {
            compare(one[at], other[at]).map(|ordering| if descends { ordering.reverse() } else { ordering })
        });
        orderings.find(|ordering| ordering.is_ne()).unwrap_or(Ordering::Equal)
    });
}

pub fn ascending(columns: &[usize]) -> impl Iterator<Item = (usize, bool)> + Clone {
    columns.iter().map(|&column| (column, false))
}
