//! The part of the state machine that writes the copies on this machine.
//!
//! The copies on one disk share a journal. A write puts each copy's batch into its segment through the page cache, and
//! then syncs one entry to the journal. Until the power fails, every process thus finds complete segments. A copy syncs
//! its own segment for each batch that no journal can take.
//!
//! Invariants:
//!
//! - A batch is acknowledged only if the fence was still this writer's after the sync, and the paths of the fence and the
//!   segment referred to the open files at most `MAX_CHECK_AGE_S` before. A copy that is moved away within that time is
//!   like one that is lost just after it has acknowledged, which the quorum tolerates.
//! - An acknowledged batch is durable in the copy's segment, or in a journal that is linked into its directory.
//! - An entry is overwritten only after all of its copies have synced their segments. If one of them can't, the journal
//!   is retired: it is never written again, that copy keeps its link, and the others start a new journal.
//! - A journal belongs to one writer, so a paused writer that resumes can't overwrite its successor's entries.
//! - A copy has one batch in flight, so after a replay only the last batch of a segment can be torn.

use std::io;
use std::sync::Arc;

use super::batch::Batch;
use super::copy::{CopyState, Segment};
use super::files::MAX_DIRECT_BYTES;
use super::format::{PLACEMENT_BYTES, Placement, count_entry_bytes};
use super::job::{CopyFiles, Entry, FileHandle, Findings, Job, JournalWrite};
use super::journal_space::JournalSpace;
use super::machine::{Machine, find_copy};
use super::quorum::Quorum;

const MAX_CHECK_AGE_S: f64 = 0.1;
/// A new check starts alongside a write at this age, so that it normally finishes before it is needed.
const RECHECK_AGE_S: f64 = 0.08;
/// A lagging copy merges its queued batches up to this size, which a journal still takes.
const MERGE_BYTES: usize = 128 << 10;

pub struct Journal {
    id: u64,
    file: FileHandle,
    seed: u32,
    space: JournalSpace,
}

impl CopyState {
    fn get_journal(&self) -> Option<u64> {
        self.journal.as_ref().map(|(id, _)| *id)
    }

    /// Returns the write that an idle copy needs, which the caller must start.
    fn begin_write(&mut self, now_s: f64) -> Option<(Arc<Batch>, Placement, CopyFiles)> {
        if !self.is_granted || self.is_writing || self.written_s.is_some() || self.segment.is_none() {
            return None;
        }
        let batch = self.start_batch(0, MERGE_BYTES, now_s)?;
        let segment = self.segment.as_ref()?;
        if batch.is_spilled() || batch.count_segment_bytes() > self.free_bytes || batch.last_lsn >= segment.below_lsn {
            self.hand_back();
            return None;
        }
        self.is_writing = true;
        Some((batch, segment.placement, segment.files.clone()))
    }

    fn begin_check(&mut self, now_s: f64) -> Option<Job> {
        let segment = self.segment.as_ref()?;
        if !self.is_granted || self.is_checking || now_s - segment.verified_s <= RECHECK_AGE_S {
            return None;
        }
        self.is_checking = true;
        Some(Job::CheckPaths { copy: self.id, grant: self.grant, files: segment.files.clone(), began_s: now_s })
    }

    fn begin_sync(&mut self) -> Option<Job> {
        let segment = self.segment.as_ref().filter(|_| !self.is_syncing)?.files.segment.clone();
        let (journal, link) = self.journal.clone()?;
        self.is_syncing = true;
        Some(Job::SyncSegment { copy: self.id, journal, segment, link })
    }

    /// Acknowledges the written batch if the last check of the paths is recent enough.
    fn complete_if_verified(&mut self, quorum: &mut Quorum, now_s: f64) {
        let Some(verified_s) = self.segment.as_ref().map(|segment| segment.verified_s) else { return };
        if self.written_s.take_if(|written_s| *written_s - verified_s <= MAX_CHECK_AGE_S).is_some()
            && let Some(batch) = self.complete(quorum, now_s)
            && let Some(segment) = &mut self.segment
        {
            self.free_bytes -= batch.count_segment_bytes();
            segment.placement.offset += batch.count_segment_bytes();
            if segment.placement.offset >= segment.wake_offset {
                segment.wake_offset = u64::MAX;
                self.wakes_python = true;
            }
        }
    }
}

impl Machine {
    /// Tells the machine where a held copy appends. It may sync the segment from now on, but writes only after `grant`.
    pub fn set_segment(&mut self, segment: Segment, free_bytes: u64) {
        let copy = self.find_copy(segment.placement.copy);
        copy.segment = Some(segment);
        copy.free_bytes = free_bytes;
    }

    /// Lets the machine write a held copy's segment.
    pub fn grant(&mut self, copy: u32) {
        let copy = self.find_copy(copy);
        copy.is_granted = copy.is_live && copy.sync_error.is_none();
        copy.grant += 1;
    }

    /// Returns an LSN near `lsn`, not yet sent to any copy, at which the copy's next segment can start.
    pub fn reserve_boundary(&mut self, copy: u32, lsn: u64) -> u64 {
        let boundary = self.sequencer.reserve_boundary(lsn);
        if let Some(segment) = &mut self.find_copy(copy).segment {
            segment.below_lsn = boundary;
        }
        boundary
    }

    /// Registers a file of zeros as a journal, and returns its id.
    pub fn add_journal(&mut self, file: FileHandle, seed: u32) -> u64 {
        self.last_journal += 1;
        let space = JournalSpace::new(self.options.journal_bytes, self.options.journal_round_s, self.now_s);
        self.journals.push(Journal { id: self.last_journal, file, seed, space });
        self.last_journal
    }

    /// Writes the copy through a journal, to which it has the durable `link`.
    pub fn join_journal(&mut self, copy: u32, journal: u64, link: FileHandle) {
        if self.has_journal(journal) {
            self.find_copy(copy).journal = Some((journal, link));
        } else {
            self.find_copy(copy).wakes_python = true;
        }
    }

    pub fn has_journal(&self, id: u64) -> bool {
        self.journals.iter().any(|journal| journal.id == id)
    }

    /// Stops writing to a journal for good. A write in flight still completes.
    pub fn retire_journal(&mut self, id: u64) {
        self.journals.retain(|journal| journal.id != id);
        for copy in self.copies.iter_mut().filter(|copy| copy.get_journal() == Some(id)) {
            copy.journal = None;
            copy.wakes_python = true;
        }
    }

    /// Returns whether a write to the journal is in flight, even if the journal has been retired since.
    pub fn is_journal_writing(&self, id: u64) -> bool {
        self.writing_journals.contains(&id)
    }

    fn replace_journal(&mut self, id: u64, reason: &str) {
        self.notices.warn(format!("a journal is replaced: {reason}"));
        self.retire_journal(id);
    }

    /// Checks the paths of the copies that no write has checked lately, so that an idle volume notices a lost copy.
    pub fn check_paths(&mut self) {
        self.outputs.jobs.extend(self.copies.iter_mut().filter_map(|copy| copy.begin_check(self.now_s)));
    }

    pub(super) fn start_jobs(&mut self) {
        if let Some(journal) = self.journals.iter().find(|journal| journal.space.is_sync_overdue(self.now_s)) {
            self.replace_journal(journal.id, &format!("copies {:?} are slow to sync", journal.space.unsynced));
        }
        for position in 0..self.journals.len() {
            if !self.is_journal_writing(self.journals[position].id) {
                self.write_journal(position);
            }
            let journal = &self.journals[position];
            for copy in &journal.space.unsynced {
                self.outputs.jobs.extend(find_copy(&mut self.copies, *copy).begin_sync());
            }
        }
        for copy in &mut self.copies {
            if copy.journal.is_none()
                && let Some((batch, placement, files)) = copy.begin_write(self.now_s)
            {
                self.outputs.jobs.push(Job::WriteSegment { batch, placement, files });
            }
            if copy.is_writing || copy.written_s.is_some() {
                self.outputs.jobs.extend(copy.begin_check(self.now_s));
            }
        }
    }

    /// Starts the next batch of each idle member of an idle journal.
    fn write_journal(&mut self, position: usize) {
        let journal = &mut self.journals[position];
        let max_write_bytes = MAX_DIRECT_BYTES.min(self.options.journal_bytes / 8);
        journal.space.try_end_round(max_write_bytes, self.now_s);
        let mut entries: Vec<Entry> = Vec::new();
        let mut size_bytes = 0;
        for copy in self.copies.iter_mut().filter(|copy| copy.get_journal() == Some(journal.id)) {
            let Some((batch, placement, files)) = copy.begin_write(self.now_s) else { continue };
            let shared = entries.iter_mut().find(|entry| entry.batch.has_same_records(&batch));
            let added_bytes = if shared.is_some() { PLACEMENT_BYTES } else { count_entry_bytes(1, batch.body_bytes) };
            if size_bytes + added_bytes > journal.space.free_bytes.min(max_write_bytes) {
                self.outputs.jobs.push(Job::WriteSegment { batch, placement, files });
                continue;
            }
            size_bytes += added_bytes;
            if let Some(entry) = shared {
                entry.placements.push(placement);
                entry.files.push(files);
            } else {
                entries.push(Entry { batch, placements: vec![placement], files: vec![files] });
            }
        }
        if !entries.is_empty() {
            self.writing_journals.push(journal.id);
            self.outputs.jobs.push(Job::WriteJournal(JournalWrite {
                journal: journal.id,
                file: journal.file.clone(),
                seed: journal.seed,
                round: journal.space.round,
                offset: journal.space.reserve(size_bytes, list_copies(&entries)),
                entries,
            }));
        }
    }

    pub fn finish_job(&mut self, job: &Job, outcome: io::Result<Findings>) {
        match *job {
            Job::WriteJournal(JournalWrite { journal, ref entries, .. }) => {
                self.writing_journals.retain(|id| *id != journal);
                if let Err(error) = &outcome {
                    self.replace_journal(journal, &format!("a write has failed: {error}"));
                }
                if !self.has_journal(journal) {
                    // Its former members have waited for this write, to remove their links.
                    self.wake_live_copies();
                }
                for (position, copy) in list_copies(entries).enumerate() {
                    self.finish_write(copy, self.shows_own_fence(&outcome, position));
                }
            }
            Job::WriteSegment { placement, .. } => self.finish_write(placement.copy, self.shows_own_fence(&outcome, 0)),
            Job::CheckPaths { copy, grant, began_s, .. } => {
                let is_verified = self.shows_own_fence(&outcome, 0) && outcome.is_ok_and(|found| !found.has_moved);
                self.finish_check(copy, grant, is_verified.then_some(began_s));
            }
            Job::SyncSegment { copy, journal, .. } => self.finish_sync(copy, journal, outcome),
        }
    }

    fn shows_own_fence(&self, outcome: &io::Result<Findings>, position: usize) -> bool {
        let fence = outcome.as_ref().ok().and_then(|found| found.fences.get(position));
        fence.is_some_and(|fence| fence.starts_with(&self.fence))
    }

    fn finish_write(&mut self, copy: u32, is_valid: bool) {
        let copy = find_copy(&mut self.copies, copy);
        copy.is_writing = false;
        if is_valid && copy.is_live {
            copy.written_s = Some(self.now_s);
            copy.complete_if_verified(&mut self.quorum, self.now_s);
        }
        if !is_valid || !copy.is_granted {
            copy.hand_back();
        }
    }

    fn finish_check(&mut self, copy: u32, grant: u64, verified_s: Option<f64>) {
        let copy = find_copy(&mut self.copies, copy);
        copy.is_checking = false;
        if copy.grant != grant || !copy.is_granted {
            return;
        }
        if let (Some(verified_s), Some(segment)) = (verified_s, &mut copy.segment) {
            segment.verified_s = verified_s;
            copy.complete_if_verified(&mut self.quorum, self.now_s);
        } else {
            copy.hand_back();
        }
    }

    fn finish_sync(&mut self, id: u32, journal: u64, outcome: io::Result<Findings>) {
        let copy = self.find_copy(id);
        copy.is_syncing = false;
        // After a journal is retired, Python syncs the segment with its own descriptor, which gets any error too.
        if copy.get_journal() != Some(journal) {
            return;
        }
        match outcome {
            Err(error) => {
                copy.sync_error = Some(error);
                copy.hand_back();
                self.retire_journal(journal);
            }
            Ok(found) if found.has_moved => self.replace_journal(journal, &format!("copy {id} has lost its link")),
            Ok(_) => self.journals.iter_mut().for_each(|journal| journal.space.record_sync(id)),
        }
    }
}

fn list_copies(entries: &[Entry]) -> impl Iterator<Item = u32> {
    entries.iter().flat_map(|entry| &entry.placements).map(|placement| placement.copy)
}
