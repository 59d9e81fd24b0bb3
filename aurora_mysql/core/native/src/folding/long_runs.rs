//! Finds the runs that are too long to plan unit by unit, in any clause of any statement of a text.
//!
//! `sql/parse/rewrites/list_parameters.py` gives their literals to DuckDB as lists.

use std::ops::Range;

use super::is_one_of;
use super::runs::{MAX_QUERY_BYTES, RunKind, read_unit};
use crate::values::text::count_while;
use crate::wire::literals::Query;

pub struct LongRun {
    /// The bytes from the start of the first unit to the token that ends the last.
    pub span: Range<usize>,
    pub unit_count: usize,
    /// The encoded literals of the items of IN, or `None` if their forms differ. It is empty for other units.
    pub literals: Option<Vec<u8>>,
}

pub fn find_long_runs(sql: &[u8], min_units: usize) -> Vec<LongRun> {
    let mut runs = Vec::new();
    let mut query = Query::default();
    let mut position = 0;
    let mut previous = &b""[..];
    let mut is_in_case = false;
    while let Some(token) = read_any_token(&mut query, &sql[position..]) {
        position += token.len();
        let kinds: &[_] = match token {
            [space] if space.is_ascii_whitespace() => continue,
            b"(" if is_one_of(previous, &["IN"]) => &[RunKind::Items],
            _ if is_one_of(token, &["(", "WHERE", "ON", "HAVING"]) => &[RunKind::OrTerms, RunKind::AndTerms],
            _ if is_one_of(token, &["OR"]) => &[RunKind::OrTerms],
            _ if is_one_of(token, &["AND"]) => &[RunKind::AndTerms],
            _ if is_one_of(token, &["UNION"]) => &[RunKind::Queries],
            _ if is_one_of(token, &["WHEN"]) && std::mem::take(&mut is_in_case) => &[RunKind::Branches],
            _ => &[],
        };
        is_in_case |= is_one_of(token, &["CASE"]) && previous != b".";
        previous = token;
        // A unit is too short to contain a long run, so the scan passes a short run too.
        if let Some(run) = kinds.iter().find_map(|&kind| read_run(sql, position, kind)) {
            position = run.span.end;
            runs.extend((run.unit_count >= min_units).then_some(run));
        }
    }
    runs
}

/// Returns the next token, also if no key may have it. Returns `None` at a quote or comment whose end is unknown.
fn read_any_token<'a>(query: &mut Query<'a>, text: &'a [u8]) -> Option<&'a [u8]> {
    if text.starts_with(b"/*!") {
        return text.get(..3); // A version comment holds code.
    }
    query.clear();
    match (query.read_token(text), text) {
        (Some(length), _) => text.get(..length),
        (None, [] | [b'\'' | b'"' | b'`' | b'/', ..]) => None,
        (None, _) => text.get(..count_while(text, u8::is_ascii_alphanumeric).max(1)),
    }
}

/// Reads all items of IN, or else the units that have the form of the first. Returns `None` for fewer than two.
fn read_run(sql: &[u8], position: usize, kind: RunKind) -> Option<LongRun> {
    let is_list = kind == RunKind::Items;
    let mut rest = sql[position..].trim_ascii_start();
    let start = sql.len() - rest.len();
    let mut run = LongRun { span: start..start, unit_count: 0, literals: Some(Vec::new()) };
    let mut shape = Query::default();
    let mut first_key = None;
    loop {
        // No key has a number with leading zeros, because a column's name would show them.
        while let [b'0', b'0'..=b'9', ..] = rest {
            rest = &rest[1..];
        }
        // The start of another kind of run may be tried at each of many parentheses before a long string.
        let text = rest.get(..MAX_QUERY_BYTES).filter(|_| !is_list).unwrap_or(rest);
        let unit = read_unit(&mut shape, text, kind);
        let is_alike = *first_key.get_or_insert_with(|| shape.key.clone()) == shape.key;
        let (length, end) = match unit {
            Some(unit) if is_alike || is_list => unit,
            None if is_list => return None,
            _ => break,
        };
        if !is_alike {
            run.literals = None;
        } else if is_list && let Some(literals) = &mut run.literals {
            shape.iter_values().for_each(|value| value.write(literals));
        }
        run.unit_count += 1;
        run.span.end = sql.len() - rest.len() + length;
        if !is_one_of(end, &[kind.get_separator()]) {
            break;
        }
        rest = rest[length + end.len()..].trim_ascii_start();
    }
    (run.unit_count > 1).then_some(run)
}
