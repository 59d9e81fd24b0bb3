//! The event loop's handle on the installer, and the batches that it collects.

use std::collections::BTreeMap;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::PyBytes;

use super::core::Core;
use super::rows::{Rows, run_sized};
use super::table::Table;
use crate::base::ids::{Lsn, TableId};
use crate::install::batch::{Batch, Installed};
use crate::install::{Content, Options, Record, RowChange, Target};
use crate::session;

/// The arguments of Python's `build_change`.
type ChangeFields = (TableId, Rows, Rows, Option<(Option<Rows>, Rows)>, Option<Vec<u8>>);
type Counters = BTreeMap<u64, u64>;
type CommitFields = (Lsn, u64, i64, Vec<ChangeFields>, Counters, usize);
type Tables = BTreeMap<TableId, (Lsn, usize, usize, usize)>;
/// The arguments of Python's `CommitBatch`.
type BatchFields = (InstalledRecords, Lsn, Lsn, i64, usize, usize, usize, Counters, Tables);
type LoggedRecord<'py> = (Lsn, u64, [Bound<'py, PyBytes>; 1], usize);

fn convert_change(change: RowChange) -> ChangeFields {
    let before = change.before.map(|(old_values, deleted)| (old_values.map(Rows::from), deleted.into()));
    (change.table, change.upserts.into(), change.deletes.into(), before, change.transactions)
}

#[pyclass(frozen)]
pub struct InstalledRecords(Batch);

#[pymethods]
impl InstalledRecords {
    fn join_changes(&self, py: Python) -> Vec<ChangeFields> {
        run_sized(py, self.0.size_bytes, || self.0.join_changes()).into_iter().map(convert_change).collect()
    }

    fn list_commits(&self) -> Vec<CommitFields> {
        let convert = |Installed { lsn, epoch, body }: &Installed| {
            let changes = body.changes.iter().cloned().map(convert_change).collect();
            (*lsn, *epoch, body.commit_time_us, changes, body.counters.iter().copied().collect(), body.size_bytes)
        };
        self.0.records.iter().map(convert).collect()
    }

    fn list_records<'py>(&self, py: Python<'py>, tables: Vec<TableId>, counters: Vec<u64>) -> Vec<LoggedRecord<'py>> {
        let selected = self.0.records.iter().filter(|Installed { body, .. }| {
            body.changes.iter().any(|change| tables.contains(&change.table))
                || body.counters.iter().any(|(id, _)| counters.contains(id))
        });
        selected.map(|it| (it.lsn, it.epoch, [PyBytes::new(py, &it.body.payload)], it.body.size_bytes)).collect()
    }
}

#[pyclass(frozen)]
pub struct Installer(Arc<session::Core>);

#[pymethods]
impl Installer {
    #[new]
    fn new(core: &Core, collect_interval_s: f64, max_rows: usize) -> Self {
        core.0
            .installer
            .set_options(Options { collect_interval: Duration::from_secs_f64(collect_interval_s), max_rows });
        Self(core.0.clone())
    }

    fn fileno(&self) -> RawFd {
        self.0.installer.timer.as_raw_fd()
    }

    #[getter]
    fn visible_lsn(&self) -> Lsn {
        self.0.shared.latch().visible_lsn
    }

    fn install(&self, lsn: Lsn, epoch: u64, content: Bound<PyAny>) -> Lsn {
        self.0.install([match content.cast::<PyBytes>() {
            Ok(payload) => Record::decode(lsn, epoch, payload.as_bytes().into()),
            Err(_) => Record::from_python(lsn, epoch, Box::new(content.clone().unbind())),
        }])
    }

    fn add_target(&self, id: TableId, table: &Table, max_rows: usize, max_bytes: usize, has_exact_images: bool) {
        let (store, table) = (table.store.clone(), table.table.clone());
        let target = Target { store, table, max_rows, max_bytes, has_exact_images };
        self.0.installer.set_target(id, Some(target));
    }

    fn remove_target(&self, id: TableId) {
        self.0.installer.set_target(id, None);
    }

    fn set_backlogged(&self, is_backlogged: bool) {
        self.0.installer.set_backlogged(is_backlogged);
    }

    fn pause(&self) {
        self.0.installer.pause();
    }

    fn resume(&self) {
        self.0.installer.resume();
    }

    fn reset_timer(&self) -> bool {
        self.0.installer.reset_timer()
    }

    fn collect(&self) -> Option<BatchFields> {
        let mut batch = self.0.installer.collect(&self.0.shared)?;
        let tables = std::mem::take(&mut batch.tables).into_iter();
        let tables = tables.map(|(id, it)| (id, (it.last_lsn, it.upserts, it.inserted, it.deletes))).collect();
        let counters = std::mem::take(&mut batch.counters);
        let first_lsn = batch.records.first()?.lsn;
        let (lsn, time_us) = batch.records.last().map(|last| (last.lsn, last.body.commit_time_us))?;
        let count = batch.records.len();
        let Batch { rows, size_bytes, .. } = batch;
        Some((InstalledRecords(batch), first_lsn, lsn, time_us, count, rows, size_bytes, counters, tables))
    }

    fn take_waiting(&self, py: Python) -> Vec<(Lsn, u64, Py<PyAny>)> {
        let convert = |content| match content {
            Content::Rows(body) => PyBytes::new(py, &body.payload).into_any().unbind(),
            Content::Encoded(payload) => PyBytes::new(py, &payload).into_any().unbind(),
            Content::Python(object) => *object.downcast().expect("Python's commit is a Python object"),
        };
        self.0.installer.take_waiting().into_iter().map(|it| (it.lsn, it.epoch, convert(it.content))).collect()
    }

    fn report_visible(&self) {
        let lsn = self.0.install([]);
        self.0.installer.get_listener().inspect(|listener| listener(lsn));
    }
}
