//! Paces commits at the rate that Python has chosen (`engine/throttle.py`). Times are on the monotonic clock.

use foldhash::HashMap;

use crate::base::ids::TableId;

/// One large commit delays the others for at most this long.
const MAX_DEBT_S: f64 = 0.05;
/// Timers are no more exact than this, so shorter delays add up first.
const MIN_DELAY_S: f64 = 0.002;

#[derive(Default)]
pub struct Throttle {
    /// The time that each committed row takes up.
    pub row_s: f64,
    /// The additional time for each row of a table that is being altered.
    pub table_row_s: HashMap<TableId, f64>,
    /// The total time that throttled rows have taken up.
    pub throttled_s: f64,
    /// The time up to which the committed rows have used the admitted rate.
    used_until_s: f64,
}

impl Throttle {
    /// Makes later commits wait for the time that these rows take up.
    pub fn add(&mut self, table: TableId, rows: usize, now_s: f64) {
        let time_s = rows as f64 * (self.row_s + self.table_row_s.get(&table).unwrap_or(&0.0));
        if time_s > 0.0 {
            let start_s = self.used_until_s.max(now_s - MIN_DELAY_S);
            self.used_until_s = (start_s + time_s).min(now_s + MAX_DEBT_S).max(start_s);
            self.throttled_s += self.used_until_s - start_s;
        }
    }

    /// Returns how long the next commit must wait.
    pub fn get_delay_s(&self, now_s: f64) -> f64 {
        let delay_s = self.used_until_s - now_s;
        if delay_s >= MIN_DELAY_S { delay_s } else { 0.0 }
    }
}
