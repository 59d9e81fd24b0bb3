//! The disk I/O that the state machine asks for. Native threads and the simulator perform the same steps.

use std::any::Any;
use std::io;
use std::sync::Arc;

use super::batch::Batch;
use super::format::{Placement, append_entry};

/// An open file and its path, in whatever form the performer of the steps needs.
pub type FileHandle = Arc<dyn Any + Send + Sync>;

#[derive(Clone)]
pub struct CopyFiles {
    pub segment: FileHandle,
    pub fence: FileHandle,
}

pub enum Step {
    /// Writes at an offset, to the page cache.
    Write(Vec<u8>, u64),
    /// Writes at an offset, and syncs that range.
    WriteSynced(Vec<u8>, u64),
    Sync,
    /// Adds the file's contents to `Findings::fences`.
    ReadFence,
    /// Sets `Findings::has_moved` unless the file's path still refers to it.
    CheckPath,
}

/// The result of a job in which no write or sync has failed.
#[derive(Default)]
pub struct Findings {
    /// An unreadable fence is empty.
    pub fences: Vec<Vec<u8>>,
    pub has_moved: bool,
}

/// One batch, and the segments that receive it.
pub struct Entry {
    pub batch: Arc<Batch>,
    pub placements: Vec<Placement>,
    pub files: Vec<CopyFiles>,
}

pub struct JournalWrite {
    pub journal: u64,
    pub file: FileHandle,
    pub seed: u32,
    pub round: u64,
    pub offset: u64,
    /// There is one entry, unless a copy lags.
    pub entries: Vec<Entry>,
}

/// A copy takes part in at most one write, one check and one sync at a time.
pub enum Job {
    WriteJournal(JournalWrite),
    WriteSegment {
        batch: Arc<Batch>,
        placement: Placement,
        files: CopyFiles,
    },
    CheckPaths {
        copy: u32,
        grant: u64,
        files: CopyFiles,
        began_s: f64,
    },
    /// `link` is the journal under its name in the copy's directory.
    SyncSegment {
        copy: u32,
        journal: u64,
        segment: FileHandle,
        link: FileHandle,
    },
}

impl Job {
    /// Passes the job's steps to `perform` in order, until one fails.
    pub fn run(&self, mut perform: impl FnMut(&FileHandle, Step) -> io::Result<()>) -> io::Result<()> {
        match self {
            Self::WriteJournal(write) => {
                let mut data = Vec::new();
                for entry in &write.entries {
                    let encoded = entry.batch.encode()?;
                    for (placement, files) in entry.placements.iter().zip(&entry.files) {
                        perform(&files.segment, Step::Write(encoded.store(placement.seed), placement.offset))?;
                    }
                    append_entry(&mut data, write.seed, write.round, &entry.placements, &encoded);
                }
                perform(&write.file, Step::WriteSynced(data, write.offset))?;
                let mut copies = write.entries.iter().flat_map(|entry| &entry.files);
                copies.try_for_each(|files| perform(&files.fence, Step::ReadFence))
            }
            Self::WriteSegment { batch, placement, files } => {
                perform(&files.segment, Step::WriteSynced(batch.encode()?.store(placement.seed), placement.offset))?;
                perform(&files.fence, Step::ReadFence)
            }
            Self::CheckPaths { files, .. } => {
                perform(&files.fence, Step::CheckPath)?;
                perform(&files.segment, Step::CheckPath)?;
                perform(&files.fence, Step::ReadFence)
            }
            Self::SyncSegment { segment, link, .. } => {
                perform(segment, Step::Sync)?;
                perform(link, Step::CheckPath)
            }
        }
    }
}
