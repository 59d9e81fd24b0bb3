//! Frees the pages of large dropped trees in steps.
//!
//! Deleting a B-tree reads all its pages, and no flush can run meanwhile. A large one is therefore only renamed, to a
//! partition of the tree `DROPPED`. Each step of the merges then removes some of its keys, also after a restart.

use redb::{ReadableTable, ReadableTableMetadata, TableDefinition};

use super::partitions::{DROPPED, TreeId};
use super::trees::Slice;
use super::writer::Writer;
use crate::base::error::Result;

/// A B-tree with fewer keys, or in a smaller file, is deleted at once.
const MIN_KEYS: u64 = if cfg!(test) { 20 } else { 200 };
const MIN_FILE_BYTES: u64 = if cfg!(test) { 1 } else { 64 << 20 };
const STEP_BYTES: usize = if cfg!(test) { 1 << 10 } else { 16 << 20 };

impl Writer {
    pub fn delete(&mut self, id: TreeId) -> Result<()> {
        for number in self.partitions.get(id).iter().map(|it| it.number).collect::<Vec<_>>() {
            if self.file_bytes < MIN_FILE_BYTES || self.open(id, number)?.len()? < MIN_KEYS {
                self.delete_partition(id, number)?;
                continue;
            }
            let partition = self.partitions.create(DROPPED, 0, 0);
            let (old, new) = (id.name(number), DROPPED.name(partition.number));
            let [old, new] = [&old, &new].map(|name| TableDefinition::<Slice, Slice>::new(name));
            self.transaction.rename_table(old, new)?;
            self.partitions.get_mut(DROPPED).push(partition);
        }
        self.partitions.remove(id);
        Ok(())
    }

    /// Removes some keys of the dropped trees. Returns false if there are none.
    pub fn free_dropped(&mut self) -> Result<bool> {
        let (had_any, mut size_bytes) = (self.partitions.get(DROPPED).len() > 1, 0);
        while let Some(number) = self.partitions.get(DROPPED)[1..].last().map(|it| it.number) {
            let (mut tree, mut last_key) = (self.open(DROPPED, number)?, None);
            for entry in tree.iter()? {
                let (key, value) = entry?;
                size_bytes += key.value().len() + value.value().len();
                if size_bytes >= STEP_BYTES {
                    last_key = Some(key.value().to_vec());
                    break;
                }
            }
            if let Some(last_key) = last_key {
                tree.retain_in(..=&last_key[..], |_, _| false)?;
                break;
            }
            drop(tree);
            self.delete_partition(DROPPED, number)?;
            self.partitions.get_mut(DROPPED).pop();
        }
        Ok(had_any)
    }
}
