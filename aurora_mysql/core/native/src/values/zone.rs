//! Finds the offset of a time zone from UTC.

use super::DAY_US;
use super::temporal::SECOND_US;

/// A session's time zone.
pub enum Zone {
    Fixed { offset_s: i32 },
    Named(tz::TimeZone),
}

impl Zone {
    pub fn find_offset_us(&self, utc_us: i64) -> Option<i64> {
        let offset_s = match self {
            Self::Fixed { offset_s } => *offset_s,
            Self::Named(zone) => zone.find_local_time_type(utc_us.div_euclid(SECOND_US)).ok()?.ut_offset(),
        };
        Some(i64::from(offset_s) * SECOND_US)
    }

    /// Returns the least and the greatest offset that a local time may have.
    pub fn find_offsets_us(&self, local_us: i64) -> Option<(i64, i64)> {
        let (before, after) = (self.find_offset_us(local_us - DAY_US)?, self.find_offset_us(local_us + DAY_US)?);
        Some((before.min(after), before.max(after)))
    }
}
