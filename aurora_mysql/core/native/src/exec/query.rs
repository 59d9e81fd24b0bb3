//! Runs a query: nested-loop joins, then grouping, DISTINCT, ORDER BY and LIMIT.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use bumpalo::collections::Vec as ArenaVec;

use super::ordinal::Ordinal;
use super::plan::{Access, Expr, Query, Source};
use super::{Execution, Row};
use crate::context::{Attempt, Declined};
use crate::value::Value;

/// Consumes the row that is in the slots, and returns true if it wants more rows.
pub type Sink<'s, 'a> = &'s mut dyn FnMut(&mut Execution<'a>) -> Attempt<bool>;

impl<'a> Execution<'a> {
    /// Returns the first `max_rows` rows of the result.
    pub fn run_query(&mut self, query: &'a Query, max_rows: usize) -> Attempt<&'a [Row<'a>]> {
        if let Some(rows) = query.cache_id.and_then(|id| self.subquery_results.get(&id)) {
            return Ok(rows);
        }
        let offset = self.evaluate_count(&query.offset)?.unwrap_or(0);
        let limit = self.evaluate_count(&query.limit)?.unwrap_or(usize::MAX).min(max_rows);
        let wanted = if query.order.is_empty() { offset.saturating_add(limit) } else { usize::MAX };
        let (mut found, mut seen) = (ArenaVec::new_in(self.arena), BTreeSet::new());
        let mut collect = |this: &mut Self| {
            if this.passes(&query.having)? {
                let keys = this.evaluate_keys(&query.keys)?;
                if query.distinct_keys == 0 || seen.insert(&keys[..query.distinct_keys]) {
                    found.push((keys, this.evaluate_all(&query.items)?));
                }
            }
            Ok(found.len() < wanted)
        };
        match &query.grouping {
            Some(grouping) => self.visit_groups(&query.sources, grouping, &mut collect)?,
            // LIMIT decides which rows Python locks, so a locking read must not name more.
            None if matches!(query.sources[..], [Source { access: Access::Lock(..), .. }]) => {
                self.join(&query.sources, limit, &mut collect)?
            }
            None => self.join(&query.sources, wanted, &mut collect)?,
        };
        if !query.order.is_empty() {
            found.sort_by(|a, b| compare_keys(&query.order, a.0, b.0));
        }
        let rows = &*self.arena.alloc_slice_fill_iter(found.iter().skip(offset).take(limit).map(|(_, row)| *row));
        self.subquery_results.extend(query.cache_id.map(|id| (id, rows)));
        Ok(rows)
    }

    fn evaluate_count(&mut self, count: &'a Option<Expr>) -> Attempt<Option<usize>> {
        let Some(count) = count else { return Ok(None) };
        let Value::Int(count) = self.evaluate(count)? else { return Err(Declined::Value) };
        count.try_into().map(Some).map_err(|_| Declined::Value)
    }

    /// Passes the joined rows to `sink`, which probably stops after `wanted` rows. Returns false if it stopped.
    #[inline]
    pub fn join(&mut self, sources: &'a [Source], wanted: usize, sink: Sink<'_, 'a>) -> Attempt<bool> {
        let Some((source, inner)) = sources.split_first() else { return sink(self) };
        let mut descend = |this: &mut Self| {
            Ok(!this.passes(&source.late_filters)?
                || if inner.is_empty() { sink(this)? } else { this.join(inner, wanted, sink)? })
        };
        let mut has_match = false;
        let wants_more = self.visit_source(source, wanted, &mut |this| {
            let passes = this.passes(&source.filters)?;
            has_match |= passes;
            Ok(!passes || descend(this)?)
        })?;
        if has_match || !source.is_optional {
            return Ok(wants_more);
        }
        self.slots[source.first_slot..][..source.width].fill(Value::Null);
        descend(self)
    }

    fn visit_source(&mut self, source: &'a Source, wanted: usize, sink: Sink<'_, 'a>) -> Attempt<bool> {
        match &source.access {
            Access::Read(search) => self.visit_search(source, search, wanted, sink),
            Access::Lock(..) => {
                let rows = self.lock_rows(source, wanted, false)?;
                self.visit_stored(source, rows, sink)
            }
            Access::Derived(query) => {
                for row in self.run_query(query, usize::MAX)? {
                    self.charge(1 + source.width)?;
                    self.set_slots(source.first_slot, &row[..source.width]);
                    if !sink(self)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
        }
    }
}

fn compare_keys(order: &[(usize, bool)], a: &[Ordinal], b: &[Ordinal]) -> Ordering {
    let compare = |&(at, descends): &(usize, bool)| if descends { b[at].cmp(&a[at]) } else { a[at].cmp(&b[at]) };
    order.iter().map(compare).find(|ordering| ordering.is_ne()).unwrap_or(Ordering::Equal)
}
