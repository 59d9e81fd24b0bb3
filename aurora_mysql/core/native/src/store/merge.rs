//! Runs the merges of all trees, a step at a time and the smallest first. Flushes, saves and reads continue meanwhile.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::time::{Duration, Instant};

use super::definition::IndexId;
use super::table::TableData;
use super::{Store, Table};
use crate::base::error::{Error, Result};
use crate::runs::merge::{Conditions, Merge, STEP_BYTES};
use crate::runs::page_waits::{Waits, run_in_background, run_with};
use crate::runs::policy::plan_merge;
use crate::runs::tree::Tree;

/// A flush itself runs the merges of up to this size, so that the trees of small tables stay single runs.
const IMMEDIATE_BYTES: u64 = STEP_BYTES / 16;
/// If the merges fall this far behind, flushes wait for them, and eventually commits do.
const MAX_RUNS: usize = if cfg!(test) { 8 } else { 32 };
/// They also wait if the file has less room than 1/N of its limit, and than the second number.
const MIN_ROOM_DIVISOR: u64 = 3;
const MAX_MIN_ROOM_BYTES: u64 = 512 << 20;
/// Merges leave 1/N of the file's limit to flushes, but at most half of that room.
const RESERVE_DIVISOR: u64 = 16;
/// Creating a file costs about as much as merging this much.
const FILE_COST_BYTES: u64 = STEP_BYTES / 256;
/// Each step of a merge reads a part of each input. With more inputs, those parts would not stay in memory.
const MAX_REMOTE_INPUTS: usize = 16;
/// After a failed fetch, only local runs are merged for this long.
const FETCH_PAUSE: Duration = Duration::from_secs(30);

/// A merge runs if it has at most `max_bytes` left, and leaves `reserve_bytes` of the file free.
#[derive(Clone, Copy)]
struct Limits {
    max_bytes: u64,
    reserve_bytes: u64,
}

pub struct RunningMerge {
    table: Arc<TableData>,
    index: IndexId,
    pub(super) merge: Merge,
}

impl Store {
    pub(super) fn request_merge(&self, table: &Table) {
        self.unmerged_tables.lock().unwrap().insert(table.data.id);
    }

    fn list_unmerged_tables(&self) -> Vec<Arc<Table>> {
        let (mut ids, tables) = (self.unmerged_tables.lock().unwrap(), self.tables.lock().unwrap());
        // A table whose runs keep old versions is requested again when those are released.
        let may_merge = |table: &Arc<Table>| {
            let trees = table.data.trees.get();
            trees
                .by_id
                .values()
                .any(|tree| tree.runs.len() > 1 || tree.runs.iter().any(|it| it.effect.replaced_bytes > 0))
        };
        ids.retain(|id| tables.get(id).is_some_and(may_merge));
        ids.iter().map(|id| tables[id].clone()).collect()
    }

    /// Returns the number of runs that merges will take up, unless further writes follow.
    pub fn count_unmerged(&self) -> usize {
        let (mut count, lacks_space) = (0, self.lacks_space());
        for table in self.list_unmerged_tables() {
            self.visit_trees(&table, |_, tree, conditions| {
                let runs = conditions.measure_runs(tree, self.count_mergeable(tree));
                let planned = plan_merge(&runs, runs.len() == tree.runs.len(), Duration::MAX, lacks_space);
                count += planned.map_or(0, |runs| runs.max(2) - 1);
            });
        }
        count.max(self.merges.try_lock().map_or(0, |running| running.len()))
    }

    /// Returns the largest number of runs in one tree.
    pub fn count_most_runs(&self) -> usize {
        let count = |table: &Arc<Table>| table.data.trees.get().by_id.values().map(|tree| tree.runs.len()).max();
        self.list_unmerged_tables().iter().filter_map(count).max().unwrap_or(0)
    }

    /// Runs the due merges for about one step. Returns false if none can run now.
    ///
    /// A table counts as quiet after `quiet_time` without writes, and with a time of zero as if it had always been.
    pub fn merge(&self, quiet_time: Duration) -> Result<bool> {
        let (running, limits) = (&mut self.merges.lock().unwrap(), self.choose_limits(u64::MAX));
        self.start_merges(running, quiet_time, limits);
        self.run_merges(running, limits)
    }

    /// Runs a flush, and then the merges that must not wait. If the file is full, this frees space and tries again.
    pub(super) fn flush_and_merge<T>(&self, tables: &[Arc<Table>], mut flush: impl FnMut() -> Result<T>) -> Result<T> {
        let result = match run_in_background(&mut flush) {
            Err(Error::Full) => self.free_space().and_then(|()| run_in_background(flush)),
            result => result,
        }?;
        // Otherwise a merge might wait for the objects, or another thread is merging and takes the small merges next.
        if !self.merges_remote_files.load(SeqCst)
            && let Ok(running) = &mut self.merges.try_lock()
        {
            let limits = self.choose_limits(IMMEDIATE_BYTES);
            self.start_merges(running, Duration::MAX, limits);
            while self.run_merges(running, limits)? {}
        }
        let is_behind =
            |table: &Arc<Table>| table.data.trees.get().by_id.values().any(|tree| tree.runs.len() > MAX_RUNS);
        let min_room_bytes = MAX_MIN_ROOM_BYTES.min(self.file.limit_bytes.load(Relaxed) / MIN_ROOM_DIVISOR);
        // The next save frees the unfreed pages.
        let is_nearly_full = || self.file.measure_room_bytes() + self.measure_unfreed_bytes() < min_room_bytes;
        // An overflowing store needs its owner between the steps of a large merge.
        let may_wait = !self.is_overflowing.load(SeqCst);
        while may_wait && (is_nearly_full() || tables.iter().any(is_behind)) && self.merge(Duration::MAX)? {}
        Ok(result)
    }

    /// Gives up the saved state, the unpublished results of merges and the reserve, instead of the whole store.
    fn free_space(&self) -> Result<()> {
        let (running, limits) = (&mut self.merges.lock().unwrap(), Limits { max_bytes: u64::MAX, reserve_bytes: 0 });
        running.clear();
        loop {
            let has_released = self.release_saved_state()?;
            self.start_merges(running, Duration::MAX, limits);
            if !self.run_merges(running, limits)? && !has_released {
                return Ok(());
            }
        }
    }

    /// Runs the merges within the limits. Returns false if there is none, or one lacks space.
    fn run_merges(&self, running: &mut Vec<RunningMerge>, limits: Limits) -> Result<bool> {
        let mut done_bytes = 0;
        while done_bytes < STEP_BYTES
            && let Some(mut next) = running.pop_if(|it| it.merge.remaining_bytes <= limits.max_bytes)
        {
            if self.measure_spare_bytes(limits) == 0 {
                // Unless the next save frees pages, the merge is abandoned, which frees its own.
                running.extend((self.measure_unfreed_bytes() > 0).then_some(next));
                return Ok(false);
            }
            done_bytes += FILE_COST_BYTES + next.merge.remaining_bytes;
            match run_with(Waits::ForOneFetch, || step(&mut next)).0 {
                Ok(is_complete) => running.extend((!is_complete).then_some(next)),
                // The inputs are intact, so the store continues with them.
                Err(Error::Full) => return Ok(false),
                Err(Error::Unavailable(_)) => {
                    *self.fetch_failed_at.lock().unwrap() = Some(Instant::now());
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
            self.merge_steps.fetch_add(1, Relaxed);
        }
        self.file.evict_dropped();
        Ok(done_bytes > 0)
    }

    /// Adds the due merges that are within the limits. The smallest of all is then last.
    fn start_merges(&self, running: &mut Vec<RunningMerge>, quiet_time: Duration, limits: Limits) {
        running.retain(|it| it.merge.locate(it.table.trees.get().get(it.index)).is_some());
        running.sort_by_key(|it| (it.table.id, it.index));
        let (mut started, spare_bytes, lacks_space) =
            (Vec::new(), self.measure_spare_bytes(limits), self.lacks_space());
        for table in self.list_unmerged_tables() {
            let idle_time = table.data.written_at.lock().unwrap().elapsed();
            let quiet_time = if quiet_time.is_zero() { Duration::MAX } else { idle_time.saturating_sub(quiet_time) };
            // An index build keeps the files that it reads, so rewriting them would only take its room.
            let keeps_base = lacks_space && !table.unbuilt.read().unwrap().is_empty();
            self.visit_trees(&table, |index, tree, conditions| {
                let id = (table.data.id, index);
                let rest = running[running.partition_point(|it| (it.table.id, it.index) < id)..].iter();
                let busy = rest.take_while(|it| (it.table.id, it.index) == id).filter_map(|it| it.merge.locate(tree));
                let free_count = tree.runs.len().saturating_sub(usize::from(keeps_base && index == 0));
                let free_count = busy.min().unwrap_or(free_count).min(self.count_mergeable(tree));
                let mut runs = conditions.measure_runs(tree, free_count);
                while let Some(count) = plan_merge(&runs, runs.len() == tree.runs.len(), quiet_time, lacks_space) {
                    if self.is_overflowing.load(SeqCst) || conditions.estimate_extra_bytes(tree, count) < spare_bytes {
                        let merge = Merge::new(self.file.clone(), tree, count, conditions);
                        let is_small = merge.remaining_bytes <= limits.max_bytes;
                        started.extend(is_small.then(|| RunningMerge { table: table.data.clone(), index, merge }));
                        break;
                    }
                    runs.truncate(count - 1);
                }
            });
        }
        running.append(&mut started);
        running.sort_by_key(|it| std::cmp::Reverse(it.merge.remaining_bytes));
    }

    fn visit_trees(&self, table: &Table, mut visit: impl FnMut(IndexId, &Tree, Conditions)) {
        // A filler adds its run before it marks the tree as complete, so these precede the trees.
        let (is_loading, unbuilt) = (table.data.is_loading.load(SeqCst), table.unbuilt.read().unwrap().clone());
        let (horizon_lsn, file_bytes) = (table.data.memtable.read().unwrap().min_lsn, self.file.choose_file_bytes());
        let trees = table.data.trees.get();
        for index in table.definition.list_tree_ids() {
            let is_complete = !is_loading && !unbuilt.contains(&index);
            visit(index, trees.get(index), Conditions { horizon_lsn, file_bytes, is_complete });
        }
    }

    /// Returns how many of the newest runs this instance may merge.
    fn count_mergeable(&self, tree: &Tree) -> usize {
        let may_fetch = self.merges_remote_files.load(SeqCst)
            && self.fetch_failed_at.lock().unwrap().is_none_or(|failed_at| failed_at.elapsed() >= FETCH_PAUSE);
        // Even a local input may leave the disk during the merge.
        let limit = if self.is_overflowing.load(SeqCst) { MAX_REMOTE_INPUTS } else { usize::MAX };
        tree.runs.iter().take(limit).take_while(|run| may_fetch || run.files.iter().all(|file| file.is_local())).count()
    }

    fn lacks_space(&self) -> bool {
        !self.is_overflowing.load(SeqCst) && self.file.measure_room_bytes() < self.file.measure_used_bytes() / 2
    }

    fn choose_limits(&self, max_bytes: u64) -> Limits {
        let reserve_bytes = (self.file.limit_bytes.load(Relaxed) / RESERVE_DIVISOR).min(MAX_MIN_ROOM_BYTES / 2);
        Limits { max_bytes, reserve_bytes }
    }

    /// Returns true if the file has more room than what is left to flushes.
    pub(super) fn has_spare_room(&self) -> bool {
        self.measure_spare_bytes(self.choose_limits(u64::MAX)) > 0
    }

    fn measure_spare_bytes(&self, limits: Limits) -> u64 {
        self.file.measure_room_bytes().saturating_sub(limits.reserve_bytes)
    }
}

/// Returns true if the merge is over.
fn step(RunningMerge { table, index, merge }: &mut RunningMerge) -> Result<bool> {
    let tree = table.trees.copy_tree(*index);
    let Some(first) = merge.locate(&tree) else { return Ok(true) };
    let Some(progress) = merge.step(&tree, first)? else { return Ok(false) };
    let is_complete = progress.is_complete();
    table.trees.change(|trees| trees.by_id.get_mut(index).map_or((), |tree| merge.publish(tree, progress)));
    Ok(is_complete)
}
