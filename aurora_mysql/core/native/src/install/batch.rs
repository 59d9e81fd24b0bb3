//! Consecutive installed records, which Python collects together.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::record::{Body, RowChange};
use crate::base::ids::{Lsn, TableId};
use crate::values::rows::{RowSet, RowSetBuilder};

pub struct Installed {
    pub lsn: Lsn,
    pub epoch: u64,
    pub body: Body,
}

#[derive(Default)]
pub struct TableTotals {
    pub last_lsn: Lsn,
    pub upserts: usize,
    pub inserted: usize,
    pub deletes: usize,
}

#[derive(Default)]
pub struct Batch {
    pub records: Vec<Installed>,
    pub tables: BTreeMap<TableId, TableTotals>,
    /// The highest value of each counter.
    pub counters: BTreeMap<u64, u64>,
    pub rows: usize,
    pub size_bytes: usize,
}

impl Batch {
    pub(super) fn push(&mut self, record: Installed) {
        for change in &record.body.changes {
            let totals = self.tables.entry(change.table).or_default();
            totals.last_lsn = record.lsn;
            totals.upserts += change.upserts.len();
            totals.inserted += change.count_inserted();
            totals.deletes += change.deletes.len();
        }
        for &(id, value) in &record.body.counters {
            let highest = self.counters.entry(id).or_default();
            *highest = value.max(*highest);
        }
        self.rows += record.body.rows;
        self.size_bytes += record.body.size_bytes;
        self.records.push(record);
    }

    /// Returns few changes with the effect of all records. A key may recur in them, and its last upsert counts.
    pub fn join_changes(&self) -> Vec<RowChange> {
        let mut changes: Vec<_> = self.records.iter().flat_map(|record| &record.body.changes).collect();
        changes.sort_by_key(|change| change.table);
        let mut has_upserts = false;
        let runs = changes.chunk_by(|one, next| {
            has_upserts |= one.upserts.len() > 0;
            // A change deletes before it writes, so a deletion can't join earlier upserts.
            let is_in_order = !has_upserts || next.deletes.len() == 0;
            let joins = is_in_order && one.table == next.table && one.before.is_some() == next.before.is_some();
            has_upserts &= joins;
            joins
        });
        runs.map(join).collect()
    }
}

fn join(run: &[&RowChange]) -> RowChange {
    if let [only] = run {
        return (*only).clone();
    }
    let before = run[0].before.is_some().then(|| {
        let old_values = run.iter().flat_map(|it| (0..it.upserts.len()).map(|row| it.get_old_values()?.get(row)));
        let has_updates = run.iter().any(|it| it.get_old_values().is_some());
        let deleted = run.iter().flat_map(|it| &it.before).flat_map(|(_, deleted)| deleted.entries());
        (has_updates.then(|| build_rows(old_values)), build_rows(deleted))
    });
    RowChange {
        table: run[0].table,
        upserts: build_rows(run.iter().flat_map(|it| it.upserts.entries())),
        deletes: build_rows(run.iter().flat_map(|it| it.deletes.entries())),
        before,
        transactions: None,
    }
}

fn build_rows<'a>(rows: impl Iterator<Item = Option<&'a [u8]>>) -> Arc<RowSet> {
    let mut builder = RowSetBuilder::default();
    rows.for_each(|row| builder.push(row));
    builder.finish().into()
}
