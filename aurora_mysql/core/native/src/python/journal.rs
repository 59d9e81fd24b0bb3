//! The Python classes of the journal threads. No call waits for a disk, so none releases the GIL.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;

use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList};

use crate::redo::journal::{self, Completions, Request, SegmentWrite};

/// Opens a file again, so that a write in flight doesn't depend on a descriptor that Python may close.
fn reopen(descriptor: RawFd, is_writable: bool, flags: i32) -> io::Result<File> {
    File::options().read(true).write(is_writable).custom_flags(flags).open(format!("/proc/self/fd/{descriptor}"))
}

#[pyclass(frozen)]
pub struct CopyFiles {
    segment: Arc<File>,
    fence: Arc<File>,
}

#[pymethods]
impl CopyFiles {
    #[new]
    fn new(segment: RawFd, fence: RawFd) -> io::Result<Self> {
        Ok(Self { segment: reopen(segment, true, 0)?.into(), fence: reopen(fence, false, 0)?.into() })
    }
}

/// The callback of a write, its error, and the contents of its fences.
type Finished = (Py<PyAny>, Option<String>, Option<Vec<u8>>);

#[pyclass(frozen)]
pub struct JournalCompletions(Arc<Completions<Py<PyAny>>>);

#[pymethods]
impl JournalCompletions {
    #[new]
    fn new() -> io::Result<Self> {
        Ok(Self(Arc::new(Completions::new()?)))
    }

    fn fileno(&self) -> RawFd {
        self.0.event.as_raw_fd()
    }

    fn take(&self) -> io::Result<Vec<Finished>> {
        let finished = self.0.take()?.into_iter().map(|(done, outcome)| match outcome {
            Ok(fence) => (done, None, fence),
            Err(error) => (done, Some(error.to_string()), None),
        });
        Ok(finished.collect())
    }
}

#[pyclass(frozen)]
pub struct JournalThread(SyncSender<Request<Py<PyAny>>>);

#[pymethods]
impl JournalThread {
    #[new]
    fn new(descriptor: RawFd, flags: i32, completions: &JournalCompletions) -> io::Result<Self> {
        Ok(Self(journal::spawn(reopen(descriptor, true, flags)?, completions.0.clone())?))
    }

    fn submit(&self, writes: &Bound<PyList>, entries: &[u8], offset: u64, done: Py<PyAny>) -> PyResult<()> {
        let mut segments = Vec::with_capacity(writes.len());
        for write in writes {
            let (target, data, offset): (Bound<PyAny>, Bound<PyBytes>, u64) = write.extract()?;
            let files = target.getattr(pyo3::intern!(target.py(), "handle"))?;
            let CopyFiles { segment, fence } = files.cast::<CopyFiles>()?.get();
            let data = data.as_bytes().to_vec();
            segments.push(SegmentWrite { segment: segment.clone(), data, offset, fence: fence.clone() });
        }
        let request = Request { segments, entries: entries.to_vec(), offset, token: done };
        Ok(self.0.try_send(request).map_err(|_| io::Error::other("the journal already has a write in flight"))?)
    }
}

#[pyclass(frozen)]
pub struct InodeThread(SyncSender<(Vec<PathBuf>, Py<PyAny>)>);

#[pymethods]
impl InodeThread {
    #[new]
    fn new(completions: &JournalCompletions) -> io::Result<Self> {
        journal::spawn_lookups(completions.0.clone()).map(Self)
    }

    fn submit(&self, paths: Vec<PathBuf>, done: Py<PyAny>) -> io::Result<()> {
        self.0.try_send((paths, done)).map_err(|_| io::Error::other("the thread has a lookup waiting"))
    }
}
