//! The service's end of an append stream: it makes each batch durable for the copies on one disk with one sync.
//!
//! The journal has the format and the invariants of the writer's own. Here one thread does all of the I/O, and syncs the
//! segments between two requests, so no sync is pending when a half of the journal is reused.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::messages::{Append, Handle, decode_request, encode_response};
use super::open_copy::{File, OpenCopy};
use crate::volume::format::{append_entry, count_entry_bytes};

/// The lock is held during I/O, so whoever closes a copy has waited for its last write.
pub type SharedCopy = Arc<Mutex<OpenCopy>>;

pub struct JournalOptions {
    /// 0 disables the journal.
    pub size_bytes: usize,
    pub round_s: f64,
    pub after_batches: u64,
    pub retry_s: f64,
}

/// What Python must prepare for a request: copies to attach, room in their segments, and perhaps another journal.
#[derive(Default)]
pub struct Needs {
    pub handles: Vec<Handle>,
    pub body_bytes: usize,
    pub new_journal: bool,
}

pub enum Step {
    Respond(Vec<u8>),
    /// Nothing was written. The next call must repeat the request, and copies that still aren't ready then refuse it.
    Prepare(Needs),
}

struct Journal {
    file: Arc<dyn File>,
    seed: u32,
    /// The copies that may rely on the journal, and the link in the directory of each.
    links: BTreeMap<Handle, Arc<dyn File>>,
    round: u64,
    used_bytes: usize,
    /// When the segments must be synced. It is `None` while the round has no entry.
    sync_at_s: Option<f64>,
}

pub struct Appender {
    options: JournalOptions,
    pub copies: BTreeMap<Handle, SharedCopy>,
    journal: Option<Journal>,
    /// Why the last journal is no longer written, until Python has dealt with its links.
    retirement: Option<io::Error>,
    next_journal_s: f64,
    batches: u64,
    is_prepared: bool,
}

impl Appender {
    pub fn new(options: JournalOptions) -> Self {
        let copies = BTreeMap::new();
        Self { options, copies, journal: None, retirement: None, next_journal_s: 0.0, batches: 0, is_prepared: false }
    }

    /// Starts to use a file of zeros whose `links` are durable.
    pub fn begin_journal(&mut self, file: Arc<dyn File>, seed: u32, links: BTreeMap<Handle, Arc<dyn File>>) {
        self.journal = Some(Journal { file, seed, links, round: 0, used_bytes: 0, sync_at_s: None });
    }

    /// Stops using the journal, and returns the error if one has stopped that earlier.
    pub fn end_journal(&mut self) -> Option<io::Error> {
        self.journal = None;
        self.retirement.take()
    }

    /// Executes a request. It fails only if the request is malformed.
    pub fn append(&mut self, request: &[u8], now_s: f64) -> io::Result<Step> {
        let (handles, append) = decode_request(request)?;
        let attached: Vec<_> = handles.iter().map(|handle| self.copies.get(handle).cloned()).collect();
        let mut copies: Vec<_> = attached.iter().flatten().map(|copy| copy.lock()).collect();
        let body_bytes = append.batch.body.len();
        let are_linked = self.journal.as_ref().is_some_and(|one| handles.iter().all(|key| one.links.contains_key(key)));
        if !std::mem::take(&mut self.is_prepared) {
            let new_journal = self.retirement.is_some() || (!are_linked && handles.len() > 1 && self.may_create(now_s));
            if new_journal || copies.len() < handles.len() || copies.iter().any(|copy| copy.needs_segment(body_bytes)) {
                self.is_prepared = true;
                return Ok(Step::Prepare(Needs { handles, body_bytes, new_journal }));
            }
        }
        self.batches += 1;
        copies.iter_mut().for_each(|copy| copy.admit(&append));
        if !(are_linked && self.try_write_journaled(&mut copies, &append, now_s)) {
            copies.iter_mut().for_each(|copy| copy.write_synced(&append));
        }
        let mut acknowledged = copies.iter_mut().map(|copy| copy.acknowledge(&append));
        let outcomes: Vec<_> = attached.iter().map(|copy| copy.as_ref().and_then(|_| acknowledged.next()?)).collect();
        Ok(Step::Respond(encode_response(&outcomes)))
    }

    /// Ends the journal's round if that is due, and otherwise returns the seconds until it is. Call it after each response.
    pub fn sync_if_due(&mut self, now_s: f64) -> Option<f64> {
        let journal = self.journal.as_mut()?;
        let remaining_s = journal.sync_at_s? - now_s;
        if remaining_s > 0.0 {
            return Some(remaining_s);
        }
        if let Err(error) = journal.end_round(&self.copies) {
            self.retire_journal(error);
        }
        None
    }

    /// Returns whether to try a new journal, and then delays the next attempt.
    fn may_create(&mut self, now_s: f64) -> bool {
        let options = &self.options;
        let is_due = options.size_bytes > 0 && self.batches >= options.after_batches && now_s >= self.next_journal_s;
        if is_due {
            self.next_journal_s = now_s + options.retry_s;
        }
        is_due
    }

    fn retire_journal(&mut self, error: io::Error) {
        self.journal = None;
        self.retirement = Some(error);
    }

    fn try_write_journaled(&mut self, copies: &mut [MutexGuard<OpenCopy>], append: &Append, now_s: f64) -> bool {
        let Some(journal) = &mut self.journal else { return false };
        let half_bytes = self.options.size_bytes / 2;
        let max_entry_bytes = half_bytes / 4;
        let entry_bytes = count_entry_bytes(copies.len(), append.batch.body.len());
        if entry_bytes > max_entry_bytes.min(half_bytes - journal.used_bytes) {
            return false;
        }
        copies.iter_mut().for_each(|copy| copy.write_cached(append));
        let placements: Vec<_> = copies.iter().filter_map(|copy| copy.get_end()).collect();
        let mut entry = Vec::with_capacity(entry_bytes);
        append_entry(&mut entry, journal.seed, journal.round, &placements, &append.batch);
        let offset = journal.round % 2 * half_bytes as u64 + journal.used_bytes as u64;
        if let Err(error) = journal.file.write_synced(&entry, offset) {
            self.retire_journal(error);
            return false;
        }
        journal.used_bytes += entry.len();
        // Each machine shortens its rounds by a random share. They then sync at different times, and the quorum hides it.
        let share = 1.0 - 0.25 * f64::from(journal.seed) / f64::from(u32::MAX);
        let is_full = journal.used_bytes as f64 > share * (half_bytes - max_entry_bytes) as f64;
        let due_s = journal.sync_at_s.unwrap_or(now_s + share * self.options.round_s);
        journal.sync_at_s = Some(if is_full { now_s } else { due_s });
        true
    }
}

impl Journal {
    fn end_round(&mut self, copies: &BTreeMap<Handle, SharedCopy>) -> io::Result<()> {
        for (handle, link) in &self.links {
            if !(copies.get(handle).is_some_and(|copy| copy.lock().sync()) && link.is_at_path()?) {
                return Err(io::Error::other("a copy has left, or has lost its link"));
            }
        }
        self.round += 1;
        self.used_bytes = 0;
        self.sync_at_s = None;
        Ok(())
    }
}
