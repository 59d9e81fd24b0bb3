//! Python's access to the AUTO_INCREMENT counters.

use std::collections::HashMap;
use std::sync::Arc;

use pyo3::prelude::*;

use crate::base::ids::TableId;
use crate::transaction::counters;

#[pyclass(frozen)]
pub struct Counters(pub Arc<counters::Counters>);

#[pymethods]
impl Counters {
    #[new]
    fn new() -> Self {
        Self(Arc::default())
    }

    fn get(&self, table: TableId) -> u64 {
        self.0.lock().get(&table).map_or(0, |counter| counter.next)
    }

    fn get_all(&self) -> HashMap<TableId, u64> {
        self.0.lock().iter().map(|(&table, counter)| (table, counter.next)).filter(|&(_, next)| next > 0).collect()
    }

    fn compare_and_set(&self, table: TableId, expected: u64, next: u64) -> bool {
        self.0.update(table, |counter| (counter.next == expected).then(|| counter.next = next).is_some())
    }

    fn raise_to(&self, table: TableId, next: u64) {
        self.0.update(table, |counter| counter.next = counter.next.max(next));
    }

    fn record_logged(&self, table: TableId, next: u64) {
        self.0.update(table, |counter| {
            counter.next = counter.next.max(next);
            counter.logged = counter.logged.max(next);
        });
    }

    fn list_unlogged(&self, tables: Vec<TableId>) -> Vec<(TableId, u64)> {
        self.0.list_unlogged(tables.into_iter())
    }

    fn record_explicit(&self, table: TableId, value: u64, initial: u64) {
        self.0.update(table, |counter| counter.record_explicit(value, initial));
    }

    fn record_stored(&self, table: TableId, value: u64) {
        self.0.update(table, |counter| counter.record_stored(value));
    }

    fn get_highest_stored(&self, table: TableId) -> u64 {
        self.0.lock().get(&table).map_or(0, |counter| counter.highest_stored)
    }

    fn release(&self, table: TableId, first: u64, end: u64) {
        self.0.update(table, |counter| counter.release(first..end));
    }

    fn is_checked(&self, table: TableId) -> bool {
        self.0.lock().get(&table).is_some_and(|counter| counter.is_checked)
    }

    fn mark_checked(&self, table: TableId) {
        self.0.update(table, |counter| counter.is_checked = true);
    }

    fn reset_checks(&self) {
        self.0.lock().values_mut().for_each(|counter| counter.is_checked = false);
    }

    fn forget(&self, table: TableId) {
        self.0.lock().remove(&table);
    }
}
