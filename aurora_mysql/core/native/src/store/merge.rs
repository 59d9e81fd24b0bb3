//! Merges the partitions of trees, in steps between which flushes and saves can run.
//!
//! Each step moves the first keys of some partitions to another one, so a merge needs little extra space.

use std::time::{Duration, Instant};

use redb::{ReadableTable, ReadableTableMetadata};

use super::Store;
use super::bulk_writes::BulkWrites;
use super::entry_buffer::EntryBuffer;
use super::partitions::{DROPPED, Partition, TreeId, plan_merge};
use super::trees::EVERYTHING;
use super::writer::{Writer, add_to_filter, insert_missing, insert_with_room};
use crate::base::error::{Error, Result};

const STEP_BYTES: usize = if cfg!(test) { 1 << 10 } else { 4 << 20 };
/// If the target keeps its own keys, each moved key may rewrite a page.
const MAX_SCATTERED_KEYS: usize = 8192;
/// Each new row is searched in the partitions that have no filter, so more of those are merged at once.
const MAX_UNFILTERED: usize = 3;
/// Reading a partition for its filter costs about as much as searching it for 1/N of its keys.
const KEYS_PER_SEARCH: usize = 32;
const FILTERED_KEYS_PER_STEP: usize = if cfg!(test) { 10 } else { 20_000 };

impl Store {
    /// Returns the number of partitions that `merge` will remove, including those of dropped trees.
    pub fn count_unmerged(&self) -> usize {
        self.get_snapshot().partitions.0.values().map(|list| list.len() - 1).sum()
    }

    fn get_bulk_writes(&self, id: TreeId) -> BulkWrites {
        self.tables.lock().unwrap().get(&id.0).map(|table| *table.data.bulk_writes.lock().unwrap()).unwrap_or_default()
    }

    /// Gives a filter to the partitions of primary keys that have none, if a running series of bulk writes repays that.
    fn add_filters(&self, quiet_time: Duration) -> Result<()> {
        let all = self.get_snapshot().partitions.clone();
        for (&id, list) in all.0.iter().filter(|(id, list)| id.1 == 0 && list.len() > 1) {
            let writes = Some(self.get_bulk_writes(id)).filter(|it| !it.have_ended(quiet_time, Instant::now()));
            // Only the last partition and the target of a merge can get new keys.
            for old in list[..list.len() - 1].iter().filter(|it| it.filter.is_none() && it.target.is_none()) {
                let keys = self.get_snapshot().open_partitions(id, std::slice::from_ref(old))?.count_keys()?;
                if writes.is_some_and(|writes| keys <= KEYS_PER_SEARCH * writes.rows) {
                    self.add_filter(id, old, keys)?;
                }
            }
        }
        Ok(())
    }

    fn add_filter(&self, id: TreeId, old: &Partition, keys: usize) -> Result<()> {
        let filter = self.get_snapshot().partitions.create(id, keys, self.filter_limit_bytes).filter;
        let (Some(filter), mut next) = (filter, Some(Vec::new())) else { return Ok(()) };
        while let Some(start) = next.take() {
            self.file.check_open()?;
            let (tree, mut count) = (self.get_snapshot().open_partitions(id, std::slice::from_ref(old))?, 0);
            tree.walk(&start..EVERYTHING.end, false, |key, _| {
                filter.insert(id.hash(key));
                count += 1;
                next = (count == FILTERED_KEYS_PER_STEP).then(|| key.to_vec());
                Ok::<_, Error>(next.is_none())
            })?;
        }
        let _writing = self.write_lock.lock();
        let mut writer = self.begin_write()?;
        // The table may have been dropped meanwhile.
        if let Some(at) =
            writer.partitions.0.get(&id).and_then(|list| list.iter().position(|it| it.number == old.number))
        {
            writer.partitions.get_mut(id)[at].filter = Some(filter);
        }
        self.publish(writer)
    }

    /// Runs one step of the smallest merge that is due. Returns false if there is none. One thread at a time calls this.
    ///
    /// A table that has had no bulk write for `quiet_time` ends up with one partition in each tree.
    pub fn merge(&self, quiet_time: Duration) -> Result<bool> {
        self.add_filters(quiet_time)?;
        let _writing = self.write_lock.lock();
        let (mut writer, mut merges) = (self.begin_write()?, Vec::new());
        for (&id, _) in writer.partitions.clone().0.iter().filter(|(id, list)| list.len() > 1 && **id != DROPPED) {
            let is_quiet = self.get_bulk_writes(id).have_ended(quiet_time, Instant::now());
            merges.extend(schedule_merges(&mut writer, id, is_quiet)?.map(|(keys, target)| (keys, id, target)));
        }
        let has_freed = writer.free_dropped()?;
        match merges.into_iter().min() {
            Some((keys, id, target)) => self.move_keys(&mut writer, id, target, keys)?,
            None if has_freed => {}
            None => return Ok(false),
        }
        self.publish(writer)?;
        Ok(true)
    }

    fn move_keys(&self, writer: &mut Writer, id: TreeId, target: u64, left_keys: usize) -> Result<()> {
        let members = writer.partitions.get(id).iter().filter(|it| it.target == Some(target)).cloned();
        let (targets, sources): (Vec<_>, Vec<_>) = members.partition(|it| it.number == target);
        let (mut tree, mut moved) = (writer.open(id, target)?, EntryBuffer::default());
        let last_key = tree.last()?.map_or(Vec::new(), |(key, _)| key.value().to_vec());
        self.get_snapshot().open_partitions(id, &sources)?.walk(EVERYTHING, false, |key, value| {
            moved.push_pair(key, value);
            let is_scattered = moved.len() == MAX_SCATTERED_KEYS && key < &last_key[..];
            Ok::<_, Error>(moved.size_bytes() < STEP_BYTES && !is_scattered)
        })?;
        let pairs: Vec<_> = moved.list_pairs().collect();
        add_to_filter(id, &targets[0], &pairs);
        let refuse = |_: &[u8]| Err(Error::Storage("two partitions have the same key".into()));
        if sources.len() + 1 == writer.partitions.get(id).len() {
            insert_with_room(&mut tree, &pairs, refuse)?;
        } else {
            insert_missing(&mut tree, &pairs, refuse)?;
        }
        drop(tree);
        if let Some((last, _)) = pairs.last().filter(|_| pairs.len() < left_keys) {
            let remove = |source: &Partition| Ok(writer.open(id, source.number)?.retain_in(..=*last, |_, _| false)?);
            return sources.iter().try_for_each(remove);
        }
        sources.iter().try_for_each(|source| writer.delete_partition(id, source.number))?;
        let list = writer.partitions.get_mut(id);
        list.iter_mut().filter(|it| it.number == target).for_each(|it| it.target = None);
        list.retain(|it| it.target != Some(target));
        if let [only] = &mut list[..] {
            only.filter = None;
        }
        Ok(())
    }
}

/// Starts a merge of a tree if one is due. Returns the remaining keys and the target of the tree's smallest merge.
fn schedule_merges(writer: &mut Writer, id: TreeId, is_quiet: bool) -> Result<Option<(usize, u64)>> {
    let mut list = writer.partitions.get(id).to_vec();
    let measure = |partition: &Partition| Ok(writer.open(id, partition.number)?.len()? as usize);
    let mut sizes = list.iter().map(measure).collect::<Result<Vec<_>>>()?;
    let idle: Vec<_> =
        sizes.iter().copied().zip(0..).filter(|&(_, at): &(_, usize)| list[at].target.is_none()).collect();
    let lacks_filters = id.1 == 0 && list.iter().filter(|it| it.filter.is_none()).count() > MAX_UNFILTERED;
    let merges_all = (is_quiet || lacks_filters) && idle.len() == list.len();
    if let Some(plan) = plan_merge(idle, merges_all) {
        let keys = plan.members.iter().map(|&at| sizes[at]).sum();
        let limit_bytes = if merges_all { 0 } else { writer.filter_limit_bytes };
        let new = plan.target.is_none().then(|| writer.partitions.create(id, keys, limit_bytes));
        let target = plan.target.map(|at| &list[at]).or(new.as_ref()).map(|it| it.number);
        plan.members.iter().for_each(|&at| list[at].target = target);
        if let Some(new) = new {
            list.insert(0, Partition { target, ..new });
            sizes.insert(0, 0);
        }
        writer.partitions.get_mut(id).clone_from(&list);
    }
    let count_left = |target| {
        let sources = list.iter().zip(&sizes).filter(|(it, _)| it.target == Some(target) && it.number != target);
        (sources.map(|(_, size)| size).sum(), target)
    };
    Ok(list.iter().filter_map(|it| it.target.filter(|&target| target == it.number)).map(count_left).min())
}
