//! The Python classes of the volume's log.

use std::io;
use std::os::fd::RawFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::volume::cipher::{ID_BYTES, Keys};
use crate::volume::copy::Segment;
use crate::volume::files::LocalFile;
use crate::volume::format::Placement;
use crate::volume::job::{CopyFiles, FileHandle, Findings, Job, Step};
use crate::volume::machine::{Machine, Options};
use crate::volume::{Batch, Link, Log, Parts, Refusal, SpilledRecords};

pyo3::import_exception!(aurora_mysql.errors, FencedError);
pyo3::import_exception!(aurora_mysql.errors, QuorumLostError);
pyo3::import_exception!(aurora_mysql.errors, StorageError);

impl From<Refusal> for PyErr {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Fenced => FencedError::new_err("a newer writer has taken over"),
            Refusal::Closed => StorageError::new_err("the volume is closed"),
            Refusal::Empty => StorageError::new_err("a commit has at least one part"),
            Refusal::QueueFull => QuorumLostError::new_err("too many commits wait for the copies of the volume"),
            Refusal::DisksFull => StorageError::new_err("the volume is full"),
        }
    }
}

/// Python's `SpilledRecords`.
struct SpillReader(Option<Py<PyAny>>);

impl SpillReader {
    fn read(&self, number: usize) -> io::Result<Vec<u8>> {
        let records = self.0.as_ref().ok_or(io::ErrorKind::NotFound)?;
        Ok(Python::attach(|py| copy_bytes(&records.bind(py).get_item(number)?))?)
    }
}

impl Drop for SpillReader {
    /// Leaves the object to PyO3's deferred release. Closing its file here would give up the GIL under the log's lock,
    /// for which another thread may wait while it has the GIL.
    fn drop(&mut self) {
        // If no thread can be started, the object is leaked.
        let records = std::mem::ManuallyDrop::new(self.0.take());
        if let Err(error) = std::thread::Builder::new().spawn(|| drop(std::mem::ManuallyDrop::into_inner(records))) {
            eprintln!("a commit's temporary file stays open: {error}");
        }
    }
}

fn copy_bytes(object: &Bound<PyAny>) -> PyResult<Vec<u8>> {
    object.cast::<PyBytes>().map_or_else(|_| object.extract(), |bytes| Ok(bytes.as_bytes().to_vec()))
}

/// Converts a sequence of payloads, or Python's `SpilledRecords`.
pub fn extract_parts(parts: &Bound<PyAny>) -> PyResult<Parts> {
    let Some(sizes) = parts.getattr_opt(pyo3::intern!(parts.py(), "sizes"))? else {
        return Ok(Parts::Memory(parts.try_iter()?.map(|part| copy_bytes(&part?)).collect::<PyResult<_>>()?));
    };
    let reader = SpillReader(Some(parts.clone().unbind()));
    Ok(Parts::Spilled(Arc::new(SpilledRecords::new(sizes.extract()?, Box::new(move |number| reader.read(number))))))
}

#[pyclass(frozen)]
pub struct LogFile(pub FileHandle);

#[pymethods]
impl LogFile {
    #[new]
    fn new(py: Python, descriptor: RawFd, path: PathBuf, is_writable: bool) -> io::Result<Self> {
        Ok(Self(Arc::new(py.detach(|| LocalFile::reopen(descriptor, path, is_writable))?)))
    }

    #[staticmethod]
    fn simulate(number: u64) -> Self {
        Self(Arc::new(number))
    }
}

#[pyclass(frozen)]
pub struct LogLink(pub Arc<dyn Link>);

#[pyclass(frozen)]
pub struct LogBatch(pub Arc<Batch>);

#[pymethods]
impl LogBatch {
    #[getter]
    fn first_lsn(&self) -> u64 {
        self.0.first_lsn
    }

    #[getter]
    fn last_lsn(&self) -> u64 {
        self.0.last_lsn
    }

    fn encode<'py>(&self, py: Python<'py>) -> io::Result<(Bound<'py, PyBytes>, Bound<'py, PyBytes>)> {
        let encoded = py.detach(|| self.0.encode())?;
        Ok((PyBytes::new(py, &encoded.fields), PyBytes::new(py, &encoded.body)))
    }
}

/// The kind of a step, the number of its file, its data and its offset.
type SimulatedStep = (&'static str, u64, Vec<u8>, u64);

#[pyclass(frozen)]
pub struct LogJob(Job);

#[pymethods]
impl LogJob {
    fn list_steps(&self) -> io::Result<Vec<SimulatedStep>> {
        let mut steps = Vec::new();
        self.0.run(|file, step| {
            let file: u64 = *file.downcast_ref().ok_or(io::ErrorKind::Unsupported)?;
            steps.push(match step {
                Step::Write(data, offset) => ("write", file, data, offset),
                Step::WriteSynced(data, offset) => ("write_synced", file, data, offset),
                Step::Sync => ("sync", file, Vec::new(), 0),
                Step::ReadFence => ("read_fence", file, Vec::new(), 0),
                Step::CheckPath => ("check_path", file, Vec::new(), 0),
            });
            Ok(())
        })?;
        Ok(steps)
    }
}

#[pyclass(frozen, get_all)]
pub struct CopyProgress {
    scl: u64,
    free_bytes: u64,
    queued_batches: usize,
    is_live: bool,
    is_granted: bool,
    is_busy: bool,
}

#[pyclass(frozen, get_all)]
pub struct LogNotices {
    copies: Vec<u32>,
    warnings: Vec<String>,
    has_latencies: bool,
    vdl: Option<u64>,
}

#[derive(FromPyObject)]
struct WriterKey {
    secret: Vec<u8>,
    cluster: Vec<u8>,
    first_segment: [u8; ID_BYTES],
    segment_bytes: usize,
}

#[derive(FromPyObject)]
struct OpenSegment {
    file: Py<LogFile>,
    fence: Py<LogFile>,
    start_lsn: u64,
    seed: u32,
    offset: u64,
    free_bytes: u64,
    below_lsn: u64,
    wake_offset: u64,
    verified_s: f64,
}

fn extract_options(options: &Bound<PyAny>) -> PyResult<Options> {
    Ok(Options {
        batch_bytes: options.getattr("batch_bytes")?.extract()?,
        max_queued_bytes: options.getattr("max_queued_bytes")?.extract()?,
        copy_queue_batches: options.getattr("copy_queue_batches")?.extract()?,
        copy_queue_bytes: options.getattr("copy_queue_bytes")?.extract()?,
        journal_bytes: options.getattr("journal_bytes")?.extract()?,
        journal_round_s: options.getattr("journal_round_s")?.extract()?,
        journal_after_batches: options.getattr("journal_after_batches")?.extract()?,
        latency_interval_s: options.getattr("slow")?.getattr("interval_s")?.extract()?,
    })
}

#[pyclass(frozen)]
pub struct VolumeLog(pub Arc<Log>);

#[pymethods]
impl VolumeLog {
    #[new]
    #[pyo3(signature = (epoch, recovered_lsn, fence, options, key, *, is_simulated=false))]
    fn new(
        epoch: u64,
        recovered_lsn: u64,
        fence: Vec<u8>,
        options: &Bound<PyAny>,
        key: Option<WriterKey>,
        is_simulated: bool,
    ) -> PyResult<Self> {
        let keys = key.map(|key| Keys::new(key.secret, &key.cluster, key.first_segment, key.segment_bytes));
        Ok(Self(Log::new(Machine::new(epoch, recovered_lsn, fence, extract_options(options)?, keys), is_simulated)?))
    }

    #[getter]
    fn epoch(&self) -> u64 {
        self.0.get_epoch()
    }

    #[getter]
    fn vdl(&self) -> u64 {
        self.0.get_state().vdl
    }

    #[getter]
    fn complete_lsn(&self) -> u64 {
        self.0.get_state().complete_lsn
    }

    #[getter]
    fn last_lsn(&self) -> u64 {
        self.0.get_state().last_lsn
    }

    #[getter]
    fn has_batch_in_flight(&self) -> bool {
        self.0.get_state().has_batch_in_flight
    }

    #[getter]
    fn may_grow(&self) -> bool {
        self.0.get_state().may_grow
    }

    #[getter]
    fn batches(&self) -> u64 {
        self.0.get_state().batches
    }

    #[getter]
    fn appended_bytes(&self) -> u64 {
        self.0.get_state().appended_bytes
    }

    fn append_group(&self, commits: Vec<Bound<PyAny>>) -> PyResult<Vec<u64>> {
        Ok(self.0.append_group(&commits.iter().map(extract_parts).collect::<PyResult<Vec<_>>>()?)?)
    }

    fn list_pending(&self) -> io::Result<Vec<(u64, bool, Vec<u8>)>> {
        let records = self.0.inspect(|machine| machine.list_pending());
        records.iter().map(|(lsn, record)| Ok((*lsn, record.ends_commit(), record.read()?.into_owned()))).collect()
    }

    fn set_writable(&self, has_quorum: bool, has_full_disks: bool) {
        self.0.inspect(|machine| {
            machine.has_quorum = has_quorum;
            machine.has_full_disks = has_full_disks;
        });
    }

    fn set_room(&self, room_bytes: u64) {
        self.0.inspect(|machine| machine.set_room(room_bytes));
    }

    fn report_vdl(&self) {
        self.0.inspect(|machine| machine.reports_vdl = true);
    }

    fn take_notices(&self, py: Python, timeout_s: f64) -> LogNotices {
        let notices = py.detach(|| self.0.take_notices(Duration::try_from_secs_f64(timeout_s).unwrap_or_default()));
        LogNotices {
            copies: notices.copies.into_iter().collect(),
            warnings: notices.warnings,
            has_latencies: notices.has_latencies,
            vdl: notices.vdl,
        }
    }

    fn announce(&self, py: Python) {
        py.detach(|| self.0.announce());
    }

    fn check_paths(&self) {
        self.0.update(Machine::check_paths);
    }

    fn fence(&self) {
        self.0.update(Machine::fence);
    }

    fn close(&self, py: Python) {
        py.detach(|| self.0.close());
    }

    fn regroup(&self, sets: Vec<Vec<u32>>, needed: usize) {
        self.0.update(|machine| machine.regroup(&sets, needed));
    }

    fn keep_recent_batches(&self) {
        self.0.inspect(Machine::keep_recent_batches);
    }

    fn join(&self, copy: u32, scl: u64) -> bool {
        self.0.update(|machine| machine.join(copy, scl))
    }

    fn withdraw(&self, copy: u32) {
        self.0.update(|machine| machine.withdraw(copy));
    }

    fn get_progress(&self, copy: u32) -> CopyProgress {
        self.0.inspect(|machine| {
            let copy = machine.find_copy(copy);
            CopyProgress {
                scl: copy.scl,
                free_bytes: copy.free_bytes,
                queued_batches: copy.count_queued(),
                is_live: copy.is_live,
                is_granted: copy.is_granted,
                is_busy: copy.is_busy(),
            }
        })
    }

    fn set_scl(&self, copy: u32, scl: u64) {
        self.0.inspect(|machine| machine.find_copy(copy).scl = scl);
    }

    fn set_free_bytes(&self, copy: u32, free_bytes: u64) {
        self.0.inspect(|machine| machine.find_copy(copy).free_bytes = free_bytes);
    }

    fn take_latency_s(&self, copy: u32, now_s: f64) -> (Option<f64>, Option<f64>) {
        self.0.inspect(|machine| machine.find_copy(copy).take_latency_s(now_s))
    }

    fn raise_sync_error(&self, copy: u32) -> io::Result<()> {
        self.0.inspect(|machine| machine.find_copy(copy).sync_error.take()).map_or(Ok(()), Err)
    }

    fn set_segment(&self, copy: u32, segment: OpenSegment) {
        let OpenSegment { file, fence, start_lsn, seed, offset, free_bytes, below_lsn, wake_offset, verified_s } =
            segment;
        let files = CopyFiles { segment: file.get().0.clone(), fence: fence.get().0.clone() };
        let placement = Placement { copy, start_lsn, seed, offset };
        let segment = Segment { files, placement, below_lsn, wake_offset, verified_s };
        self.0.update(|machine| machine.set_segment(segment, free_bytes));
    }

    fn grant(&self, copy: u32) {
        self.0.update(|machine| machine.grant(copy));
    }

    fn grant_link(&self, copy: u32, link: &LogLink) -> u64 {
        self.0.update(|machine| machine.grant_link(copy, link.0.clone()))
    }

    fn revoke(&self, copy: u32) {
        self.0.update(|machine| machine.find_copy(copy).hand_back());
    }

    fn start_held_batch(&self, copy: u32) -> Option<LogBatch> {
        self.0.update(|machine| machine.start_held_batch(copy)).map(LogBatch)
    }

    fn complete_held_batch(&self, copy: u32, last_lsn: u64) {
        self.0.update(|machine| machine.complete_held_batch(copy, last_lsn));
    }

    fn reserve_boundary(&self, copy: u32, lsn: u64) -> u64 {
        self.0.inspect(|machine| machine.reserve_boundary(copy, lsn))
    }

    fn add_journal(&self, file: &LogFile, seed: u32) -> u64 {
        self.0.update(|machine| machine.add_journal(file.0.clone(), seed))
    }

    fn join_journal(&self, copy: u32, journal: u64, link: &LogFile) {
        self.0.update(|machine| machine.join_journal(copy, journal, link.0.clone()));
    }

    fn retire_journal(&self, journal: u64) {
        self.0.update(|machine| machine.retire_journal(journal));
    }

    fn has_journal(&self, journal: u64) -> bool {
        self.0.inspect(|machine| machine.has_journal(journal))
    }

    fn is_journal_writing(&self, journal: u64) -> bool {
        self.0.inspect(|machine| machine.is_journal_writing(journal))
    }

    fn set_simulated_time(&self, now_s: f64) {
        self.0.inspect(|machine| machine.now_s = now_s);
    }

    fn take_simulated_jobs(&self) -> Vec<LogJob> {
        self.0.take_simulated_jobs().into_iter().map(LogJob).collect()
    }

    fn has_notices(&self) -> bool {
        self.0.inspect(|machine| !machine.notices.is_empty())
    }

    fn finish_simulated_job(&self, py: Python, job: &LogJob, errno: i32, fences: Vec<Vec<u8>>, has_moved: bool) {
        let outcome =
            if errno == 0 { Ok(Findings { fences, has_moved }) } else { Err(io::Error::from_raw_os_error(errno)) };
        py.detach(|| self.0.finish_job(&job.0, outcome));
    }
}
