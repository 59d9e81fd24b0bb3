//! Drives the state machine: serializes its inputs, starts its I/O, and announces the VDL.
//!
//! The lock is never held during I/O or a call of the listener, so a thread may append while it holds other locks.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::time::{ClockId, clock_gettime};

use super::batch::Parts;
use super::files;
use super::job::{Findings, Job};
use super::link::{Answer, Target};
use super::machine::{Machine, Notices, Refusal, State};
use super::pool::Pool;

pub trait Listener: Send + Sync {
    /// Receives rising VDLs, one call at a time, on a thread that has completed a write. It may append.
    fn on_durable(&self, vdl: u64);
}

struct Shared {
    machine: Machine,
    listener: Option<Arc<dyn Listener>>,
    announced_lsn: u64,
    is_announcing: bool,
    /// The jobs that the simulator has not taken yet.
    simulated_jobs: Vec<Job>,
}

pub struct Log {
    shared: Mutex<Shared>,
    has_notices: Condvar,
    /// `None` in the simulator, which performs the jobs and sets the time.
    pool: Option<Pool>,
    this: Weak<Self>,
    epoch: u64,
}

impl Log {
    pub fn new(machine: Machine, is_simulated: bool) -> io::Result<Arc<Self>> {
        let pool = (!is_simulated).then(Pool::new).transpose()?;
        let epoch = machine.sequencer.epoch;
        let announced_lsn = machine.sequencer.packed_lsn;
        let shared =
            Shared { machine, listener: None, announced_lsn, is_announcing: false, simulated_jobs: Vec::new() };
        let shared = Mutex::new(shared);
        Ok(Arc::new_cyclic(|this| Self { shared, has_notices: Condvar::new(), pool, this: this.clone(), epoch }))
    }

    pub fn get_epoch(&self) -> u64 {
        self.epoch
    }

    pub fn get_state(&self) -> State {
        self.inspect(|machine| machine.get_state())
    }

    pub fn set_listener(&self, listener: Arc<dyn Listener>) {
        let _previous = self.shared.lock().listener.replace(listener);
    }

    /// Queues a commit without waiting, and returns its last LSN.
    pub fn append(&self, parts: &Parts) -> Result<u64, Refusal> {
        self.update(|machine| machine.append(parts))
    }

    /// Queues commits for one batch. If the queue fills up, the result is shorter than `commits`.
    pub fn append_group(&self, commits: &[Parts]) -> Result<Vec<u64>, Refusal> {
        self.update(|machine| {
            let mut results = commits.iter().map(|parts| machine.append(parts));
            let first = results.next().transpose()?;
            Ok(first.into_iter().chain(results.map_while(Result::ok)).collect())
        })
    }

    /// Records a link's answers. The caller holds no lock.
    pub fn acknowledge(&self, answers: &[Answer]) {
        self.update(|machine| answers.iter().for_each(|answer| machine.record_answer(answer)));
        self.announce();
    }

    /// Hands a copy whose request has failed to its Python thread.
    pub fn fail(&self, target: Target) {
        self.update(|machine| machine.record_failure(target));
    }

    pub fn finish_job(&self, job: &Job, outcome: io::Result<Findings>) {
        self.update(|machine| machine.finish_job(job, outcome));
        self.announce();
    }

    /// Accesses the machine for something that can't give it new work.
    pub fn inspect<T>(&self, access: impl FnOnce(&mut Machine) -> T) -> T {
        access(&mut self.shared.lock().machine)
    }

    /// Passes an input to the machine, and starts the resulting I/O. If the VDL may advance, `announce` must follow.
    pub fn update<T>(&self, input: impl FnOnce(&mut Machine) -> T) -> T {
        let mut shared = self.shared.lock();
        if self.pool.is_some() {
            // This is the clock of Python's `time.monotonic`.
            let now = clock_gettime(ClockId::Monotonic);
            shared.machine.now_s = now.tv_sec as f64 + now.tv_nsec as f64 / 1e9;
        }
        let result = input(&mut shared.machine);
        let mut outputs = shared.machine.step();
        let mut links = Vec::with_capacity(outputs.requests.len());
        for (link, request) in outputs.requests {
            link.enqueue(request);
            links.push(link);
        }
        if self.pool.is_none() {
            shared.simulated_jobs.append(&mut outputs.jobs);
        }
        if !shared.machine.notices.is_empty() {
            self.has_notices.notify_all();
        }
        drop(shared);
        links.iter().for_each(|link| link.flush());
        outputs.jobs.into_iter().for_each(|job| self.start(job));
        result
    }

    fn start(&self, job: Job) {
        if let (Some(pool), Some(log)) = (&self.pool, self.this.upgrade())
            && let Err(error) = pool.start(Box::new(move || log.finish_job(&job, files::perform(&job))))
        {
            let message = format!("failed to start a thread (volume-io): raise TasksMax or ulimit -u: {error}");
            self.inspect(|machine| machine.notices.warn(message));
        }
    }

    /// Reports a new VDL, or leaves that to a thread that is reporting an earlier one. The caller holds no lock.
    pub fn announce(&self) {
        let mut shared = self.shared.lock();
        let listener = shared.listener.clone();
        while !shared.is_announcing && shared.announced_lsn < shared.machine.quorum.vdl {
            let vdl = shared.machine.quorum.vdl;
            shared.announced_lsn = vdl;
            if let Some(listener) = &listener {
                shared.is_announcing = true;
                MutexGuard::unlocked(&mut shared, || listener.on_durable(vdl));
                shared.is_announcing = false;
            }
            if shared.machine.reports_vdl {
                shared.machine.notices.vdl = Some(vdl);
                self.has_notices.notify_all();
            }
        }
        // After `close`, this thread may drop the listener, and must not hold the lock then.
        drop(shared);
    }

    /// Waits until there are notices, the log is closed or the time is up.
    pub fn take_notices(&self, timeout: Duration) -> Notices {
        let mut shared = self.shared.lock();
        if shared.machine.notices.is_empty() && !shared.machine.is_closed && !timeout.is_zero() {
            self.has_notices.wait_for(&mut shared, timeout);
        }
        std::mem::take(&mut shared.machine.notices)
    }

    pub fn take_simulated_jobs(&self) -> Vec<Job> {
        std::mem::take(&mut self.shared.lock().simulated_jobs)
    }

    /// Refuses further commits and drops the listener. Writes in flight may or may not become durable.
    pub fn close(&self) {
        self.inspect(|machine| machine.is_closed = true);
        self.announce();
        let _listener = self.shared.lock().listener.take();
        self.has_notices.notify_all();
        if let Some(pool) = &self.pool {
            pool.close();
        }
    }
}
