//! The full-text searches of an execution. Each counts the rows of its terms once, and can then rank any row.

use std::sync::Arc;

use super::ROW_WORK;
use super::candidates::{CandidateCursor, PAGE_ENTRIES, Probe, Step};
use super::machine::Execution;
use super::plan::Index;
use crate::context::panics::contain;
use crate::context::{Attempt, Declined};
use crate::inverted::relevance::Statistics;
use crate::inverted::text_query::{Mode, Query, TermId};
use crate::inverted::words::Tokenizer;
use crate::inverted::{Splitter, encode_text};
use crate::values::key::STRING_END;
use crate::values::{Row, Value};

/// Splitting text takes about this many bytes per unit of work.
const TEXT_BYTES_PER_WORK: usize = 2;

pub struct TextSearch<'a> {
    index: &'a Index,
    mode: Mode,
    text: &'a [u8],
    tokenizer: Arc<Tokenizer>,
    query: Query,
    /// For a query expansion, the rows of the first search that remain to be read, and the words of the others.
    expansion: Option<(CandidateCursor<'a>, Query)>,
    statistics: Statistics,
    /// The remaining entries of the last term in `statistics`.
    counted: Option<Probe<'a>>,
    /// The columns of the last ranked row, and its relevance. WHERE, ORDER BY and the select list often all ask.
    last_row: (Row<'a>, f32),
}

impl<'a> TextSearch<'a> {
    fn make_probe(&self, id: TermId) -> Option<Probe<'a>> {
        let term = Some(&self.query.terms[id]).filter(|term| term.searches > 0)?;
        let mut start = encode_text(&term.key);
        start.truncate(start.len() - if term.is_prefix { STRING_END.len() } else { 0 });
        Some(Probe::of_prefix(self.index, start, !term.is_prefix))
    }
}

impl<'a> Execution<'a, '_> {
    /// Works on a search. In the end, returns its number, or `None` if the search string is invalid.
    pub fn prepare_text_search(
        &mut self,
        index: &'a Index,
        mode: Mode,
        text: &'a [u8],
    ) -> Attempt<Step<Option<usize>>> {
        let identity = (index.table, index.number, mode, text);
        let is_same = |it: &TextSearch| (it.index.table, it.index.number, it.mode, it.text) == identity;
        let Some(number) = self.state.text_searches.iter().position(is_same) else {
            let Some(search) = self.start_text_search(index, mode, text)? else { return Ok(Step::Done(None)) };
            self.state.text_searches.push(search);
            return Ok(Step::Unfinished);
        };
        let mut searches = std::mem::take(&mut self.state.text_searches);
        let is_ready = self.advance(&mut searches[number]);
        self.state.text_searches = searches;
        Ok(if is_ready? { Step::Done(Some(number)) } else { Step::Unfinished })
    }

    fn start_text_search(&mut self, index: &'a Index, mode: Mode, text: &'a [u8]) -> Attempt<Option<TextSearch<'a>>> {
        let snapshot = self.get_snapshot(index)?;
        let Some(Splitter::Words(tokenizer)) = snapshot.table.schema().get_splitter(index.number) else {
            return Err(Declined::Index);
        };
        self.state.charge(ROW_WORK + text.len() * ROW_WORK / 4)?;
        let Ok(query) = contain(|| Query::parse(&String::from_utf8_lossy(text), mode, tokenizer))? else {
            return Ok(None);
        };
        let mut search = TextSearch {
            index,
            mode,
            text,
            tokenizer: tokenizer.clone(),
            query,
            expansion: None,
            statistics: Statistics { rows: self.count_table_rows(index)?, counts: Vec::new() },
            counted: None,
            last_row: (&[], 0.0),
        };
        if mode == Mode::Expansion {
            let probes = (0..search.query.terms.len()).filter_map(|id| search.make_probe(id)).collect();
            search.expansion = Some((self.open_candidates([index].into_iter(), probes)?, Query::default()));
        }
        Ok(Some(search))
    }

    /// Returns the number of the newest committed rows, with the transaction's own.
    fn count_table_rows(&mut self, index: &Index) -> Attempt<u64> {
        let snapshot = self.get_snapshot(index)?;
        let mut rows = self.state.require_found(snapshot.store.count_rows(&snapshot.table).map(Some))?;
        let table = self.state.program.resolve(index.table);
        if let Some(writes) = self.context.map(|it| it.transaction()).as_ref().and_then(|it| it.writes.get(table)) {
            rows = rows.saturating_add_signed(writes.count_added_rows());
            self.state.work += writes.count_rows() / 4;
        }
        Ok(rows)
    }

    /// Takes one step, and returns true if the search was already complete.
    fn advance(&mut self, search: &mut TextSearch<'a>) -> Attempt<bool> {
        if let Some((cursor, words)) = &mut search.expansion {
            match self.next_candidate(cursor)? {
                Step::Unfinished => {}
                Step::Done(None) => (search.query, search.expansion) = (std::mem::take(words), None),
                Step::Done(Some(row)) => {
                    let (row, snapshot) = (self.state.decode(row.data), self.get_snapshot(search.index)?);
                    let parts = &snapshot.table.schema().indexes[search.index.number];
                    let columns: Vec<_> = parts.iter().map(|part| row[part.position]).collect();
                    self.charge_for_text(&search.query, &columns)?;
                    if search.query.matches(&search.tokenizer, &columns) {
                        search.tokenizer.visit_indexed(&columns, |key| words.include(key));
                    }
                }
            }
        } else if let Some((probe, count)) = search.counted.as_mut().zip(search.statistics.counts.last_mut()) {
            let earlier = *count;
            if !self.read_entries(probe, PAGE_ENTRIES, false, |_| *count += 1).inspect_err(|_| *count = earlier)? {
                search.counted = None;
            }
        } else if search.statistics.counts.len() < search.query.terms.len() {
            search.counted = search.make_probe(search.statistics.counts.len());
            search.statistics.counts.push(0);
        } else {
            return Ok(true);
        }
        Ok(false)
    }

    fn charge_for_text(&mut self, query: &Query, columns: &[Value]) -> Attempt<()> {
        let text_bytes = columns.iter().map(Value::count_bytes).sum::<usize>();
        self.state.charge(ROW_WORK + query.terms.len().min(text_bytes * 8) + text_bytes / TEXT_BYTES_PER_WORK)
    }

    fn find_search(&self, number: Value) -> Attempt<usize> {
        if let Value::Int(number) = number { Ok(number as usize) } else { Err(Declined::Value) }
    }

    /// Returns the entries of which every row that matches a search has one.
    pub fn list_word_probes(&mut self, number: Value, includes_empty: bool) -> Attempt<Vec<Probe<'a>>> {
        let search = &self.state.text_searches[self.find_search(number)?];
        let mut ids = search.query.choose_terms(&search.query.items, &search.statistics.counts);
        ids.sort_unstable();
        ids.dedup();
        Ok(ids
            .into_iter()
            .filter(|&id| includes_empty || search.statistics.counts[id] > 0)
            .filter_map(|id| search.make_probe(id))
            .collect())
    }

    /// Returns the relevance of a row's columns. A NULL search string matches nothing.
    pub fn rank(&mut self, number: Value, columns: Row<'a>) -> Attempt<Value<'a>> {
        if number.is_null() {
            return Ok(Value::Float(0.0));
        }
        let (number, mut searches) = (self.find_search(number)?, std::mem::take(&mut self.state.text_searches));
        let TextSearch { query, tokenizer, statistics, mode, last_row, .. } = &mut searches[number];
        let mut outcome = Ok(());
        if last_row.0 != columns {
            let rank = if *mode == Mode::Expansion { Query::rank_expanded } else { Query::rank };
            outcome = self.charge_for_text(query, columns);
            *last_row = (columns, rank(query, tokenizer, statistics, columns));
        }
        let relevance = Value::Float(last_row.1.into());
        self.state.text_searches = searches;
        outcome.map(|()| relevance)
    }
}
