//! Inverted indexes, in which a row has one entry for each of its *terms*: the elements of a JSON array, the words of a
//! text, or the grid cell of a geometry.
//!
//! A search reads the primary keys under some terms. The statement then tests its condition on each of those rows.

pub mod cells;
pub mod elements;
pub mod relevance;
pub mod text_query;
pub mod words;

use std::sync::Arc;

use crate::values::{Value, key};
use words::Tokenizer;

/// The only term of a row whose values can't be split. Every search finds such a row. No other term starts like it.
pub const ANY_TERM: [u8; 1] = [0];
/// The terms of one row must fit the memtable, so larger texts and geometries get `ANY_TERM`.
const MAX_SPLIT_BYTES: usize = 4 << 20;

pub enum Splitter {
    Elements,
    Words(Arc<Tokenizer>),
    Cells { is_geographic: bool },
}

impl Splitter {
    /// Returns how many of an index's `columns` are split. The others follow the term in each entry.
    pub fn count_inputs(&self, columns: usize) -> usize {
        if let Self::Words(_) = self { columns } else { 1 }
    }

    /// Passes each term of a row to `accept`, possibly several times. No term is a prefix of another.
    pub fn split(&self, inputs: &[Value], mut accept: impl FnMut(&[u8])) {
        if !matches!(self, Self::Elements) && inputs.iter().map(Value::count_bytes).sum::<usize>() > MAX_SPLIT_BYTES {
            return accept(&ANY_TERM);
        }
        let mut term = Vec::with_capacity(32);
        let accept_text = |text: &[u8]| {
            term.clear();
            key::append_unchecked(&mut term, Value::Text(text));
            accept(&term);
        };
        match (self, inputs) {
            (Self::Words(tokenizer), _) => tokenizer.visit_indexed(inputs, accept_text),
            (Self::Elements, [Value::Text(array)]) => elements::list(array).for_each(accept_text),
            (&Self::Cells { is_geographic }, [Value::Bytes(stored)]) => {
                match cells::list_boxes(stored, is_geographic) {
                    Some(boxes) => boxes.into_iter().for_each(|area| accept(&area.encode_term())),
                    None if crate::values::geometry::is_empty(stored) => {}
                    None => accept(&ANY_TERM),
                }
            }
            _ => {}
        }
    }
}

/// Returns the term of a word or an element.
pub fn encode_text(text: &[u8]) -> Vec<u8> {
    let mut term = Vec::with_capacity(text.len() + 8);
    key::append_unchecked(&mut term, Value::Text(text));
    term
}
