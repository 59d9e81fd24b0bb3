//! Tests whether a native write may conflict with a gap lock that Python has granted.

use std::cmp::Ordering;

use crate::value::{Value, Values};

/// A column's position and a value, for the leading integer columns of an index. Empty means unbounded.
pub type GapBound = Vec<(usize, i128)>;

/// An inclusive range of an index that contains a locked gap. Python decides about the rows inside it.
pub struct Gap {
    pub low: GapBound,
    pub high: GapBound,
}

impl Gap {
    pub fn may_cover(&self, row: &[u8]) -> bool {
        compare(row, &self.low).is_ge() && compare(row, &self.high).is_le()
    }
}

/// Compares a row with a bound. They count as equal from the first value on that is not an integer.
fn compare(row: &[u8], bound: &GapBound) -> Ordering {
    let mut orders = bound.iter().map_while(|(position, limit)| match Values(row).nth(*position) {
        Some(Value::Int(number)) => Some(number.cmp(limit)),
        _ => None,
    });
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_inclusive_prefixes() {
        let gap = Gap { low: vec![(1, 5), (0, 3)], high: vec![(1, 6)] };
        let rows = [(9, 4), (2, 5), (3, 5), (9, 6), (0, 7)].map(|(a, b)| [Value::Int(a), Value::Int(b)]);
        let covers = |values: [Value; 2]| {
            let mut row = Vec::new();
            values.iter().for_each(|value| value.write(&mut row));
            gap.may_cover(&row)
        };
        assert_eq!(rows.map(covers), [false, false, true, true, false]);
        assert!(covers([Value::Null, Value::Int(5)]));
    }
}
