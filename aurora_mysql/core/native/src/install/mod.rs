//! Makes durable records visible in LSN order, and keeps them until Python collects them.
//!
//! docs/internals/design/visibility.md has the rule. The installer's mutex comes after a session's, and before a memtable's
//! lock and the latch.

pub mod batch;
mod record;
mod target;

use std::collections::VecDeque;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use foldhash::HashMap;
use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, timerfd_create, timerfd_settime};

use crate::base::ids::{Lsn, TableId};
use crate::transaction::shared::Shared;
use batch::{Batch, Installed};
pub use record::{Content, Record, RowChange};
pub use target::Target;

/// With this much uncollected, records wait for the event loop.
const MAX_UNCOLLECTED_ROWS: usize = 50_000;
const MAX_UNCOLLECTED_BYTES: usize = 16 << 20;
/// A reader waits this many intervals, because it has no binary log or throttle, and collects at each heartbeat anyway.
const READER_INTERVALS: u32 = 10;
/// A timer of zero would never expire.
const NO_DELAY: Duration = Duration::from_nanos(1);

/// Receives the visible LSN after the event loop has completed records that had to wait.
pub type Listener = Arc<dyn Fn(Lsn) + Send + Sync>;

#[derive(Default)]
pub struct Options {
    /// The event loop is woken this long after the first uncollected record.
    pub collect_interval: Duration,
    /// A record with more rows is a bulk change.
    pub max_rows: usize,
}

#[derive(Default)]
struct State {
    options: Options,
    targets: HashMap<TableId, Target>,
    /// The durable records that are not visible yet. Each has a session that waits for it, which bounds their number.
    waiting: VecDeque<Record>,
    uncollected: Batch,
    pauses: usize,
    /// A reader's stores have no room for more rows.
    is_backlogged: bool,
    /// The delay with which the timer was started, until the event loop has seen it expire.
    timer_delay: Option<Duration>,
    listener: Option<Listener>,
}

impl State {
    /// Adds a record's rows to the targets and publishes its LSN, or returns the record, having done nothing.
    fn try_install(&mut self, shared: &Shared, record: Record) -> Result<(), Record> {
        let is_full =
            self.uncollected.rows >= MAX_UNCOLLECTED_ROWS || self.uncollected.size_bytes >= MAX_UNCOLLECTED_BYTES;
        let Record { lsn, epoch, content } = record;
        let body = match content {
            Content::Rows(body) if self.pauses == 0 && !is_full && body.rows <= self.options.max_rows => body,
            content => return Err(Record { lsn, epoch, content }),
        };
        let targeted = body.changes.iter().filter_map(|change| Some((self.targets.get(&change.table)?, change)));
        let encoded = targeted.map(|(target, change)| Some((target, target.encode(change, body.rows)?)));
        let Some(encoded) = encoded.collect::<Option<Vec<_>>>() else {
            return Err(Record { lsn, epoch, content: Content::Rows(body) });
        };
        let horizon_lsn = shared.latch().find_horizon_lsn();
        for (target, writes) in encoded {
            // A save that has these rows must name their commit.
            target.store.advance(lsn.0, body.commit_time_us.cast_unsigned());
            target.apply(writes, lsn, horizon_lsn);
        }
        self.uncollected.push(Installed { lsn, epoch, body });
        shared.latch().visible_lsn = lsn;
        Ok(())
    }
}

pub struct Installer {
    state: Mutex<State>,
    /// This becomes readable when the event loop should collect.
    pub timer: OwnedFd,
}

impl Installer {
    pub fn new() -> std::io::Result<Self> {
        let timer = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK)?;
        Ok(Self { state: Mutex::default(), timer })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub fn set_options(&self, options: Options) {
        self.lock().options = options;
    }

    pub fn set_listener(&self, listener: Option<Listener>) {
        let _replaced = std::mem::replace(&mut self.lock().listener, listener);
    }

    pub fn get_listener(&self) -> Option<Listener> {
        self.lock().listener.clone()
    }

    /// Adds or removes a target. A copy that stays in use may change its role only during a pause.
    pub fn set_target(&self, id: TableId, target: Option<Target>) {
        let replaced = match target {
            Some(target) => self.lock().targets.insert(id, target),
            None => self.lock().targets.remove(&id),
        };
        drop(replaced); // Outside the mutex, because this may close a store.
    }

    pub fn set_backlogged(&self, is_backlogged: bool) {
        self.lock().is_backlogged = is_backlogged;
    }

    /// Queues records, and installs the queued ones up to the first that must wait for the event loop.
    pub fn install(&self, shared: &Shared, records: impl IntoIterator<Item = Record>) {
        let mut state = self.lock();
        state.waiting.extend(records);
        while let Some(record) = state.waiting.pop_front() {
            if let Err(record) = state.try_install(shared, record) {
                state.waiting.push_front(record);
                break;
            }
        }
        self.schedule_collection(&mut state, 1);
    }

    /// Installs the record after the visible LSN, or skips an earlier one. Returns false if Python must ingest it.
    pub fn try_install(&self, shared: &Shared, record: Record) -> bool {
        let mut state = self.lock();
        let visible_lsn = shared.latch().visible_lsn;
        if record.lsn <= visible_lsn {
            return true;
        }
        let is_next = record.lsn.0 - 1 == visible_lsn.0;
        let is_installed = is_next && !state.is_backlogged && state.try_install(shared, record).is_ok();
        self.schedule_collection(&mut state, READER_INTERVALS);
        is_installed
    }

    /// Takes the uncollected records, and moves the collected LSN to the last of them.
    pub fn collect(&self, shared: &Shared) -> Option<Batch> {
        let mut state = self.lock();
        let lsn = state.uncollected.records.last()?.lsn;
        shared.latch().collected_lsn = lsn;
        Some(std::mem::take(&mut state.uncollected))
    }

    /// Takes the records that wait. The caller has paused the installer, and publishes them before it resumes.
    pub fn take_waiting(&self) -> VecDeque<Record> {
        std::mem::take(&mut self.lock().waiting)
    }

    pub fn pause(&self) {
        self.lock().pauses += 1;
    }

    /// Ends a pause. The records that have arrived meanwhile have started the timer.
    pub fn resume(&self) {
        self.lock().pauses -= 1;
    }

    /// Stops the timer before a collection, and returns whether records wait.
    pub fn reset_timer(&self) -> bool {
        let mut state = self.lock();
        if state.timer_delay.take().is_some() {
            self.set_timer(Duration::ZERO);
        }
        !state.waiting.is_empty()
    }

    fn schedule_collection(&self, state: &mut State, intervals: u32) {
        let batch = &state.uncollected;
        let is_large = batch.rows >= MAX_UNCOLLECTED_ROWS / 8 || batch.size_bytes >= MAX_UNCOLLECTED_BYTES / 8;
        let is_urgent = is_large || !state.waiting.is_empty();
        let delay = if is_urgent { NO_DELAY } else { (state.options.collect_interval * intervals).max(NO_DELAY) };
        if (is_urgent || !batch.records.is_empty()) && state.timer_delay.is_none_or(|earlier| delay < earlier) {
            state.timer_delay = Some(delay);
            self.set_timer(delay);
        }
    }

    fn set_timer(&self, delay: Duration) {
        let it_value = delay.try_into().expect("the delay fits a timespec");
        let setting = Itimerspec { it_interval: Default::default(), it_value };
        timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &setting).expect("a timer accepts a delay");
    }
}
