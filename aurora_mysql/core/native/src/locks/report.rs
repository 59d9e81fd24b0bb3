//! What `performance_schema`, the status variables and prepared XA transactions need to know about locks.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use super::mode::Mode;
use super::name::{Kind, Name};
use super::waits::{Target, WaitState};
use super::{LockManager, Owner};
use crate::base::ids::OwnerId;

/// The modes that reports show for a gap lock, and for an insertion that waits for one.
const GAP: &str = "G";
const INSERTION: &str = "I";

#[derive(Clone, Copy, Default)]
pub struct Statistics {
    /// The number of owners that wait now.
    pub waiting: u64,
    pub waits: u64,
    pub timeouts: u64,
    pub deadlocks: u64,
    /// The total and the longest duration of the waits that have ended.
    pub total_wait: Duration,
    pub max_wait: Duration,
}

impl Statistics {
    pub(super) fn record_wait(&mut self, waited: Duration) {
        self.total_wait += waited;
        self.max_wait = self.max_wait.max(waited);
    }
}

/// A lock that is held, or a request that has been waiting for the time `waited`.
#[derive(Clone)]
pub struct Entry {
    pub name: Name,
    pub owner: Owner,
    pub mode: &'static str,
    pub waited: Option<Duration>,
}

#[derive(Clone)]
pub struct Deadlock {
    pub time: SystemTime,
    pub cycle: Vec<Entry>,
    pub victim: OwnerId,
}

/// The numbers of an owner's locks. `all` counts the gap locks of a table as one.
#[derive(Default)]
pub struct Counts {
    pub all: usize,
    pub rows: usize,
    pub tables: usize,
    pub gaps: usize,
}

fn describe_held(name: &Name, owner: Owner, mode: &'static str) -> Entry {
    Entry { name: name.clone(), owner, mode, waited: None }
}

impl LockManager {
    pub fn count_resources(&self) -> usize {
        self.locks.len() + self.gaps.list().count()
    }

    pub fn count_held(&self, owner: OwnerId) -> Counts {
        self.owners.get(&owner).map_or_else(Counts::default, |held| Counts {
            all: held.count + held.gap_tables.len(),
            rows: held.row_count,
            tables: held.table_count,
            gaps: held.gap_count,
        })
    }

    pub fn list_holders(&self, name: &Name) -> Vec<(Owner, Mode)> {
        self.locks.get(name).map_or_else(Vec::new, |lock| lock.holders(&self.owners).collect())
    }

    /// Returns the owner with this id, if it has locks.
    pub fn find_owner(&self, id: OwnerId) -> Option<Owner> {
        self.owners.get(&id).map(|held| Owner { session: held.session, id })
    }

    /// Returns all owners that have locks, in the order of their ids.
    pub fn list_owners(&self) -> Vec<OwnerId> {
        let mut owners: Vec<_> = self.owners.keys().copied().collect();
        owners.sort_unstable();
        owners
    }

    /// Returns the owner's locks between two marks, except gap locks.
    pub fn list_held(&self, id: OwnerId, marks: std::ops::Range<usize>) -> Vec<Entry> {
        let Some(held) = self.owners.get(&id) else { return Vec::new() };
        let owner = Owner { session: held.session, id };
        let names = held.names.iter().take(marks.end).skip(marks.start).flatten();
        names.filter_map(|name| Some(describe_held(name, owner, self.get_mode(id, name)?.label()))).collect()
    }

    /// Returns one entry for each table and owner with gap locks.
    pub fn list_gap_locks(&self) -> Vec<Entry> {
        let describe = |(table, id)| {
            describe_held(&Name::of_table(Kind::Gaps, table), Owner { session: self.owners[&id].session, id }, GAP)
        };
        self.gaps.list().map(describe).collect()
    }

    /// Returns the requests in the order of their arrival. Each has the holders that it waits for, or else the nearest
    /// request ahead that blocks it.
    pub fn list_waits(&self) -> Vec<(Entry, Vec<Entry>)> {
        let mut waits: Vec<_> = self.waits.iter().filter(|(_, wait)| wait.state == WaitState::Waiting).collect();
        waits.sort_by_key(|(_, wait)| wait.number);
        let describe = |owner: Owner, name: &Name| {
            let holders = self.find_blocking_holders(owner).into_iter();
            let mut blockers: Vec<_> = holders
                .map(|holder| describe_held(name, holder, self.get_mode(holder.id, name).map_or(GAP, Mode::label)))
                .collect();
            if blockers.is_empty() {
                blockers.extend(self.find_blocking_requests(owner).last().map(|ahead| self.describe_wait(ahead)));
            }
            (self.describe_wait(owner), blockers)
        };
        waits.into_iter().map(|(&owner, wait)| describe(owner, &wait.name)).collect()
    }

    /// Returns each request with one blocker: its oldest conflicting holder, or else the first conflicting request.
    ///
    /// Unlike `list_waits`, this takes linear time even if thousands wait for a lock that thousands hold.
    pub fn list_first_blockers(&self) -> Vec<(Entry, Option<Entry>)> {
        let mut oldest_holders = BTreeMap::new();
        let mut found = Vec::new();
        for (&owner, wait) in self.waits.iter().filter(|(_, wait)| wait.state == WaitState::Waiting) {
            let name = &wait.name;
            let find_oldest = || self.find_blocking_holders(owner).into_iter().min_by_key(|holder| holder.id);
            let holder = match &wait.target {
                Target::Gaps(insertion) => self.find_gap_holders(owner, insertion).next(),
                Target::Lock(request, _) if request.is_upgrade => find_oldest(),
                Target::Lock(request, _) => {
                    *oldest_holders.entry((name, request.mode as u8)).or_insert_with(find_oldest)
                }
            };
            let held = holder.map(|it| describe_held(name, it, self.get_mode(it.id, name).map_or(GAP, Mode::label)));
            let find_ahead = || self.find_blocking_requests(owner).next().map(|ahead| self.describe_wait(ahead));
            found.push((self.describe_wait(owner), held.or_else(find_ahead)));
        }
        found
    }

    pub(super) fn describe_wait(&self, owner: Owner) -> Entry {
        let wait = &self.waits[&owner];
        let mode = if let Target::Lock(request, _) = wait.target { request.mode.label() } else { INSERTION };
        Entry { name: wait.name.clone(), owner, mode, waited: Some(wait.since.elapsed()) }
    }
}
