//! Queues requests, grants them in order, and ends waits.

use std::time::Instant;

use super::gaps::Insertion;
use super::lock::{Holding, Request};
use super::mode::Mode;
use super::name::{Kind, Name};
use super::{LockManager, Owner, grant};

/// The thread that continues an owner after its wait.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Waker {
    EventLoop,
    Worker,
}

#[derive(Clone, Copy)]
pub struct Waiter {
    pub owner: Owner,
    /// The number of rows that a rollback would lose. With the number of locks, it decides who loses a deadlock.
    pub written_rows: usize,
    pub waker: Waker,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum WaitState {
    Waiting,
    Granted,
    /// The wait was ended to break a deadlock.
    Victim,
}

/// Why an owner ends its wait.
#[derive(Clone, Copy, PartialEq)]
pub enum Ending {
    /// The owner was woken, or its time is up. It keeps a lock that was granted.
    Resumed,
    /// The owner no longer wants the lock, even if it was granted meanwhile.
    Abandoned,
}

pub(super) enum Target {
    /// The request, and the mode in which its owner held the lock before.
    Lock(Request, Option<Mode>),
    Gaps(Insertion),
}

pub(super) struct Wait {
    pub name: Name,
    pub target: Target,
    pub state: WaitState,
    pub since: Instant,
    /// Grows with each wait.
    pub number: u64,
    pub weight: usize,
    waker: Waker,
}

impl LockManager {
    /// Grants a lock and returns true, or queues the request. The owner must then call `end_wait`.
    pub fn acquire(&mut self, waiter: Waiter, name: &Name, mode: Mode) -> bool {
        let owner = waiter.owner;
        if self.try_acquire(owner, name, mode) {
            return true;
        }
        let lock = self.locks.get_mut(name).expect("a lock that is not free is in the table");
        let held = lock.get(owner.id).map(|holding| holding.mode);
        let mode = held.map_or(mode, |held| held.join(mode));
        let request = Request { owner, mode, is_upgrade: lock.is_held_by(&self.owners, owner.session) };
        lock.make_shared().enqueue(request, name.kind() == Kind::Metadata && mode == Mode::Exclusive);
        self.begin_wait(waiter, name.clone(), Target::Lock(request, held));
        false
    }

    /// Returns true if no gap lock blocks an insertion. Otherwise the owner waits, and must call `end_wait`.
    pub fn request_insertion(&mut self, waiter: Waiter, insertion: Insertion) -> bool {
        if self.find_gap_holders(waiter.owner, &insertion).next().is_none() {
            return true;
        }
        self.inserters.push(waiter.owner);
        self.begin_wait(waiter, Name::of_table(Kind::Gaps, insertion.table), Target::Gaps(insertion));
        false
    }

    pub fn is_waiting(&self, owner: Owner) -> bool {
        self.waits.get(&owner).is_some_and(|wait| wait.state == WaitState::Waiting)
    }

    /// Returns whether requests are queued for the lock that the owner has waited for.
    pub fn has_queue(&self, owner: Owner) -> bool {
        let lock = self.waits.get(&owner).and_then(|wait| self.locks.get(&wait.name));
        lock.is_some_and(|lock| lock.queue().next().is_some())
    }

    /// Forgets the owner's wait, and returns the state that it had. Resuming a wait that still lasts is a timeout.
    pub fn end_wait(&mut self, owner: Owner, ending: Ending) -> Option<WaitState> {
        let state = self.waits.get(&owner)?.state;
        if state == WaitState::Waiting {
            self.statistics.timeouts += u64::from(ending == Ending::Resumed);
            self.leave_queue(owner, WaitState::Victim);
        }
        let wait = self.waits.remove(&owner)?;
        self.woken.retain(|&(other, _)| other != owner);
        self.statistics.record_wait(wait.since.elapsed());
        match (state, ending, wait.target) {
            (WaitState::Granted, Ending::Abandoned, Target::Lock(_, None)) => self.release(owner.id, &wait.name, 0),
            (WaitState::Granted, Ending::Abandoned, Target::Lock(_, Some(mode))) => {
                self.downgrade(owner, &wait.name, mode);
            }
            _ => {}
        }
        Some(state)
    }

    pub fn downgrade(&mut self, owner: Owner, name: &Name, mode: Mode) {
        let Some(lock) = self.locks.get_mut(name) else { return };
        if let Some(holding) = lock.get(owner.id) {
            lock.set(owner.id, Holding { mode, ..holding });
            self.grant_queued(name);
        }
    }

    fn begin_wait(&mut self, waiter: Waiter, name: Name, target: Target) {
        let Waiter { owner, written_rows, waker } = waiter;
        self.statistics.waits += 1;
        self.statistics.waiting += 1;
        let weight = written_rows + self.owners.get(&owner.id).map_or(0, |held| held.count + held.gap_tables.len());
        let detects = !(self.ignores_row_deadlocks && name.kind().is_of_rows());
        let (state, since, number) = (WaitState::Waiting, Instant::now(), self.statistics.waits);
        self.waits.insert(owner, Wait { name, target, state, since, number, weight, waker });
        if detects {
            self.break_deadlocks(owner);
        }
    }

    /// Takes a waiting owner out of its queue without granting its request, which may unblock those behind it.
    pub(super) fn leave_queue(&mut self, owner: Owner, state: WaitState) {
        self.wake(owner, state);
        let Wait { name, target, .. } = &self.waits[&owner];
        if let (Target::Lock(..), Some(lock)) = (target, self.locks.get_mut(name)) {
            lock.make_shared().dequeue(owner);
            self.grant_queued(&name.clone());
        } else {
            self.inserters.retain(|&other| other != owner);
        }
    }

    /// Grants the requests that nothing blocks any more, and removes the lock if it is unused.
    pub(super) fn grant_queued(&mut self, name: &Name) {
        while let Some(lock) = self.locks.get_mut(name) {
            let Some(request) = lock.find_grantable(&self.owners) else {
                if lock.is_unused() {
                    self.locks.remove(name);
                }
                return;
            };
            lock.make_shared().dequeue(request.owner);
            grant(lock, &mut self.owners, request.owner, name, request.mode);
            self.wake(request.owner, WaitState::Granted);
        }
    }

    /// Ends the waits of the insertions that nothing blocks any more. Only those that `is_affected` by a release are
    /// compared with the remaining gap locks.
    pub(super) fn admit_inserters(&mut self, is_affected: impl Fn(&Insertion) -> bool) {
        for owner in std::mem::take(&mut self.inserters) {
            if let Target::Gaps(insertion) = &self.waits[&owner].target
                && is_affected(insertion)
                && self.find_gap_holders(owner, insertion).next().is_none()
            {
                self.wake(owner, WaitState::Granted);
            } else {
                self.inserters.push(owner);
            }
        }
    }

    /// Returns the holders that a waiting owner waits for.
    pub(super) fn find_blocking_holders(&self, owner: Owner) -> Vec<Owner> {
        let Wait { name, target, .. } = &self.waits[&owner];
        match target {
            Target::Gaps(insertion) => self.find_gap_holders(owner, insertion).collect(),
            Target::Lock(request, _) => {
                self.locks[name].find_conflicting(&self.owners, owner.session, request.mode).collect()
            }
        }
    }

    /// Returns the owners whose earlier requests a waiting owner waits for.
    pub(super) fn find_blocking_requests(&self, owner: Owner) -> impl Iterator<Item = Owner> {
        let Wait { name, target, .. } = &self.waits[&owner];
        let request = if let Target::Lock(request, _) = target { Some(*request) } else { None };
        request.into_iter().flat_map(move |request| {
            let ahead = self.locks[name].queue().take_while(move |other| !request.is_upgrade && other.owner != owner);
            ahead.filter(move |other| other.mode.bit() & request.mode.conflicts() != 0).map(|other| other.owner)
        })
    }

    fn wake(&mut self, owner: Owner, state: WaitState) {
        let wait = self.waits.get_mut(&owner).expect("a queued owner has a wait");
        wait.state = state;
        self.statistics.waiting -= 1;
        self.woken.push((owner, wait.waker));
    }
}
