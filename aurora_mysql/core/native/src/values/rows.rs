//! Rows that a scan has found or a commit has changed. They stay encoded until Python needs their values.

use std::ops::Range;
use std::sync::Arc;

use super::Values;

/// The span of an entry that stands for no row, such as the before-image of an insertion.
const ABSENT: Range<usize> = usize::MAX..usize::MAX;

#[derive(Default)]
pub struct RowSet {
    data: Arc<Vec<u8>>,
    spans: Vec<Range<usize>>,
}

impl RowSet {
    pub fn new(data: Vec<u8>, spans: Vec<Range<usize>>) -> Self {
        Self { data: Arc::new(data), spans }
    }

    pub fn len(&self) -> usize {
        self.spans.len()
    }

    pub fn count_bytes(&self) -> usize {
        self.spans.iter().map(Range::len).sum()
    }

    /// Returns an entry, or `None` if it is absent or doesn't exist.
    pub fn get(&self, number: usize) -> Option<&[u8]> {
        self.data.get(self.spans.get(number)?.clone())
    }

    pub fn entries(&self) -> impl ExactSizeIterator<Item = Option<&[u8]>> {
        self.spans.iter().map(|span| self.data.get(span.clone()))
    }

    /// Returns the rows. An absent one has no values.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = Values<'_>> {
        self.entries().map(|row| Values(row.unwrap_or_default()))
    }

    /// Returns the rows with the given numbers, or `None` if one doesn't exist.
    pub fn take(&self, numbers: impl Iterator<Item = usize>) -> Option<Self> {
        let spans = numbers.map(|number| self.spans.get(number).cloned()).collect::<Option<_>>()?;
        Some(Self { data: self.data.clone(), spans })
    }
}

#[derive(Default)]
pub struct RowSetBuilder {
    /// Callers append the values of the next row here, and then call `end_row`.
    pub data: Vec<u8>,
    spans: Vec<Range<usize>>,
    start: usize,
}

impl RowSetBuilder {
    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// Makes room for more rows, which saves copying the earlier ones whenever the buffers double.
    pub fn reserve(&mut self, rows: usize, size_bytes: usize) {
        self.spans.reserve(rows);
        self.data.reserve(size_bytes);
    }

    pub fn end_row(&mut self) {
        self.spans.push(std::mem::replace(&mut self.start, self.data.len())..self.data.len());
    }

    pub fn push(&mut self, row: Option<&[u8]>) {
        let Some(row) = row else { return self.spans.push(ABSENT) };
        self.data.extend_from_slice(row);
        self.end_row();
    }

    pub fn finish(mut self) -> RowSet {
        self.data.shrink_to_fit();
        RowSet::new(self.data, self.spans)
    }
}
