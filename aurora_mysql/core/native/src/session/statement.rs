//! Compiled statements, and the cache in which equivalent sessions find them by their text.

use std::any::Any;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use super::statistics::Totals;
use crate::context::{Attempt, Declined, Executable};
use crate::value::{Value, Values};

/// An object of Python's that the core only passes back to it.
pub type Tag = Arc<dyn Any + Send + Sync>;

/// After an attempt that took this long and then declined, some executions go straight to Python.
const EXPENSIVE_ATTEMPT: Duration = Duration::from_millis(1);
const SKIPPED_EXECUTIONS: u32 = 16;

pub enum Action {
    Begin,
    Commit,
    Rollback,
    Run(Arc<dyn Executable>),
}

/// Maps the values in a command to the parameters of the plan.
pub struct Template {
    /// The encoded parameters with which the statement was planned.
    pub sample: Vec<u8>,
    pub count: usize,
    /// The ascending positions of the parameters that a command supplies.
    pub given: Vec<usize>,
    /// The positions of the parameters that must equal the sample's, because the plan or a column name has them.
    pub pinned: Vec<usize>,
}

impl Template {
    pub fn bind<'a>(&'a self, given: Vec<Value<'a>>) -> Attempt<Vec<Value<'a>>> {
        if given.len() != self.given.len() {
            return Err(Declined);
        }
        if given.len() == self.count && self.pinned.is_empty() {
            return Ok(given);
        }
        let mut values: Vec<_> = Values(&self.sample).collect();
        for (position, value) in self.given.iter().zip(given) {
            if std::mem::replace(&mut values[*position], value) != value && self.pinned.contains(position) {
                return Err(Declined);
            }
        }
        Ok(values)
    }
}

pub struct Statement {
    pub action: Action,
    pub template: Template,
    /// The packets with a query's column count and definitions, and the sequence number after them.
    pub header: Option<(Vec<u8>, u8)>,
    pub tag: Tag,
    pub totals: Mutex<Option<Totals>>,
    pub skips: AtomicU32,
}

impl Statement {
    pub fn record_decline(&self, took: Duration) {
        if took >= EXPENSIVE_ATTEMPT {
            self.skips.store(SKIPPED_EXECUTIONS, Relaxed);
        }
    }

    pub fn take_skip(&self) -> bool {
        self.skips.fetch_update(Relaxed, Relaxed, |skips| skips.checked_sub(1)).is_ok()
    }
}

/// Python bounds the size of the cache, and recalls its sessions when its statements become invalid.
pub struct StatementCache {
    pub by_key: RwLock<HashMap<Vec<u8>, Arc<Statement>>>,
    pub short_decimal_digits: usize,
}
