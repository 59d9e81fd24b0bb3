//! Reads a tree: finds each key's version in the newest run that has one.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use serde::{Deserialize, Serialize};

use super::NEWEST;
use super::block::{Block, compare};
use super::cursor::{Cursor, find_file, is_past};
use super::file::{Access, File, FilterKind};
use super::manifest_page::visit_files;
use super::page_waits::{Waits, run_with};
use super::sealed_blocks::run_in_parallel;
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::values::key;

/// The range of all keys.
pub const EVERYTHING: Range<&[u8]> = &[]..&key::AFTER_PREFIX;

/// The approximate CPU time that a read spends on a run besides the oldest, in the bytes that a merge handles in that time.
const FILTER_COST_BYTES: u64 = 50;
const SEEK_COST_BYTES: u64 = 250;
const STEP_COST_BYTES: u64 = 5;
const FETCH_THREADS: usize = if cfg!(test) { 2 } else { 32 };

/// How a run changes the older runs of its tree.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Effect {
    /// The keys that it adds, less those that it deletes. Only the tree of a primary key counts them.
    pub added_keys: i64,
    /// The size of the entries that it replaces, and of its tombstones.
    pub replaced_bytes: u64,
}

pub struct Run {
    /// Identifies the run in this process, also after a merge has replaced some of its files.
    pub number: u64,
    pub files: Vec<Arc<File>>,
    pub effect: Effect,
    /// What reads have spent on this run that they would not have after its merge into the older ones.
    pub read_cost_bytes: AtomicU64,
}

impl Run {
    pub fn new(files: Vec<Arc<File>>, effect: Effect) -> Arc<Self> {
        static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);
        Arc::new(Self { number: NEXT_NUMBER.fetch_add(1, Relaxed), files, effect, read_cost_bytes: 0.into() })
    }

    /// Returns the same run with a corrected number of keys.
    pub fn add_keys(&self, count: i64) -> Arc<Self> {
        let effect = Effect { added_keys: self.effect.added_keys + count, ..self.effect };
        Arc::new(Self { number: self.number, files: self.files.clone(), effect, read_cost_bytes: 0.into() })
    }

    /// Replaces consecutive files, if the run has them, by others with the same entries.
    pub fn replace_files(run: &mut Arc<Self>, old: &[Arc<File>], new: &[Arc<File>]) {
        let start = find_file(&run.files, &old[0].descriptor.first_key);
        let (before, rest) = run.files.split_at(start);
        if rest.iter().take(old.len()).map(Arc::as_ptr).eq(old.iter().map(Arc::as_ptr)) {
            let (files, read_cost_bytes) =
                ([before, new, &rest[old.len()..]].concat(), run.read_cost_bytes.load(Relaxed));
            *run = Arc::new(Self { files, read_cost_bytes: read_cost_bytes.into(), ..**run });
        }
    }

    pub fn find_last_lsn(&self) -> Lsn {
        Lsn(self.files.iter().map(|file| file.descriptor.last_lsn).max().unwrap_or(0))
    }

    /// Returns false if no key has this first column, whose hash is `hash`.
    #[inline]
    fn may_have_column(&self, column: &[u8], hash: u64) -> Result<bool> {
        let file = self.files.get(find_file(&self.files, column));
        file.map_or(Ok(false), |file| file.resolve(column)?.may_have(column, hash))
    }

    /// Concurrent reads may lose an update, which is cheaper than an atomic addition.
    #[inline]
    fn add_read_cost(&self, cost_bytes: u64) {
        self.read_cost_bytes.store(self.read_cost_bytes.load(Relaxed).saturating_add(cost_bytes), Relaxed);
    }
}

/// A value in a cached block.
pub struct Found(Block, usize);

impl Found {
    #[inline]
    pub fn get_value(&self) -> &[u8] {
        self.0.get_value(self.1).unwrap_or_default()
    }
}

/// The result of a visitor: whether it wants more keys.
pub type Visit<E> = std::result::Result<bool, E>;

#[derive(Clone)]
pub struct Walk<'a> {
    pub range: Range<&'a [u8]>,
    pub backwards: bool,
    pub lsn: Lsn,
    pub access: Access,
}

#[derive(Clone)]
pub struct Tree {
    /// The newest comes first.
    pub runs: Vec<Arc<Run>>,
    pub filter_kind: FilterKind,
}

impl Tree {
    pub const fn new(filter_kind: FilterKind) -> Self {
        Self { runs: Vec::new(), filter_kind }
    }

    pub fn count_keys(&self) -> usize {
        self.runs.iter().map(|run| run.effect.added_keys).sum::<i64>().max(0) as usize
    }

    /// Returns true if all files are on this instance's disk.
    pub fn is_local(&self) -> bool {
        self.runs.iter().flat_map(|run| &run.files).all(|file| file.is_local())
    }

    pub fn expand_page(&mut self, page: &Arc<File>, members: &[Arc<File>]) {
        self.runs.iter_mut().for_each(|run| Run::replace_files(run, std::slice::from_ref(page), members));
    }

    /// Returns the value that a read at `lsn` sees.
    #[inline]
    pub fn get(&self, key: &[u8], lsn: Lsn) -> Result<Option<Found>> {
        let hash = self.filter_kind.hash(key);
        for (at, run) in self.runs.iter().enumerate() {
            let Some(file) = run.files.get(find_file(&run.files, key)) else { continue };
            if compare(key, &file.descriptor.first_key).is_lt() {
                continue;
            }
            if let Some((block, at)) = file.resolve(key)?.find(key, lsn, hash, at + 1 == self.runs.len())? {
                return Ok(block.get_value(at).is_some().then_some(Found(block, at)));
            }
            if at + 1 < self.runs.len() {
                run.add_read_cost(FILTER_COST_BYTES);
            }
        }
        Ok(None)
    }

    /// Passes the keys of a range and their values to `visit` until it returns false. Returns whether it accepted all.
    ///
    /// It also passes the deleted keys that no merge has removed yet, so that the caller can bound its work.
    pub fn walk<E: From<Error>>(
        &self,
        walk: &Walk,
        mut visit: impl FnMut(&[u8], Option<&[u8]>) -> Visit<E>,
    ) -> Visit<E> {
        let Walk { range, backwards, lsn, access } = walk;
        if let [only] = &self.runs[..] {
            let Some(mut cursor) = Cursor::seek_visible(&only.files, range, *backwards, *lsn, *access)? else {
                return Ok(true);
            };
            while !is_past(range, *backwards, cursor.get_key()) {
                if !visit(cursor.get_key(), cursor.get_value())? {
                    return Ok(false);
                }
                if !cursor.advance(range, *backwards, *lsn)? {
                    break;
                }
            }
            return Ok(true);
        }
        let mut heads = self.open_cursors(walk)?;
        while let Some(&first) = heads.order.last() {
            let cursor = &heads.cursors[first].1;
            if is_past(range, *backwards, cursor.get_key()) {
                break;
            }
            if !visit(cursor.get_key(), cursor.get_value())? {
                return Ok(false);
            }
            heads.order.pop();
            if heads.advance(first)? {
                heads.insert(first)?;
            }
        }
        Ok(true)
    }

    /// Looks keys up with several requests at a time, unless all files are on the local disk.
    pub fn fetch_in_parallel<T: Sync>(&self, items: &[T], get_key: fn(&T) -> &[u8]) -> Result<()> {
        if self.is_local() {
            return Ok(());
        }
        let look_up = |part: &[T]| part.iter().try_for_each(|item| self.get(get_key(item), NEWEST).map(drop));
        let parts = items.chunks(items.len().div_ceil(FETCH_THREADS).max(1));
        run_in_parallel(parts.map(|part| move || run_with(Waits::ForOneFetch, || look_up(part)).0))
            .into_iter()
            .collect()
    }

    /// Returns a key from `start` on, up to which no run has much more than `size_bytes`, unless none has that much left.
    pub fn find_key_after(&self, start: &[u8], size_bytes: u64) -> Result<Option<Vec<u8>>> {
        let mut ends = Vec::new();
        for run in &self.runs {
            let mut left_bytes = size_bytes;
            visit_files(&run.files, start, |file| {
                let end = file.find_key_after(start, &mut left_bytes)?;
                Ok(end.map(|end| ends.push(end)).is_none())
            })?;
        }
        Ok(ends.into_iter().min())
    }

    /// Reads the filters for a range of keys into the cache, which a walk doesn't.
    pub fn prefetch_filters(&self, range: &Range<&[u8]>) -> Result<()> {
        self.runs.iter().try_for_each(|run| {
            visit_files(&run.files, range.start, |file| {
                let is_inside = &file.descriptor.first_key[..] < range.end;
                if is_inside { file.prefetch_filters(range).map(|()| true) } else { Ok(false) }
            })
        })
    }

    fn open_cursors<'a>(&'a self, walk: &'a Walk) -> Result<Heads<'a>> {
        let Walk { range, backwards, lsn, access } = walk;
        let searched = key::take_prefix(range.start, 1).filter(|first| range.end.starts_with(first));
        let searched = searched.filter(|_| matches!(self.filter_kind, FilterKind::FirstColumn));
        let searched = searched.map(|first| (first, self.filter_kind.hash(first)));
        let count = self.runs.len();
        let mut heads = Heads { walk, cursors: Vec::with_capacity(count), order: Vec::with_capacity(count) };
        for (at, run) in self.runs.iter().enumerate() {
            let newer = (at + 1 < count).then_some(&**run);
            if let (Some(run), Some((first, hash))) = (newer, searched)
                && !run.may_have_column(first, hash)?
            {
                run.add_read_cost(FILTER_COST_BYTES);
            } else if let Some(cursor) = Cursor::seek_visible(&run.files, range, *backwards, *lsn, *access)? {
                newer.inspect(|run| run.add_read_cost(SEEK_COST_BYTES));
                if !is_past(range, *backwards, cursor.get_key()) {
                    heads.cursors.push((newer, cursor));
                    heads.insert(heads.cursors.len() - 1)?;
                }
            }
        }
        Ok(heads)
    }
}

/// The cursors of a walk through several runs.
struct Heads<'a> {
    walk: &'a Walk<'a>,
    /// The newest run comes first. Each cursor comes with its run, unless that is the oldest.
    cursors: Vec<(Option<&'a Run>, Cursor<'a>)>,
    /// The cursors that have keys left. They stand at different keys, and the one with the walk's next key is last.
    order: Vec<usize>,
}

impl Heads<'_> {
    #[inline]
    fn advance(&mut self, number: usize) -> Result<bool> {
        let (run, cursor) = &mut self.cursors[number];
        run.inspect(|run| run.add_read_cost(STEP_COST_BYTES));
        cursor.advance(&self.walk.range, self.walk.backwards, self.walk.lsn)
    }

    /// Adds a cursor to `order`. Of two cursors at the same key, that of the older run moves on.
    #[inline]
    fn insert(&mut self, mut number: usize) -> Result<()> {
        let mut place = self.order.len();
        while let Some(&other) = self.order[..place].last() {
            let ordering = compare(self.cursors[number].1.get_key(), self.cursors[other].1.get_key());
            match if self.walk.backwards { ordering.reverse() } else { ordering } {
                Ordering::Less => break,
                Ordering::Greater => {}
                Ordering::Equal => {
                    (self.order[place - 1], number) = (number.min(other), number.max(other));
                    if !self.advance(number)? {
                        return Ok(());
                    }
                }
            }
            place -= 1;
        }
        self.order.insert(place, number);
        Ok(())
    }
}
