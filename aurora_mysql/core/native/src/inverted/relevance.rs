//! Matches a row against a full-text query, and ranks it as InnoDB does.
//!
//! Each occurrence of a term adds the square of log10(rows in the table / rows with the term).

use super::text_query::{Item, Node, Query, TermId};
use super::words::Tokenizer;
use crate::values::Value;

/// The number of rows in the table, and the number that has each term of a query.
///
/// A row counts once for each of its distinct words that start with a prefix.
pub struct Statistics {
    pub rows: u64,
    pub counts: Vec<u64>,
}

impl Statistics {
    /// InnoDB counts a term's rows again each time that the query searches for it.
    fn compute_weight(&self, id: TermId, searches: u32) -> f64 {
        let rows = self.rows.max(self.counts[id]) as f64;
        let count = (self.counts[id].max(1) * u64::from(searches)) as f64;
        (if count == rows { 1.0001 } else { rows / count }).log10()
    }
}

/// Stands for the end of a column in a sequence of tokens.
const COLUMN_END: Option<TermId> = Some(TermId::MAX);

/// The terms of a query that one row has.
struct Occurrences {
    /// How often the row has each term. For a prefix, InnoDB counts only the first of its words in the index's order.
    frequencies: Vec<u32>,
    /// The word of the query that each token is.
    sequence: Vec<Option<TermId>>,
    /// Each distinct word that starts with a prefix.
    prefixed: Vec<(TermId, Vec<u8>)>,
}

/// A match of a node: what the operators `<`, `>` and `~` have added, and the terms that count.
#[derive(Default)]
struct Match {
    adjustment: f32,
    terms: Vec<TermId>,
}

impl Query {
    fn find_occurrences(&self, tokenizer: &Tokenizer, columns: &[Value]) -> Occurrences {
        let (mut frequencies, mut sequence, mut prefixed) = (vec![0; self.terms.len()], Vec::new(), Vec::new());
        tokenizer.visit(columns, |token| {
            let id = self.words.get(token.key).copied().filter(|_| !token.key.is_empty());
            sequence.push(if token.key.is_empty() { COLUMN_END } else { id });
            id.filter(|&id| token.is_indexed && self.terms[id].searches > 0)
                .into_iter()
                .for_each(|id| frequencies[id] += 1);
            if token.is_indexed && !self.prefixes.is_empty() {
                let ids = (1..=token.key.len()).filter_map(|length| self.prefixes.get(&token.key[..length]));
                prefixed.extend(ids.map(|&id| (id, token.key.to_vec())));
            }
        });
        prefixed.sort_unstable();
        for same in prefixed.chunk_by(|one, other| one == other).rev() {
            frequencies[same[0].0] = same.len() as u32;
        }
        prefixed.dedup();
        Occurrences { frequencies, sequence, prefixed }
    }

    /// Returns the terms for which `Statistics` counts a row, as often as it counts the row.
    pub fn list_counted(&self, tokenizer: &Tokenizer, columns: &[Value]) -> Vec<TermId> {
        let Occurrences { frequencies, prefixed, .. } = self.find_occurrences(tokenizer, columns);
        let words = (0..self.terms.len()).filter(|&id| frequencies[id] > 0 && !self.terms[id].is_prefix);
        words.chain(prefixed.into_iter().map(|(id, _)| id)).collect()
    }

    /// Returns whether a row matches, whatever its relevance.
    pub fn matches(&self, tokenizer: &Tokenizer, columns: &[Value]) -> bool {
        self.match_group(&self.items, &self.find_occurrences(tokenizer, columns)).is_some()
    }

    /// Returns the relevance of a row, which is 0 unless it matches. InnoDB adds in single precision.
    pub fn rank(&self, tokenizer: &Tokenizer, statistics: &Statistics, columns: &[Value]) -> f32 {
        let row = self.find_occurrences(tokenizer, columns);
        let Some(Match { adjustment, mut terms }) = self.match_group(&self.items, &row) else { return 0.0 };
        terms.sort_unstable();
        terms.dedup();
        terms.into_iter().fold(adjustment, |sum, id| {
            let weight = statistics.compute_weight(id, self.terms[id].searches);
            sum + (f64::from(row.frequencies[id]) * weight * weight) as f32
        })
    }

    /// Returns the relevance of a row in the second search of a query expansion, as DuckDB's form computes it.
    pub fn rank_expanded(&self, tokenizer: &Tokenizer, statistics: &Statistics, columns: &[Value]) -> f32 {
        let mut sum = 0.0;
        tokenizer.visit_indexed(columns, |key| {
            sum += self.words.get(key).map_or(0.0, |&id| statistics.compute_weight(id, 1).powi(2));
        });
        sum as f32
    }

    fn match_node(&self, node: &Node, row: &Occurrences) -> Option<Match> {
        let (ids, distance) = match node {
            Node::Group(items) => return self.match_group(items, row),
            &Node::Term(id) => return (row.frequencies[id] > 0).then(|| Match { adjustment: 0.0, terms: vec![id] }),
            Node::Phrase(ids, distance) => (ids, distance),
        };
        let terms: Vec<_> = ids.iter().copied().filter(|&id| self.terms[id].searches > 0).collect();
        let is_in_order = |window: &[Option<TermId>]| window.iter().copied().eq(ids.iter().copied().map(Some));
        let is_found = !terms.is_empty()
            && terms.iter().all(|&id| row.frequencies[id] > 0)
            && match distance {
                Some(distance) => terms.len() == 1 || are_near(&terms, &row.sequence, *distance),
                None => row.sequence.windows(ids.len()).any(is_in_order),
            };
        is_found.then_some(Match { adjustment: 0.0, terms })
    }

    /// Applies the optional items in their order, then the required ones, and then the excluded ones.
    fn match_group(&self, items: &[Item], row: &Occurrences) -> Option<Match> {
        let mut result: Option<Match> = None;
        for (operator, node) in items.iter().filter(|(operator, _)| !"+-".contains(*operator)) {
            let Some(found) = self.match_node(node, row).filter(|_| result.is_some() || *operator != '~') else {
                continue;
            };
            let all = result.get_or_insert(Match { adjustment: found.adjustment, terms: Vec::new() });
            all.add(if *operator == '>' { 1.0 } else { -f32::from(*operator != ' ') }, found.terms);
        }
        for (_, node) in items.iter().filter(|(operator, _)| *operator == '+') {
            let found = self.match_node(node, row)?;
            result.get_or_insert_default().add(found.adjustment, found.terms);
        }
        result
            .filter(|_| !items.iter().any(|(operator, node)| *operator == '-' && self.match_node(node, row).is_some()))
    }

    /// Returns terms of which every matching row has one. Of several required items, the rarest supplies them.
    pub fn choose_terms(&self, items: &[Item], counts: &[u64]) -> Vec<TermId> {
        let choose = |(_, node): &Item| match node {
            Node::Group(items) => self.choose_terms(items, counts),
            Node::Term(id) => vec![*id],
            Node::Phrase(ids, _) => {
                let searched = ids.iter().copied().filter(|&id| self.terms[id].searches > 0);
                searched.min_by_key(|&id| counts[id]).into_iter().collect()
            }
        };
        let required = items.iter().filter(|(operator, _)| *operator == '+').map(choose);
        let optional = || items.iter().filter(|(operator, _)| !"-~".contains(*operator)).flat_map(choose).collect();
        required.min_by_key(|ids| ids.iter().map(|&id| counts[id]).sum::<u64>()).unwrap_or_else(optional)
    }
}

impl Match {
    fn add(&mut self, adjustment: f32, terms: Vec<TermId>) {
        self.adjustment = (self.adjustment + adjustment).clamp(-1.0, 1.0);
        self.terms.extend(terms);
    }
}

/// Returns whether some `distance` consecutive tokens include all `terms`. They may span columns.
fn are_near(terms: &[TermId], sequence: &[Option<TermId>], distance: usize) -> bool {
    let mut last_seen = vec![None; terms.len()];
    sequence.iter().filter(|&&id| id != COLUMN_END).enumerate().filter_map(|(at, id)| Some((at, (*id)?))).any(
        |(at, id)| {
            last_seen.iter_mut().zip(terms).filter(|(_, term)| **term == id).for_each(|(last, _)| *last = Some(at));
            last_seen.iter().all(|last| last.is_some_and(|last| at - last < distance))
        },
    )
}
