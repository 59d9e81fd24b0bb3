//! Folds a long chain of `a = 1 OR a = 2 ...` as the items of IN, and one of `a <> 1 AND a <> 2 ...` as those of NOT IN.
//!
//! A term of OR may also be several equalities that are joined by AND. It then becomes a row.

use bumpalo::Bump;

use super::runs::{Form, MAX_QUERY_BYTES, Run, RunKind, read_unit};
use super::{Folder, is_at_end, is_one_of};
use crate::values::Value;
use crate::wire::literals::Query;

impl<'a> Folder<'a> {
    /// Folds the terms that have the form of the next one. Returns `None` without reading them.
    ///
    /// After AND, the first term may be the limit of BETWEEN, and so it `keeps_first`.
    pub(super) fn try_fold_chain(&mut self, kind: RunKind, keeps_first: bool, arena: &'a Bump) -> Option<Run<'a>> {
        let mut shape = self.query.with_bound(self.query.bound);
        let mut rest = self.rest;
        if keeps_first {
            rest = read_term(&mut shape, rest, kind)?.next?;
        }
        let (start, first_bound) = (rest, shape.bound);
        let mut term = read_term(&mut shape, rest, kind)?;
        let (columns, row) = split_comparisons(term.text, kind)?;
        let bound = &first_bound[..first_bound.len() - shape.bound.len()];
        let is_plain = shape.iter_values().all(|value| matches!(value, Value::Int(_) | Value::Text(_)));
        if !is_plain || shape.iter_values().len() != row.len() {
            return None;
        }
        let key = shape.key.clone();
        let mut units = Vec::new();
        let unread = loop {
            units.push((0, &*arena.alloc_slice_fill_iter(shape.copy_values(arena))));
            rest = term.rest;
            let unread = shape.bound;
            match term.next.and_then(|next| read_term(&mut shape, next, kind)) {
                Some(next) if shape.key == key => term = next,
                _ => break unread,
            }
        };
        if units.len() < self.limits.long_units {
            self.after_short_run = (units.len() > 1).then_some(rest.len());
            return None;
        }
        while self.rest.len() > start.len() {
            self.copy_token()?;
        }
        self.rest = rest;
        self.query.bound = unread;
        let operator: &[u8] = if kind == RunKind::OrTerms { b" IN (" } else { b" NOT IN (" };
        self.sample.extend([b" ", &make_row(&columns)[..], operator].concat());
        let form = Form { key, text: arena.alloc_slice_copy(&make_row(&row)), bound, literal_count: row.len() };
        let starts = self.add_forms([&form, &form].into_iter(), ",");
        self.sample.extend(b") ");
        Some(Run { starts, form_count: 1, is_chain: true, units, width: row.len() })
    }
}

struct Term<'a> {
    text: &'a [u8],
    /// The text from the token that ends the term.
    rest: &'a [u8],
    /// The text after that token, if the chain continues.
    next: Option<&'a [u8]>,
}

fn read_term<'a>(shape: &mut Query<'a>, text: &'a [u8], kind: RunKind) -> Option<Term<'a>> {
    let text = text.trim_ascii_start();
    // A chain may be tried at each of many parentheses before a long string.
    let (length, end) = read_unit(shape, text.get(..MAX_QUERY_BYTES).unwrap_or(text), kind)?;
    let (text, rest) = text.split_at(length);
    let is_whole = length + end.len() < MAX_QUERY_BYTES && (!end.is_empty() || is_at_end(rest));
    is_whole.then(|| Term { text, rest, next: is_one_of(end, &[kind.get_separator()]).then(|| &rest[end.len()..]) })
}

type Texts<'a> = Vec<&'a [u8]>;

/// Returns the columns and the literals of a term, unless it does more than to compare those.
fn split_comparisons(term: &[u8], kind: RunKind) -> Option<(Texts<'_>, Texts<'_>)> {
    let operators: &[&str] = if kind == RunKind::OrTerms { &["="] } else { &["<>", "!="] };
    let skip = |text, parenthesis: u8| {
        let text: &[u8] = text;
        &text[text.iter().take_while(|byte| **byte == parenthesis || byte.is_ascii_whitespace()).count()..]
    };
    let mut columns = Vec::new();
    let mut literals = Vec::new();
    let mut rest = term;
    loop {
        rest = skip(rest, b'(');
        columns.push(rest.split_off(..measure_column(rest)?)?);
        rest = rest.trim_ascii_start();
        rest = operators.iter().find_map(|operator| rest.strip_prefix(operator.as_bytes()))?.trim_ascii_start();
        let length = match rest.first()? {
            b'?' => 1,
            b'0'..=b'9' | b'\'' => Query::default().read_token(rest)?,
            _ => return None,
        };
        literals.push(rest.split_off(..length)?);
        rest = skip(rest, b')');
        if rest.is_empty() {
            return Some((columns, literals));
        }
        let word = rest.split_off(..Query::default().read_token(rest)?)?;
        if kind != RunKind::OrTerms || !is_one_of(word, &["AND"]) {
            return None;
        }
    }
}

/// Returns the length of the name at the start of `text`, with its qualifiers.
fn measure_column(text: &[u8]) -> Option<usize> {
    let mut rest = text;
    loop {
        let is_name = matches!(rest.first()?, b'`' | b'.' | b'_' | b'a'..=b'z' | b'A'..=b'Z' | 0x80..);
        let token = rest.split_off(..Query::default().read_token(rest).filter(|_| is_name)?)?;
        if !token.ends_with(b".") && !rest.trim_ascii_start().starts_with(b".") {
            return (!token.ends_with(b"'")).then_some(text.len() - rest.len());
        }
        rest = rest.trim_ascii_start();
    }
}

fn make_row(items: &[&[u8]]) -> Vec<u8> {
    if let [only] = items { only.to_vec() } else { [b"(", &items.join(&b',')[..], b")"].concat() }
}
