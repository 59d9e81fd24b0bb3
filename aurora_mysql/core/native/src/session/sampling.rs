//! Tells the load sampler what the native sessions are doing.
//!
//! A native statement ends before another thread could look at it. It therefore reports itself if it was running, or
//! waiting for its worker, when a second of the monotonic clock began. The sampler finds the waiting statements itself.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::Core;
use super::connection::Connection;
use super::freshness::get_time_ns;
use super::runner::{Runner, Wait};
use super::statement::Statement;
use super::statistics::{Record, Source};
use crate::base::ids::{OwnerId, SessionId};

/// Further samples are dropped, which happens only while nothing collects them.
const MAX_RUNNING_SAMPLES: usize = 1024;
/// Python reads no more of a text for its digest and its example.
const MAX_KEPT_BYTES: usize = 16 << 10;

#[derive(Clone, Copy)]
pub enum State {
    Running,
    LockWait,
    PageWait,
    CommitQueued,
    Committing,
}

impl State {
    /// Returns the name in `NativeState` of `core/types.py`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::LockWait => "lock_wait",
            Self::PageWait => "page_wait",
            Self::CommitQueued => "commit_queued",
            Self::Committing => "committing",
        }
    }
}

pub struct Sample {
    pub session: SessionId,
    pub state: State,
    pub record: Record,
}

/// What the core knows about the holder of a lock.
pub struct Holder {
    pub transaction_age: Option<Duration>,
    /// The statement that waits, or else the last one of the session's open transaction.
    pub statement: Option<Record>,
}

#[derive(Default)]
pub struct RunningSamples(Mutex<Vec<Sample>>);

/// Returns the number of the current second.
pub fn get_second() -> u64 {
    get_time_ns() / 1_000_000_000
}

impl Runner {
    /// Notes a statement that has run. It stays the session's last one if its transaction `stays_open`.
    pub(super) fn note_statement(&mut self, core: &Core, statement: &Statement, command: &[u8], stays_open: bool) {
        statement.usage.mark();
        let second = get_second();
        let is_sampled = std::mem::replace(&mut self.ready_second, second) != second;
        let describe = || {
            let mut record = self.describe(statement, command, self.measure(0, 0));
            if let Source::Text(sql) = &mut record.source
                && sql.len() > MAX_KEPT_BYTES
            {
                *sql = sql[..MAX_KEPT_BYTES].to_vec();
            }
            record
        };
        if is_sampled {
            let mut samples = core.running_samples.0.lock().unwrap();
            if samples.len() < MAX_RUNNING_SAMPLES {
                samples.push(Sample { session: self.id, state: State::Running, record: describe() });
            }
        }
        self.last_statement = stays_open.then(describe);
    }
}

fn sample_waiting(connection: &Connection) -> Option<Sample> {
    let state = match connection.runner.wait.as_ref()? {
        Wait::Retry { is_fetched: None, .. } => State::LockWait,
        Wait::Retry { .. } => State::PageWait,
        Wait::Commit { ticket: Some(ticket), .. } if !ticket.is_sealed.load(Relaxed) => State::CommitQueued,
        Wait::Commit { .. } => State::Committing,
    };
    Some(Sample { session: connection.runner.id, state, record: connection.describe_waiting()? })
}

impl Core {
    /// Returns the statements that have reported themselves since the last call, and those that wait now.
    pub fn take_samples(&self) -> Vec<Sample> {
        let mut samples = std::mem::take(&mut *self.running_samples.0.lock().unwrap());
        // A session that is locked is running.
        let sample = |session: &Arc<Mutex<Connection>>| sample_waiting(&*session.try_lock().ok()?);
        samples.extend(self.sessions.read().unwrap().values().filter_map(sample));
        samples
    }

    /// Describes the holder of a lock. This waits for a running statement of the session.
    pub fn describe_holder(&self, session: SessionId, owner: OwnerId) -> Holder {
        let find = |it: &mut Connection| it.describe_waiting().or_else(|| it.runner.last_statement.clone());
        let statement = self.with_session(session, find).flatten();
        let transaction = self.shared.latch().transactions.get(&owner).cloned();
        Holder { transaction_age: transaction.map(|handle| handle.lock().unwrap().started.elapsed()), statement }
    }
}
