//! The interface between a plan and the transaction in which it runs.

use std::any::Any;
use std::sync::Arc;

use crate::ids::{Lsn, TableId};
use crate::locks::mode::Mode;
use crate::store::{Store, Table};
use crate::transaction::write_set::{RowChange, TableWrites};
use crate::value::Value;

/// An object of Python's that the core only passes back to it.
pub type Tag = Arc<dyn Any + Send + Sync>;

/// Why the core can't run the statement now. The transaction undoes the statement, and then retries it or passes it to
/// Python, which reports all errors and warnings. A plan must propagate this error from every method of `Context`.
#[derive(Clone, Copy, Debug)]
pub enum Declined {
    /// The core has no statement for the command. Python knows why.
    NotCompiled,
    /// The transaction has rows in Arrow batches, which Python must expand first.
    BulkRows,
    ChangedLiteral,
    Constraint,
    GapLock,
    InstanceState,
    LargeTransaction,
    LockWait,
    ManyRows,
    NotInRowStore,
    SessionState,
    TransactionControl,
    Value,
}

impl Declined {
    /// Returns the value of the matching `PythonReason` in `sql/context/fallback_reasons.py`.
    pub fn name(self) -> Option<&'static str> {
        Some(match self {
            Self::NotCompiled => return None,
            Self::BulkRows => "bulk_rows",
            Self::ChangedLiteral => "literal",
            Self::Constraint => "constraint",
            Self::GapLock => "gap_lock",
            Self::InstanceState => "instance_state",
            Self::LargeTransaction => "large_transaction",
            Self::LockWait => "lock_wait",
            Self::ManyRows => "many_rows",
            Self::NotInRowStore => "not_in_row_store",
            Self::SessionState => "session_state",
            Self::TransactionControl => "transaction_control",
            Self::Value => "value",
        })
    }
}

pub type Attempt<T> = Result<T, Declined>;

pub fn require(condition: bool, reason: Declined) -> Attempt<()> {
    if condition { Ok(()) } else { Err(reason) }
}

/// A table's committed rows as of an LSN.
#[derive(Clone)]
pub struct TableSnapshot {
    pub store: Arc<Store>,
    pub table: Arc<Table>,
    pub lsn: Lsn,
}

pub struct LockRequest<'a> {
    pub table: TableId,
    /// The name of the unique index whose value is locked, or `None` for a row.
    pub index: Option<&'a str>,
    /// The values as `engine/keys.py` normalizes them.
    pub key: &'a [Value<'a>],
    pub mode: Mode,
    /// False if a conflict must decline at once, as for NOWAIT or a generated key.
    pub may_wait: bool,
}

/// The values of FOUND_ROWS() and LAST_INSERT_ID(), if they are from statements that the core has just run.
#[derive(Clone, Copy, Default)]
pub struct SessionResults {
    pub found_rows: Option<u64>,
    pub last_insert_id: Option<u64>,
}

/// The session state that a plan may depend on, other than what selects its plan cache.
#[derive(Clone, Copy, Default)]
pub struct SessionFlags {
    /// CLIENT_FOUND_ROWS: affected rows include those that matched but did not change.
    pub counts_found_rows: bool,
    pub checks_foreign_keys: bool,
    /// False if `SET timestamp` has fixed the session's time.
    pub uses_real_time: bool,
    /// No function needs to warn about a result of this size.
    pub max_string_bytes: usize,
    /// The catalog has changed while a command waited for a lock. Only that command may still run, and only on the
    /// tables whose metadata locks it has.
    pub has_old_catalog: bool,
    pub results: SessionResults,
}

pub trait Context {
    fn flags(&self) -> SessionFlags;

    /// Returns true if the transaction ends with this statement.
    fn is_autocommit(&self) -> bool;

    /// Opens a table for a plain read. All plain reads of a statement see the same LSN.
    fn read(&mut self, table: TableId) -> Attempt<TableSnapshot>;

    /// Locks a row or a unique value, and returns the table's newest committed rows as of after the lock was granted.
    fn lock(&mut self, request: LockRequest) -> Attempt<TableSnapshot>;

    /// Takes the table's intention lock, and returns its newest committed rows. Unlocked rows may change afterwards.
    fn read_latest(&mut self, table: TableId, mode: Mode) -> Attempt<TableSnapshot>;

    /// Declines if a gap lock covers the encoded `row`, which replaces `before`. Call this after `lock`, before a row is
    /// inserted or an indexed value changes.
    fn check_no_gap_locks(&mut self, table: TableId, row: &[u8], before: Option<&[u8]>) -> Attempt<()>;

    /// Returns the transaction's own changes, which every read must overlay on its snapshot.
    fn writes(&mut self, table: TableId) -> Option<&mut TableWrites>;

    /// Buffers a change of a locked row. `change.before` is the row that the statement found, committed or not.
    fn write(&mut self, table: TableId, key: &[u8], change: RowChange) -> Attempt<()>;

    /// Reserves `count` consecutive values of the table's AUTO_INCREMENT counter, and returns the first.
    fn generate_ids(&mut self, table: TableId, count: u64) -> Attempt<u64>;

    /// Keeps the table's AUTO_INCREMENT counter above an explicit value, if the statement succeeds.
    fn record_id(&mut self, table: TableId, value: u64) -> Attempt<()>;
}

/// The result of a statement.
pub enum Outcome {
    /// The number of row packets that the plan appended to the response, and the value of FOUND_ROWS().
    Rows {
        sent: u64,
        found: u64,
    },
    Written(Written),
}

#[derive(Default)]
pub struct Written {
    pub affected_rows: u64,
    /// The value for the OK packet.
    pub insert_id: u64,
    /// The new value of LAST_INSERT_ID(), if the statement changes it.
    pub last_insert_id: Option<u64>,
    pub info: String,
}

/// A plan declines if its response would be larger. Python streams such results at the client's pace.
pub const MAX_RESPONSE_BYTES: usize = 256 << 10;

pub trait Executable: Send + Sync {
    /// Runs the statement. A query appends its row packets to `response`, numbered from `sequence`.
    fn execute(
        &self,
        context: &mut dyn Context,
        literals: &[Value],
        response: &mut Vec<u8>,
        sequence: u8,
    ) -> Attempt<Outcome>;
}
