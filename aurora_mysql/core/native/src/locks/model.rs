//! The rules of the lock manager in their simplest form, on plain lists. `model_test.rs` compares the two.

use std::ops::Range;

use super::WaitState;
use super::mode::Mode;
use crate::base::ids::TableId;

pub const OWNERS: usize = 10;
/// The rows and columns are in the order of `Mode::ALL`.
const CONFLICTS: [&[u8; Mode::ALL.len()]; Mode::ALL.len()] =
    [b".....x", b"...xxx", b".....x", b".x..xx", b".x.xxx", b"xxxxxx"];

fn conflicts(one: Mode, other: Mode) -> bool {
    CONFLICTS[one as usize][other as usize] == b'x'
}

fn covers(one: Mode, other: Mode) -> bool {
    Mode::ALL.into_iter().all(|third| conflicts(one, third) || !conflicts(other, third))
}

#[derive(Clone, Copy)]
pub struct Claim {
    pub owner: usize,
    pub name: usize,
    pub mode: Mode,
}

/// A table and one of its columns, each of which has an index.
pub type Index = (TableId, usize);

#[derive(Clone)]
pub enum Target {
    Lock { claim: Claim, before: Option<Mode>, is_upgrade: bool },
    Gaps(Vec<(Index, usize)>),
}

pub struct Wait {
    pub owner: usize,
    pub target: Target,
    pub state: WaitState,
    pub weight: usize,
}

/// Owners and names are numbers. All lists are in the order of arrival, except that waiting upgrades come first.
#[derive(Default)]
pub struct Model {
    pub sessions: [u64; OWNERS],
    pub held: Vec<Claim>,
    pub gaps: Vec<(usize, Index, Range<usize>)>,
    pub waits: Vec<Wait>,
    pub woken: Vec<usize>,
}

impl Model {
    pub fn are_related(&self, one: usize, other: usize) -> bool {
        self.sessions[one] == self.sessions[other]
    }

    pub fn find_held(&self, owner: usize, name: usize) -> Option<usize> {
        self.held.iter().position(|held| (held.owner, held.name) == (owner, name))
    }

    pub fn waiting(&self) -> impl Iterator<Item = &Wait> {
        self.waits.iter().filter(|wait| wait.state == WaitState::Waiting)
    }

    pub fn queue(&self, name: usize) -> impl Iterator<Item = Claim> {
        self.waiting().filter_map(move |wait| match wait.target {
            Target::Lock { claim, .. } if claim.name == name => Some(claim),
            _ => None,
        })
    }

    pub fn count_locks(&self, owner: usize) -> usize {
        let has_gaps = |table: &u64| self.gaps.iter().any(|gap| (gap.0, gap.1.0) == (owner, TableId(*table)));
        self.held.iter().filter(|held| held.owner == owner).count() + (0..2).filter(has_gaps).count()
    }

    pub fn describe_request(&self, owner: usize, name: usize, wanted: Mode) -> Target {
        let before = self.find_held(owner, name).map(|at| self.held[at].mode);
        let old = before.unwrap_or(wanted);
        let mode = [old, wanted].into_iter().find(|&mode| covers(mode, old) && covers(mode, wanted));
        let is_upgrade = self.held.iter().any(|held| held.name == name && self.are_related(held.owner, owner));
        Target::Lock { claim: Claim { owner, name, mode: mode.unwrap_or(Mode::Exclusive) }, before, is_upgrade }
    }

    /// Returns the owners of other sessions whose locks or earlier requests keep `owner` from its target.
    pub fn list_blockers(&self, owner: usize, target: &Target) -> Vec<usize> {
        let mut blockers: Vec<_> = match target {
            Target::Lock { claim, is_upgrade, .. } => {
                let ahead = self.queue(claim.name).take_while(|other| !is_upgrade && other.owner != owner);
                let others = self.held.iter().copied().filter(|held| held.name == claim.name).chain(ahead);
                others.filter(|other| conflicts(other.mode, claim.mode)).map(|other| other.owner).collect()
            }
            Target::Gaps(entries) => (self.gaps.iter())
                .filter(|(_, index, range)| entries.iter().any(|entry| entry.0 == *index && range.contains(&entry.1)))
                .map(|gap| gap.0)
                .collect(),
        };
        blockers.retain(|&blocker| !self.are_related(blocker, owner));
        blockers
    }

    /// Returns the waiting owners of the sessions that `owner` waits for.
    pub fn list_awaited(&self, owner: usize) -> Vec<usize> {
        let Some(wait) = self.waiting().find(|wait| wait.owner == owner) else { return Vec::new() };
        let blockers = self.list_blockers(owner, &wait.target);
        let is_awaited = |other: &usize| blockers.iter().any(|&blocker| self.are_related(blocker, *other));
        self.waiting().map(|wait| wait.owner).filter(is_awaited).collect()
    }

    pub fn leads_to(&self, start: usize, end: usize) -> bool {
        let (mut pending, mut is_seen) = (self.list_awaited(start), [false; OWNERS]);
        while let Some(owner) = pending.pop() {
            if !std::mem::replace(&mut is_seen[owner], true) {
                pending.extend(self.list_awaited(owner));
            }
        }
        is_seen[end]
    }

    pub fn try_grant(&mut self, owner: usize, target: &Target) -> bool {
        let is_open = self.list_blockers(owner, target).is_empty();
        if let (true, &Target::Lock { claim, .. }) = (is_open, target) {
            match self.find_held(owner, claim.name) {
                Some(at) => self.held[at] = claim,
                None => self.held.push(claim),
            }
        }
        is_open
    }

    pub fn grant_queued(&mut self) {
        for at in 0..self.waits.len() {
            let (owner, target) = (self.waits[at].owner, self.waits[at].target.clone());
            if self.waits[at].state == WaitState::Waiting && self.try_grant(owner, &target) {
                self.waits[at].state = WaitState::Granted;
                self.woken.push(owner);
            }
        }
    }
}
