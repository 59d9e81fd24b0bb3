//! Gives the redo stream's threads access to their instance.

use std::sync::atomic::Ordering::SeqCst;

use super::Core;
use super::freshness::get_time_ns;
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
