//! Python's handle on a state that native sessions share.

use std::sync::Arc;
use std::time::Duration;

use pyo3::prelude::*;

use super::statement::{Statement, StatementCache};
use super::transaction::parse_isolation;
use crate::context::SessionFlags;
use crate::session::runner::Settings;
use crate::session::state::{self, NextTransaction, Reply, Transition};

/// The fields of `SessionOptions` in `core/types.py`.
#[derive(FromPyObject)]
struct Options {
    cache: Py<StatementCache>,
    database: Vec<u8>,
    status: u16,
    deprecates_eof: bool,
    max_command_bytes: usize,
    record_above_s: f64,
    counts_found_rows: bool,
    checks_foreign_keys: bool,
    uses_real_time: bool,
    isolation: String,
    is_read_only: bool,
    lock_timeout_s: Option<f64>,
    tracks_autocommit: bool,
}

impl TryFrom<Options> for Settings {
    type Error = PyErr;

    fn try_from(options: Options) -> PyResult<Self> {
        let Options { counts_found_rows, checks_foreign_keys, uses_real_time, .. } = options;
        Ok(Self {
            cache: options.cache.get().0.clone(),
            database: options.database,
            flags: SessionFlags {
                counts_found_rows,
                checks_foreign_keys,
                uses_real_time,
                max_string_bytes: options.max_command_bytes,
                ..Default::default()
            },
            isolation: parse_isolation(&options.isolation)?,
            is_read_only: options.is_read_only,
            lock_timeout: options.lock_timeout_s.and_then(|timeout_s| Duration::try_from_secs_f64(timeout_s).ok()),
            status: options.status,
            deprecates_eof: options.deprecates_eof,
            max_command_bytes: options.max_command_bytes,
            record_above_s: options.record_above_s,
            tracks_autocommit: options.tracks_autocommit,
        })
    }
}

/// The value of autocommit, and the isolation level and the access mode of only the next transaction.
pub type Modes = (bool, Option<String>, Option<bool>);

pub fn parse_modes((is_autocommit, isolation, is_read_only): Modes) -> PyResult<(bool, NextTransaction)> {
    let isolation = isolation.as_deref().map(parse_isolation).transpose()?;
    Ok((is_autocommit, NextTransaction { isolation, is_read_only }))
}

#[pyclass(frozen)]
pub struct SessionState(pub Arc<state::SessionState>);

impl SessionState {
    fn add(&self, (is_autocommit, command): (bool, Vec<u8>), reply: Reply) {
        let replaced = self.0.replies.write().unwrap()[usize::from(is_autocommit)].insert(command, Arc::new(reply));
        drop(replaced); // Outside the lock, because this can run Python code.
    }
}

#[pymethods]
impl SessionState {
    #[new]
    fn new(options: Options, locking_cache: &StatementCache, tag: Py<PyAny>) -> PyResult<Self> {
        let (settings, locking_cache, tag) = (options.try_into()?, locking_cache.0.clone(), Arc::new(tag));
        Ok(Self(Arc::new(state::SessionState { settings, locking_cache, tag, replies: Default::default() })))
    }

    fn add_row(&self, key: (bool, Vec<u8>), statement: &Statement, row: Vec<u8>) {
        self.add(key, Reply::Row(statement.0.clone(), row));
    }

    fn add_transition(
        &self,
        key: (bool, Vec<u8>),
        statement: Option<&Statement>,
        target: &Self,
        modes: Modes,
        tracked: Vec<u8>,
    ) -> PyResult<()> {
        let (is_autocommit, next) = parse_modes(modes)?;
        let transition = Transition { target: Arc::downgrade(&target.0), is_autocommit, next, tracked };
        let reply = match statement {
            Some(statement) => Reply::Set(statement.0.clone(), transition),
            None => Reply::Reset(transition),
        };
        self.add(key, reply);
        Ok(())
    }
}
