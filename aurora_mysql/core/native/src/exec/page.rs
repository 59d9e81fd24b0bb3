//! Reads one page of a search, and leaves out the rows and entries that its `Reading` doesn't need.
//!
//! An entry whose sort key may be cut says too little about its row. Such a row is always read and returned, and so
//! is every row if the index or the search has an ambiguous text.

use bumpalo::collections::Vec as ArenaVec;

use super::access::{IndexView, StoredRow};
use super::machine::State;
use super::plan::{ColumnSource, Index, Needed, Reading, Search};
use crate::store::reader::{Entry, Read, Stop};
use crate::store::scan::{KeyRange, MAX_RESULT_BYTES};
use crate::values::key::{self, AFTER_PREFIX, MAX_SORT_KEY_BYTES};
use crate::values::{Value, Values};

const MAX_PAGE_BYTES: usize = 64 << 10;
const MAX_PAGE_ENTRIES: usize = 4096;
/// A new search takes about as long as passing this many entries, so shorter runs are passed.
const ENTRIES_PER_SEARCH: usize = 12;
const COVERED_ROW_WORK: usize = 2;

/// Holds the state that one page of a search leaves to the next.
#[derive(Clone, Default)]
pub struct Progress {
    /// How many more entries are only counted.
    to_count: usize,
    is_ambiguous: bool,
    /// The common start of the current run's entries, which is empty outside a run, and a row of the run.
    run: Vec<u8>,
    run_row: Vec<u8>,
    /// The entries that were passed since the last search or the start of the run.
    passed: usize,
    /// For `Needed::Extremes`, the common start of the current group's entries, and whether its minimum is known.
    group: Vec<u8>,
    has_minimum: bool,
    /// Some run or group was long enough to search for its end.
    pub has_skipped: bool,
    /// The ranges have the entries of `Search::tie_parts` that are read forwards.
    pub is_in_ties: bool,
}

impl Progress {
    pub fn new(to_count: usize, is_ambiguous: bool) -> Self {
        Self { to_count, is_ambiguous, ..Self::default() }
    }
}

pub struct Page<'a> {
    pub rows: ArenaVec<'a, StoredRow<'a>>,
    pub counted: usize,
    /// The rows may be out of order. A page has either all or none of the entries with the same cut key.
    pub has_cut_keys: bool,
}

/// Where the next walk starts.
enum Resume {
    At(Vec<u8>),
    After(Vec<u8>),
    AfterRun,
    /// The group has this entry, which is unread.
    AtLastRunOfGroup(Vec<u8>),
}

struct PageReader<'a, 'r> {
    view: &'r IndexView<'r>,
    state: &'r State<'a>,
    reading: &'r Reading,
    backwards: bool,
    index: &'r Index,
    progress: Progress,
    page: Page<'a>,
    max_rows: usize,
    size_bytes: usize,
    entries: usize,
    /// The start of the last entry, if its key may be cut.
    cut_key: Vec<u8>,
    resume: Option<Resume>,
    /// Space for a row that is made from an entry.
    row: Vec<u8>,
}

impl<'a> Page<'a> {
    /// Reads about `max_rows` rows, from the last of `ranges` on, and removes what it has read from the ranges.
    ///
    /// The arguments change only at the end, because the read may be abandoned at an uncached page.
    pub fn read(
        view: &IndexView,
        state: &State<'a>,
        search: &Search,
        index: &Index,
        ranges: &mut Vec<KeyRange>,
        progress: &mut Progress,
        max_rows: usize,
    ) -> Read<Self> {
        let (mut reading, whole_rows) = (&search.reading, Reading::default());
        if progress.is_ambiguous || view.reader.is_ambiguous() {
            (reading, *progress) =
                (&whole_rows, Progress { is_in_ties: progress.is_in_ties, ..Progress::new(0, true) });
        }
        let page = Self { rows: ArenaVec::new_in(state.arena), counted: 0, has_cut_keys: false };
        let (size_bytes, entries, cut_key, resume, row) = Default::default();
        let mut reader = PageReader {
            view,
            state,
            reading,
            backwards: search.backwards && !progress.is_in_ties,
            index,
            progress: progress.clone(),
            page,
            max_rows,
            size_bytes,
            entries,
            cut_key,
            resume,
            row,
        };
        let (mut untouched, mut rest) = (&ranges[..], None);
        while !reader.is_full()
            && let Some(mut range) = rest.take().or_else(|| untouched.split_off_last().cloned())
        {
            rest = (!reader.read_range(&mut range)?).then_some(range);
        }
        ranges.truncate(untouched.len());
        ranges.extend(rest);
        *progress = reader.progress;
        Ok(reader.page)
    }
}

impl<'a> PageReader<'a, '_> {
    #[inline]
    fn is_full(&self) -> bool {
        self.page.rows.len() >= self.max_rows || self.size_bytes >= MAX_PAGE_BYTES || self.entries >= MAX_PAGE_ENTRIES
    }

    /// Walks a range until the page is full or a new search is faster. Returns true at the end of the range.
    fn read_range(&mut self, range: &mut KeyRange) -> Read<bool> {
        let backwards = self.backwards;
        self.entries += ENTRIES_PER_SEARCH;
        self.cut_key.clear();
        self.view.walk(range, backwards, |entry| self.visit(entry).map(|()| self.resume.is_none()))?;
        let (Some(resume), KeyRange::Between(start, end)) = (self.resume.take(), &mut *range) else { return Ok(true) };
        self.progress.has_skipped |= matches!(resume, Resume::AfterRun | Resume::AtLastRunOfGroup(_));
        match resume {
            Resume::At(entry) if backwards => *end = [&entry, &[0][..]].concat(),
            Resume::At(entry) => *start = entry,
            Resume::After(entry) => range.advance_past(&entry, backwards),
            Resume::AfterRun => range.advance_past(&self.progress.run, backwards),
            Resume::AtLastRunOfGroup(entry) => {
                let after_group = [&self.progress.group, &AFTER_PREFIX[..]].concat().min(end.clone());
                self.view.walk(&KeyRange::Between(entry.clone(), after_group), true, |last| {
                    self.find_run(last)?.max(&entry).clone_into(start);
                    Ok(false)
                })?;
            }
        }
        Ok(false)
    }

    fn find_run<'e>(&self, entry: &Entry<'e>) -> Read<&'e [u8]> {
        key::take_prefix(entry.bytes, self.reading.run_parts).ok_or(Stop::Declined)
    }

    #[inline]
    fn visit(&mut self, entry: &Entry) -> Read<()> {
        self.entries += 1;
        if !self.cut_key.is_empty() && !entry.bytes.starts_with(&self.cut_key) {
            self.cut_key.clear();
            if self.is_full() {
                self.resume = Some(Resume::At(entry.bytes.to_vec()));
                return Ok(());
            }
        }
        if entry.bytes.len() >= MAX_SORT_KEY_BYTES
            && let Some(cut_key) = self.find_cut_key(entry)
        {
            cut_key.clone_into(&mut self.cut_key);
            (self.page.has_cut_keys, self.progress.to_count) = (true, 0);
            return if self.size_bytes > MAX_RESULT_BYTES { Err(Stop::Declined) } else { self.add_stored(entry) };
        }
        if self.progress.to_count > 0 {
            self.progress.to_count -= 1;
            self.page.counted += 1;
        } else if self.reading.run_parts == 0 {
            self.add(entry)?;
        } else {
            self.visit_in_run(entry)?;
        }
        if self.is_full() && self.resume.is_none() {
            self.resume = Some(Resume::After(entry.bytes.to_vec()));
        }
        Ok(())
    }

    /// Returns the start of an entry up to the end of its first sort key that may be cut.
    fn find_cut_key<'e>(&self, entry: &Entry<'e>) -> Option<&'e [u8]> {
        let mut end = 0;
        for part in &self.index.parts {
            let length = key::take_prefix(&entry.bytes[end..], 1)?.len();
            end += length;
            if part.is_sorted && length >= MAX_SORT_KEY_BYTES {
                return Some(&entry.bytes[..end]);
            }
        }
        None
    }

    fn visit_in_run(&mut self, entry: &Entry) -> Read<()> {
        let reading = self.reading;
        if !self.progress.run.is_empty() && entry.bytes.starts_with(&self.progress.run) {
            if reading.needed == Needed::All {
                return self.add(entry);
            }
            self.progress.passed += 1;
            self.resume = (self.progress.passed >= ENTRIES_PER_SEARCH).then_some(Resume::AfterRun);
            return Ok(());
        }
        let (run, progress) = (self.find_run(entry)?, &mut self.progress);
        if reading.needed == Needed::Extremes {
            let group = key::take_prefix(run, reading.run_parts - 1).ok_or(Stop::Declined)?;
            if std::mem::take(&mut progress.has_minimum) && group == progress.group {
                self.resume = Some(Resume::AtLastRunOfGroup(entry.bytes.to_vec()));
                return Ok(());
            }
            group.clone_into(&mut progress.group);
            progress.has_minimum = run[group.len()] >= key::AFTER_NULL;
        }
        run.clone_into(&mut progress.run);
        progress.run_row.clear();
        progress.passed = 0;
        self.add(entry)
    }

    fn add(&mut self, entry: &Entry) -> Read<()> {
        let Some(columns) = &self.reading.columns else { return self.add_stored(entry) };
        if self.compose_row(columns, entry).is_some() {
            self.view.add_work(COVERED_ROW_WORK + columns.len());
            self.push(StoredRow { key: &[], data: self.state.arena.alloc_slice_copy(&self.row) });
            return Ok(());
        }
        self.add_stored(entry)?;
        if let (Some(row), false) = (self.page.rows.last(), self.progress.run.is_empty()) {
            row.data.clone_into(&mut self.progress.run_row);
        }
        Ok(())
    }

    fn add_stored(&mut self, entry: &Entry) -> Read<()> {
        self.view.copy_row(entry, self.state.arena).map(|row| self.push(row))
    }

    /// Makes a row with the needed columns. Returns `None` if one of them takes the stored row.
    fn compose_row(&mut self, columns: &[ColumnSource], entry: &Entry) -> Option<()> {
        self.row.clear();
        for (position, source) in columns.iter().enumerate() {
            match *source {
                ColumnSource::Unused => Value::Null.write(&mut self.row),
                ColumnSource::Key { part, scale } => {
                    let rest = &entry.bytes[key::take_prefix(entry.bytes, part)?.len()..];
                    key::decode(rest, self.index.parts[part].kind, scale, &mut self.row)?;
                }
                ColumnSource::Searched(at) => match self.state.registers[at] {
                    value @ (Value::Text(_) | Value::Null) => value.write(&mut self.row),
                    _ => return None,
                },
                ColumnSource::Run => Values(&self.progress.run_row).nth(position)?.write(&mut self.row),
            }
        }
        Some(())
    }

    fn push(&mut self, row: StoredRow<'a>) {
        self.size_bytes += row.data.len();
        self.page.rows.push(row);
    }
}
