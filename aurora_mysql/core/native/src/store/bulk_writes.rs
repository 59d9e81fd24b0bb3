//! Tracks a table's bulk writes, to tell when a series of them has ended.

use std::time::{Duration, Instant};

/// Bulk writes that are further apart belong to different series.
const MAX_GAP: Duration = Duration::from_secs(60);
/// The pause that ends a series grows with each so many of its rows, because a premature merge then costs more.
const ROWS_PER_QUIET_TIME: usize = 1_000_000;
const MAX_QUIET_TIMES: usize = 12;

#[derive(Clone, Copy, Default)]
pub struct BulkWrites {
    /// The rows of the current series, and those of them that the file still lacks.
    pub rows: usize,
    unwritten_rows: usize,
    /// When rows were last announced or written.
    last_time: Option<Instant>,
    /// The longest recent pause between two writes.
    gap: Duration,
}

impl BulkWrites {
    pub fn announce(&mut self, rows: usize, now: Instant) {
        (self.rows, self.gap) = match self.last_time.map(|last| now - last) {
            Some(gap) if gap < MAX_GAP => (self.rows + rows, gap.max(self.gap * 3 / 4)),
            _ => (rows, Duration::ZERO),
        };
        (self.unwritten_rows, self.last_time) = (self.unwritten_rows + rows, Some(now));
    }

    /// Counts `rows` as written. If they include rows of bulk writes, returns how many more of those will follow.
    pub fn record_written(&mut self, rows: usize, now: Instant) -> Option<usize> {
        (self.unwritten_rows > 0).then(|| {
            (self.unwritten_rows, self.last_time) = (self.unwritten_rows.saturating_sub(rows), Some(now));
            self.unwritten_rows
        })
    }

    /// Returns true after a pause that exceeds the usual ones by a multiple of `quiet_time`. A time of zero needs no pause.
    ///
    /// Merging all partitions between the statements of a load would make its cost quadratic.
    pub fn have_ended(&self, quiet_time: Duration, now: Instant) -> bool {
        let quiet_time = quiet_time * (self.rows / ROWS_PER_QUIET_TIME).clamp(1, MAX_QUIET_TIMES) as u32;
        self.last_time.is_none_or(|last| (now - last).saturating_sub(2 * self.gap) >= quiet_time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pauses_of_a_slow_load_do_not_end_it() {
        let (mut writes, start) = (BulkWrites::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        writes.announce(10, at(0));
        writes.announce(10, at(20));
        assert_eq!([15, 15, 1].map(|rows| writes.record_written(rows, at(20))), [Some(5), Some(0), None]);
        assert_eq!([45, 65].map(|now| writes.have_ended(Duration::from_secs(5), at(now))), [false, true]);
        writes.announce(4 * ROWS_PER_QUIET_TIME, at(40));
        assert_eq!([95, 100].map(|now| writes.have_ended(Duration::from_secs(5), at(now))), [false, true]);
    }
}
