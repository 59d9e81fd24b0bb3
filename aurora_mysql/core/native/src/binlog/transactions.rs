//! Splits a commit into its transactions, and turns each one into events that apply one row at a time.
//!
//! A transaction with a history is logged in the order of its writes. Of any other, only the net effect is known. Its
//! deletes come first and its inserts last, so that keys are freed before they are taken. An update that takes a unique
//! value from another update then becomes a delete and an insert.

use std::collections::HashSet;
use std::sync::Arc;

use super::events::{DELETE_ROWS, Event, IGNORABLE, INCIDENT, ROWS_QUERY, TABLE_MAP, UPDATE_ROWS, WRITE_ROWS};
use super::images::{Column, append_image};
use super::released_keys::ReleasedKeys;
use super::{Conversion, Failure};
use crate::values::rows::RowSet;
use crate::values::{Values, key, restore_row};

/// A rows event ends with the first row beyond this size.
const ROWS_EVENT_BYTES: usize = 32 << 10;

/// `RowsMode` in `binlog/source_rules.py` describes these.
#[derive(Clone, Copy, PartialEq)]
pub enum Mode {
    Unchecked,
    Checked,
    NetDeletions,
}

pub struct Table {
    pub columns: Vec<Column>,
    /// The bodies of the table map, of a rows event up to its bitmaps, and of the incident for an unfit value.
    pub table_map: Vec<u8>,
    pub rows_header: Vec<u8>,
    pub incident: Vec<u8>,
    /// For each `Mode`, the body of the event that names the table's rules.
    pub rules: [Vec<u8>; 3],
    /// These return a row's normalized values in each unique index.
    pub unique: Vec<Conversion>,
    /// The columns of unique multi-valued indexes.
    pub arrays: Vec<usize>,
}

impl Table {
    fn append<'r, const IMAGES: usize>(
        &self,
        kind: u8,
        mode: Mode,
        rows: impl Iterator<Item = [&'r [u8]; IMAGES]>,
        events: &mut Vec<Event>,
    ) -> Result<(), Failure> {
        let (Table { columns, table_map, rows_header, .. }, mut rows) = (self, rows.peekable());
        while rows.peek().is_some() {
            let mut body = Vec::with_capacity(512);
            body.extend(
                rows_header.iter().copied().chain(std::iter::repeat_n(0xff, IMAGES * columns.len().div_ceil(8))),
            );
            while let Some(images) = rows.next_if(|_| body.len() < ROWS_EVENT_BYTES) {
                images.into_iter().try_for_each(|row| append_image(columns, row, &mut body))?;
            }
            events.push((ROWS_QUERY, self.rules[mode as usize].clone(), IGNORABLE));
            events.extend([(TABLE_MAP, table_map.clone(), 0), (kind, body, 0)]);
        }
        Ok(())
    }

    fn convert_to_incident(&self, outcome: Result<(), Failure>) -> Result<Option<Event>, Failure> {
        match outcome {
            Err(Failure::Unfit) => Ok(Some((INCIDENT, self.incident.clone(), 0))),
            result => result.map(|()| None),
        }
    }
}

/// One step of a transaction's history.
pub struct Write {
    pub table: Arc<Table>,
    pub mode: Mode,
    pub before: Option<Vec<u8>>,
    pub after: Option<Vec<u8>>,
}

/// Appends the events of `writes` in their order. If MySQL can't store a value, this returns an incident instead.
pub fn encode_writes(writes: &[Write], events: &mut Vec<Event>) -> Result<Option<Event>, Failure> {
    let classify = |one: &Write| (Arc::as_ptr(&one.table), one.mode, one.before.is_some(), one.after.is_some());
    for similar in writes.chunk_by(|one, two| classify(one) == classify(two)) {
        let old = similar.iter().filter_map(|one| one.before.as_deref());
        let new = similar.iter().filter_map(|one| one.after.as_deref());
        let Write { table, mode, before, after } = &similar[0];
        let outcome = match (before, after) {
            (None, _) => table.append(WRITE_ROWS, *mode, new.map(|row| [row]), events),
            (_, None) => table.append(DELETE_ROWS, *mode, old.map(|row| [row]), events),
            _ => table.append(UPDATE_ROWS, *mode, old.zip(new).map(<[_; 2]>::from), events),
        };
        if let Some(incident) = table.convert_to_incident(outcome)? {
            return Ok(Some(incident));
        }
    }
    Ok(None)
}

/// One change of a redo record.
pub struct Change {
    pub upserts: Arc<RowSet>,
    pub old_values: Option<Arc<RowSet>>,
    pub deleted: Arc<RowSet>,
    /// See `WrittenRows`. It is empty if the commit is one transaction.
    pub transactions: Vec<u8>,
}

/// One transaction's rows in one table.
pub struct TableRows<'a> {
    table: &'a Table,
    deleted: Vec<&'a [u8]>,
    updated: Vec<(Vec<u8>, &'a [u8])>,
    inserted: Vec<&'a [u8]>,
}

pub fn count_transactions(change: &Change) -> usize {
    change.transactions.as_chunks().0.iter().map(|&number| usize::from(u16::from_le_bytes(number))).max().unwrap_or(0)
        + 1
}

/// Adds the rows of a table's changes to their transactions.
pub fn split<'a>(table: &'a Table, changes: &'a [Change], out: &mut [Vec<TableRows<'a>>]) -> Result<(), Failure> {
    for change in changes {
        let mut numbers = change.transactions.as_chunks().0.iter().map(|&number| u16::from_le_bytes(number).into());
        let deleted = change.deleted.entries().map(|row| (row, None, true));
        let old_values = |number: usize| change.old_values.as_ref().and_then(|all| all.get(number));
        let upserts = change.upserts.entries().enumerate().map(|(number, row)| (row, old_values(number), false));
        for (row, old_values, is_deleted) in deleted.chain(upserts) {
            let (tables, Some(row)) = (&mut out[numbers.next().unwrap_or(0_usize)], row) else { continue };
            if tables.last().is_none_or(|last| !std::ptr::eq(last.table, table)) {
                tables.push(TableRows { table, deleted: Vec::new(), updated: Vec::new(), inserted: Vec::new() });
            }
            let rows = tables.last_mut().expect("the table was added");
            let restore = |old_values| {
                restore_row(row, old_values).ok_or_else(|| Failure::Other("a before-image is malformed".into()))
            };
            match old_values.map(restore).transpose()? {
                None if is_deleted => rows.deleted.push(row),
                None => rows.inserted.push(row),
                Some(old) if old == row => {}
                Some(old) => rows.updated.push((old, row)),
            }
        }
    }
    Ok(())
}

impl TableRows<'_> {
    /// Appends the table's events. If MySQL can't store a value, this returns an incident instead.
    /// If these rows are only a part of their transaction, `released` covers all parts.
    pub fn encode(&self, events: &mut Vec<Event>, released: Option<&ReleasedKeys>) -> Result<Option<Event>, Failure> {
        self.table.convert_to_incident(self.append_events(events, released))
    }

    fn append_events(&self, events: &mut Vec<Event>, released: Option<&ReleasedKeys>) -> Result<(), Failure> {
        let must_split = self.find_conflicts(released)?;
        let updates = |is_split: bool| {
            let is_wanted = |number: usize| must_split.contains(&number) == is_split;
            let numbers: Vec<_> = (0..self.updated.len()).filter(|&number| is_wanted(number)).collect();
            numbers.into_iter().map(|number| [&*self.updated[number].0, self.updated[number].1])
        };
        let only_deletes = !self.has_upserts() && !released.is_some_and(|all| all.has_upserts);
        self.table.append(
            DELETE_ROWS,
            if only_deletes { Mode::Checked } else { Mode::NetDeletions },
            self.deleted.iter().map(|&row| [row]).chain(updates(true).map(|[old, _]| [old])),
            events,
        )?;
        self.table.append(UPDATE_ROWS, Mode::Checked, updates(false), events)?;
        self.table.append(
            WRITE_ROWS,
            Mode::Checked,
            updates(true).map(|[_, new]| [new]).chain(self.inserted.iter().map(|&row| [row])),
            events,
        )
    }

    /// Returns each update's old and new key in a unique index. A key is None if it has a NULL or doesn't change.
    fn list_changed_keys(&self, normalize: &Conversion) -> Result<Vec<[Option<Vec<u8>>; 2]>, Failure> {
        let compute_key = |row: &[u8]| {
            let (mut values, mut key) = (Vec::new(), Vec::new());
            normalize(row, &mut values)?;
            Values(&values).for_each(|value| key::append_number_as(&mut key, None, value));
            Ok::<_, Failure>((!Values(&values).any(|value| value.is_null())).then_some(key))
        };
        let keys = self.updated.iter().map(|(old, new)| {
            let (old, new) = (compute_key(old)?, compute_key(new)?);
            Ok(if old == new { [None, None] } else { [old, new] })
        });
        keys.collect()
    }

    fn has_upserts(&self) -> bool {
        !self.updated.is_empty() || !self.inserted.is_empty()
    }

    pub fn record_released_keys(&self, released: &mut ReleasedKeys) -> Result<(), Failure> {
        released.has_upserts |= self.has_upserts();
        for (index, normalize) in self.table.unique.iter().enumerate() {
            for key in self.list_changed_keys(normalize)?.iter().flat_map(|[old, _]| old) {
                released.insert((&self.table.table_map, index, key));
            }
        }
        Ok(())
    }

    /// Returns the numbers of the updates that may collide with a row that is updated later.
    fn find_conflicts(&self, released: Option<&ReleasedKeys>) -> Result<HashSet<usize>, Failure> {
        let mut conflicts = HashSet::new();
        if self.updated.is_empty() || (released.is_none() && self.updated.len() + self.inserted.len() < 2) {
            return Ok(conflicts);
        }
        for (index, normalize) in self.table.unique.iter().enumerate() {
            let keys = self.list_changed_keys(normalize)?;
            let own: HashSet<_> = keys.iter().flat_map(|[old, _]| old).collect();
            let is_released = |key: &Vec<u8>| {
                own.contains(key) || released.is_some_and(|all| all.may_contain((&self.table.table_map, index, key)))
            };
            conflicts.extend((0..keys.len()).filter(|&number| keys[number][1].as_ref().is_some_and(is_released)));
        }
        for (number, (old, new)) in self.updated.iter().enumerate() {
            if self.table.arrays.iter().any(|&at| Values(old).nth(at) != Values(new).nth(at)) {
                conflicts.insert(number);
            }
        }
        Ok(conflicts)
    }
}
