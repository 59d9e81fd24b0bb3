//! Native sessions, which run cached statements until Python takes them back.
//!
//! A thread locks at most one session at a time, and takes every other lock after that one.

pub mod column_names;
pub mod commits;
mod completion;
pub mod connection;
pub mod folded;
pub mod freshness;
pub mod link;
pub mod postgresql;
pub mod prepared;
mod replication;
pub mod runner;
pub mod sampling;
pub mod state;
pub mod statement;
pub mod statistics;
pub mod template;
mod transaction_control;
mod waits;
mod worker;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock};

use foldhash::HashMap;

use crate::base::ids::{Lsn, OwnerId, SessionId};
use crate::install::{Installer, Record};
use crate::locks::Waker;
use crate::transaction::counters::Counters;
use crate::transaction::shared::{Shared, Wake};
use crate::wire::socket::Event;
use commits::Pipeline;
use connection::Connection;
use freshness::{Freshness, get_time_ns};
use sampling::RunningSamples;
use statistics::Statistics;
use worker::Pool;

/// What the event loop must attend to.
#[derive(Default)]
pub struct Notices {
    /// The sessions that their workers have stopped serving.
    pub returned: Vec<SessionId>,
    /// The owners whose lock waits have ended.
    pub woken: Vec<OwnerId>,
    /// The transactions whose watched read views have ended.
    pub ended_views: Vec<OwnerId>,
    /// The reads that need a SYNC, with their tickets. Ticket 0 doesn't wait for the answer.
    pub waiting_reads: Vec<(SessionId, u64)>,
}

pub struct Mailbox {
    pub notices: Mutex<Notices>,
    /// Tells the event loop about notices, commits and records.
    pub event: Event,
}

impl Mailbox {
    fn post(&self, add: impl FnOnce(&mut Notices)) {
        add(&mut self.notices.lock().unwrap());
        self.event.signal();
    }
}

/// The native part of one instance.
pub struct Core {
    pub shared: Shared,
    wake: Arc<Wake>,
    pub sessions: RwLock<HashMap<SessionId, Arc<Mutex<Connection>>>>,
    pub workers: Arc<Pool>,
    /// The pipeline of the current or last term as the writer.
    commits: RwLock<Option<Arc<Pipeline>>>,
    pub statistics: Statistics,
    pub installer: Installer,
    /// Keeps a thread from writing an older commit mark over a newer one.
    announcing: Mutex<()>,
    running_samples: RunningSamples,
    pub mailbox: Arc<Mailbox>,
    /// After this time on the monotonic clock, Python must first confirm that no other writer has taken over.
    pub deadline_ns: AtomicU64,
    pub freshness: Freshness,
    /// A session holds a WRITE lock from LOCK TABLES, so readers must not answer without asking.
    pub has_table_locks: AtomicBool,
}

impl Core {
    pub fn new(counters: Arc<Counters>, threads: usize) -> std::io::Result<Self> {
        let workers = Arc::new(Pool::new(threads));
        let mailbox = Arc::new(Mailbox { notices: Mutex::default(), event: Event::new()? });
        let (pool, outbox) = (workers.clone(), mailbox.clone());
        let wake: Wake = Box::new(move |woken, ended_views| {
            let (lent, others): (Vec<_>, Vec<_>) = woken.into_iter().partition(|(_, waker)| *waker == Waker::Worker);
            pool.schedule(&lent.iter().map(|(owner, _)| owner.session).collect::<Vec<_>>());
            if !others.is_empty() || !ended_views.is_empty() {
                outbox.post(|notices| {
                    notices.woken.extend(others.iter().map(|(owner, _)| owner.id));
                    notices.ended_views.extend(ended_views);
                });
            }
        });
        let wake = Arc::new(wake);
        Ok(Self {
            wake: wake.clone(),
            shared: Shared::new(counters, Box::new(move |woken, ended_views| wake(woken, ended_views))),
            sessions: RwLock::default(),
            workers,
            commits: RwLock::default(),
            statistics: Statistics::default(),
            running_samples: RunningSamples::default(),
            installer: Installer::new()?,
            announcing: Mutex::default(),
            mailbox,
            deadline_ns: u64::MAX.into(),
            freshness: Freshness::default(),
            has_table_locks: false.into(),
        })
    }

    /// Locks a session and calls `visit`, unless the session has been closed.
    pub fn with_session<T>(&self, id: SessionId, visit: impl FnOnce(&mut Connection) -> T) -> Option<T> {
        let session = self.sessions.read().unwrap().get(&id)?.clone();
        Some(visit(&mut session.lock().unwrap()))
    }

    /// Installs the writer's durable records, and returns the visible LSN. The installer's listener learns of the rest.
    pub fn install(&self, records: impl IntoIterator<Item = Record>) -> Lsn {
        self.installer.install(&self.shared, records);
        let visible_lsn = self.shared.latch().visible_lsn;
        self.announce();
        visible_lsn
    }

    /// Installs a reader's next record. Returns false, having done nothing, if Python must ingest it.
    pub fn try_install(&self, record: Record) -> bool {
        let is_installed = self.installer.try_install(&self.shared, record);
        self.announce();
        is_installed
    }

    /// Updates the writer's commit mark, and continues the reads that the visible LSN satisfies.
    pub fn announce(&self) {
        let announcing = self.announcing.lock().unwrap();
        let (visible_lsn, is_writer) = {
            let state = self.shared.latch();
            (state.visible_lsn, state.is_writer)
        };
        let is_valid = is_writer && !self.has_table_locks.load(SeqCst);
        self.freshness.write_mark(visible_lsn, if is_valid { self.deadline_ns.load(SeqCst) } else { 0 });
        drop(announcing);
        let mut waiting = self.freshness.waiting.lock().unwrap();
        let ready: Vec<_> = waiting.extract_if(.., |(lsn, _)| *lsn <= visible_lsn).map(|(_, id)| id).collect();
        drop(waiting);
        if !ready.is_empty() {
            self.workers.schedule(&ready);
        }
    }

    fn get_pipeline(&self) -> Option<Arc<Pipeline>> {
        self.commits.read().unwrap().clone()
    }

    fn may_serve(&self) -> bool {
        get_time_ns() < self.deadline_ns.load(SeqCst) && !self.statistics.is_full()
    }
}
