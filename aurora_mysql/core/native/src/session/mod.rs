//! Native sessions, which run cached statements until Python recalls them.
//!
//! A thread locks at most one session at a time, and takes every other lock after that one.

pub mod commits;
pub mod connection;
pub mod protocol;
pub mod runner;
pub mod statement;
pub mod statistics;
mod worker;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock};

use rustix::time::{ClockId, clock_gettime};

use crate::transaction::SessionId;
use crate::transaction::counters::Counters;
use crate::transaction::shared::Shared;
use commits::CommitQueue;
use connection::Connection;
use statistics::Statistics;
use worker::{Event, Pool};

/// The native part of one instance.
pub struct Core {
    pub shared: Shared,
    pub sessions: RwLock<HashMap<SessionId, Arc<Mutex<Connection>>>>,
    pub workers: Arc<Pool>,
    pub commits: CommitQueue,
    pub statistics: Statistics,
    /// The sessions that their workers have stopped serving.
    pub returned: Mutex<Vec<SessionId>>,
    /// Tells the event loop about commits, records and returned sessions.
    pub event: Event,
    /// After this time on the monotonic clock, Python must first confirm that no other writer has taken over.
    pub deadline_ns: AtomicU64,
}

impl Core {
    pub fn new(counters: Arc<Counters>, threads: usize) -> std::io::Result<Self> {
        let workers = Arc::new(Pool::new(threads));
        let pool = workers.clone();
        Ok(Self {
            shared: Shared::new(counters, Box::new(move |sessions| pool.schedule(sessions))),
            sessions: RwLock::default(),
            workers,
            commits: CommitQueue::default(),
            statistics: Statistics::default(),
            returned: Mutex::default(),
            event: Event::new()?,
            deadline_ns: u64::MAX.into(),
        })
    }

    /// Locks a session and calls `visit`, unless the session has been closed.
    pub fn with_session<T>(&self, id: SessionId, visit: impl FnOnce(&mut Connection) -> T) -> Option<T> {
        let session = self.sessions.read().unwrap().get(&id)?.clone();
        Some(visit(&mut session.lock().unwrap()))
    }

    fn may_serve(&self) -> bool {
        let now = clock_gettime(ClockId::Monotonic);
        let now_ns = now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64;
        now_ns < self.deadline_ns.load(SeqCst) && !self.statistics.is_full()
    }
}
