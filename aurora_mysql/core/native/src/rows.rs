//! The result of a scan. Rows stay encoded, so a query pays only for the columns that it uses.

use std::ops::Range;
use std::sync::Arc;

use crate::value::Values;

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

    pub fn iter(&self) -> impl ExactSizeIterator<Item = Values<'_>> {
        self.spans.iter().map(|span| Values(&self.data[span.clone()]))
    }

    /// Returns the rows with the given numbers, or `None` if one doesn't exist.
    pub fn take(&self, numbers: impl Iterator<Item = usize>) -> Option<Self> {
        let spans = numbers.map(|number| self.spans.get(number).cloned()).collect::<Option<_>>()?;
        Some(Self { data: self.data.clone(), spans })
    }
}
