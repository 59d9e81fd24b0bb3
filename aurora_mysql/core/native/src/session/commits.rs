//! Group commit: the event loop takes all queued transactions, and logs their changes as one redo record.
//!
//! The transactions hold exclusive locks on their rows, so no two of them change the same row.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;

use super::Core;
use super::runner::{Runner, Wait};
use crate::context::{RowChange, TableId};
use crate::transaction::SessionId;

// A group stops growing at these sizes, so that the event loop handles it in a few milliseconds.
const MAX_GROUP_ROWS: usize = 1000;
const MAX_GROUP_BYTES: usize = 1 << 20;

#[derive(Default)]
struct State {
    queued: VecDeque<SessionId>,
    /// The event loop will look at the queue again without a signal.
    is_polled: bool,
}

#[derive(Default)]
pub struct CommitQueue(Mutex<State>);

#[derive(Default)]
pub struct Group {
    pub sessions: Vec<SessionId>,
    pub changes: BTreeMap<TableId, Vec<RowChange>>,
    /// The total time for which the transactions were queued.
    pub queued_s: f64,
    rows: usize,
    size_bytes: usize,
}

impl Group {
    fn add(&mut self, core: &Core, id: SessionId, runner: &mut Runner) {
        // The queue still lists a session that Python has recalled.
        let Some(Wait::Commit { is_submitted: is_submitted @ false, .. }) = &mut runner.wait else { return };
        *is_submitted = true;
        let transaction = runner.transaction.as_mut().expect("a commit has a transaction");
        transaction.complete_statement(&core.shared);
        for (&table, writes) in &transaction.writes {
            self.changes.entry(table).or_default().extend(writes.values().cloned());
        }
        self.sessions.push(id);
        self.queued_s += runner.started.elapsed().as_secs_f64();
        self.rows += transaction.written_rows;
        self.size_bytes += transaction.written_bytes;
    }
}

impl CommitQueue {
    /// Queues a session's commit, and returns whether the event loop must be told.
    pub fn push(&self, session: SessionId) -> bool {
        let mut state = self.0.lock().unwrap();
        state.queued.push_back(session);
        !std::mem::replace(&mut state.is_polled, true)
    }

    /// Takes the next group. Unless it is empty, the caller must call this again after the group has ended.
    pub fn take_group(&self, core: &Core) -> Group {
        let mut group = Group::default();
        while group.rows < MAX_GROUP_ROWS && group.size_bytes < MAX_GROUP_BYTES {
            let mut state = self.0.lock().unwrap();
            let Some(id) = state.queued.pop_front() else {
                state.is_polled = !group.sessions.is_empty();
                break;
            };
            drop(state);
            core.with_session(id, |connection| group.add(core, id, &mut connection.runner));
        }
        group
    }

    /// Empties the queue. The caller must recall the returned sessions.
    pub fn clear(&self) -> Vec<SessionId> {
        std::mem::take(&mut *self.0.lock().unwrap()).queued.into()
    }
}
