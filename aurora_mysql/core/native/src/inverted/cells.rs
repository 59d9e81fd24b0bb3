//! The terms of a spatial index. A geometry's bounding box is rounded outwards to a fixed grid.
//!
//! A term has the box's level, which limits its size, the position of its lowest corner on a Z-order curve, and its
//! highest corner. A search reads each level that has entries, in a region that it widens by that level's size.

use std::ops::{Range, RangeInclusive};

use crate::values::geometry::{self, Bounds};

/// The grid has this many cells per unit. Coordinates beyond 5e11 share its outermost cells.
const CELLS_PER_UNIT: f64 = (1 << 24) as f64;
/// Level 1 has points, and level `n` the boxes of fewer than 4^(n - 1) cells across.
pub const LEVELS: RangeInclusive<u8> = 1..=33;
/// A region is covered by at most this many squares of the curve.
const MAX_SQUARES: u128 = 12;

/// A box on the grid: its lowest and its highest corner.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct GridBox([u64; 2], [u64; 2]);

/// Returns one or two boxes that contain a stored geometry, or `None` if the geometry is empty or malformed.
pub fn list_boxes(stored: &[u8], is_geographic: bool) -> Option<Vec<GridBox>> {
    let extent = geometry::measure(stored, is_geographic)?;
    let boxes = if is_geographic { extent.list_geographic_boxes() } else { vec![extent.outer] };
    let to_cell = |coordinate: f64| ((coordinate * CELLS_PER_UNIT).floor() as i64).cast_unsigned() ^ (1 << 63);
    let round = |Bounds(low, high)| GridBox(low.map(to_cell), [0, 1].map(|axis| to_cell(high[axis].max(low[axis]))));
    Some(boxes.into_iter().map(round).collect())
}

/// For each step of `spread`, the number of bits that it moves, and the bits that remain.
const STEPS: [(u32, u128); 6] = {
    let (mut steps, mut at) = ([(0, 0); 6], 0);
    while at < 6 {
        steps[at] = (32 >> at, u128::MAX / ((1 << (32 >> at)) + 1));
        at += 1;
    }
    steps
};

/// Moves bit `n` to bit `2 * n`.
fn spread(bits: u64) -> u128 {
    STEPS.iter().fold(bits.into(), |bits, (shift, mask)| (bits | bits << shift) & mask)
}

fn gather(bits: u128) -> u64 {
    STEPS.iter().rev().fold(bits, |bits, (shift, mask)| (bits & mask) | (bits & mask) >> shift) as u64
}

fn interleave([x, y]: [u64; 2]) -> u128 {
    spread(x) << 1 | spread(y)
}

fn encode_start(level: u8, position: u128) -> Vec<u8> {
    [&[level][..], &position.to_be_bytes()].concat()
}

impl GridBox {
    pub fn encode_term(self) -> Vec<u8> {
        let Self(low, high) = self;
        let size = (high[0] - low[0]).max(high[1] - low[1]);
        let mut term = encode_start(1 + (u64::BITS - size.leading_zeros()).div_ceil(2) as u8, interleave(low));
        term.extend(high.iter().filter(|_| size > 0).flat_map(|cell| cell.to_be_bytes()));
        term
    }

    /// Returns false if the box of a term lies outside this one.
    pub fn meets_term(self, term: &[u8]) -> bool {
        let Some((position, rest)) = term[1..].split_first_chunk() else { return true };
        let low = [u128::from_be_bytes(*position) >> 1, u128::from_be_bytes(*position)].map(gather);
        let high = if let [x, y] = rest.as_chunks().0 { [*x, *y].map(u64::from_be_bytes) } else { low };
        (0..2).all(|axis| low[axis] <= self.1[axis] && self.0[axis] <= high[axis])
    }

    /// Returns disjoint ranges that include the entries of one level whose boxes meet this one.
    pub fn list_ranges(self, level: u8) -> Vec<Range<Vec<u8>>> {
        let size = ((1u128 << (2 * (level - 1))) - 1) as u64;
        let (low, high) = (self.0.map(|cell| cell.saturating_sub(size)), self.1);
        let count = |axis: usize, shift: u32| u128::from((high[axis] >> shift) - (low[axis] >> shift)) + 1;
        let shift = (0..63).find(|&shift| count(0, shift).saturating_mul(count(1, shift)) <= MAX_SQUARES).unwrap_or(63);
        let list = |axis: usize| (low[axis] >> shift..=high[axis] >> shift).map(|square| square << shift);
        let starts = list(0).flat_map(|x| list(1).map(move |y| interleave([x, y])));
        let mut squares: Vec<_> = starts.map(|start| (start, start | ((1 << (2 * shift)) - 1))).collect();
        squares.sort_unstable();
        let encode = |run: &[(u128, u128)]| {
            let end = run[run.len() - 1].1.checked_add(1);
            encode_start(level, run[0].0)..end.map_or(vec![level + 1], |end| encode_start(level, end))
        };
        squares.chunk_by(|one, next| one.1 + 1 == next.0).map(encode).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_finds_exactly_the_boxes_that_it_meets() {
        let mut state = 1u64;
        let mut next = || {
            state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            state
        };
        let mut make = |scale: u32| {
            let low = [next(), next()].map(|bits| (1u64 << 63).wrapping_add_signed(bits.cast_signed() >> scale));
            let shift = scale + (next() >> 60) as u32;
            GridBox(low, low.map(|cell| cell.saturating_add(next().checked_shr(shift).unwrap_or(0))))
        };
        for scale in (0..63).cycle().take(20_000) {
            let (stored, searched) = (make(scale), make(scale));
            let meets = (0..2).all(|axis| stored.0[axis] <= searched.1[axis] && searched.0[axis] <= stored.1[axis]);
            let term = stored.encode_term();
            assert!(LEVELS.contains(&term[0]));
            assert_eq!(searched.meets_term(&term), meets);
            assert!(!meets || searched.list_ranges(term[0]).iter().any(|range| range.contains(&term)));
        }
    }
}
