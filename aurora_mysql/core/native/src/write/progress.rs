//! What the operations of one statement share, and the result that the client gets.

use std::collections::HashSet;
use std::ops::Range;

use super::conversion_cache::ConversionCache;
use crate::base::ids::TableId;
use crate::context::Written;
use crate::locks::mode::Mode;

#[derive(Default)]
pub struct Progress {
    /// The rows that INSERT has processed, or the input rows of UPDATE. Warnings name this number.
    pub rows: u64,
    pub matched: u64,
    /// Without the `unchanged` rows, which count only for clients that ask for found rows.
    pub affected: u64,
    pub unchanged: u64,
    pub duplicates: u64,
    /// The rows that REPLACE has removed.
    pub deleted: u64,
    /// The first generated id that was stored, and the last id that a row brought along.
    pub first_id: u64,
    pub last_id: i128,
    pub ids: ReservedIds,
    /// The value of NOW(), in microseconds since 1970.
    pub start_time_us: Option<i64>,
    /// The tables that Python has opened, each with its intention lock if it has one.
    pub(super) opened: Vec<(TableId, Option<Mode>)>,
    /// The keys of the rows that a join has led to.
    pub(super) visited: HashSet<Vec<u8>>,
    /// The tables that are known to have no two rows with one key.
    pub(super) without_duplicates: Vec<TableId>,
    /// No committed row of the statement's table has a greater key. Known only while nobody else can add one.
    pub last_committed_key: Option<Vec<u8>>,
    pub(super) hidden_keys: Range<i128>,
    pub(super) conversions: ConversionCache,
    /// The session records no further notes, so a value whose only effect is a note doesn't need Python.
    pub(super) drops_notes: bool,
    /// The writes leave their foreign keys to later operations of another writer.
    pub postpones_keys: bool,
    pub reach: Reach,
    pub spill_error: Option<std::io::Error>,
}

/// How far a write may affect the keys that reference its table. Beyond that, their order could matter, and it declines.
#[derive(Clone, Copy, Default, PartialEq, PartialOrd)]
pub enum Reach {
    /// The referenced values must stay.
    UnchangedKeys,
    /// Referenced values may change or go, unless a child has them.
    UnusedKeys,
    #[default]
    Children,
}

/// The AUTO_INCREMENT values that a statement has reserved and not used: from `next` to before `end`.
#[derive(Default)]
pub struct ReservedIds {
    pub next: i128,
    pub end: i128,
    /// Set if the session doesn't take consecutive values from the counter. Python then reserves them.
    pub step: Option<i128>,
    /// The number of the statement's rows, until values are reserved for them.
    pub expected_rows: u64,
    pub(super) last_block: u64,
}

impl ReservedIds {
    /// Makes the id that was taken last the next one again.
    pub fn give_back(&mut self, id: i128) {
        if id + self.step.unwrap_or(1) == self.next {
            self.next = id;
        }
    }
}

impl Progress {
    pub fn new(start_time_us: Option<i64>) -> Self {
        Self { start_time_us, ..Self::default() }
    }

    /// Returns the progress for an operation, and leaves what another one needs if that operation is abandoned.
    pub fn take(&mut self) -> Self {
        let ids = ReservedIds { step: self.ids.step, ..ReservedIds::default() };
        std::mem::replace(self, Self { ids, postpones_keys: self.postpones_keys, ..Self::new(self.start_time_us) })
    }

    /// Returns the result of INSERT. `function_id` is the argument of a LAST_INSERT_ID(x) in the statement, or 0.
    pub fn describe_insert(
        &self,
        counts_found: bool,
        has_several_rows: bool,
        warnings: u64,
        function_id: u64,
    ) -> Written {
        let Self { rows, first_id, .. } = *self;
        let duplicates = self.duplicates - if counts_found { 0 } else { self.unchanged };
        // MySQL reports no explicit id if the statement wrote no row.
        let explicit_id = if self.affected > 0 { self.last_id as u64 } else { 0 };
        let info = || format!("Records: {rows}  Duplicates: {duplicates}  Warnings: {warnings}");
        Written {
            affected_rows: self.affected + if counts_found { self.unchanged } else { 0 },
            insert_id: [first_id, function_id].into_iter().find(|&id| id > 0).unwrap_or(explicit_id),
            last_insert_id: Some(first_id).filter(|&id| id > 0),
            info: if has_several_rows { info() } else { String::new() },
            results: None,
        }
    }
}

pub fn describe_update(matched: u64, changed: u64, counts_found: bool, warnings: u64) -> Written {
    Written {
        affected_rows: if counts_found { matched } else { changed },
        info: format!("Rows matched: {matched}  Changed: {changed}  Warnings: {warnings}"),
        ..Written::default()
    }
}
