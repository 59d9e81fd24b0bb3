//! Compares the lock manager with its model, on random sequences of operations.

use std::sync::Arc;

use super::gaps::Insertion;
use super::mode::Mode;
use super::model::{Claim, Model, OWNERS, Target, Wait};
use super::name::Name;
use super::{Ending, LockManager, Owner, WaitState, Waiter, Waker};
use crate::base::ids::{OwnerId, SessionId, TableId};
use crate::values::Value;
use crate::values::key::{OrderedColumn, OrderedIndex};

const NAMES: usize = 4;

/// A linear congruential generator.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }
}

struct World {
    random: Random,
    locks: LockManager,
    model: Model,
    names: [Name; NAMES],
    indexes: [Arc<OrderedIndex>; 2],
    /// For each owner, the manager's mark and the names that were held then.
    marks: [(usize, Vec<usize>); OWNERS],
}

impl World {
    fn new(seed: u64) -> Self {
        let column = |position| OrderedColumn { position, collation: None };
        Self {
            random: Random(seed),
            locks: LockManager { ignores_row_deadlocks: seed.is_multiple_of(10), ..LockManager::default() },
            model: Model { sessions: std::array::from_fn(get_home_session), ..Model::default() },
            names: std::array::from_fn(|key| Name::of_key(TableId(0), None, [Value::Int(key as i128)])),
            indexes: [0, 1].map(|position| Arc::new(OrderedIndex { columns: vec![column(position)], inverted: None })),
            marks: Default::default(),
        }
    }

    fn identify(&self, owner: usize) -> Owner {
        Owner { session: SessionId(self.model.sessions[owner]), id: OwnerId(owner as u64) }
    }

    fn step(&mut self) {
        let (owner, name, mode) =
            (self.random.below(OWNERS), self.random.below(NAMES), self.random.below(Mode::ALL.len()));
        let (real, mode, table) = (self.identify(owner), Mode::ALL[mode], TableId(self.random.below(2) as u64));
        let waiter = Waiter { owner: real, written_rows: self.random.below(3), waker: Waker::Worker };
        // A session has one wait at a time. Meanwhile its other owners can only lose locks.
        let wait = self.model.waits.iter().position(|wait| self.model.are_related(wait.owner, owner));
        match (self.random.below(20), wait) {
            (0..4, Some(at)) => self.end_wait(at),
            (_, Some(at)) if self.model.waits[at].state != WaitState::Waiting => self.end_wait(at),
            (_, Some(at)) if self.model.waits[at].owner == owner => {}
            (choice @ 4..8, _) => self.release(owner, name, choice - 4),
            (_, Some(_)) => {}
            (0, _) => self.marks[owner] = (self.locks.mark(real.id), self.list_names(owner)),
            (1, _) => self.change_session(owner),
            (2, _) => {
                let is_granted = self.model.try_grant(owner, &self.model.describe_request(owner, name, mode));
                assert_eq!(self.locks.try_acquire(real, &self.names[name], mode), is_granted);
            }
            (8 | 9, _) => {
                let (column, range) = (self.random.below(2), self.random.below(6)..self.random.below(9));
                let encode = |value| self.indexes[column].encode_row(&encode_row([value; 2]));
                self.locks.add_gap(real, table, &self.indexes[column], encode(range.start)..encode(range.end));
                self.model.gaps.push((owner, (table, column), range));
            }
            (10 | 11, _) => self.insert(waiter, table),
            _ => {
                let is_granted = self.locks.acquire(waiter, &self.names[name], mode);
                self.request(waiter, self.model.describe_request(owner, name, mode), is_granted);
            }
        }
    }

    fn list_names(&self, owner: usize) -> Vec<usize> {
        self.model.held.iter().filter(|held| held.owner == owner).map(|held| held.name).collect()
    }

    fn insert(&mut self, waiter: Waiter, table: TableId) {
        let [row, before] = [(); 2].map(|()| [self.random.below(8), self.random.below(8)]);
        let (owner, before) = (waiter.owner.id.0 as usize, (self.random.below(2) == 0).then_some(before));
        let has_gaps =
            |index| self.model.gaps.iter().any(|gap| gap.1 == index && !self.model.are_related(gap.0, owner));
        let columns = (0..2).filter(|&at| has_gaps((table, at)) && before.is_none_or(|before| before[at] != row[at]));
        let target = Target::Gaps(columns.map(|at| ((table, at), row[at])).collect());
        let indexes = self.locks.list_gap_indexes(waiter.owner, table);
        let insertion = Insertion::new(table, &indexes, &encode_row(row), before.map(encode_row).as_deref());
        let is_granted = self.locks.request_insertion(waiter, insertion);
        self.request(waiter, target, is_granted);
    }

    /// Repeats a request in the model, and checks each victim that the manager has chosen for it.
    fn request(&mut self, waiter: Waiter, target: Target, is_granted: bool) {
        let (model, locks, owner) = (&mut self.model, &self.locks, waiter.owner.id.0 as usize);
        assert_eq!(model.try_grant(owner, &target), is_granted);
        if is_granted {
            return;
        }
        let weight = waiter.written_rows + model.count_locks(owner);
        model.waits.push(Wait { owner, target, state: WaitState::Waiting, weight });
        model.waits.sort_by_key(|wait| !matches!(wait.target, Target::Lock { is_upgrade: true, .. }));
        for (id, _) in locks.woken.iter().filter(|(one, _)| locks.waits[one].state == WaitState::Victim) {
            let victim = id.id.0 as usize;
            let find_wait = |owner| model.waits.iter().position(|wait| wait.owner == owner).unwrap();
            assert!(!locks.ignores_row_deadlocks && model.leads_to(owner, victim) && model.leads_to(victim, owner));
            let (at, deadlock) = (find_wait(victim), locks.latest_deadlock.as_ref().unwrap());
            assert!(victim == owner || model.waits[at].weight < weight);
            // Only the last of several cycles is reported.
            if deadlock.victim == id.id {
                let cycle: Vec<_> = deadlock.cycle.iter().map(|entry| entry.owner.id.0 as usize).collect();
                assert!(cycle[0] == owner && cycle.contains(&victim));
                for (&member, next) in cycle.iter().zip(cycle.iter().cycle().skip(1)) {
                    assert!(model.list_awaited(member).contains(next));
                    assert!(model.waits[find_wait(member)].weight >= model.waits[at].weight);
                }
            }
            model.waits[at].state = WaitState::Victim;
            model.woken.push(victim);
            model.grant_queued();
        }
    }

    fn end_wait(&mut self, at: usize) {
        let (wait, ending) = (self.model.waits.remove(at), [Ending::Resumed, Ending::Abandoned][self.random.below(2)]);
        assert_eq!(self.locks.end_wait(self.identify(wait.owner), ending), Some(wait.state));
        if let (WaitState::Granted, Ending::Abandoned, Target::Lock { claim, before, .. }) =
            (wait.state, ending, wait.target)
        {
            let at = self.model.find_held(claim.owner, claim.name).unwrap();
            match before {
                Some(mode) => self.model.held[at].mode = mode,
                None => drop(self.model.held.remove(at)),
            }
        }
    }

    /// Releases one lock or a slice of locks, either after the owner's mark or among all.
    fn release(&mut self, owner: usize, name: usize, choice: usize) {
        let (id, limit) = (OwnerId(owner as u64), self.random.below(NAMES + 1));
        let (mark, kept) = if choice < 2 { self.marks[owner].clone() } else { Default::default() };
        let mut names: Vec<_> = self.list_names(owner).into_iter().rev().filter(|name| !kept.contains(name)).collect();
        if choice.is_multiple_of(2) {
            self.locks.release(id, &self.names[name], mark);
            names.retain(|&other| other == name);
        } else {
            let is_done = if choice == 1 {
                self.locks.release_since(id, mark, limit)
            } else {
                self.model.gaps.retain(|gap| gap.0 != owner);
                self.locks.release_all(id, limit)
            };
            assert_eq!(is_done, names.len() <= limit);
            names.truncate(limit);
        }
        self.model.held.retain(|held| held.owner != owner || !names.contains(&held.name));
        if self.marks[owner].1.iter().any(|name| names.contains(name)) {
            self.marks[owner] = Default::default();
        }
    }

    /// Gives an owner a session of its own, as XA PREPARE does. An owner without locks returns to its first session.
    fn change_session(&mut self, owner: usize) {
        let model = &mut self.model;
        let is_shared = |other: &Claim| other.owner != owner && model.find_held(owner, other.name).is_some();
        if model.count_locks(owner) == 0 {
            model.sessions[owner] = get_home_session(owner);
        } else if !model.held.iter().any(|other| is_shared(other) && model.are_related(other.owner, owner)) {
            model.sessions[owner] = (OWNERS + owner) as u64;
        }
        self.locks.change_session(OwnerId(owner as u64), SessionId(model.sessions[owner]));
    }

    fn compare(&mut self) {
        self.model.grant_queued();
        let mut woken: Vec<_> = self.locks.woken.drain(..).map(|(owner, _)| owner.id.0 as usize).collect();
        woken.sort_unstable();
        self.model.woken.sort_unstable();
        assert_eq!(woken, std::mem::take(&mut self.model.woken));
        let (model, locks) = (&self.model, &self.locks);
        let describe = |claim: Claim| (self.identify(claim.owner), claim.mode);
        for (number, name) in self.names.iter().enumerate() {
            let mut held: Vec<_> =
                model.held.iter().copied().filter(|held| held.name == number).map(describe).collect();
            held.sort_by_key(|(owner, _)| owner.id);
            assert_eq!(locks.list_holders(name), held);
            assert_eq!(locks.locks.contains_key(name), !held.is_empty());
            let queue = locks.locks.get(name).into_iter().flat_map(|lock| lock.queue());
            assert!(queue.map(|request| (request.owner, request.mode)).eq(model.queue(number).map(describe)));
        }
        for owner in 0..OWNERS {
            let (real, count) = (self.identify(owner), model.count_locks(owner));
            let state = model.waits.iter().find(|wait| wait.owner == owner).map(|wait| wait.state);
            assert_eq!(locks.waits.get(&real).map(|wait| wait.state), state);
            assert_eq!(locks.owners.get(&real.id).map(|_| locks.count_held(real.id).all), (count > 0).then_some(count));
            assert!(locks.ignores_row_deadlocks || !model.leads_to(owner, owner), "a deadlock remains");
        }
        assert_eq!(locks.statistics.waiting as usize, model.waiting().count());
    }
}

/// Some sessions have two owners.
fn get_home_session(owner: usize) -> u64 {
    owner as u64 % 7
}

fn encode_row(values: [usize; 2]) -> Vec<u8> {
    let mut row = Vec::new();
    values.into_iter().for_each(|value| Value::Int(value as i128).write(&mut row));
    row
}

#[test]
fn the_lock_manager_agrees_with_its_model() {
    let mut deadlocks = 0;
    for seed in 0..30 {
        let mut world = World::new(seed);
        for _ in 0..500 {
            world.step();
            world.compare();
        }
        deadlocks += world.locks.statistics.deadlocks;
    }
    assert!(deadlocks > 100, "only {deadlocks} deadlocks were tested");
}
