//! Reads ranges of an index as of an LSN.

use super::reader::{Entry, Read, Reader};
use super::{Store, Table};
use crate::base::error::Result;
use crate::base::ids::Lsn;
use crate::values::key;
use crate::values::rows::RowSet;

/// A scan declines if it would have to keep more.
pub const MAX_RESULT_BYTES: usize = 8 << 20;

#[derive(Clone)]
pub enum KeyRange {
    /// One whole primary key.
    Point(Vec<u8>),
    /// The entries from the first key up to, but excluding, the second.
    Between(Vec<u8>, Vec<u8>),
}

impl KeyRange {
    pub fn get_start(&self) -> &[u8] {
        let (Self::Point(start) | Self::Between(start, _)) = self;
        start
    }

    /// Removes the entries that start with `prefix`, and those that a scan reads before them.
    pub fn advance_past(&mut self, prefix: &[u8], backwards: bool) {
        match self {
            Self::Point(_) => *self = Self::Between(Vec::new(), Vec::new()),
            Self::Between(_, end) if backwards => prefix.clone_into(end),
            Self::Between(start, _) => *start = [prefix, &key::AFTER_PREFIX].concat(),
        }
    }
}

#[derive(Clone, Copy, Default)]
pub struct Scan<'a> {
    pub index: usize,
    pub ranges: &'a [KeyRange],
    pub lsn: Lsn,
    pub offset: usize,
    pub limit: usize,
    pub backwards: bool,
    /// Sort the result by primary key, after `limit` was applied in the order of the index.
    pub sort_by_key: bool,
}

/// What a scan needed, including for the deleted and outdated entries that it skipped.
pub struct ScanCost {
    pub entries: usize,
    /// The rows that were searched in the file by their primary keys.
    pub lookups: usize,
    /// The pages that were not in the store's cache.
    pub pages: usize,
}

impl Store {
    /// Returns the rows in the scan's ranges, or `None` if the snapshot is too old or the scan too expensive.
    pub fn scan(&self, table: &Table, scan: &Scan) -> Result<Option<RowSet>> {
        // For each row, `found` has where its primary key starts in `data`, and the row that follows the key.
        let (mut data, mut found) = (Vec::new(), Vec::new());
        let cost = self.visit(table, scan, |key, row| {
            let start = data.len();
            if scan.sort_by_key {
                data.extend_from_slice(key);
            }
            found.push((start, data.len()..data.len() + row.len()));
            data.extend_from_slice(row);
            found.len() < scan.limit && data.len() <= MAX_RESULT_BYTES
        })?;
        if cost.is_none() || data.len() > MAX_RESULT_BYTES {
            return Ok(None);
        }
        if scan.sort_by_key {
            found.sort_by_key(|(start, row)| &data[*start..row.start]);
        }
        Ok(Some(RowSet::new(data, found.into_iter().map(|(_, row)| row).collect())))
    }

    /// Passes primary keys and rows to `accept` until it returns false. Returns `None` if the scan declines.
    ///
    /// `accept` applies the limit.
    pub fn visit(
        &self,
        table: &Table,
        scan: &Scan,
        mut accept: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<Option<ScanCost>> {
        self.walk(table, scan, |reader, entry| reader.read_row(entry, |row| accept(entry.key, row)))
    }

    /// Like `visit`, but passes the entries of the index, and reads no row from the file.
    pub fn visit_entries(
        &self,
        table: &Table,
        scan: &Scan,
        mut accept: impl FnMut(&[u8]) -> bool,
    ) -> Result<Option<ScanCost>> {
        self.walk(table, scan, |_, entry| Ok(accept(entry.bytes)))
    }

    fn walk(
        &self,
        table: &Table,
        scan: &Scan,
        mut visit: impl FnMut(&Reader, &Entry) -> Read<bool>,
    ) -> Result<Option<ScanCost>> {
        let outcome = self.read(table, scan.index, scan.lsn, |reader| {
            let mut skipped = 0..scan.offset;
            for range in scan.ranges.iter().filter(|_| scan.limit > 0) {
                if !reader.walk(range, scan.backwards, |entry| Ok(skipped.next().is_some() || visit(reader, entry)?))? {
                    break;
                }
            }
            Ok(())
        });
        Ok(outcome?.map(|((), cost)| cost))
    }
}
