//! The row store's Python class. Calls that write to the file release the GIL.

use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::time::Duration;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::PyBytes;

use super::convert::duplicate_descriptor;
use super::shared_runs::{PythonObjects, RunFile, format_salt};
use super::table::{Layout, Table, parse_schema};
use crate::base::error::Error;
use crate::base::ids::Lsn;
use crate::runs::cipher::{Salt, Secret};
use crate::runs::cold_disk::{CachedPages, ColdDisk};
use crate::runs::disk::Disk;
use crate::runs::manifest_page::encode_index;
use crate::runs::objects::PART_BYTES;
use crate::store;
use crate::store::definition::Origin;

#[pyclass(frozen)]
pub struct SavedTable(store::save::SavedTable);

#[pymethods]
impl SavedTable {
    #[getter]
    fn note<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.0.note)
    }
}

#[pyclass(frozen)]
pub struct PageCache(CachedPages);

#[pymethods]
impl PageCache {
    #[new]
    fn new() -> Self {
        Self(CachedPages::default())
    }

    fn clear(&self) {
        self.0.lock().unwrap().clear();
    }
}

#[pyclass(frozen)]
pub struct Store(Arc<store::Store>);

#[pymethods]
impl Store {
    #[new]
    #[pyo3(signature = (file, secret, cache_bytes, limit_bytes, page_cache=None))]
    fn new(
        py: Python,
        file: &Bound<PyAny>,
        secret: Vec<u8>,
        cache_bytes: usize,
        limit_bytes: u64,
        page_cache: Option<&PageCache>,
    ) -> PyResult<Self> {
        let file = File::from(duplicate_descriptor(file)?);
        let disk: Box<dyn Disk> = match page_cache {
            Some(cache) => Box::new(ColdDisk(file, cache.0.clone())),
            None => Box::new(file),
        };
        let store = py.detach(|| store::Store::open(disk, Secret(secret), cache_bytes, limit_bytes))?;
        store.discard_on_panic();
        Ok(Self(Arc::new(store)))
    }

    fn read_saved(&self, py: Python) -> PyResult<(String, Vec<SavedTable>)> {
        let (volume, tables) = py.detach(|| self.0.read_saved())?;
        Ok((volume, tables.into_iter().map(SavedTable).collect()))
    }

    #[pyo3(signature = (saved, layout, indexes=None))]
    fn open_table(
        &self,
        py: Python,
        saved: &SavedTable,
        layout: Layout,
        indexes: Option<Vec<Option<usize>>>,
    ) -> PyResult<Table> {
        let schema = parse_schema(layout)?;
        let to_origins =
            |all: Vec<Option<_>>| all.iter().map(|it| it.map_or(Origin::Added(()), Origin::Kept)).collect();
        let changed = indexes.map(|all| saved.0.with_indexes(schema.width, to_origins(all))).transpose()?;
        let table = py.detach(|| self.0.open_table(changed.as_ref().unwrap_or(&saved.0), schema))?;
        Ok(Table { table, store: self.0.clone() })
    }

    fn create_table(&self, layout: Layout) -> PyResult<Table> {
        Ok(Table { table: self.0.create_table(parse_schema(layout)?)?, store: self.0.clone() })
    }

    fn get_position(&self) -> (u64, u64) {
        let position = self.0.position.lock().unwrap();
        (position.lsn, position.commit_time_us)
    }

    fn advance(&self, lsn: u64, commit_time_us: u64) {
        self.0.advance(lsn, commit_time_us);
    }

    fn save(
        &self,
        py: Python,
        volume: &str,
        tables: Vec<(Bound<Table>, PyBackedBytes)>,
        spares_disk: bool,
    ) -> PyResult<bool> {
        let tables: Vec<_> = tables.iter().map(|(table, note)| (table.get().table.clone(), note.to_vec())).collect();
        Ok(py.detach(|| self.0.save(volume, &tables, spares_disk))?)
    }

    fn set_objects(&self, read: Py<PyAny>) -> PyResult<()> {
        let outcome = self.0.file.fetcher.objects.set(Box::new(PythonObjects(read)));
        outcome.map_err(|_| PyValueError::new_err("the store already has its objects"))
    }

    fn stop_fetching(&self) {
        self.0.file.fetcher.is_stopping.store(true, SeqCst);
    }

    fn export(
        &self,
        py: Python,
        tables: Vec<(Bound<Table>, PyBackedBytes)>,
    ) -> PyResult<Option<(Vec<u8>, Vec<RunFile>)>> {
        let tables: Vec<_> = tables.iter().map(|(table, note)| (table.get().table.clone(), note.to_vec())).collect();
        let export = py.detach(|| self.0.export(&tables))?;
        Ok(export.map(|it| (it.root, it.files.into_iter().map(RunFile).collect())))
    }

    fn open_shared(&self, py: Python, root: &[u8]) -> PyResult<((u64, u64), Vec<SavedTable>)> {
        let (position, tables) = py.detach(|| self.0.open_shared(root))?;
        Ok(((position.lsn, position.commit_time_us), tables.into_iter().map(SavedTable).collect()))
    }

    fn reseal_shared(&self, py: Python, root: &[u8], secret: Vec<u8>, write: Py<PyAny>) -> PyResult<Vec<u8>> {
        let mut failure = None;
        let write_file = |salt: &Salt, content: &[u8]| {
            let mut parts = content.chunks(PART_BYTES as usize).enumerate();
            let written = Python::attach(|py| {
                parts.try_for_each(|(number, part)| write.call1(py, (format_salt(salt), number, part)).map(drop))
            });
            failure = written.err();
            if failure.is_none() { Ok(()) } else { Err(Error::Unavailable("a part can't be written".into())) }
        };
        let root = py.detach(|| self.0.reseal_shared(root, &Secret(secret), write_file));
        failure.map_or_else(|| Ok(root?), Err)
    }

    fn write_pages(&self, py: Python, upload: Py<PyAny>) -> PyResult<()> {
        for plan in py.detach(|| self.0.plan_pages()) {
            if let Some(page) = py.detach(|| self.0.write_page(&plan))? {
                let index = upload.call1(py, (RunFile(page.file.clone()), encode_index(&page.members)))?.extract(py)?;
                py.detach(|| self.0.add_page(&plan, &page, index))?;
            }
        }
        Ok(())
    }

    fn expand_pages(&self, py: Python) -> PyResult<bool> {
        Ok(py.detach(|| self.0.expand_pages())?)
    }

    fn list_files(&self) -> Vec<RunFile> {
        self.0.file.list_files().into_iter().map(RunFile).collect()
    }

    fn set_overflow(&self, is_overflowing: bool, merges_remote_files: bool) {
        self.0.is_overflowing.store(is_overflowing, SeqCst);
        self.0.merges_remote_files.store(merges_remote_files, SeqCst);
    }

    fn keep_snapshots(&self) {
        self.0.keeps_snapshots.store(true, SeqCst);
    }

    fn maintain_cache(&self, py: Python, is_needed: bool) -> PyResult<bool> {
        Ok(py.detach(|| self.0.maintain_cache(is_needed))?)
    }

    #[getter]
    fn fetch_counts(&self) -> (u64, u64, u64) {
        let file = &self.0.file;
        [&file.fetched_blocks, &file.fetcher.requests, &file.fetcher.fetched_bytes].map(|it| it.load(Relaxed)).into()
    }

    #[getter]
    fn uses_objects(&self) -> bool {
        self.0.file.disk_cache.size_bytes() > 0 || self.0.file.list_files().iter().any(|file| !file.is_local())
    }

    fn note_change(&self) {
        self.0.merge_steps.fetch_add(1, Relaxed);
    }

    fn hurry(&self) {
        self.0.file.set_spares_disk(false);
    }

    fn close(&self, py: Python) {
        py.detach(|| self.0.close());
    }

    #[pyo3(signature = (horizon_lsn, moves_all = false))]
    fn flush(&self, py: Python, horizon_lsn: Lsn, moves_all: bool) -> PyResult<usize> {
        Ok(py.detach(|| self.0.flush(horizon_lsn, moves_all))?)
    }

    fn merge(&self, py: Python, quiet_s: f64) -> PyResult<bool> {
        Ok(py.detach(|| self.0.merge(Duration::from_secs_f64(quiet_s)))?)
    }

    #[getter]
    fn unmerged_runs(&self) -> usize {
        self.0.count_unmerged()
    }

    #[getter]
    fn most_runs(&self) -> usize {
        self.0.count_most_runs()
    }

    #[getter]
    fn merge_steps(&self) -> u64 {
        self.0.merge_steps.load(Relaxed)
    }

    #[getter]
    fn used_bytes(&self) -> u64 {
        self.0.file.measure_used_bytes()
    }

    #[getter]
    fn unfreed_bytes(&self) -> u64 {
        self.0.measure_unfreed_bytes()
    }

    #[getter]
    fn written_bytes(&self) -> u64 {
        self.0.file.written_bytes.load(Relaxed)
    }

    fn set_file_limit(&self, limit_bytes: u64) {
        self.0.file.limit_bytes.store(limit_bytes, Relaxed);
    }

    #[getter]
    fn memtable_bytes(&self) -> usize {
        self.0.memtable_bytes()
    }

    #[getter]
    fn cache_bytes(&self) -> usize {
        self.0.file.measure_cache_bytes()
    }

    #[getter]
    fn file_bytes(&self) -> u64 {
        self.0.file.size_bytes.load(Relaxed)
    }

    #[getter]
    fn blocks_read(&self) -> u64 {
        self.0.file.blocks_read.load(Relaxed)
    }
}
