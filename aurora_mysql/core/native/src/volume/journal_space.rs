//! Decides where a journal's next entry goes, and when its space may be reused.
//!
//! The journal has two halves, and each round fills one of them from its start. When a round ends, the copies that took
//! part in it sync their segments. The next round can end only after that, because its successor overwrites those entries.

use std::collections::BTreeSet;

/// A copy's sync is overdue after the time of this many rounds.
const OVERDUE_ROUNDS: f64 = 25.0;

pub struct JournalSpace {
    pub round: u64,
    /// What is left of the current half.
    pub free_bytes: usize,
    /// The copies that still rely on the entries of the previous round.
    pub unsynced: BTreeSet<u32>,
    written: BTreeSet<u32>,
    half_bytes: usize,
    round_s: f64,
    began_s: f64,
}

impl JournalSpace {
    /// A round lasts `round_s`, unless it fills its half sooner.
    pub fn new(size_bytes: usize, round_s: f64, now_s: f64) -> Self {
        let half_bytes = size_bytes / 2;
        Self {
            round: 0,
            free_bytes: half_bytes,
            unsynced: BTreeSet::new(),
            written: BTreeSet::new(),
            half_bytes,
            round_s,
            began_s: now_s,
        }
    }

    /// Takes at most `free_bytes` for entries on which `copies` will rely, and returns their offset.
    pub fn reserve(&mut self, size_bytes: usize, copies: impl IntoIterator<Item = u32>) -> u64 {
        let offset = (self.round % 2 + 1) * self.half_bytes as u64 - self.free_bytes as u64;
        self.free_bytes -= size_bytes;
        self.written.extend(copies);
        offset
    }

    /// Switches halves if the round is old or lacks `wanted_bytes`, and that is safe. No write may be in flight.
    pub fn try_end_round(&mut self, wanted_bytes: usize, now_s: f64) -> bool {
        let is_due = self.free_bytes < wanted_bytes || now_s - self.began_s >= self.round_s;
        if !is_due || self.written.is_empty() || !self.unsynced.is_empty() {
            return false;
        }
        self.unsynced = std::mem::take(&mut self.written);
        self.round += 1;
        self.free_bytes = self.half_bytes;
        self.began_s = now_s;
        true
    }

    /// Records a successful sync of the copy's segment that began while the copy was in `unsynced`.
    pub fn record_sync(&mut self, copy: u32) {
        self.unsynced.remove(&copy);
    }

    /// Returns whether a copy has kept the others from reusing the journal for too long.
    pub fn is_sync_overdue(&self, now_s: f64) -> bool {
        !self.unsynced.is_empty() && now_s - self.began_s > OVERDUE_ROUNDS * self.round_s
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_is_reused_only_after_all_of_its_copies_have_synced() {
        let mut space = JournalSpace::new(200, 1.0, 0.0);
        assert_eq!([space.reserve(40, [1]), space.reserve(40, [2])], [0, 40]);
        assert!(!space.try_end_round(20, 0.0));
        assert!(space.try_end_round(21, 0.0));
        assert_eq!(space.reserve(100, [1, 2]), 100);
        space.record_sync(1);
        assert!(!space.try_end_round(1, 2.0));
        assert!(!space.is_sync_overdue(2.0) && space.is_sync_overdue(60.0));
        space.record_sync(2);
        assert!(space.try_end_round(1, 60.0));
        assert_eq!(space.reserve(1, [1]), 0);
    }

    #[test]
    fn round_ends_with_time_unless_it_is_empty() {
        let mut space = JournalSpace::new(200, 1.0, 0.0);
        assert!(!space.try_end_round(1, 5.0));
        space.reserve(1, [4]);
        assert!(space.try_end_round(1, 5.0));
        assert_eq!(space.unsynced, [4].into());
    }
}
