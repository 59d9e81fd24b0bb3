//! The threads that serve lent sockets. Each has its own epoll set, and none of them ever takes the GIL.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use foldhash::{HashMap, HashSet};
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use rustix::io::Errno;

use super::Core;
use super::commits::gathering::Gathering;
use super::sampling::get_second;
use crate::base::ids::SessionId;
use crate::wire::socket::Event;

const EVENT_TOKEN: u64 = u64::MAX;
const READ_BYTES: usize = 16 << 10;
/// A worker looks for waits for locks and redo that have timed out at this interval.
const LOCK_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// A worker notices after at most this time that Python has taken a waiting session back.
const MAX_CHECK_DELAY: Duration = Duration::from_secs(5);

pub struct Worker {
    poller: OwnedFd,
    event: Event,
    scheduled: Mutex<HashSet<SessionId>>,
    is_stopped: AtomicBool,
}

impl Worker {
    pub fn watch(&self, descriptor: &OwnedFd, token: u64) -> io::Result<()> {
        Ok(epoll::add(&self.poller, descriptor, epoll::EventData::new_u64(token), epoll::EventFlags::IN)?)
    }

    pub fn unwatch(&self, descriptor: &OwnedFd) {
        epoll::delete(&self.poller, descriptor).expect("the socket is in the epoll set");
    }

    /// Makes the thread advance sessions even if their sockets have no new data.
    pub fn schedule(&self, sessions: impl IntoIterator<Item = SessionId>) {
        let mut scheduled = self.scheduled.lock().unwrap();
        let was_empty = scheduled.is_empty();
        scheduled.extend(sessions);
        let is_first = was_empty && !scheduled.is_empty();
        drop(scheduled);
        if is_first {
            self.event.signal();
        }
    }

    fn run(&self, core: &Core) {
        let (mut events, mut buffer, mut response) = (Vec::with_capacity(64), vec![0; READ_BYTES], Vec::new());
        let (mut ready, mut lock_waiters, mut checked) = (Vec::new(), HashMap::default(), Instant::now());
        let interval = Timespec::try_from(LOCK_CHECK_INTERVAL).expect("the interval is short");
        let mut gathering = None;
        while !self.is_stopped.load(SeqCst) {
            let commits = core.commits.read().unwrap().as_ref().map_or(0, |pipeline| pipeline.count_due());
            gathering = (commits > 0).then(|| Gathering::update(gathering, commits, Instant::now()));
            let timeout =
                gathering.as_ref().map(|_| Timespec::default()).or((!lock_waiters.is_empty()).then_some(interval));
            let result = epoll::wait(&self.poller, spare_capacity(&mut events), timeout.as_ref());
            assert!(matches!(result, Ok(_) | Err(Errno::INTR)), "epoll failed: {result:?}");
            if gathering.take_if(|group| events.is_empty() || group.is_complete(Instant::now())).is_some() {
                core.get_pipeline().inspect(|pipeline| pipeline.flush());
            }
            for token in events.drain(..).map(|event| event.data.u64()) {
                if token == EVENT_TOKEN {
                    ready.extend(self.scheduled.lock().unwrap().drain().map(|id| (id, false)));
                } else {
                    ready.push((SessionId(token), true));
                }
            }
            if !lock_waiters.is_empty() && checked.elapsed() >= LOCK_CHECK_INTERVAL {
                checked = Instant::now();
                ready.extend(lock_waiters.extract_if(|_, due| *due <= checked).map(|(id, _)| (id, false)));
            }
            let ready_second = get_second();
            for (id, is_readable) in ready.drain(..) {
                let is_urgent = core.with_session(id, |connection| {
                    connection.runner.ready_second = ready_second;
                    if is_readable {
                        connection.receive(core, &mut buffer);
                    }
                    if connection.advance(core, &mut response) {
                        let delay = connection.runner.get_lock_time_left().unwrap_or_default();
                        lock_waiters.insert(id, Instant::now() + delay.min(MAX_CHECK_DELAY));
                    } else {
                        lock_waiters.remove(&id);
                    }
                    connection.runner.take_urgent_commit()
                });
                if is_urgent == Some(true) {
                    core.get_pipeline().inspect(|pipeline| pipeline.flush());
                }
            }
        }
    }
}

/// Each session belongs to one worker, whose thread starts when it gets its first socket.
pub struct Pool(Vec<OnceLock<Arc<Worker>>>);

impl Pool {
    pub fn new(threads: usize) -> Self {
        Self(vec![OnceLock::new(); threads.max(1)])
    }

    pub fn schedule(&self, sessions: &[SessionId]) {
        for (number, worker) in self.0.iter().enumerate() {
            if let Some(worker) = worker.get() {
                worker.schedule(sessions.iter().copied().filter(|&id| id.0 as usize % self.0.len() == number));
            }
        }
    }

    /// Returns the session's worker. Only the event loop calls this.
    pub fn get_or_start(&self, session: SessionId, core: &Arc<Core>) -> io::Result<Arc<Worker>> {
        let number = session.0 as usize % self.0.len();
        if let Some(worker) = self.0[number].get() {
            return Ok(worker.clone());
        }
        let poller = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let worker =
            Arc::new(Worker { poller, event: Event::new()?, scheduled: Mutex::default(), is_stopped: false.into() });
        // Each signal is an edge, so the worker needs no system call to reset the event.
        let flags = epoll::EventFlags::IN | epoll::EventFlags::ET;
        epoll::add(&worker.poller, &worker.event.0, epoll::EventData::new_u64(EVENT_TOKEN), flags)?;
        let (running, core) = (worker.clone(), core.clone());
        std::thread::Builder::new().name(format!("core-{number}")).spawn(move || running.run(&core))?;
        Ok(self.0[number].get_or_init(|| worker).clone())
    }

    pub fn stop(&self) {
        for worker in self.0.iter().filter_map(OnceLock::get) {
            worker.is_stopped.store(true, SeqCst);
            worker.event.signal();
        }
    }
}
