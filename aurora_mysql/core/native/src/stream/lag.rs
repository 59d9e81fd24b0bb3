//! Measures replica lag: the time from a commit request at the writer to its visibility on this reader.

use std::collections::VecDeque;

/// A reader never reports a lag of 0, which identifies the writer.
pub const MIN_LAG_MS: f64 = 0.01;
/// The routing endpoint bypasses a reader that lags by more than this, even for a session that accepts old data.
pub const MAX_LAG_MS: u32 = 1000;
const MAX_SAMPLES: usize = 10_000;
/// Even an idle writer sends about two heartbeats in this time.
const SILENCE_US: i64 = 500_000;

/// Keeps the current lag and the newest samples.
///
/// After missed heartbeats, the lag is the time since this reader was last in sync, so a broken stream shows as
/// growing lag. Times are Unix microseconds: `now_us` by this machine's clock, all others by the writer's.
#[derive(Default)]
pub struct LagMeter {
    pub samples_ms: VecDeque<f64>,
    /// All commits made before this time are visible here.
    pub in_sync_us: i64,
    /// The highest VDL that a writer has reported.
    pub vdl: u64,
    offset_us: i64,
    last_ms: f64,
}

impl LagMeter {
    /// Sets how far the writer's clock is ahead of this machine's.
    pub fn set_offset(&mut self, offset_us: i64) {
        let change_us = offset_us.saturating_sub(self.offset_us);
        if change_us < -SILENCE_US && self.in_sync_us != 0 {
            // A clock has jumped, or the writer has changed.
            self.in_sync_us = self.in_sync_us.saturating_add(change_us);
        }
        self.offset_us = offset_us;
    }

    fn measure_age_ms(&self, time_us: i64, now_us: i64) -> f64 {
        (now_us.saturating_add(self.offset_us).saturating_sub(time_us) as f64 / 1000.0).max(MIN_LAG_MS)
    }

    pub fn record_vdl(&mut self, vdl: u64) {
        self.vdl = self.vdl.max(vdl);
    }

    pub fn record_visible(&mut self, commit_time_us: i64, now_us: i64) {
        self.last_ms = self.measure_age_ms(commit_time_us, now_us);
        if self.samples_ms.len() == MAX_SAMPLES {
            self.samples_ms.pop_front();
        }
        self.samples_ms.push_back(self.last_ms);
        self.in_sync_us = self.in_sync_us.max(commit_time_us);
    }

    pub fn record_heartbeat(&mut self, vdl: u64, sent_us: i64, now_us: i64, visible_lsn: u64) {
        self.record_vdl(vdl);
        if visible_lsn >= vdl {
            self.in_sync_us = sent_us;
            self.last_ms = self.measure_age_ms(sent_us, now_us);
        }
    }

    /// Returns the current lag, or `None` before the first measurement.
    pub fn get_lag_ms(&self, now_us: i64) -> Option<f64> {
        let behind_ms = self.measure_age_ms(self.in_sync_us, now_us);
        (self.in_sync_us != 0).then_some(if behind_ms * 1000.0 > SILENCE_US as f64 { behind_ms } else { self.last_ms })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_US: i64 = 1_700_000_000_000_000;

    #[test]
    fn lag_grows_when_the_stream_breaks_or_the_reader_stalls() {
        let mut meter = LagMeter::default();
        meter.record_heartbeat(10, NOW_US, NOW_US + 300, 10);
        assert_eq!(meter.get_lag_ms(NOW_US + 100_000), Some(0.3));
        assert_eq!(meter.get_lag_ms(NOW_US + 2_000_000), Some(2000.0));
        // Heartbeats alone don't help while records are missing.
        meter.record_heartbeat(11, NOW_US + 2_000_000, NOW_US + 2_000_000, 10);
        assert_eq!((meter.vdl, meter.get_lag_ms(NOW_US + 3_000_000)), (11, Some(3000.0)));
        meter.record_visible(NOW_US + 2_900_000, NOW_US + 3_000_000);
        assert_eq!(meter.get_lag_ms(NOW_US + 3_000_000), Some(100.0));
    }
}
