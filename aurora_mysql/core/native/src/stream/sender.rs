//! The writer's end of the redo stream. Commits only queue their records, and one thread serves all readers.
//!
//! `state` is locked before the other locks. Commits never lock it, so they don't wait for a system call on a socket.

use std::collections::HashMap;
use std::io;
use std::mem::take;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::faults::Faults;
use super::follower::{Ending, Follower, Status};
use super::frames::{self, HEARTBEAT, Record, SYNCED, TABLES_LOCKED, WELCOME};
use super::get_unix_time_us;
use super::ring::{Frame, Pending, Ring};
use crate::wire::msgpack::Token;
use crate::wire::socket::Event;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);
/// This applies after `IDLE_AFTER` without redo. Readers report a growing lag after 500 ms of silence. It is a little more
/// than half the interval of `send_status`, so that exactly one heartbeat falls between two of those.
const IDLE_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(260);
const IDLE_AFTER: Duration = Duration::from_secs(1);
/// The minimum interval between flushes. Each one wakes every reader, and costs the writer a system call for each.
const FLUSH_INTERVAL: Duration = Duration::from_millis(2);
/// After a SYNC, reads may be waiting for each commit, so redo is flushed without that interval for this long.
const PROMPT_FLUSH_PERIOD: Duration = Duration::from_millis(50);
/// A reader's pressure counts for this long, so that a stopped reader doesn't slow the writer.
const PRESSURE_VALIDITY: Duration = Duration::from_millis(500);
/// If the thread falls further behind the commits, the readers get the redo from the volume.
const MAX_PENDING_BYTES: usize = 64 << 20;

/// The instance whose commits are sent.
pub trait Writer: Send + Sync {
    fn get_visible_lsn(&self) -> u64;
    /// Returns whether a session holds a WRITE lock from LOCK TABLES. It must not lock anything.
    fn has_table_locks(&self) -> bool;
    /// Returns false if another writer may have taken over, whose commits this stream would lack.
    fn is_role_confirmed(&self) -> bool;
}

pub struct Limits {
    /// The recent redo that is kept for readers that reconnect.
    pub ring_bytes: usize,
    /// A reader with more unsent redo is disconnected.
    pub backlog_bytes: usize,
    pub frame_bytes: usize,
}

/// Decides when records are flushed, and how often heartbeats are sent.
struct Pace {
    next_flush: Instant,
    prompt_until: Instant,
}

impl Pace {
    /// Returns the time until which records wait, or `None` if they are flushed at once.
    fn find_delay(&self, now: Instant) -> Option<Instant> {
        (self.prompt_until <= now && now < self.next_flush).then_some(self.next_flush)
    }

    fn choose_heartbeat_interval(&self, now: Instant) -> Duration {
        if now < self.next_flush + IDLE_AFTER { HEARTBEAT_INTERVAL } else { IDLE_HEARTBEAT_INTERVAL }
    }

    fn record_flush(&mut self, now: Instant) {
        self.next_flush = now + FLUSH_INTERVAL;
    }

    fn record_sync(&mut self, now: Instant) {
        self.prompt_until = now + PROMPT_FLUSH_PERIOD;
    }
}

#[derive(Default)]
struct Queue {
    pending: Pending,
    /// The thread must be woken when this much is pending. It is `None` if the thread will flush anyway.
    wake_at_bytes: Option<usize>,
    is_stopped: bool,
}

/// Each follower has been given every frame from its requested LSN to the ring's VDL.
struct State {
    ring: Ring,
    followers: Vec<Follower>,
    faults: Faults,
    pace: Pace,
    next_heartbeat: Instant,
    /// The msgpack of the rows that heartbeats carry.
    topology: Vec<u8>,
    /// The last acknowledged LSN of each reader that was disconnected because records were skipped.
    skipped: HashMap<String, u64>,
    /// There is at most one for each connection.
    warnings: Vec<String>,
}

impl State {
    fn broadcast(&mut self, frame: Frame) {
        self.followers.retain(|follower| !self.faults.should_fail(&follower.status.id));
        self.followers.iter_mut().for_each(|follower| follower.queue(frame.clone()));
    }

    /// Calls `serve` for each follower, and disconnects those for which it fails.
    fn serve_each(&mut self, mut serve: impl FnMut(&mut Follower) -> Result<(), Ending>) {
        self.followers.retain_mut(|follower| {
            let problem = match serve(follower) {
                Ok(()) => return true,
                Err(Ending::Closed) => return false,
                Err(Ending::TooSlow) => "is too slow for the stream; it catches up from the volume".into(),
                Err(Ending::Violation(reason)) => format!("violated the protocol of the redo stream: {reason}"),
            };
            self.warnings.push(format!("reader {} {problem}", follower.status.id));
            false
        });
    }
}

struct Pressure {
    share: f64,
    reader: String,
    until: Instant,
}

pub struct Sender {
    writer: Arc<dyn Writer>,
    epoch: u64,
    limits: Limits,
    state: Mutex<State>,
    queue: Mutex<Queue>,
    /// The highest pressure that a reader has lately reported.
    pressure: Mutex<Option<Pressure>>,
    wakeup: Event,
    /// Tells the event loop that there are warnings, or that it must confirm the writer's role.
    pub notice: Event,
}

impl Sender {
    pub fn new(writer: Arc<dyn Writer>, epoch: u64, vdl: u64, limits: Limits) -> io::Result<Self> {
        let now = Instant::now();
        let state = State {
            ring: Ring::new(vdl, limits.ring_bytes),
            followers: Vec::new(),
            faults: Faults::default(),
            pace: Pace { next_flush: now, prompt_until: now },
            next_heartbeat: now,
            topology: vec![rmp::Marker::FixArray(0).to_u8()],
            skipped: HashMap::new(),
            warnings: Vec::new(),
        };
        Ok(Self {
            writer,
            epoch,
            limits,
            state: Mutex::new(state),
            queue: Mutex::default(),
            pressure: Mutex::default(),
            wakeup: Event::new()?,
            notice: Event::new()?,
        })
    }

    pub fn start(self: Arc<Self>) -> io::Result<()> {
        std::thread::Builder::new().name("redo-sender".into()).spawn(move || self.run()).map(drop)
    }

    /// Closes every connection and ends the thread. Nothing is sent after this returns.
    pub fn stop(&self) {
        let mut state = self.state.lock().unwrap();
        state.followers.clear();
        self.queue.lock().unwrap().is_stopped = true;
        self.wake();
    }

    pub fn wake(&self) {
        self.wakeup.signal();
    }

    /// Queues the records of a durable commit, which end at `last_lsn`.
    ///
    /// Call it in LSN order. The commit must be visible, so that no reader is ahead of the writer, but not yet answered.
    pub fn publish<P: AsRef<[u8]>>(&self, last_lsn: u64, parts: &[P]) {
        let mut queue = self.queue.lock().unwrap();
        let Queue { pending, wake_at_bytes, .. } = &mut *queue;
        if pending.size_bytes > MAX_PENDING_BYTES {
            return pending.skip_to(last_lsn);
        }
        for (lsn, part) in (last_lsn + 1 - parts.len() as u64..).zip(parts) {
            let record = Record { lsn, epoch: self.epoch, ends_commit: lsn == last_lsn, payload: part.as_ref() };
            pending.add(&record, self.limits.frame_bytes);
        }
        pending.had_table_locks |= self.writer.has_table_locks();
        if wake_at_bytes.take_if(|&mut bytes| pending.size_bytes >= bytes).is_some() {
            drop(queue);
            self.wake();
        }
    }

    /// Replaces `publish` for a commit that is too large for memory. Every reader gets it from the volume.
    pub fn skip_to(&self, last_lsn: u64) {
        self.queue.lock().unwrap().pending.skip_to(last_lsn);
        self.wake();
    }

    /// Returns the highest backlog of a reader, as a share of its limit.
    pub fn get_pressure(&self) -> f64 {
        self.pressure.lock().unwrap().as_ref().filter(|it| Instant::now() < it.until).map_or(0.0, |it| it.share)
    }

    fn record_pressure(&self, reader: &str, share: f64, now: Instant) {
        let mut highest = self.pressure.lock().unwrap();
        if highest.as_ref().is_none_or(|it| it.reader == reader || share > it.share || now >= it.until) {
            *highest = Some(Pressure { share, reader: reader.into(), until: now + PRESSURE_VALIDITY });
        }
    }

    /// Sends a reader WELCOME, the records from `from_lsn` on, and the frames in `greeting`.
    ///
    /// If the reader must get those records from the volume, this sends nothing and returns the VDL as the error.
    pub fn attach(&self, status: Status, socket: OwnedFd, from_lsn: u64, greeting: &[u8]) -> Result<(), u64> {
        let mut state = self.state.lock().unwrap();
        self.flush(&mut state, Instant::now());
        self.wake();
        let vdl = state.ring.vdl;
        let missed = state.ring.list_from(from_lsn, self.limits.backlog_bytes / 2).ok_or(vdl)?;
        state.skipped.remove(&status.id);
        state.followers.retain(|earlier| earlier.status.id != status.id);
        if state.followers.is_empty() {
            // The topology is out of date until the next `send_status`.
            state.next_heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
        }
        let mut follower = Follower::new(status, socket);
        let welcome = [Token::Array(2), Token::Int(vdl.into()), Token::Int(self.epoch.into())];
        follower.queue(frames::encode(WELCOME, &welcome, &[]).into());
        missed.into_iter().for_each(|frame| follower.queue(frame));
        follower.queue(greeting.into());
        state.followers.push(follower);
        Ok(())
    }

    /// Sends all readers the published records, then `frames`, and then a heartbeat with the new `topology`.
    pub fn send_status(&self, frames: &[u8], topology: &[u8]) {
        let now = Instant::now();
        let mut state = self.state.lock().unwrap();
        self.flush(&mut state, now);
        state.broadcast(frames.into());
        state.topology = topology.to_vec();
        state.next_heartbeat = now;
        drop(state);
        self.wake();
    }

    pub fn list_followers(&self) -> Vec<Status> {
        self.state.lock().unwrap().followers.iter().map(|follower| follower.status.clone()).collect()
    }

    pub fn take_skipped(&self) -> HashMap<String, u64> {
        take(&mut self.state.lock().unwrap().skipped)
    }

    pub fn take_warnings(&self) -> Vec<String> {
        self.notice.reset();
        take(&mut self.state.lock().unwrap().warnings)
    }

    pub fn add_fault(&self, reader: Option<String>, percent: f64, duration_s: f64) {
        self.state.lock().unwrap().faults.add(reader, percent, duration_s);
    }

    pub fn should_fail(&self, reader: &str) -> bool {
        self.state.lock().unwrap().faults.should_fail(reader)
    }

    /// Gives the pending records to the ring and the followers. Returns whether tables were locked after the last one.
    fn flush(&self, state: &mut State, now: Instant) -> bool {
        let mut queue = self.queue.lock().unwrap();
        let pending = take(&mut queue.pending);
        // While the queue is locked, the tables' holder can't commit once more and unlock them.
        let has_table_locks = self.writer.has_table_locks();
        drop(queue);
        if pending.is_empty() {
            return has_table_locks;
        }
        state.pace.record_flush(now);
        state.next_heartbeat = state.next_heartbeat.min(now + HEARTBEAT_INTERVAL);
        if pending.skipped_lsn.is_some() {
            state.skipped.extend(state.followers.drain(..).map(|it| (it.status.id, it.status.visible_lsn)));
        }
        if pending.had_table_locks || has_table_locks {
            state.broadcast(frames::encode(TABLES_LOCKED, &[Token::Nil], &[]).into());
        }
        state.ring.extend(pending).into_iter().for_each(|frame| state.broadcast(frame));
        has_table_locks
    }

    fn run(&self) {
        let mut readable = Vec::new();
        loop {
            let mut state = self.state.lock().unwrap();
            let now = Instant::now();
            self.read_requests(&mut state, &take(&mut readable), now);
            self.queue_due_frames(&mut state, now);
            state.serve_each(|follower| follower.write(self.limits.backlog_bytes));
            if !state.warnings.is_empty() {
                self.notice.signal();
            }
            let mut queue = self.queue.lock().unwrap();
            if queue.is_stopped {
                return;
            }
            let deadline = self.plan_wait(&state, &mut queue, now);
            drop(queue);
            let sockets = state.followers.iter().map(|it| (it.socket.clone(), it.unsent_bytes > 0)).collect();
            drop(state);
            readable = self.wait(sockets, deadline);
        }
    }

    fn read_requests(&self, state: &mut State, readable: &[Arc<OwnedFd>], now: Instant) {
        let mut has_new_sync = false;
        state.serve_each(|follower| {
            if !readable.iter().any(|socket| Arc::ptr_eq(socket, &follower.socket)) {
                return Ok(());
            }
            let requests = follower.read()?;
            if let Some(share) = requests.pressure {
                self.record_pressure(&follower.status.id, share, now);
            }
            if requests.wants_sync {
                // A session may have read a commit that is visible, but not yet published.
                follower.sync_lsn = Some(self.writer.get_visible_lsn());
                has_new_sync = true;
            }
            Ok(())
        });
        if has_new_sync {
            state.pace.record_sync(now);
        }
    }

    fn queue_due_frames(&self, state: &mut State, now: Instant) {
        let is_heartbeat_due = now >= state.next_heartbeat && !state.followers.is_empty();
        if !is_heartbeat_due && state.followers.iter().all(|follower| follower.sync_lsn.is_none()) {
            if state.pace.find_delay(now).is_none() {
                self.flush(state, now);
            }
            return;
        }
        // HEARTBEAT and SYNCED both tell a reader that it has all commits up to this time.
        let time_us = get_unix_time_us();
        let has_table_locks = self.flush(state, now);
        if !self.writer.is_role_confirmed() {
            return self.notice.signal();
        }
        let vdl = state.ring.vdl;
        state.followers.retain_mut(|follower| {
            if follower.sync_lsn.take_if(|&mut lsn| lsn <= vdl).is_none() {
                return true;
            }
            follower.queue(frames::encode(SYNCED, &[Token::Bool(has_table_locks)], &[]).into());
            !state.faults.should_fail(&follower.status.id)
        });
        if is_heartbeat_due {
            state.next_heartbeat = now + state.pace.choose_heartbeat_interval(now);
            let head =
                [Token::Array(4), Token::Int(vdl.into()), Token::Int(self.epoch.into()), Token::Int(time_us.into())];
            state.broadcast(frames::encode(HEARTBEAT, &head, &state.topology).into());
        }
    }

    /// Tells commits when to wake the thread, and returns when it must wake by itself.
    fn plan_wait(&self, state: &State, queue: &mut Queue, now: Instant) -> Option<Instant> {
        queue.wake_at_bytes = None;
        if let delay @ Some(_) = state.pace.find_delay(now) {
            return delay;
        }
        if state.followers.is_empty() {
            queue.wake_at_bytes = Some(self.limits.frame_bytes);
            return None;
        }
        if !queue.pending.is_empty() {
            return Some(now);
        }
        queue.wake_at_bytes = Some(0);
        // An overdue heartbeat waits for the event loop, which wakes this thread when it has confirmed the role.
        Some(state.next_heartbeat).filter(|&time| time > now)
    }

    /// Waits for a signal, the deadline or a socket, and returns the readable ones. The flags mark unsent data.
    fn wait(&self, sockets: Vec<(Arc<OwnedFd>, bool)>, deadline: Option<Instant>) -> Vec<Arc<OwnedFd>> {
        let mut watched = vec![PollFd::new(&self.wakeup.0, PollFlags::IN)];
        for (socket, has_unsent) in &sockets {
            watched.push(PollFd::new(socket, if *has_unsent { PollFlags::IN | PollFlags::OUT } else { PollFlags::IN }));
        }
        let timeout = deadline.map(|time| Timespec::try_from(time - Instant::now()).expect("the wait is short"));
        let result = poll(&mut watched, timeout.as_ref());
        assert!(matches!(result, Ok(_) | Err(Errno::INTR)), "poll failed: {result:?}");
        let is_readable = |polled: &PollFd| !(polled.revents() - PollFlags::OUT).is_empty();
        if is_readable(&watched[0]) {
            self.wakeup.reset();
        }
        watched[1..].iter().zip(&sockets).filter(|(it, _)| is_readable(it)).map(|(_, (it, _))| it.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Confirmed;

    impl Writer for Confirmed {
        fn get_visible_lsn(&self) -> u64 {
            0
        }

        fn has_table_locks(&self) -> bool {
            false
        }

        fn is_role_confirmed(&self) -> bool {
            true
        }
    }

    #[test]
    fn redo_is_flushed_at_once_when_idle_or_after_a_sync_and_otherwise_in_batches() {
        let limits = Limits { ring_bytes: 1000, backlog_bytes: 1000, frame_bytes: 1000 };
        let sender = Sender::new(Arc::new(Confirmed), 1, 0, limits).unwrap();
        let start = Instant::now();
        let commit = |lsn, tenths: u32| {
            let state = &mut sender.state.lock().unwrap();
            sender.publish(lsn, &[b"record"]);
            sender.queue_due_frames(state, start + FLUSH_INTERVAL * tenths / 10);
            (state.ring.vdl, state.ring.list_from(1, 1000).unwrap().len())
        };
        assert_eq!([commit(1, 0), commit(2, 1), commit(3, 9)], [(1, 1); 3]);
        assert_eq!(commit(4, 10), (4, 2));
        sender.state.lock().unwrap().pace.record_sync(start);
        assert_eq!([commit(5, 11), commit(6, 12)], [(5, 3), (6, 4)]);
        assert_eq!([commit(7, 1000), commit(8, 1001)], [(7, 5); 2]);
    }
}
