//! Finds and breaks cycles of sessions that wait for each other.
//!
//! Only a new wait can close a cycle, so the search starts there. Most searches end after a look at the holders.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::SystemTime;

use super::report::Deadlock;
use super::waits::{Target, WaitState};
use super::{LockManager, Owner};
use crate::base::ids::{OwnerId, SessionId};

impl LockManager {
    /// Ends one wait in each cycle that the wait of `start` closes.
    pub(super) fn break_deadlocks(&mut self, start: Owner) {
        while self.is_waiting(start) && self.may_lead_back(start) {
            let Some(cycle) = self.find_cycle(start) else { return };
            // On a tie this picks the first, which is `start`. InnoDB does the same.
            let victim = *cycle.iter().min_by_key(|owner| self.waits[owner].weight).expect("a cycle has members");
            let cycle = cycle.into_iter().map(|owner| self.describe_wait(owner)).collect();
            self.latest_deadlock = Some(Deadlock { time: SystemTime::now(), cycle, victim: victim.id });
            self.statistics.deadlocks += 1;
            self.leave_queue(victim, WaitState::Victim);
        }
    }

    fn find_waiters_of(&self, session: SessionId) -> impl Iterator<Item = Owner> {
        let waits = self.waits.range(Owner { session, id: OwnerId(0) }..=Owner { session, id: OwnerId(u64::MAX) });
        waits.filter(|(_, wait)| wait.state == WaitState::Waiting).map(|(&owner, _)| owner)
    }

    /// Returns whether the session of `start` holds a lock that its wait depends on. Every request in a queue depends
    /// on the holders in the end, so this need not look at queues, and costs the same however long they are.
    fn may_lead_back(&self, start: Owner) -> bool {
        let (mut pending, mut seen_locks, mut seen_inserters) = (vec![start], BTreeSet::new(), BTreeSet::new());
        while let Some(waiter) = pending.pop() {
            let wait = &self.waits[&waiter];
            let holders = match wait.target {
                Target::Lock(..) if seen_locks.insert(&wait.name) => {
                    self.locks[&wait.name].holders(&self.owners).map(|(holder, _)| holder).collect()
                }
                Target::Gaps(_) if seen_inserters.insert(waiter) => self.find_blocking_holders(waiter),
                _ => continue,
            };
            for holder in holders {
                if holder.session == start.session {
                    return true;
                }
                pending.extend(self.find_waiters_of(holder.session));
            }
        }
        false
    }

    /// Returns waiters of which each waits for the session of the next, and the last for that of `start`, the first.
    fn find_cycle(&self, start: Owner) -> Option<Vec<Owner>> {
        let (mut stack, mut parents) = (vec![start], HashMap::new());
        // For each lock and mode, the latest request that was visited. Its blockers include those of earlier requests.
        let mut visited = BTreeMap::new();
        while let Some(waiter) = stack.pop() {
            let wait = &self.waits[&waiter];
            if let Target::Lock(request, _) = wait.target
                && !request.is_upgrade
            {
                let latest = visited.entry((&wait.name, request.mode as u8)).or_insert(0);
                if *latest >= wait.number {
                    continue;
                }
                *latest = wait.number;
            }
            let holders = self.find_blocking_holders(waiter);
            let blockers = holders.into_iter().flat_map(|holder| self.find_waiters_of(holder.session));
            for blocker in blockers.chain(self.find_blocking_requests(waiter)) {
                if blocker == start {
                    let mut cycle: Vec<_> =
                        std::iter::successors(Some(waiter), |one| parents.get(one).copied()).collect();
                    cycle.reverse();
                    return Some(cycle);
                }
                if blocker.session != start.session && !parents.contains_key(&blocker) {
                    parents.insert(blocker, waiter);
                    stack.push(blocker);
                }
            }
        }
        None
    }
}
