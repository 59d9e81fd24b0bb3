//! Remembers which rows have recently left their primary keys.
//!
//! After a lock wait, a PostgreSQL statement follows the row that it has seen to a new key, and ignores another row
//! that has taken the old key. A commit's net change shows neither.

use std::collections::VecDeque;

use crate::base::ids::{Lsn, TableId};

pub const MAX_CHANGES: usize = 20_000;

/// The keys are those of the row store. A row that has no `successor` was deleted, and its key was used again.
pub struct KeyChange {
    pub table: TableId,
    pub key: Vec<u8>,
    /// The new key, and its encoded values.
    pub successor: Option<(Vec<u8>, Vec<u8>)>,
}

pub enum Fate<'a> {
    /// A row with the same key, if there is one, is the same row.
    Unmoved,
    /// The encoded values of the new key.
    Moved(&'a [u8]),
    Deleted,
    /// Too many changes have followed.
    Unknown,
}

#[derive(Default)]
pub struct KeyChanges {
    changes: VecDeque<(Lsn, KeyChange)>,
    forgotten_lsn: Lsn,
}

impl KeyChanges {
    pub fn add(&mut self, lsn: Lsn, changes: impl IntoIterator<Item = KeyChange>) {
        for change in changes {
            if self.changes.len() == MAX_CHANGES {
                self.forgotten_lsn = self.changes.pop_front().map_or(lsn, |it| it.0).max(self.forgotten_lsn);
            }
            self.changes.push_back((lsn, change));
        }
    }

    /// Returns what has become of the row that had `key` at `seen_lsn`.
    pub fn follow<'a>(&'a self, table: TableId, first_key: &'a [u8], seen_lsn: Lsn) -> Fate<'a> {
        if seen_lsn < self.forgotten_lsn {
            return Fate::Unknown;
        }
        let (mut key, mut fate) = (first_key, Fate::Unmoved);
        for (_, change) in self.changes.iter().filter(|(lsn, change)| *lsn > seen_lsn && change.table == table) {
            match &change.successor {
                _ if change.key != key => {}
                Some((new_key, values)) => (key, fate) = (new_key, Fate::Moved(values)),
                None => return Fate::Deleted,
            }
        }
        if key == first_key { Fate::Unmoved } else { fate }
    }
}
