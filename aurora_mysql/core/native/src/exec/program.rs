//! A compiled program, with what all its executions share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use super::MAX_WORK;
use super::plan::{Instruction, KeyPart};
use super::shared_code::SharedCode;
use crate::base::ids::TableId;
use crate::collation::Collation;
use crate::values::key::{OrderedColumn, OrderedIndex};
use crate::values::zone::Zone;

/// Giving up after this much work is an overrun. The estimates miss some, for example in locking searches and recursion.
const OVERRUN_WORK: usize = MAX_WORK / 4;
/// A program with this many overruns in a row is tried ever more rarely, up to the second number.
const MIN_BACKOFF: u32 = 4;
const MAX_BACKOFF: u32 = 256;
/// The typical size of the Python objects that a `PureFunction` keeps alive.
const FUNCTION_BYTES: usize = 600;

/// A Python function that depends only on its arguments. It takes and returns encoded values, or `None` if it fails.
pub type PureFunction = Box<dyn Fn(&[u8]) -> Option<Vec<u8>> + Send + Sync>;

pub struct Program {
    pub code: Arc<SharedCode>,
    /// The ids for which the placeholders in `Code::tables` stand.
    pub tables: Vec<TableId>,
    /// The encoded values of `Code::constants`.
    pub(super) constants: Vec<u8>,
    pub collations: Vec<Arc<Collation>>,
    pub zone: Zone,
    /// For each number of a request, the function if it is pure.
    pub(super) functions: Vec<Option<PureFunction>>,
    /// Some function of the program has no opcode.
    pub calls_python: bool,
    pub size_bytes: usize,
    /// The number of consecutive executions that were overruns, or were skipped for that reason.
    overruns: AtomicU32,
}

impl Program {
    pub fn new(
        code: Arc<SharedCode>,
        tables: Vec<TableId>,
        constants: Vec<u8>,
        collations: Vec<Arc<Collation>>,
        zone: Zone,
        functions: Vec<Option<PureFunction>>,
    ) -> Self {
        let calls_python = code.instructions.iter().any(|one| matches!(one, Instruction::Request { .. }));
        let zone_bytes = match &zone {
            Zone::Named(named) => size_of_val(named.as_ref().transitions()),
            Zone::Fixed { .. } => 0,
        };
        let function_bytes = size_of_val(functions.as_slice()) + FUNCTION_BYTES * functions.iter().flatten().count();
        let size_bytes = size_of::<Self>() + code.size_bytes + constants.capacity() + zone_bytes + function_bytes;
        Self { code, tables, constants, collations, zone, functions, calls_python, size_bytes, overruns: 0.into() }
    }

    /// Returns the id of a table that an `Index` names. Only the row writer's indexes have no placeholder.
    pub fn resolve(&self, table: TableId) -> TableId {
        self.code.tables.iter().position(|&placeholder| placeholder == table).map_or(table, |at| self.tables[at])
    }

    /// Returns the index that has the sort keys of these columns.
    pub fn order_by(&self, parts: &[KeyPart]) -> OrderedIndex {
        let describe = |part: &KeyPart| OrderedColumn {
            position: part.position,
            collation: part.collation.map(|at| self.collations[at].clone()),
        };
        OrderedIndex { columns: parts.iter().map(describe).collect(), inverted: None }
    }

    pub fn record_success(&self) {
        if self.overruns.load(Relaxed) > 0 {
            self.overruns.store(0, Relaxed);
        }
    }

    /// Records that an execution has left its many rows to DuckDB after this much work.
    pub fn record_restart(&self, work: usize) {
        self.overruns.fetch_add((work > OVERRUN_WORK).into(), Relaxed);
    }

    /// Returns true if an execution would probably be in vain, and counts it as skipped.
    pub fn should_skip(&self) -> bool {
        let overruns = self.overruns.load(Relaxed);
        let skips = overruns > MIN_BACKOFF && !(overruns.is_power_of_two() || overruns.is_multiple_of(MAX_BACKOFF));
        if skips {
            self.overruns.fetch_add(1, Relaxed);
        }
        skips
    }
}
