//! The Python interface. `_native.pyi` has its types and documentation.

mod binlog;
mod collation;
mod commits;
mod convert;
mod core;
mod counters;
mod execution;
mod frame;
mod full_text;
mod index_check;
mod install;
mod literals;
mod locks;
mod packet_batch;
mod page_waits;
mod paused_operation;
mod plan;
mod postgresql;
mod quarantine;
mod redo;
mod remote;
mod result;
mod routine;
mod routing;
mod row_spool;
mod rows;
mod session;
mod session_state;
mod session_values;
mod shared_runs;
mod statement;
mod store;
mod stream;
mod table;
mod text_rows;
mod tls;
mod transaction;
mod tunnels;
mod view;
mod volume;
mod write_set;
mod writer;

use pyo3::create_exception;
use pyo3::exceptions::{PyBlockingIOError, PyException};
use pyo3::prelude::*;

use crate::base::error::Error;

create_exception!(_native, StoreError, PyException);
create_exception!(_native, StoreFullError, StoreError);
create_exception!(_native, FetchError, PyException);
create_exception!(_native, UnstorableError, PyException);

impl From<Error> for PyErr {
    fn from(error: Error) -> Self {
        match error {
            Error::Storage(message) => StoreError::new_err(message),
            Error::Full => StoreFullError::new_err("the file has reached its size limit, or the disk is full"),
            Error::TooManyVersions => UnstorableError::new_err("a read has passed too many versions"),
            Error::Unavailable(message) => FetchError::new_err(message),
            Error::Uncached => PyBlockingIOError::new_err("a page is not cached"),
            Error::Unstorable(message) => UnstorableError::new_err(message),
        }
    }
}

#[pymodule]
mod _native {
    use pyo3::prelude::*;

    #[pymodule_export]
    const STORE_FORMAT_VERSION: u32 = crate::runs::header::FORMAT_VERSION;

    #[pyfunction]
    fn release_unused_memory(py: Python) {
        py.detach(|| mimalloc::collect(true));
    }

    #[pymodule_export]
    use super::{
        FetchError, StoreError, StoreFullError, UnstorableError,
        binlog::{EventWriter, PartEncoder, RowEncoder, RowTransactions, frame_event},
        collation::{Collation, WeightTable, register_charset},
        commits::{CommitPipeline, Throttle},
        convert::register_zero_dates,
        core::Core,
        counters::Counters,
        execution::Execution,
        frame::Frame,
        full_text::{TextQuery, Tokenizer},
        index_check::IndexCheck,
        install::{InstalledRecords, Installer},
        literals::{
            fold_long_statement, fold_statement, quote_with_backticks, read_plain_parameters, renumber_packets,
            split_command, split_literals, unpack_units,
        },
        locks::{Locks, list_lock_modes},
        page_waits::{MissedPages, call_without_waiting},
        plan::{Plan, Program},
        postgresql::{PostgresqlCodec, PostgresqlCommand, make_postgresql_template},
        quarantine::{StatementIdentity, watch_quarantine},
        redo::{NetChange, decode_changes, encode_change},
        remote::{AppendPipeline, AppendService, Appender, OpenCopy},
        result::PacketEncoder,
        routine::{ControlFlow, Links, Routine},
        routing::{
            Relay, SharedState, StateCopy, ends_lost_transaction, ends_transaction, is_kill, is_query, is_worth_reader,
            may_commit,
        },
        row_spool::{RowSpool, set_checkpoint_reserve},
        rows::{Projection, Rows},
        session::Session,
        session_state::SessionState,
        session_values::SessionValues,
        shared_runs::RunFile,
        statement::{PreparedText, Statement, StatementCache},
        store::{PageCache, SavedTable, Store},
        stream::{LagMeter, LagSummary, RedoReceiver, RedoSender},
        table::{Filler, Records, Table},
        text_rows::TextRows,
        tls::{DetachedSocket, MachineTls, TlsConfig, TlsError, TlsSession},
        transaction::Transaction,
        tunnels::TunnelThread,
        view::{ColumnScan, RunView, ScanPart},
        volume::{CopyProgress, LogBatch, LogFile, LogJob, LogLink, LogNotices, VolumeLog},
        write_set::TableWrites,
        writer::{RowWriter, TableDescription, WritePlan, summarize_update},
    };

    #[pymodule_export]
    const FIRST_TEMPORARY_TABLE_ID: u64 = crate::base::ids::TableId::FIRST_TEMPORARY.0;
    #[pymodule_export]
    const MAX_SORT_KEY_BYTES: usize = crate::values::key::MAX_SORT_KEY_BYTES;

    #[pymodule_init]
    fn init(_module: &Bound<PyModule>) -> PyResult<()> {
        crate::context::panics::install_hook(crate::quarantine::record_running);
        Ok(())
    }
}
