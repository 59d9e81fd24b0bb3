//! Gives the redo stream's threads access to their instance.

use std::sync::atomic::Ordering::SeqCst;

use super::Core;
use super::freshness::get_time_ns;
use crate::base::ids::Lsn;
use crate::install::Record;
use crate::stream::lag::MAX_LAG_MS;
use crate::stream::receiver::Replica;
use crate::stream::sender::Writer;

impl Writer for Core {
    fn get_visible_lsn(&self) -> u64 {
        self.shared.latch().visible_lsn.0
    }

    fn has_table_locks(&self) -> bool {
        self.has_table_locks.load(SeqCst)
    }

    fn is_role_confirmed(&self) -> bool {
        get_time_ns() < self.deadline_ns.load(SeqCst)
    }
}

impl Replica for Core {
    fn try_install_payload(&self, lsn: u64, epoch: u64, payload: &[u8]) -> Option<i64> {
        let record = Record::decode(Lsn(lsn), epoch, payload.into());
        let commit_time_us = record.get_commit_time_us()?;
        self.try_install(record).then_some(commit_time_us)
    }

    fn get_lsns(&self) -> (u64, u64) {
        let state = self.shared.latch();
        (state.visible_lsn.0, state.find_horizon_lsn().0)
    }

    fn set_lag(&self, lag_ms: f64) {
        let remaining_ns = ((f64::from(MAX_LAG_MS) - lag_ms).max(0.0) * 1e6) as u64;
        self.freshness.recent_until_ns.store(get_time_ns() + remaining_ns, SeqCst);
    }
}
