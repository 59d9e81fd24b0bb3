//! Merges adjacent runs of a tree into the oldest of them, the *target*, in steps.
//!
//! The result replaces the target's files as it becomes complete, so a merge needs little extra space. The newer inputs
//! stay above it until the end, and only repeat what it has. A merge can therefore be abandoned after any step.
//! A page that the merge can't keep whole is first replaced by its members in the tree.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::block::compare;
use super::cursor::find_file;
use super::file::File;
use super::injected_bugs::count_writes;
use super::local_file::LocalFile;
use super::manifest_page::MAX_MEMBERS;
use super::merge_input::Input;
use super::policy::RunSize;
use super::sums::{MergeInputs, Sum, report_difference};
use super::tree::{Effect, Run, Tree};
use super::writer::{MAX_ROOT_BYTES, Options, RunWriter};
use super::{NEWEST, OLDEST};
use crate::base::error::Result;
use crate::base::ids::Lsn;

/// A step reads about this much.
pub const STEP_BYTES: u64 = if cfg!(test) { 2 << 10 } else { 4 << 20 };
/// A file below 1/N of the usual size is joined with its neighbours, even if no other input has a key in its range.
const KEPT_DIVISOR: u64 = 8;
/// With 1/N of that size, the result is published where the next file of the target begins.
const PUBLISHED_DIVISOR: u64 = 4;
/// A step counts this much for each entry besides its key and its value.
const ENTRY_BYTES: usize = 8;

/// What the merges of one tree depend on.
#[derive(Clone, Copy)]
pub struct Conditions {
    /// No read view is older. A result keeps only the newest of a key's versions up to this LSN.
    pub horizon_lsn: Lsn,
    /// The plain size of new files.
    pub file_bytes: u64,
    /// Otherwise the tree will get an older run, so it must keep its tombstones.
    pub is_complete: bool,
}

impl Conditions {
    /// Measures the `count` newest runs for the policy.
    pub fn measure_runs(self, tree: &Tree, count: usize) -> Vec<RunSize> {
        let measure = |(at, run): (usize, &Arc<Run>)| {
            let is_kept = |file: &File| {
                let (first, last) = (&file.descriptor.first_key, &file.descriptor.last_key);
                let overlaps = |newer: &Arc<Run>| {
                    newer.files.get(find_file(&newer.files, first)).is_some_and(|it| it.descriptor.first_key <= *last)
                };
                at + 1 == tree.runs.len()
                    && self.may_keep(file, self.is_complete)
                    && !tree.runs[..at].iter().any(overlaps)
            };
            RunSize {
                rewritten_bytes: run.files.iter().filter(|it| !is_kept(it)).map(|it| it.descriptor.plain_bytes).sum(),
                replaced_bytes: if run.find_last_lsn() <= self.horizon_lsn { run.effect.replaced_bytes } else { 0 },
                read_cost_bytes: run.read_cost_bytes.load(Relaxed),
            }
        };
        tree.runs[..count].iter().enumerate().map(measure).collect()
    }

    /// Returns about how much free space a merge of the `count` newest runs needs. Its target grows by the new keys.
    pub fn estimate_extra_bytes(self, tree: &Tree, count: usize) -> u64 {
        let (target, newer) = tree.runs[..count].split_last().expect("a merge has a target");
        let measure_growth = |run: &Arc<Run>| {
            let (plain_bytes, is_released) = (count_bytes(&run.files), run.find_last_lsn() <= self.horizon_lsn);
            let new_bytes = plain_bytes.saturating_sub(if is_released { run.effect.replaced_bytes } else { 0 });
            let stored_bytes: u64 = run.files.iter().map(|file| file.measure_total_bytes()).sum();
            (stored_bytes as f64 * new_bytes as f64 / plain_bytes.max(1) as f64) as u64
        };
        let largest_bytes = target.files.iter().map(|file| file.stored_bytes()).max().unwrap_or(0);
        newer.iter().map(measure_growth).sum::<u64>() + largest_bytes + largest_bytes / PUBLISHED_DIVISOR
    }

    /// Returns true if rewriting a file on its own would gain nothing.
    fn may_keep(self, file: &File, drops_tombstones: bool) -> bool {
        let descriptor = &file.descriptor;
        let has_lsns = file.get_summary().map_or(descriptor.has_lsns, |summary| summary.has_lsns);
        let has_garbage = has_lsns || descriptor.has_tombstones && drops_tombstones;
        let has_full_root = descriptor.root.plain_bytes as usize >= MAX_ROOT_BYTES;
        let is_large = descriptor.plain_bytes >= self.file_bytes / KEPT_DIVISOR || has_full_root;
        is_large && !(has_garbage && Lsn(descriptor.last_lsn) <= self.horizon_lsn)
    }
}

/// What a step changes in the tree.
pub enum Progress {
    /// Files that replace those of the target in a range of keys. The merge is complete if the range has no end.
    Merged {
        start: Vec<u8>,
        end: Option<Vec<u8>>,
        files: Vec<Arc<File>>,
    },
    Expanded {
        page: Arc<File>,
        members: Vec<Arc<File>>,
    },
}

impl Progress {
    pub fn is_complete(&self) -> bool {
        matches!(self, Self::Merged { end: None, .. })
    }
}

pub struct Merge {
    /// The numbers of the runs, with the target last.
    inputs: Vec<u64>,
    conditions: Conditions,
    drops_tombstones: bool,
    /// The result will have nothing that a further merge could free.
    frees_all: bool,
    writer: RunWriter,
    read: MergeInputs,
    /// The first key that the tree lacks the result for, and the first one that the writer lacks.
    published_to: Vec<u8>,
    position: Vec<u8>,
    /// Publishing would free a file of the target.
    has_passed_target: bool,
    input_bytes: u64,
    pub remaining_bytes: u64,
}

impl Merge {
    /// Begins to merge the `count` newest runs.
    pub fn new(local: Arc<LocalFile>, tree: &Tree, count: usize, conditions: Conditions) -> Self {
        let Conditions { horizon_lsn, is_complete, .. } = conditions;
        let (runs, is_whole) = (&tree.runs[..count], count == tree.runs.len());
        let has_lsns = runs.iter().any(|run| run.find_last_lsn() > horizon_lsn);
        let options = Options { filter_kind: tree.filter_kind, has_lsns, is_base: is_whole && is_complete };
        let input_bytes = runs.iter().map(|run| count_bytes(&run.files)).sum();
        Self {
            inputs: runs.iter().map(|run| run.number).collect(),
            conditions,
            drops_tombstones: options.is_base,
            frees_all: is_whole && !has_lsns,
            writer: RunWriter::new(local, options),
            read: MergeInputs::new(count),
            published_to: Vec::new(),
            position: Vec::new(),
            has_passed_target: false,
            input_bytes,
            remaining_bytes: conditions.measure_runs(tree, count).iter().map(|run| run.rewritten_bytes).sum(),
        }
    }

    /// Returns the place of the newest input in the tree, unless the tree has been dropped.
    pub fn locate(&self, tree: &Tree) -> Option<usize> {
        tree.runs.iter().position(|run| run.number == self.inputs[0])
    }

    /// Returns true unless the merge has yet to read or to replace this file of a run.
    pub fn has_passed(&self, run: &Run, file: &File) -> bool {
        !self.inputs.contains(&run.number) || file.descriptor.last_key < self.published_to
    }

    /// Merges some keys. Returns what `publish` can then change in the tree, if anything.
    pub fn step(&mut self, tree: &Tree, first: usize) -> Result<Option<Progress>> {
        let runs = &tree.runs[first..][..self.inputs.len()];
        let (target, mut inputs) = (runs.len() - 1, Vec::with_capacity(runs.len()));
        for (age, run) in runs.iter().enumerate() {
            inputs.extend(Input::seek(age, &run.files, &self.position)?);
        }
        inputs.sort_by(|a, b| a.get_key().cmp(b.get_key()));
        let (mut read_bytes, mut end_lsn, mut is_first) = (0, NEWEST, true);
        while let Some(input) = inputs.first() {
            let is_new_key = std::mem::take(&mut is_first) || input.get_key() != self.position;
            let kept = input.get_unread().filter(|file| {
                is_new_key
                    && self.conditions.may_keep(file, self.drops_tombstones)
                    && inputs.get(1).is_none_or(|other| other.get_key() > &file.descriptor.last_key[..])
            });
            if is_new_key {
                input.get_key().clone_into(&mut self.position);
                end_lsn = NEWEST;
                // The target's files are replaced whole.
                let publishes = self.has_passed_target
                    && self.has_output()
                    && inputs.iter().all(|it| it.age != target || it.get_unread().is_some());
                let page = if kept.is_none() { find_page(&inputs, &self.position) } else { None };
                if publishes || page.is_some() || read_bytes >= STEP_BYTES {
                    self.remaining_bytes = self.remaining_bytes.saturating_sub(read_bytes);
                    return match page {
                        _ if publishes => self.take_progress(runs, Some(self.position.clone())).map(Some),
                        Some(page) => Ok(Some(Progress::Expanded { page: page.clone(), members: page.expand()? })),
                        None => Ok(None),
                    };
                }
            }
            let age = input.age;
            self.has_passed_target |= age == target;
            if let Some(file) = kept {
                self.read.passed[age] += file.sum_entries();
                self.writer.push_file(file.clone())?;
            } else {
                let cursor = inputs[0].read()?;
                let (lsn, value) =
                    (Some(cursor.get_lsn()).filter(|&lsn| lsn > self.conditions.horizon_lsn), cursor.get_value());
                self.read.add(age, cursor.get_key(), value);
                let writes = count_writes("a merge", &self.position, value.is_none());
                // A read takes the newest run's version, so one that isn't older than that is never seen.
                if lsn.unwrap_or(OLDEST) < end_lsn && writes > 0 {
                    end_lsn = lsn.unwrap_or(OLDEST);
                    if value.is_some() || lsn.is_some() || !self.drops_tombstones {
                        for _ in 0..writes {
                            self.writer.push(&self.position, end_lsn, value, cursor.is_cached)?;
                        }
                    }
                }
                read_bytes += (ENTRY_BYTES + self.position.len() + value.map_or(0, <[u8]>::len)) as u64;
            }
            if inputs[0].step()? { restore_order(&mut inputs) } else { drop(inputs.remove(0)) }
        }
        self.take_progress(runs, None).map(Some)
    }

    /// Returns true if the result is worth publishing. Kept files can become pages again only after that.
    #[inline]
    fn has_output(&self) -> bool {
        self.writer.measure_untaken_bytes() >= self.conditions.file_bytes / PUBLISHED_DIVISOR
            || self.writer.count_untaken_files() >= MAX_MEMBERS
    }

    /// Checks that all of the files which are about to be replaced were read, and that the result shows the same rows.
    fn prove(&mut self, runs: &[Arc<Run>], end: Option<&[u8]>) -> Result<()> {
        let add_up = |files: &[Arc<File>]| files.iter().map(|file| file.sum_entries()).sum::<Sum>();
        let (target, newer) = runs.split_last().expect("a merge has a target");
        let replaced = &target.files[locate_files(&target.files, &self.published_to, end)];
        let has_target = std::mem::take(&mut self.read.passed[newer.len()]) == add_up(replaced);
        let has_newer =
            end.is_some() || newer.iter().zip(&self.read.passed).all(|(run, &sum)| sum == add_up(&run.files));
        if !(has_target && has_newer) {
            return Err(report_difference("a merge has not read exactly its inputs"));
        }
        let (expected, written) = (self.read.take_newest(), std::mem::take(&mut self.writer.newest));
        let agrees = if self.drops_tombstones { expected.values == written.values } else { expected == written };
        if agrees { Ok(()) } else { Err(report_difference("a merge would change a row")) }
    }

    fn take_progress(&mut self, runs: &[Arc<Run>], end: Option<Vec<u8>>) -> Result<Progress> {
        self.prove(runs, end.as_deref())?;
        self.has_passed_target = false;
        let start = std::mem::replace(&mut self.published_to, end.clone().unwrap_or_default());
        Ok(Progress::Merged { start, end, files: self.writer.take_files()? })
    }

    /// Puts the outcome of a step into the tree, which may have got further runs since.
    pub fn publish(&self, tree: &mut Tree, progress: Progress) {
        let Some(first) = self.locate(tree) else { return };
        let (start, end, merged) = match progress {
            Progress::Merged { start, end, files } => (start, end, files),
            Progress::Expanded { page, members } => return tree.expand_page(&page, &members),
        };
        let inputs = first..first + self.inputs.len();
        let target = &tree.runs[inputs.end - 1];
        let mut files = target.files.clone();
        files.splice(locate_files(&files, &start, end.as_deref()), merged);
        if end.is_some() {
            let run = Run { number: target.number, files, effect: target.effect, read_cost_bytes: 0.into() };
            tree.runs[inputs.end - 1] = Arc::new(run);
            return;
        }
        let effects = tree.runs[inputs.clone()].iter().map(|run| run.effect);
        let replaced_bytes: u64 = effects.clone().map(|effect| effect.replaced_bytes).sum();
        let freed_bytes = if self.frees_all { u64::MAX } else { self.input_bytes.saturating_sub(count_bytes(&files)) };
        let added_keys = effects.map(|effect| effect.added_keys).sum();
        let effect = Effect { added_keys, replaced_bytes: replaced_bytes.saturating_sub(freed_bytes) };
        tree.runs.splice(inputs, (!files.is_empty() || added_keys != 0).then(|| Run::new(files, effect)));
    }
}

/// Returns the places of the target's files that the result for a range of keys replaces.
fn locate_files(files: &[Arc<File>], start: &[u8], end: Option<&[u8]>) -> Range<usize> {
    find_file(files, start)..end.map_or(files.len(), |end| find_file(files, end))
}

fn count_bytes(files: &[Arc<File>]) -> u64 {
    files.iter().map(|file| file.descriptor.plain_bytes).sum()
}

/// Returns a page that begins with `key`, which is the first input's.
#[inline]
fn find_page<'a>(inputs: &[Input<'a>], key: &[u8]) -> Option<&'a Arc<File>> {
    let mut unread = inputs.iter().filter_map(Input::get_unread);
    unread.find(|file| file.get_summary().is_some() && file.descriptor.first_key == key)
}

/// Moves the first input to its place among the others, which are ordered by their keys and then by their runs' ages.
#[inline]
fn restore_order(inputs: &mut [Input]) {
    let mut at = 0;
    while let [one, next, ..] = &inputs[at..]
        && compare(one.get_key(), next.get_key()).then(one.age.cmp(&next.age)).is_gt()
    {
        inputs.swap(at, at + 1);
        at += 1;
    }
}
