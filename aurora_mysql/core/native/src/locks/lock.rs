//! The holders and the queue of one resource.

use std::collections::{BTreeMap, VecDeque};

use super::mode::{Mode, Modes};
use super::{Owner, Owners};
use crate::base::ids::{OwnerId, SessionId};

#[derive(Clone, Copy)]
pub struct Holding {
    pub mode: Mode,
    /// The position of the lock's name in its owner's list.
    pub slot: u32,
}

#[derive(Clone, Copy)]
pub struct Request {
    pub owner: Owner,
    pub mode: Mode,
    /// The session holds the lock already, so the request waits only for other holders.
    pub is_upgrade: bool,
}

/// Counts the uses of each mode, so that the many sessions that share a table need not be looked at one by one.
#[derive(Default)]
struct ModeCounts([u32; Mode::ALL.len()]);

impl ModeCounts {
    fn modes(&self) -> Modes {
        Mode::ALL.into_iter().filter(|&mode| self.0[mode as usize] > 0).fold(0, |modes, mode| modes | mode.bit())
    }
}

#[derive(Default)]
pub struct SharedLock {
    holders: BTreeMap<OwnerId, Holding>,
    held: ModeCounts,
    /// The upgrades, the requests with priority and the other requests, each in the order of their arrival.
    queue: VecDeque<Request>,
    wanted: ModeCounts,
}

impl SharedLock {
    pub fn remove_holder(&mut self, owner: OwnerId) {
        if let Some(holding) = self.holders.remove(&owner) {
            self.held.0[holding.mode as usize] -= 1;
        }
    }

    /// With `has_priority`, the request goes ahead of those for other modes.
    pub fn enqueue(&mut self, request: Request, has_priority: bool) {
        let stays_ahead = |other: &&Request| other.is_upgrade || (!request.is_upgrade && other.mode == request.mode);
        let is_last = !request.is_upgrade && !has_priority;
        let position = if is_last { self.queue.len() } else { self.queue.iter().take_while(stays_ahead).count() };
        self.queue.insert(position, request);
        self.wanted.0[request.mode as usize] += 1;
    }

    pub fn dequeue(&mut self, owner: Owner) {
        let position = self.queue.iter().position(|request| request.owner == owner);
        if let Some(request) = position.and_then(|position| self.queue.remove(position)) {
            self.wanted.0[request.mode as usize] -= 1;
        }
    }
}

pub enum Lock {
    /// Nearly every locked row has one holder and no queue, and then needs no allocation.
    Single(OwnerId, Holding),
    Shared(Box<SharedLock>),
}

impl Lock {
    fn as_shared(&self) -> Option<&SharedLock> {
        if let Self::Shared(shared) = self { Some(shared) } else { None }
    }

    pub fn make_shared(&mut self) -> &mut SharedLock {
        if let Self::Single(owner, holding) = *self {
            *self = Self::Shared(Box::default());
            self.set(owner, holding);
        }
        let Self::Shared(shared) = self else { unreachable!("the lock was just converted") };
        shared
    }

    pub fn get(&self, owner: OwnerId) -> Option<Holding> {
        match self {
            Self::Single(holder, holding) => (*holder == owner).then_some(*holding),
            Self::Shared(shared) => shared.holders.get(&owner).copied(),
        }
    }

    pub fn set(&mut self, owner: OwnerId, holding: Holding) {
        match self {
            Self::Single(holder, earlier) if *holder == owner => *earlier = holding,
            _ => {
                let shared = self.make_shared();
                shared.remove_holder(owner);
                shared.holders.insert(owner, holding);
                shared.held.0[holding.mode as usize] += 1;
            }
        }
    }

    pub fn holders<'a>(&'a self, owners: &'a Owners) -> impl Iterator<Item = (Owner, Mode)> + 'a {
        let single = if let Self::Single(holder, holding) = self { Some((holder, holding)) } else { None };
        let holders = single.into_iter().chain(self.as_shared().into_iter().flat_map(|shared| &shared.holders));
        holders.map(|(&id, holding)| (Owner { session: owners[&id].session, id }, holding.mode))
    }

    pub fn queue(&self) -> impl Iterator<Item = Request> {
        self.as_shared().into_iter().flat_map(|shared| shared.queue.iter().copied())
    }

    pub fn is_unused(&self) -> bool {
        self.as_shared().is_some_and(|shared| shared.holders.is_empty() && shared.queue.is_empty())
    }

    fn held_modes(&self) -> Modes {
        match self {
            Self::Single(_, holding) => holding.mode.bit(),
            Self::Shared(shared) => shared.held.modes(),
        }
    }

    fn wanted_modes(&self) -> Modes {
        self.as_shared().filter(|shared| !shared.queue.is_empty()).map_or(0, |shared| shared.wanted.modes())
    }

    /// Returns whether `mode` is compatible with all holders and requests.
    pub fn is_free(&self, mode: Mode) -> bool {
        (self.held_modes() | self.wanted_modes()) & mode.conflicts() == 0
    }

    pub fn is_held_by(&self, owners: &Owners, session: SessionId) -> bool {
        self.holders(owners).any(|(holder, _)| holder.session == session)
    }

    /// Returns whether the session holds the lock, and no other session's hold conflicts with `mode`.
    pub fn is_open_to_holder(&self, owners: &Owners, session: SessionId, mode: Mode) -> bool {
        self.find_conflicting(owners, session, mode).next().is_none() && self.is_held_by(owners, session)
    }

    /// Returns the holders that keep a session from having `mode`.
    pub fn find_conflicting<'a>(
        &'a self,
        owners: &'a Owners,
        session: SessionId,
        mode: Mode,
    ) -> impl Iterator<Item = Owner> + 'a {
        let holders = (self.held_modes() & mode.conflicts() != 0).then(|| self.holders(owners));
        let conflicts = move |(holder, held): (Owner, Mode)| {
            (holder.session != session && held.bit() & mode.conflicts() != 0).then_some(holder)
        };
        holders.into_iter().flatten().filter_map(conflicts)
    }

    /// Returns the first request that can be granted now.
    pub fn find_grantable(&self, owners: &Owners) -> Option<Request> {
        let (wanted, mut ahead) = (self.wanted_modes(), 0);
        for request in self.queue() {
            let is_blocked = |mode: Mode| mode.conflicts() & ahead != 0;
            if (request.is_upgrade || !is_blocked(request.mode))
                && self.find_conflicting(owners, request.owner.session, request.mode).next().is_none()
            {
                return Some(request);
            }
            // The search ends here for a queue of writers, however long it is.
            if !request.is_upgrade && Mode::ALL.into_iter().all(|mode| mode.bit() & wanted == 0 || is_blocked(mode)) {
                break;
            }
            ahead |= request.mode.bit();
        }
        None
    }
}
