//! The AUTO_INCREMENT counters, from which both Python and the core take values.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};

use crate::base::ids::TableId;

#[derive(Default)]
pub struct Counter {
    /// The next value, or 0 while the table's definition decides it.
    pub next: u64,
    /// The highest value that a durable commit is known to carry. No commit can rely on one that may still fail.
    pub logged: u64,
    /// Python has compared the counter with the table's rows. Until then the core may not use it.
    pub is_checked: bool,
    highest_explicit: u64,
    /// The largest value that was stored without moving `next`, which only the ids of a sequence don't skip.
    pub highest_stored: u64,
}

impl Counter {
    /// Keeps the counter above a value that a statement has stored. `initial` is the table's first value.
    pub fn record_explicit(&mut self, value: u64, initial: u64) {
        self.highest_explicit = self.highest_explicit.max(value);
        if value >= if self.next == 0 { initial } else { self.next } {
            self.next = value.saturating_add(1);
        }
    }

    pub fn record_stored(&mut self, value: u64) {
        self.highest_stored = self.highest_stored.max(value);
    }

    /// Takes back unused values, unless the counter has moved or one of them was stored since.
    pub fn release(&mut self, values: Range<u64>) {
        if self.next == values.end && values.start > self.highest_explicit {
            self.next = values.start;
        }
    }
}

#[derive(Default)]
pub struct Counters(Mutex<HashMap<TableId, Counter>>);

impl Counters {
    pub fn lock(&self) -> MutexGuard<'_, HashMap<TableId, Counter>> {
        self.0.lock().unwrap()
    }

    pub fn update<T>(&self, table: TableId, change: impl FnOnce(&mut Counter) -> T) -> T {
        change(self.lock().entry(table).or_default())
    }

    /// Returns the counters of these tables that the next commit must log.
    pub fn list_unlogged(&self, tables: impl Iterator<Item = TableId>) -> Vec<(TableId, u64)> {
        let counters = self.lock();
        let find = |table| counters.get(&table).filter(|counter| counter.next > 0 && counter.next != counter.logged);
        tables.filter_map(|table| Some((table, find(table)?.next))).collect()
    }

    /// Reserves values for the core. Returns `None` if the counter is unchecked or exhausted.
    pub fn reserve(&self, table: TableId, count: u64, is_sequence: bool) -> Option<Range<u64>> {
        let mut counters = self.lock();
        let counter = counters.get_mut(&table).filter(|counter| counter.is_checked && counter.next > 0)?;
        let first = if is_sequence { counter.next } else { counter.next.max(counter.highest_stored.checked_add(1)?) };
        let values = first..first.checked_add(count)?;
        counter.next = values.end;
        Some(values)
    }
}
