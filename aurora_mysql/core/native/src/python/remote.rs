//! The Python classes of both ends of an append stream.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use pyo3::call::PyCallArgs;
use pyo3::exceptions::PyOSError;
use pyo3::prelude::*;

use super::tls::DetachedSocket;
use super::volume::{LogFile, LogLink, StorageError, VolumeLog};
use crate::remote::appender::{self, JournalOptions, Needs, SharedCopy, Step};
use crate::remote::link::SocketLink;
use crate::remote::messages::{Append, Handle, describe_malformed};
use crate::remote::open_copy::{self, File, Segment};
use crate::remote::pipeline::Pipeline;
use crate::remote::service::Service;
use crate::volume::files::LocalFile;
use crate::volume::format::{Encoded, Placement};

/// A file of the simulator, which may switch to another greenlet in any call.
struct SimulatedFile(Py<PyAny>);

impl SimulatedFile {
    fn call(&self, method: &str, arguments: impl for<'py> PyCallArgs<'py>) -> io::Result<bool> {
        Python::attach(|py| {
            self.0.bind(py).call_method1(method, arguments).and_then(|result| result.is_truthy()).map_err(|error| {
                let errno = error.value(py).getattr("errno").and_then(|errno| errno.extract());
                errno.map_or_else(|_| io::Error::other(error.to_string()), io::Error::from_raw_os_error)
            })
        })
    }
}

impl File for SimulatedFile {
    fn write_cached(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.call("write_cached", (data, offset)).map(drop)
    }

    fn write_synced(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.call("write_synced", (data, offset)).map(drop)
    }

    fn sync(&self) -> io::Result<()> {
        self.call("sync", ()).map(drop)
    }

    fn has_fence(&self, fence: &[u8]) -> io::Result<bool> {
        self.call("has_fence", (fence,))
    }

    fn is_at_path(&self) -> io::Result<bool> {
        self.call("is_at_path", ())
    }
}

fn extract_file(file: &Bound<PyAny>) -> Arc<dyn File> {
    match file.cast::<LogFile>().ok().and_then(|file| file.get().0.clone().downcast::<LocalFile>().ok()) {
        Some(local) => local,
        None => Arc::new(SimulatedFile(file.clone().unbind())),
    }
}

#[derive(FromPyObject)]
struct NewSegment<'py> {
    file: Bound<'py, PyAny>,
    fence_file: Bound<'py, PyAny>,
    seed: u32,
    offset: u64,
    size_bytes: u64,
}

impl NewSegment<'_> {
    fn convert(&self, copy: u32, start_lsn: u64) -> Segment {
        Segment {
            file: extract_file(&self.file),
            fence_file: extract_file(&self.fence_file),
            size_bytes: self.size_bytes,
            end: Placement { copy, start_lsn, seed: self.seed, offset: self.offset },
        }
    }
}

#[pyclass(frozen)]
pub struct OpenCopy {
    id: u32,
    copy: SharedCopy,
    is_simulated: bool,
}

impl OpenCopy {
    /// Releases the GIL, except in the simulator: PyO3 counts its uses by thread, and greenlets share a thread.
    fn run<T: Send>(&self, py: Python, work: impl FnOnce(&mut open_copy::OpenCopy) -> T + Send) -> T {
        let locked = || work(&mut self.copy.lock());
        if self.is_simulated { locked() } else { py.detach(locked) }
    }

    /// Runs `work`, and raises the copy's failure, even an earlier one.
    fn attempt<T: Send>(&self, py: Python, work: impl FnOnce(&mut open_copy::OpenCopy) -> T + Send) -> PyResult<T> {
        self.run(py, |copy| {
            let result = work(copy);
            let Some(error) = copy.get_failure() else { return Ok(result) };
            let text = format!("copy {} can't be written: {error}", self.id);
            Err(match error.raw_os_error() {
                Some(errno) => PyOSError::new_err((errno, text)),
                None => StorageError::new_err(text),
            })
        })
    }
}

#[pymethods]
impl OpenCopy {
    #[new]
    fn new(id: u32, fence: Vec<u8>, start_lsn: u64, segment: NewSegment) -> Self {
        let copy = Arc::new(Mutex::new(open_copy::OpenCopy::new(fence, segment.convert(id, start_lsn))));
        Self { id, copy, is_simulated: !segment.file.is_instance_of::<LogFile>() }
    }

    fn find_next_segment_start(&self, py: Python, body_bytes: usize) -> PyResult<Option<u64>> {
        self.attempt(py, |copy| copy.needs_segment(body_bytes).then_some(copy.next_lsn))
    }

    fn begin_segment(&self, py: Python, start_lsn: u64, segment: NewSegment) -> PyResult<()> {
        let segment = segment.convert(self.id, start_lsn);
        self.attempt(py, |copy| copy.begin_segment(segment))
    }

    fn append(&self, py: Python, first_lsn: u64, last_lsn: u64, fields: &[u8], body: &[u8]) -> PyResult<Option<u64>> {
        let fields = fields.try_into().map_err(|_| describe_malformed())?;
        self.attempt(py, |copy| {
            let append = Append { first_lsn, last_lsn, batch: Encoded { fields, body: body.to_vec() } };
            copy.admit(&append);
            copy.write_synced(&append);
            copy.acknowledge(&append)
        })
    }

    fn sync(&self, py: Python) -> PyResult<()> {
        self.attempt(py, open_copy::OpenCopy::sync).map(drop)
    }

    fn check(&self, py: Python) -> PyResult<()> {
        self.attempt(py, open_copy::OpenCopy::check)
    }

    fn close(&self, py: Python) {
        self.run(py, open_copy::OpenCopy::close);
    }
}

type NeedsFields = (Vec<Handle>, usize, bool);

fn list_needs(needs: Needs) -> NeedsFields {
    (needs.handles, needs.body_bytes, needs.new_journal)
}

#[derive(IntoPyObject)]
enum AppendResult {
    Response(Vec<u8>),
    Needs(NeedsFields),
}

#[pyclass]
pub struct Appender(appender::Appender);

#[pymethods]
impl Appender {
    #[new]
    fn new(journal_bytes: usize, round_s: f64, after_batches: u64, retry_s: f64) -> Self {
        Self(appender::Appender::new(JournalOptions { size_bytes: journal_bytes, round_s, after_batches, retry_s }))
    }

    fn set_copies(&mut self, copies: BTreeMap<Handle, Bound<OpenCopy>>) {
        self.0.copies = copies.into_iter().map(|(handle, copy)| (handle, copy.get().copy.clone())).collect();
    }

    fn begin_journal(&mut self, file: &Bound<PyAny>, seed: u32, links: BTreeMap<Handle, Bound<PyAny>>) {
        let links = links.into_iter().map(|(handle, link)| (handle, extract_file(&link))).collect();
        self.0.begin_journal(extract_file(file), seed, links);
    }

    fn end_journal(&mut self) -> Option<String> {
        self.0.end_journal().map(|error| error.to_string())
    }

    fn append(&mut self, request: &[u8], now_s: f64) -> io::Result<AppendResult> {
        Ok(match self.0.append(request, now_s)? {
            Step::Respond(response) => AppendResult::Response(response),
            Step::Prepare(needs) => AppendResult::Needs(list_needs(needs)),
        })
    }

    fn sync_if_due(&mut self, now_s: f64) -> Option<f64> {
        self.0.sync_if_due(now_s)
    }
}

#[pyclass]
pub struct AppendService(Service);

#[pymethods]
impl AppendService {
    #[new]
    fn new(socket: &DetachedSocket, roster: PathBuf) -> PyResult<Self> {
        let (socket, input) = socket.take()?;
        Ok(Self(Service::new(socket, input, roster)))
    }

    fn serve(&mut self, py: Python, appender: &mut Appender) -> io::Result<NeedsFields> {
        py.detach(|| self.0.serve(&mut appender.0)).map(list_needs)
    }
}

#[pyclass(frozen)]
pub struct AppendPipeline {
    pipeline: Arc<Pipeline>,
    socket_link: OnceLock<Arc<SocketLink>>,
}

#[pymethods]
impl AppendPipeline {
    #[new]
    fn new(log: &VolumeLog) -> Self {
        Self { pipeline: Arc::new(Pipeline::new(&log.0)), socket_link: OnceLock::new() }
    }

    fn start(&self, socket: &DetachedSocket, timeout_s: f64) -> PyResult<()> {
        let timeout = Duration::try_from_secs_f64(timeout_s).map_err(io::Error::other)?;
        let link = SocketLink::start(self.pipeline.clone(), socket.take()?.0, timeout)?;
        self.socket_link.get_or_init(|| link);
        Ok(())
    }

    #[getter]
    fn failure(&self) -> Option<&String> {
        self.pipeline.failure.get()
    }

    fn attach(&self, copy: u32, handle: Handle) -> LogLink {
        self.pipeline.attach(copy, handle);
        match self.socket_link.get() {
            Some(link) => LogLink(link.clone()),
            None => LogLink(self.pipeline.clone()),
        }
    }

    fn close(&self) {
        if let Some(link) = self.socket_link.get() {
            link.close();
        }
    }

    fn take_request(&self) -> io::Result<Option<Vec<u8>>> {
        self.pipeline.take_request(usize::MAX)
    }

    fn handle_response(&self, response: &[u8]) -> io::Result<()> {
        self.pipeline.handle_response(response)
    }

    fn fail(&self, reason: &str) {
        self.pipeline.fail(reason);
    }
}
