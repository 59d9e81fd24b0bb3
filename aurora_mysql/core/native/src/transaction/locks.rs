//! The table of locked rows and unique values.
//!
//! A lock is either held by native transactions, or claimed by Python's lock manager, which then knows its holders and
//! waiters. A claim returns the native holders, and Python takes their transactions over before it grants the lock.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use super::SessionId;
use crate::context::{LockMode, TableId};
use crate::value::Value;

/// An encoded row with the table's id, the name of a unique index or NULL, and the locked values.
pub type LockName = Arc<[u8]>;

/// A longer chain of waiting transactions is left to Python's deadlock detector.
const MAX_WAIT_DEPTH: usize = 16;

/// Returns the name of a lock, or `None` for a type whose equal values may have different encodings.
pub fn name_lock(table: TableId, index: Option<&str>, key: &[Value]) -> Option<LockName> {
    let mut name = Vec::with_capacity(64);
    Value::Int(table.into()).write(&mut name);
    index.map_or(Value::Null, |index| Value::Text(index.as_bytes())).write(&mut name);
    for value in key {
        matches!(value, Value::Int(_) | Value::Text(_) | Value::Bytes(_)).then(|| value.write(&mut name))?;
    }
    Some(name.into())
}

#[derive(Default)]
struct Lock {
    holders: Vec<SessionId>,
    is_exclusive: bool,
    is_claimed: bool,
    /// All of them want an exclusive lock.
    waiters: VecDeque<SessionId>,
}

#[derive(Debug, PartialEq)]
pub enum Grant {
    Granted,
    Queued,
    Refused,
}

#[derive(Default)]
pub struct LockTable {
    locks: HashMap<LockName, Lock>,
    /// Each session's locks, in the order in which it got them.
    held: HashMap<SessionId, Vec<LockName>>,
    waiting: HashMap<SessionId, LockName>,
    /// The waiters that have got their locks and must be woken.
    pub granted: Vec<SessionId>,
}

impl LockTable {
    pub fn acquire(&mut self, session: SessionId, name: LockName, mode: LockMode, may_wait: bool) -> Grant {
        let lock = self.locks.entry(name.clone()).or_default();
        let is_exclusive = mode == LockMode::Exclusive;
        if lock.holders.contains(&session) {
            if is_exclusive && !lock.is_exclusive && (lock.is_claimed || lock.holders.len() > 1) {
                return Grant::Refused;
            }
            lock.is_exclusive |= is_exclusive;
            return Grant::Granted;
        }
        let is_compatible = lock.holders.is_empty() || !(is_exclusive || lock.is_exclusive);
        if is_compatible && !lock.is_claimed && lock.waiters.is_empty() {
            lock.holders.push(session);
            lock.is_exclusive = is_exclusive;
            self.held.entry(session).or_default().push(name);
            return Grant::Granted;
        }
        if !may_wait || !is_exclusive || self.may_deadlock(session, &name) {
            return Grant::Refused;
        }
        self.get_mut(&name).waiters.push_back(session);
        self.waiting.insert(session, name);
        Grant::Queued
    }

    fn may_deadlock<'a>(&'a self, session: SessionId, mut name: &'a LockName) -> bool {
        for _ in 0..MAX_WAIT_DEPTH {
            match self.locks[name].holders[..] {
                [] => return false,
                [holder] if holder != session => match self.waiting.get(&holder) {
                    Some(next) => name = next,
                    None => return false,
                },
                _ => break,
            }
        }
        true
    }

    pub fn count_held(&self, session: SessionId) -> usize {
        self.held.get(&session).map_or(0, Vec::len)
    }

    pub fn is_waiting(&self, session: SessionId) -> bool {
        self.waiting.contains_key(&session)
    }

    pub fn has_native_holder(&self, name: &LockName) -> bool {
        self.locks.get(name).is_some_and(|lock| !lock.holders.is_empty())
    }

    /// Ends the session's wait, and releases all but its first `kept` locks.
    pub fn release(&mut self, session: SessionId, kept: usize) {
        if let Some(name) = self.waiting.remove(&session) {
            self.get_mut(&name).waiters.retain(|&waiter| waiter != session);
        }
        let Some(mut held) = self.held.remove(&session) else { return };
        for name in held.drain(kept..) {
            self.get_mut(&name).holders.retain(|&holder| holder != session);
            self.grant_next(name);
        }
        if !held.is_empty() {
            self.held.insert(session, held);
        }
    }

    /// Stops granting a lock to native transactions, and returns those that hold it.
    pub fn claim(&mut self, name: LockName) -> Vec<SessionId> {
        let lock = self.locks.entry(name).or_default();
        lock.is_claimed = true;
        lock.holders.clone()
    }

    pub fn unclaim(&mut self, name: LockName) {
        if let Some(lock) = self.locks.get_mut(&name) {
            lock.is_claimed = false;
            self.grant_next(name);
        }
    }

    /// Turns the session's locks into claims, and returns them.
    pub fn hand_over(&mut self, session: SessionId) -> Vec<(LockName, LockMode)> {
        let held = self.held.remove(&session).unwrap_or_default();
        let claim = |name| {
            let lock = self.get_mut(&name);
            lock.holders.retain(|&holder| holder != session);
            lock.is_claimed = true;
            (name, if lock.is_exclusive { LockMode::Exclusive } else { LockMode::Shared })
        };
        held.into_iter().map(claim).collect()
    }

    /// Passes a free lock to its first waiter, or removes it.
    fn grant_next(&mut self, name: LockName) {
        let lock = self.get_mut(&name);
        if lock.is_claimed || !lock.holders.is_empty() {
            return;
        }
        let Some(waiter) = lock.waiters.pop_front() else {
            self.locks.remove(&name);
            if self.locks.is_empty() {
                self.locks.shrink_to(1024); // A bulk write may have claimed millions of rows.
            }
            return;
        };
        lock.holders.push(waiter);
        lock.is_exclusive = true;
        self.waiting.remove(&waiter);
        self.held.entry(waiter).or_default().push(name);
        self.granted.push(waiter);
    }

    fn get_mut(&mut self, name: &LockName) -> &mut Lock {
        self.locks.get_mut(name).expect("a held or awaited lock is in the table")
    }
}

#[cfg(test)]
mod tests {
    use super::{Grant::*, LockMode::*, *};

    fn row(id: i128) -> LockName {
        name_lock(1, None, &[Value::Int(id)]).unwrap()
    }

    #[test]
    fn waiters_get_the_lock_in_order() {
        let mut table = LockTable::default();
        let grants = [1, 2, 3, 4].map(|session| table.acquire(session, row(1), Exclusive, true));
        assert_eq!(grants, [Granted, Queued, Queued, Queued]);
        [3, 1, 2, 4].into_iter().for_each(|session| table.release(session, 0));
        assert_eq!(table.granted, [2, 4]);
        assert!(table.locks.is_empty() && table.held.is_empty() && table.waiting.is_empty());
    }

    #[test]
    fn a_wait_that_closes_a_cycle_is_refused() {
        let mut table = LockTable::default();
        let requests = [(1, 1), (2, 2), (1, 2), (2, 1)];
        let grants = requests.map(|(session, id)| table.acquire(session, row(id), Exclusive, true));
        assert_eq!(grants, [Granted, Granted, Queued, Refused]);
    }

    #[test]
    fn a_claimed_lock_is_neither_granted_nor_upgraded() {
        let mut table = LockTable::default();
        assert_eq!([1, 2].map(|session| table.acquire(session, row(1), Shared, true)), [Granted, Granted]);
        assert_eq!(table.hand_over(1), [(row(1), Shared)]);
        assert_eq!(table.claim(row(1)), [2]);
        assert_eq!(table.acquire(2, row(1), Exclusive, true), Refused);
        assert_eq!(table.acquire(3, row(1), Exclusive, true), Queued);
        table.release(2, 0);
        assert!(table.granted.is_empty());
        table.unclaim(row(1));
        assert_eq!(table.granted, [3]);
    }
}
