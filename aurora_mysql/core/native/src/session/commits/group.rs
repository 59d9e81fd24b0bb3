//! Collects the changes of several transactions for one redo record.
//!
//! The transactions hold exclusive locks on their rows, so no two of them change the same row.

use std::collections::BTreeMap;

use crate::base::ids::TableId;
use crate::redo::WrittenRows;
use crate::redo::change::{Change, Part};
use crate::redo::history::write_step;
use crate::redo::payload::encode_body;
use crate::transaction::counters::Counters;
use crate::transaction::history::Step;
use crate::transaction::write_set::WriteSet;
use crate::values::rows::RowSetBuilder;
use crate::values::{Value, Values};
use crate::wire::msgpack::{Parsed, Token};

// A group stops growing at these sizes, so that it is encoded and installed in a few milliseconds.
const MAX_ROWS: usize = 1000;
const MAX_BYTES: usize = 1 << 20;

// The keys and the format of the binary log's state rows, as in `replication/source/layout.py`.
const HISTORY_ROW: u8 = 0;
const ANNOTATION_ROW: u8 = 3;
const STATE_FORMAT: u8 = 1;

/// What commits carry while the binary log is on.
pub struct Binlog {
    /// The state table, whose counter is the next untagged GTID.
    pub table: TableId,
    pub next_gtid: u64,
    pub empty_annotation: Vec<u8>,
}

impl Binlog {
    /// Numbers `count` transactions, and returns the counter that their commit must carry.
    pub fn assign_gtids(&mut self, count: u64) -> Option<(TableId, u64)> {
        self.next_gtid += count;
        (count > 0).then_some((self.table, self.next_gtid))
    }

    /// Returns the same change as `CommitCapture.build_history_change` in Python.
    fn build_history_change(&self, history: &[(u16, Step)]) -> Parsed<Change<'static>> {
        let mut steps = Vec::new();
        history.iter().try_for_each(|(number, step)| write_step(step, *number, &mut steps))?;
        let mut packed = Vec::new();
        for token in [Token::Array(2), Token::Int(STATE_FORMAT.into()), Token::Array(1), Token::Bytes(&steps)] {
            token.write(&mut packed)?;
        }
        let mut rows = RowSetBuilder::default();
        let mut old_values = RowSetBuilder::default();
        for (key, data) in [(ANNOTATION_ROW, &self.empty_annotation), (HISTORY_ROW, &packed)] {
            Value::Int(key.into()).write(&mut rows.data);
            Value::Bytes(data).write(&mut rows.data);
            rows.end_row();
            old_values.end_row();
        }
        Ok(Change {
            table: self.table.0,
            upserts: to_part(rows),
            deletes: to_part(RowSetBuilder::default()),
            before: Some((Some(to_part(old_values)), to_part(RowSetBuilder::default()))),
            transactions: None,
        })
    }
}

#[derive(Default)]
struct TableRows {
    written: WrittenRows,
    deleted_keys: RowSetBuilder,
}

#[derive(Default)]
pub struct Group {
    tables: BTreeMap<TableId, TableRows>,
    /// The number of transactions that have an effect.
    transactions: u16,
    /// The steps of the transactions that need their history, each with the number of its transaction.
    history: Vec<(u16, Step)>,
    rows: usize,
    size_bytes: usize,
}

impl Group {
    /// Returns false if rows were deleted without the row writer, so that only Python knows their key columns.
    pub fn can_encode(writes: &WriteSet) -> bool {
        writes.list_tables().all(|(_, rows)| !rows.key_positions.is_empty() || rows.list(0).all(|it| !it.is_deleted))
    }

    pub fn is_full(&self) -> bool {
        self.rows >= MAX_ROWS || self.size_bytes >= MAX_BYTES
    }

    pub fn add(&mut self, writes: &WriteSet) {
        let mut has_effect = false;
        for (table, changed) in writes.list_tables().filter(|(_, changed)| changed.count_rows() > 0) {
            let TableRows { written, deleted_keys } = self.tables.entry(table).or_default();
            for change in changed.list(0) {
                has_effect |= written.add(change, self.transactions);
                if let (Some(row), true) = (&change.before, change.is_deleted) {
                    let key = changed.key_positions.iter().filter_map(|&position| Values(row).nth(position));
                    key.for_each(|value| value.write(&mut deleted_keys.data));
                    deleted_keys.end_row();
                }
            }
        }
        if has_effect && writes.history.is_needed() {
            self.history.extend(writes.history.list_in_memory().iter().map(|step| (self.transactions, step.clone())));
        }
        self.transactions += u16::from(has_effect);
        self.rows += writes.count_rows();
        self.size_bytes += writes.measure_bytes();
    }

    pub fn count_rows_by_table(&self) -> impl Iterator<Item = (TableId, usize)> {
        self.tables.iter().map(|(&table, rows)| (table, rows.written.len()))
    }

    /// Returns the body of the record. It shows the boundaries between transactions only if the binary log needs them.
    pub fn encode(self, time_us: i64, counters: &Counters, binlog: Option<&mut Binlog>) -> Parsed<Vec<u8>> {
        let mut counters = counters.list_unlogged(self.tables.keys().copied());
        let is_split = binlog.is_some() && self.transactions > 1;
        let numbers: Vec<_> =
            self.tables.values().map(|rows| is_split.then(|| rows.written.transactions.concat())).collect();
        let mut changes = Vec::new();
        for ((table, TableRows { written, deleted_keys }), numbers) in self.tables.into_iter().zip(&numbers) {
            changes.push(Change {
                table: table.0,
                upserts: to_part(written.upserts),
                deletes: to_part(deleted_keys),
                before: Some((written.has_updates.then(|| to_part(written.old_values)), to_part(written.deleted))),
                transactions: numbers.as_deref(),
            });
        }
        if let Some(binlog) = binlog {
            if !self.history.is_empty() {
                changes.push(binlog.build_history_change(&self.history)?);
            }
            counters.extend(binlog.assign_gtids(self.transactions.into()));
        }
        encode_body(time_us, &changes, &counters)
    }
}

fn to_part(rows: RowSetBuilder) -> Part<'static> {
    Part::Rows(rows.finish().into())
}
