//! The lock manager: every lock of an instance, its queues, and one deadlock graph.
//!
//! This module does no I/O and never blocks. A request is granted or queued, and the caller is told later that its wait
//! has ended. Timeouts and KILL are the caller's to notice.
//!
//! - Locks that different sessions hold on a resource have compatible modes. A session never waits for itself.
//! - A request is granted as soon as it is compatible with the holders and with the requests ahead of it.
//! - A request of a session that already holds the lock goes ahead of the others, which may be waiting for that session.
//!   It waits only for holders.
//! - An exclusive request for a definition goes ahead of the shared ones, as in MySQL. gh-ost's cut-over relies on that.
//! - Gap locks conflict only with insertions. An insertion that has waited holds nothing afterwards.
//! - A wait that closes a cycle ends the wait of the cycle's lightest owner, and on a tie its own.
//! - A session requests nothing while one of its owners waits. Otherwise a grant could close a cycle unnoticed.

mod deadlocks;
pub mod gaps;
mod lock;
pub mod mode;
#[cfg(test)]
mod model;
#[cfg(test)]
pub mod model_test;
pub mod name;
pub mod report;
mod waits;

use std::collections::{BTreeMap, btree_map};

use foldhash::HashMap;

use crate::base::ids::{OwnerId, SessionId, TableId};
use gaps::GapLocks;
use lock::{Holding, Lock};
use mode::Mode;
use name::{Kind, Name};
use report::{Deadlock, Statistics};
use waits::Wait;
pub use waits::{Ending, WaitState, Waiter, Waker};

/// A holder of locks, with the session that it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner {
    pub session: SessionId,
    pub id: OwnerId,
}

/// The locks of one owner. An owner without locks has no entry.
struct Held {
    session: SessionId,
    /// The names in the order in which they were locked. A released one leaves a hole unless it was the last.
    names: Vec<Option<Name>>,
    count: usize,
    row_count: usize,
    table_count: usize,
    gap_tables: Vec<TableId>,
    gap_count: usize,
}

impl Held {
    fn new(session: SessionId) -> Self {
        let (names, gap_tables) = Default::default();
        Self { session, names, count: 0, row_count: 0, table_count: 0, gap_tables, gap_count: 0 }
    }

    fn adjust_counts(&mut self, name: &Name, change: isize) {
        self.count = self.count.wrapping_add_signed(change);
        match name.kind() {
            Kind::Row => self.row_count = self.row_count.wrapping_add_signed(change),
            Kind::Table => self.table_count = self.table_count.wrapping_add_signed(change),
            _ => {}
        }
    }
}

type Owners = HashMap<OwnerId, Held>;

#[derive(Default)]
pub struct LockManager {
    /// A B-tree never pauses to grow, as a hash table with a million locks would.
    locks: BTreeMap<Name, Lock>,
    owners: Owners,
    gaps: GapLocks,
    /// A wait stays here until its owner has ended it, also after it was granted or refused.
    waits: BTreeMap<Owner, Wait>,
    /// The owners that wait for gap locks, in the order of their arrival.
    inserters: Vec<Owner>,
    /// The waits that were granted or refused. The caller takes them and wakes their owners.
    pub woken: Vec<(Owner, Waker)>,
    /// The opposite of innodb_deadlock_detect. Cycles that a metadata lock or a named lock closes are always broken.
    pub ignores_row_deadlocks: bool,
    pub statistics: Statistics,
    pub latest_deadlock: Option<Deadlock>,
}

impl LockManager {
    /// Grants a lock unless the owner would have to wait. The owner keeps the stronger of its old mode and `mode`.
    pub fn try_acquire(&mut self, owner: Owner, name: &Name, mode: Mode) -> bool {
        self.try_upgrade(owner, name, mode).is_some()
    }

    /// Does the same, and if the owner now has the lock, returns the mode that it had before.
    pub fn try_upgrade(&mut self, owner: Owner, name: &Name, mode: Mode) -> Option<Option<Mode>> {
        let lock = match self.locks.entry(name.clone()) {
            btree_map::Entry::Occupied(entry) => entry.into_mut(),
            btree_map::Entry::Vacant(entry) => {
                entry.insert(Lock::Single(owner.id, Holding { mode, slot: add_name(&mut self.owners, owner, name) }));
                return Some(None);
            }
        };
        let held = lock.get(owner.id).map(|holding| holding.mode);
        let wanted = held.map_or(mode, |held| held.join(mode));
        if held == Some(wanted) {
            return Some(held);
        }
        let is_open = lock.is_free(wanted) || lock.is_open_to_holder(&self.owners, owner.session, wanted);
        if is_open {
            grant(lock, &mut self.owners, owner, name, wanted);
        }
        is_open.then_some(held)
    }

    /// Returns whether a session without this lock would get it at once.
    pub fn is_free(&self, name: &Name, mode: Mode) -> bool {
        self.locks.get(name).is_none_or(|lock| lock.is_free(mode))
    }

    pub fn get_mode(&self, owner: OwnerId, name: &Name) -> Option<Mode> {
        Some(self.locks.get(name)?.get(owner)?.mode)
    }

    /// Returns a mark that separates the owner's present locks from later ones. Once a present lock is released, some
    /// later ones may count as present, but never the reverse.
    pub fn mark(&self, owner: OwnerId) -> usize {
        self.owners.get(&owner).map_or(0, |held| held.names.len())
    }

    /// Returns whether the owner has a lock, and got it after `mark`.
    pub fn is_held_since(&self, owner: OwnerId, name: &Name, mark: usize) -> bool {
        self.locks.get(name).and_then(|lock| lock.get(owner)).is_some_and(|holding| holding.slot as usize >= mark)
    }

    /// Releases one lock, if the owner got it after `mark`.
    pub fn release(&mut self, owner: OwnerId, name: &Name, mark: usize) {
        let holding = self.locks.get(name).and_then(|lock| lock.get(owner));
        if let Some(holding) = holding.filter(|holding| holding.slot as usize >= mark) {
            self.release_slot(owner, holding.slot as usize);
        }
    }

    /// Releases up to `limit` of the locks that the owner got after `mark`. Returns true if none of those remains.
    pub fn release_since(&mut self, owner: OwnerId, mark: usize, limit: usize) -> bool {
        for _ in 0..limit {
            match self.mark(owner) {
                end if end > mark => self.release_slot(owner, end - 1),
                _ => return true,
            }
        }
        self.mark(owner) <= mark
    }

    /// Releases the owner's gap locks and up to `limit` others, newest first. Returns true if none remains.
    pub fn release_all(&mut self, owner: OwnerId, limit: usize) -> bool {
        self.release_gaps(owner);
        self.release_since(owner, 0, limit)
    }

    /// Moves the locks of an owner that doesn't wait to another session.
    pub fn change_session(&mut self, owner: OwnerId, session: SessionId) {
        if let Some(held) = self.owners.get_mut(&owner) {
            held.session = session;
        }
    }

    fn release_slot(&mut self, owner: OwnerId, slot: usize) {
        let held = self.owners.get_mut(&owner).expect("a holder has an entry");
        let name = held.names[slot].take().expect("a held lock has its name");
        held.adjust_counts(&name, -1);
        while held.names.pop_if(|name| name.is_none()).is_some() {}
        if held.names.is_empty() && held.gap_tables.is_empty() {
            self.owners.remove(&owner);
        }
        // Statements usually lock their rows in ascending order, and the newest lock is released first.
        let is_last = self.locks.last_key_value().is_some_and(|(last, _)| *last == name);
        let found = if is_last {
            self.locks.last_entry().map(btree_map::Entry::Occupied)
        } else {
            Some(self.locks.entry(name))
        };
        let Some(btree_map::Entry::Occupied(mut entry)) = found else { unreachable!("a held lock is in the table") };
        match entry.get_mut() {
            Lock::Single(..) => drop(entry.remove()),
            Lock::Shared(shared) => {
                shared.remove_holder(owner);
                let name = entry.key().clone();
                self.grant_queued(&name);
            }
        }
    }
}

/// Adds a name to the owner's list, and returns its position there.
fn add_name(owners: &mut Owners, owner: Owner, name: &Name) -> u32 {
    let held = owners.entry(owner.id).or_insert_with(|| Held::new(owner.session));
    held.adjust_counts(name, 1);
    held.names.push(Some(name.clone()));
    (held.names.len() - 1) as u32
}

fn grant(lock: &mut Lock, owners: &mut Owners, owner: Owner, name: &Name, mode: Mode) {
    let slot = lock.get(owner.id).map_or_else(|| add_name(owners, owner, name), |holding| holding.slot);
    lock.set(owner.id, Holding { mode, slot });
}
