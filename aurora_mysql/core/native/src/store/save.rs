//! Saves the store's state for the next process, and opens that state again.
//!
//! A save runs between two flushes, when the indexes match the rows. It also stores each memtable's newest versions, so it
//! needs no flush, and an old snapshot can't hold it back. A saved table has every commit up to the LSN that Python has
//! noted for it, and may have rows of commits up to the store's position. Applying those commits again is harmless.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, Once, Weak};

use redb::{Durability, ReadableTable, WriteTransaction};
use serde::{Deserialize, Serialize};

use super::definition::{Definition, History};
use super::file::EncryptedFile;
use super::partitions::{DROPPED, TreeId};
use super::record::Schema;
use super::writer::append;
use super::{Store, Table};
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::context::panics;

/// The first tree has a `Summary` under the empty key, and Python's note on each table under the table's number. The
/// second has the memtables' records, under that number and their primary keys.
const CATALOG: &str = "catalog";
const RECENT: &str = "recent";

/// Identifies a commit, and with it the history up to there.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Position {
    pub lsn: u64,
    pub commit_time_us: u64,
}

#[derive(Serialize, Deserialize)]
struct Summary {
    volume: String,
    position: Position,
    tables: Vec<(u64, History)>,
    #[serde(default)]
    merges: Vec<(String, u64)>,
}

/// A table of the saved state. It is deleted unless it is opened before `finish_opening`.
pub struct SavedTable {
    id: u64,
    history: History,
    pub note: Vec<u8>,
}

impl Store {
    /// Makes `tables` durable, each with a note. Returns false, having done nothing, if one has got a new definition.
    pub fn save(&self, volume: &str, tables: &[(Arc<Table>, Vec<u8>)], spares_disk: bool) -> Result<bool> {
        let _writing = self.write_lock.lock();
        let tables: Vec<_> = tables.iter().filter(|(table, _)| !table.data.is_dropped.load(SeqCst)).collect();
        let recent: Vec<_> = tables.iter().map(|(table, _)| table.list_recent(Lsn(u64::MAX), Lsn(u64::MAX))).collect();
        // These two follow the records, so that they cover all of them.
        let position = *self.position.lock().unwrap();
        if !tables.iter().all(|(table, _)| table.is_current()) {
            return Ok(false);
        }
        let histories = tables.iter().map(|(table, _)| (table.data.id, table.describe())).collect();
        let merges = self.get_snapshot().partitions.list_merges();
        let summary = Summary { volume: volume.into(), position, tables: histories, merges };
        let mut catalog = vec![(Vec::new(), serde_json::to_vec(&summary).expect("a summary has only JSON's types"))];
        catalog.extend(tables.iter().map(|(table, note)| (table.data.id.to_be_bytes().to_vec(), note.clone())));
        let mut records = Vec::new();
        for ((table, _), writes) in tables.iter().zip(recent) {
            let prefix = table.data.id.to_be_bytes();
            records.extend(writes.into_iter().map(|(key, version)| ([&prefix, &*key].concat(), version.record)));
        }
        let mut writer = self.begin_write()?;
        writer.transaction.set_durability(Durability::Immediate)?;
        writer.transaction.set_quick_repair(true);
        replace_tree(&writer.transaction, CATALOG, catalog)?;
        replace_tree(&writer.transaction, RECENT, records)?;
        self.file.save(spares_disk, || self.publish(writer))?;
        Ok(true)
    }

    /// Returns the volume and the tables of the saved state, and continues at its position and with its merges.
    pub fn read_saved(&self) -> Result<(String, Vec<SavedTable>)> {
        let snapshot = self.get_snapshot();
        let catalog = snapshot.open(CATALOG)?.ok_or_else(|| Error::Storage("it has no saved state".into()))?;
        let read = |key: &[u8]| -> Result<_> {
            Ok(catalog.get(key)?.ok_or_else(|| Error::Storage("its catalog is incomplete".into()))?.value().to_vec())
        };
        let summary: Summary =
            serde_json::from_slice(&read(&[])?).map_err(|error| Error::Storage(error.to_string()))?;
        *self.position.lock().unwrap() = summary.position;
        self.resume_merges(&summary.merges)?;
        let tables = summary.tables.into_iter().map(|(id, history)| {
            self.next_table_id.fetch_max(id + 1, SeqCst);
            Ok(SavedTable { id, history, note: read(&id.to_be_bytes())? })
        });
        Ok((summary.volume, tables.collect::<Result<_>>()?))
    }

    fn resume_merges(&self, merges: &[(String, u64)]) -> Result<()> {
        let _writing = self.write_lock.lock();
        let mut partitions = self.get_snapshot().partitions.clone();
        for (name, target) in merges {
            let (id, source) = TreeId::parse(name).ok_or_else(|| Error::Storage("its catalog is damaged".into()))?;
            partitions.resume_merge(id, source, *target);
        }
        self.replace_snapshot(partitions)
    }

    /// Opens a saved table. `finish_load` must say which snapshots may read it.
    pub fn open_table(&self, saved: &SavedTable, schema: Schema) -> Result<Arc<Table>> {
        let table = self.register(Table::new(saved.id, Definition::new(schema, saved.history.clone())?, false));
        let snapshot = self.get_snapshot();
        let (start, end, mut writes) = (saved.id.to_be_bytes(), (saved.id + 1).to_be_bytes(), Vec::new());
        if let Some(recent) = snapshot.open(RECENT)? {
            for entry in recent.range(&start[..]..&end[..])? {
                let (key, record) = entry?;
                writes.push((key.value()[start.len()..].into(), record.value().into()));
            }
        }
        self.apply(&table, writes, Lsn(0), Lsn(0));
        Ok(table)
    }

    /// Deletes the trees that no open table has, such as those of a load that was interrupted.
    pub fn finish_opening(&self) -> Result<()> {
        let _writing = self.write_lock.lock();
        let (mut writer, trees) = (self.begin_write()?, self.get_snapshot().list_trees()?);
        for (tree @ TreeId(id, index), _) in trees.into_iter().filter(|it| it.0 != DROPPED) {
            let table = self.tables.lock().unwrap().get(&id).cloned();
            if table.is_none_or(|table| table.definition.list_index_ids().all(|kept| kept != index)) {
                writer.delete(tree)?;
            }
        }
        self.publish(writer)
    }

    /// Discards the saved state if a panic aborts the process. The state may be the cause, and would then end every later process.
    pub fn discard_on_panic(&self) {
        static FILES: Mutex<Vec<Weak<EncryptedFile>>> = Mutex::new(Vec::new());
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            panics::run_before_abort(|| {
                for file in FILES.try_lock().iter().flat_map(|files| files.iter()).filter_map(Weak::upgrade) {
                    if let Err(error) = file.erase_headers() {
                        panics::report(format_args!("the row store's file can't be discarded: {error}"));
                    }
                }
            });
        });
        let mut files = FILES.lock().unwrap();
        files.retain(|file| file.strong_count() > 0);
        files.push(Arc::downgrade(&self.file));
    }
}

fn replace_tree(transaction: &WriteTransaction, name: &str, mut all: Vec<(Vec<u8>, impl AsRef<[u8]>)>) -> Result<()> {
    let definition = redb::TableDefinition::new(name);
    transaction.delete_table(definition)?;
    all.sort_by(|a, b| a.0.cmp(&b.0));
    append(&mut transaction.open_table(definition)?, all.iter().map(|(key, value)| (&key[..], value.as_ref())))
}
