//! The waits of a command for a lock or for pages of the row store, after which the command runs again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use super::Core;
use super::runner::{Runner, Wait, WaitError};
use super::statement::Statement;
use crate::context::{Attempt, Declined};
use crate::locks::{Ending, WaitState, Waker};
use crate::runs::page_waits::without_waiting;
use crate::transaction::context::Context;

/// A command that needs more pages goes to the event loop, where it continues after a wait instead of starting again.
const MAX_PAGE_WAITS: usize = 32;

/// Runs a statement, and also returns the wait that it has begun, if any.
pub(super) fn run_or_wait<T>(
    core: &Core,
    context: &Context,
    statement: &Arc<Statement>,
    page_waker: Option<Waker>,
    run: impl FnOnce() -> Attempt<T>,
) -> (Attempt<T>, Option<Wait>) {
    let (result, missed) = without_waiting(run);
    let make_wait = |is_fetched| {
        let owner = context.transaction().owner;
        Wait::Retry { statement: statement.clone(), owner, since: Instant::now(), is_fetched }
    };
    if context.is_queued.get() {
        return (Err(Declined::LockWait), Some(make_wait(None)));
    }
    let (Err(_), Some(pages), Some(waker)) = (&result, missed, page_waker) else { return (result, None) };
    let is_fetched = Arc::new(AtomicBool::new(false));
    let (flag, owner, wake) = (is_fetched.clone(), context.transaction().owner, core.wake.clone());
    let has_started = pages.try_start_fetch(move || {
        flag.store(true, SeqCst);
        wake(vec![(owner, waker)], Vec::new());
    });
    (result, has_started.then(|| make_wait(Some(is_fetched))))
}

impl Runner {
    /// Returns the calling thread's `waker` if the command may wait for another page.
    pub(super) fn allow_page_wait(&self, waker: Waker) -> Option<Waker> {
        self.settings.lock_timeout.and(Some(waker)).filter(|_| self.page_waits < MAX_PAGE_WAITS)
    }

    /// Returns whether the command still waits. A lock wait ends if the lock was granted or refused, or its time is up.
    pub fn poll_wait(&mut self, core: &Core) -> Result<bool, WaitError> {
        let Some(Wait::Retry { owner, since, ref is_fetched, .. }) = self.wait else { return Ok(false) };
        if let Some(is_fetched) = is_fetched.as_ref().map(|flag| flag.load(SeqCst)) {
            self.page_waits += usize::from(is_fetched);
            return Ok(!is_fetched);
        }
        let has_time = self.settings.lock_timeout.is_some_and(|timeout| since.elapsed() < timeout);
        let ended = core.shared.change(|state| {
            (!(has_time && state.locks.is_waiting(owner))).then(|| {
                self.has_hot_lock |= state.locks.has_queue(owner);
                state.locks.end_wait(owner, Ending::Resumed)
            })
        });
        let Some(state) = ended else { return Ok(true) };
        self.lock_wait_s += since.elapsed().as_secs_f64();
        match state {
            Some(WaitState::Granted) | None => Ok(false),
            Some(WaitState::Waiting) => Err(WaitError::Timeout),
            Some(WaitState::Victim) => Err(WaitError::Deadlock),
        }
    }

    /// Returns the time until the command's lock wait times out. Every other end of that wait wakes the session.
    pub fn get_lock_time_left(&self) -> Option<Duration> {
        let Some(Wait::Retry { since, is_fetched: None, .. }) = self.wait else { return None };
        Some(self.settings.lock_timeout?.saturating_sub(since.elapsed()))
    }

    /// Returns true once for a commit that should not wait for a larger group, because others wait for its locks.
    pub(super) fn take_urgent_commit(&mut self) -> bool {
        matches!(self.wait, Some(Wait::Commit { .. })) && std::mem::take(&mut self.has_hot_lock)
    }

    /// Takes the command out of its lock's queue. Returns an error if the command has lost a deadlock meanwhile.
    pub fn abandon_lock_wait(&mut self, core: &Core) -> Option<WaitError> {
        let Some(Wait::Retry { owner, since, .. }) = self.wait else { return None };
        let state = core.shared.change(|state| state.locks.end_wait(owner, Ending::Abandoned))?;
        self.lock_wait_s += since.elapsed().as_secs_f64();
        (state == WaitState::Victim).then_some(WaitError::Deadlock)
    }
}
