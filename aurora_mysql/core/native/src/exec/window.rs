//! Computes a window function over the rows of a buffer.

use std::ops::Range;

use super::compare::{ascending, compare};
use super::grouping::Accumulator;
use super::machine::State;
use super::plan::{BufferId, FrameBound, Window, WindowFunction};
use crate::context::{Attempt, Declined};
use crate::values::{Row, Value};

const WINDOW_WORK: usize = 10;

/// A row's place in its partition.
struct Place {
    row: usize,
    /// The rows that sort like it, and the number of that run, from 1.
    peers: Range<usize>,
    run: usize,
}

fn are_alike(columns: impl IntoIterator<Item = (usize, bool)>, one: Row, other: Row) -> bool {
    columns.into_iter().all(|(at, _)| compare(one[at], other[at]).is_some_and(|ordering| ordering.is_eq()))
}

impl<'a> State<'a> {
    pub fn compute_window(&mut self, buffer: BufferId, window: &Window) -> Attempt<()> {
        let order: Vec<_> = ascending(&window.partition).chain(window.order.iter().copied()).collect();
        self.sort(buffer, &order)?;
        let rows = std::mem::take(&mut self.buffers[buffer].rows);
        for partition in rows.chunk_by(|one, other| are_alike(ascending(&window.partition), one, other)) {
            let (mut start, mut summed) = (0, (0..0, Accumulator::default()));
            let runs = partition.chunk_by(|one, other| are_alike(window.order.iter().copied(), one, other));
            for (run, peers) in (1..).zip(runs) {
                let peers = start..start + peers.len();
                start = peers.end;
                for row in peers.clone() {
                    self.charge(WINDOW_WORK + partition[row].len())?;
                    let place = Place { row, peers: peers.clone(), run };
                    let value = self.compute_value(window, partition, &place, &mut summed).ok_or(Declined::Value)?;
                    let extended = self.extend_row(partition[row], &[value]);
                    self.buffers[buffer].rows.push(extended);
                }
            }
        }
        Ok(())
    }

    /// Returns the result for one row. `summed` is the frame of the previous row with its aggregate.
    fn compute_value(
        &mut self,
        window: &Window,
        rows: &[Row<'a>],
        place: &Place,
        summed: &mut (Range<usize>, Accumulator<'a>),
    ) -> Option<Value<'a>> {
        use WindowFunction::*;
        let (row, count) = (rows[place.row], rows.len());
        let int = |number: usize| Value::Int(number as i128);
        let read_count = |at: usize| if let Value::Int(number) = row[at] { usize::try_from(number).ok() } else { None };
        let find = |bound, is_end| find_bound(window, bound, rows, place, is_end);
        let (start, end) = (find(&window.start, false), find(&window.end, true));
        let frame = start..end.max(start);
        Some(match &window.function {
            RowNumber => int(place.row + 1),
            Rank => int(place.peers.start + 1),
            DenseRank => int(place.run),
            PercentRank => Value::Float(place.peers.start as f64 / (count - 1).max(1) as f64),
            CumeDist => Value::Float(place.peers.end as f64 / count as f64),
            Ntile(tiles) => {
                let tiles = read_count(*tiles)?;
                let (size, larger) = (count.checked_div(tiles)?, count % tiles);
                let in_larger = larger * (size + 1);
                int(1 + if place.row < in_larger {
                    place.row / (size + 1)
                } else {
                    larger + (place.row - in_larger) / size
                })
            }
            Lag { value, distance, default } => {
                place.row.checked_sub(read_count(*distance)?).map_or(row[*default], |at| rows[at][*value])
            }
            Lead { value, distance, default } => {
                rows.get(place.row.saturating_add(read_count(*distance)?)).map_or(row[*default], |other| other[*value])
            }
            NthValue { value, position } => {
                rows[frame].get(read_count(*position)?.checked_sub(1)?).map_or(Value::Null, |other| other[*value])
            }
            LastValue(value) => rows[frame].last().map_or(Value::Null, |other| other[*value]),
            Aggregate(aggregate) => {
                if summed.0.start != frame.start || summed.0.end > frame.end {
                    *summed = (frame.start..frame.start, Accumulator::default());
                }
                for other in &rows[summed.0.end..frame.end] {
                    self.work += summed.1.add(aggregate, other)?;
                }
                summed.0 = frame;
                let result = summed.1.finish(&aggregate.function, self.arena)?;
                self.work += result.count_bytes();
                result
            }
        })
    }
}

/// Returns the first row of a frame, or the row after its last one.
fn find_bound(window: &Window, bound: &FrameBound, rows: &[Row], place: &Place, is_end: bool) -> usize {
    match (bound, window.order.first()) {
        (FrameBound::Unbounded, _) => usize::from(is_end) * rows.len(),
        (FrameBound::Rows(distance), _) => {
            (place.row + usize::from(is_end)).saturating_add_signed(*distance as isize).min(rows.len())
        }
        (FrameBound::Value(at), Some(&(key, descends))) if !rows[place.row][*at].is_null() => {
            rows.partition_point(|other| {
                let ordering = compare(other[key], rows[place.row][*at]);
                ordering.is_some_and(|by| if by.is_eq() { is_end } else { by.is_gt() == descends })
            })
        }
        _ if is_end => place.peers.end,
        _ => place.peers.start,
    }
}
