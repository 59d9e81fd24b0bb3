//! Checks that a table's rows have the sums that the redo has led to, and its secondary indexes exactly their entries.
//!
//! It reads each tree once and in order, and compares sums of hashes, so it needs no lookup and leaves the caches alone.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Table;
use super::long_rows::{PIECES, complete};
use super::record::Record;
use super::row_sums::RowSums;
use super::save::{decode, encode};
use super::trees::Trees;
use crate::base::error::Result;
use crate::runs::NEWEST;
use crate::runs::file::Access;
use crate::runs::page_waits::{Waits, run_with};
use crate::runs::tree::{EVERYTHING, Walk};

/// One step reads this much.
const STEP_BYTES: usize = if cfg!(test) { 16 << 10 } else { 2 << 20 };

pub struct IndexCheck {
    table: Arc<Table>,
    trees: Trees,
    progress: Progress,
}

#[derive(Serialize, Deserialize)]
struct Progress {
    /// The indexes that are still to be read, with the primary key last.
    unread: Vec<usize>,
    position: Vec<u8>,
    /// The number of each built index, and the hashes of the rows' entries less those of its own.
    sums: Vec<(usize, u64)>,
    /// Those of the rows that were read, unless the table has been replaced.
    row_sums: Option<RowSums>,
}

impl IndexCheck {
    /// Begins to check the current state of a loaded table.
    pub fn new(table: Arc<Table>) -> Self {
        // A filler adds its run before it marks the index as built, so this precedes the trees.
        let mut unread: Vec<_> = (1..table.schema().indexes.len()).filter(|&number| table.is_built(number)).collect();
        let trees = table.data.trees.copy();
        // The trees of a replaced definition may have records of a later shape.
        let row_sums = table.is_current().then(RowSums::default);
        unread.retain(|_| row_sums.is_some());
        let sums = unread.iter().map(|&number| (number, 0)).collect();
        unread.extend(row_sums.is_some().then_some(0));
        Self { table, trees, progress: Progress { unread, position: Vec::new(), sums, row_sums } }
    }

    /// Returns what a check of the same rows can continue with. It has a key of the table.
    pub fn save(&self) -> Vec<u8> {
        encode(&self.progress)
    }

    /// Continues a saved check, unless it has covered other indexes.
    pub fn resume(&mut self, saved: &[u8]) -> Result<()> {
        let saved: Progress = decode(saved)?;
        if saved.sums.iter().map(|it| it.0).eq(self.progress.sums.iter().map(|it| it.0)) {
            self.progress = saved;
        }
        Ok(())
    }

    /// Reads on. At the end, this returns the numbers of the indexes that differ, with 0 for the rows themselves.
    pub fn step(&mut self) -> Result<Option<Vec<usize>>> {
        let progress = &mut self.progress;
        let Some(&number) = progress.unread.last() else {
            let differs = |sums: &&RowSums| !sums.agrees_with(&self.trees.row_sums, &self.table.definition);
            let indexes = progress.sums.iter().filter(|(_, sum)| *sum != 0).map(|(number, _)| *number);
            return Ok(Some(progress.row_sums.iter().filter(differs).map(|_| 0).chain(indexes).collect()));
        };
        let (definition, start) = (&self.table.definition, std::mem::take(&mut progress.position));
        let walk = Walk { range: &start..EVERYTHING.end, backwards: false, lsn: NEWEST, access: Access::Bypass };
        let (mut read_bytes, mut buffers, mut whole) = (0, Default::default(), Vec::new());
        let visit = |key: &[u8], value: Option<&[u8]>| {
            if read_bytes >= STEP_BYTES {
                progress.position = key.to_vec();
                return Ok(false);
            }
            read_bytes += key.len() + value.map_or(0, <[u8]>::len);
            let value = match value {
                Some(record) if number == 0 => {
                    let pieces = self.trees.get(PIECES);
                    let record = match Record(record) {
                        record if record.is_abridged() => complete(pieces, key, record, NEWEST, &mut whole)?,
                        record => record,
                    };
                    let sums = progress.row_sums.get_or_insert_default();
                    sums.replace(definition, key, [Record::TOMBSTONE, record], &mut buffers);
                    read_bytes += record.measure_long_row();
                    Some(record.0)
                }
                _ => value,
            };
            for (index, sum) in &mut progress.sums {
                match value {
                    Some(record) if number == 0 => {
                        for index_key in definition.read_index_keys(Record(record), *index).unwrap_or_default().iter() {
                            let entry = definition.encode_entry(*index, index_key, key, &mut buffers);
                            *sum = sum.wrapping_add(xxh3_64(entry));
                        }
                    }
                    Some(_) if number == *index => *sum = sum.wrapping_sub(xxh3_64(key)),
                    _ => {}
                }
            }
            Result::Ok(true)
        };
        let tree = self.trees.get(definition.get_index_id(number));
        if run_with(Waits::ForOneFetch, || tree.walk(&walk, visit)).0? {
            progress.unread.pop();
        }
        Ok(None)
    }
}
