//! Compiled statements, and the cache in which equivalent sessions find them by their text.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, RwLock};

use super::statistics::Totals;
use crate::context::{Attempt, Declined, Executable, Tag};
use crate::value::{Value, Values};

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
            return Err(Declined::NotCompiled);
        }
        if given.len() == self.count && self.pinned.is_empty() {
            return Ok(given);
        }
        let mut values: Vec<_> = Values(&self.sample).collect();
        for (position, value) in self.given.iter().zip(given) {
            if std::mem::replace(&mut values[*position], value) != value && self.pinned.contains(position) {
                return Err(Declined::ChangedLiteral);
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
}

/// Python bounds the size of the cache, and recalls its sessions when its statements become invalid.
pub struct StatementCache {
    pub by_key: RwLock<HashMap<Vec<u8>, Arc<Statement>>>,
    pub short_decimal_digits: usize,
}
