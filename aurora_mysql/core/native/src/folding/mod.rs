//! Folds the repeated parts of a statement, so that one plan serves any number of them.
//!
//! The rows of VALUES, the items of IN and the branches of CASE or UNION are replaced by one of each form. The result
//! is a short, ordinary statement: the *sample*. Python plans it, after the tokenizer and the parser have confirmed
//! what this scan has found.

mod chains;
mod runs;

use bumpalo::Bump;

use crate::text_rows::values_list::{self, Options, ValuesList};
use crate::transaction::MAX_ENDED_ROWS;
use crate::values::Value;
use crate::values::text::split_while;
use crate::wire::literals::{Query, is_end, skip_comments};
pub use runs::Run;
use runs::RunKind;

/// Separates the parts of a key. It occurs in no key of a `Query`.
const SEPARATOR: u8 = 0xfe;
/// A sample may have this much text, apart from its literals.
const MAX_KEY_BYTES: usize = 64 << 10;

/// Chooses the runs to fold.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum Selection {
    /// All runs outside select lists.
    #[default]
    All,
    /// The long runs, also in select lists and in the query of INSERT.
    Long,
    /// The IN lists whose items are literals of one type.
    PlainLists,
}

/// Bounds the work and the memory of folding.
#[derive(Clone, Copy, Default)]
pub struct Limits {
    /// The rows of an INSERT, and the units of one run of another write.
    written_units: usize,
    /// The units of one run.
    units: usize,
    /// The packed values of all runs.
    values: usize,
    /// The forms of one run.
    forms: usize,
    /// The branches of UNION are folded if they read information_schema, whose rows only the event loop has.
    folds_unions: bool,
    /// A run with this many units is *long*. Chains of OR or AND, and unions of constants, are folded only then.
    long_units: usize,
    selection: Selection,
}

impl Limits {
    /// A native session would start a larger statement in vain.
    pub const SESSION: Self = Self {
        written_units: MAX_ENDED_ROWS,
        units: 4_000,
        values: 60_000,
        forms: 32,
        folds_unions: false,
        long_units: usize::MAX,
        selection: Selection::All,
    };

    /// The event loop can give any number of units to DuckDB.
    pub fn for_event_loop(long_units: usize, selection: Selection) -> Self {
        Self {
            written_units: usize::MAX,
            units: usize::MAX,
            values: usize::MAX,
            forms: if selection == Selection::Long { 256 } else { Self::SESSION.forms },
            folds_unions: selection == Selection::All,
            long_units,
            selection,
        }
    }

    fn folds_long_runs(self) -> bool {
        self.long_units < usize::MAX
    }
}

pub struct Folded<'a> {
    pub key: Vec<u8>,
    pub sample: &'a [u8],
    /// The values of the sample's placeholders.
    pub bound: &'a [Value<'a>],
    pub literals: Vec<Value<'a>>,
    /// See `Query::has_unusual_spelling`. Only the literals of select lists count.
    pub has_unusual_spelling: bool,
    pub runs: Vec<Run<'a>>,
    pub values: Option<ValuesList<'a>>,
}

impl<'a> Folded<'a> {
    /// Returns true if all literals pass a test, which also gets the position of their counterpart in the sample.
    pub fn test_literals(&self, test: impl Fn(usize, Value) -> bool) -> bool {
        let test_rows = |list: &ValuesList| {
            let mut cells =
                (0..list.rows.len()).flat_map(|row| list.rows.get_row(row).take(list.sample_width).enumerate());
            cells.all(|(at, (kind, data))| {
                Some(kind.to_value(data)).filter(|it| !it.is_null()).is_none_or(|it| test(at, it))
            })
        };
        self.literals.iter().enumerate().all(|(at, &value)| test(at, value))
            && self.runs.iter().all(|run| run.list_literals().all(|(at, value)| test(at, value)))
            && self.values.iter().all(test_rows)
    }

    /// Returns the sample's literals, with each packed run in place of its first one. The rows of VALUES follow them.
    pub fn to_parameters(&self, arena: &'a Bump) -> Vec<Value<'a>> {
        let mut parameters = self.literals.clone();
        for run in &self.runs {
            parameters[run.starts[0]] = Value::Bytes(arena.alloc_slice_copy(&run.pack()));
        }
        if let Some(ValuesList { rows, .. }) = &self.values {
            parameters.push(Value::Int(rows.len() as i128));
            let cells = (0..rows.len()).flat_map(|row| rows.get_row(row));
            parameters.extend(cells.map(|(kind, data)| kind.to_value(arena.alloc_slice_copy(data))));
        }
        parameters
    }
}

/// Returns `None` if a statement has nothing to fold. A prepared statement has `bound` values.
pub fn fold<'a>(sql: &'a [u8], bound: Option<&'a [Value<'a>]>, limits: Limits, arena: &'a Bump) -> Option<Folded<'a>> {
    let mut folder = Folder { rest: skip_comments(sql).trim_ascii_start(), limits, ..Folder::default() };
    folder.query.bound = bound.unwrap_or_default();
    folder.query.reads_unsigned = limits.folds_long_runs();
    folder.layout.extend([SEPARATOR, bound.is_some().into()]);
    let (verb, mut runs, mut values) = (split_while(folder.rest, u8::is_ascii_alphabetic).0, Vec::new(), None);
    if is_one_of(verb, &["INSERT", "REPLACE"]) && limits.selection != Selection::Long {
        folder.query.reads_unsigned = false;
        values = Some(folder.fold_rows()?);
    } else if is_one_of(verb, &["SELECT", "WITH", "UPDATE", "DELETE"]) || limits.selection == Selection::Long {
        if is_one_of(verb, &["UPDATE", "DELETE"]) {
            folder.limits.units = limits.written_units;
            folder.limits.folds_unions = false;
        }
        runs = folder.fold_runs(arena).filter(|runs| !runs.is_empty())?;
    } else {
        return None;
    }
    folder.bound.extend_from_slice(folder.query.bound);
    folder.sample.extend_from_slice(folder.rest);
    let (sample, bound) = (&*arena.alloc_slice_copy(&folder.sample), &*arena.alloc_slice_copy(&folder.bound));
    let query = folder.query.with_bound(bound).read_all(sample);
    let query = query.filter(|it| it.bound.is_empty() && it.key.len() <= MAX_KEY_BYTES)?;
    let (literals, key): (Vec<_>, _) = (query.copy_values(arena).collect(), [&query.key[..], &folder.layout].concat());
    let has_unusual_spelling = folder.has_unusual_spelling;
    (literals.len() == folder.count_literals()).then_some(Folded {
        key,
        sample,
        bound,
        literals,
        has_unusual_spelling,
        runs,
        values,
    })
}

#[derive(Default)]
struct Folder<'a> {
    /// The unread text.
    rest: &'a [u8],
    /// The limits on the unread text.
    limits: Limits,
    /// Reads the tokens that are not folded.
    query: Query<'a>,
    sample: Vec<u8>,
    bound: Vec<Value<'a>>,
    /// The number of the sample's literals that `query` lacks.
    folded_literals: usize,
    /// Tells apart the statements that have the same sample.
    layout: Vec<u8>,
    is_too_large: bool,
    /// The length of the text after the last chain or UNION that was too short to fold.
    after_short_run: Option<usize>,
    has_unusual_spelling: bool,
}

impl<'a> Folder<'a> {
    fn count_literals(&self) -> usize {
        self.query.iter_values().len() + self.folded_literals
    }

    /// Copies the next token to the sample, and returns it.
    fn copy_token(&mut self) -> Option<&'a [u8]> {
        let bound = self.query.bound;
        let token = self.rest.split_off(..self.query.read_token(self.rest)?)?;
        self.sample.extend_from_slice(token);
        self.bound.extend_from_slice(&bound[..bound.len() - self.query.bound.len()]);
        (self.query.key.len() <= MAX_KEY_BYTES).then_some(token)
    }

    /// Returns true within a run that was too short to fold. An attempt at each of its units would take quadratic time.
    fn is_in_short_run(&self) -> bool {
        self.after_short_run.is_some_and(|length| self.rest.len() > length)
    }

    fn fold_rows(&mut self) -> Option<ValuesList<'a>> {
        loop {
            let token = self.copy_token().filter(|token| !is_one_of(token, &["SELECT", "SET", "UPDATE"]))?;
            if is_one_of(token, &["VALUES", "VALUE"]) && self.rest.trim_ascii_start().starts_with(b"(") {
                break;
            }
        }
        let options = Options { max_rows: self.limits.written_units, has_surrogates: false };
        let list = values_list::read(self.rest, self.query.bound, options).filter(|_| self.count_literals() == 0)?;
        (self.rest, self.query.bound, self.folded_literals) = (list.rest, list.bound, list.sample_width);
        self.sample.extend_from_slice(&list.sample);
        self.bound.extend_from_slice(&list.sample_bound);
        // An INSERT of one row has a digest of its own.
        self.layout.push((list.rows.len() > 1).into());
        while !is_at_end(self.rest) {
            self.copy_token()?;
        }
        Some(list)
    }

    /// Folds the lists, the branches and the chains.
    ///
    /// A select list names its columns, so a sample with a run in it needs the whole statement's text as well.
    fn fold_runs(&mut self, arena: &'a Bump) -> Option<Vec<Run<'a>>> {
        let (mut runs, mut previous, mut depth) = (Vec::new(), &b""[..], 0);
        // The depth of the outermost select list around the token, and whether a CASE awaits its first branch.
        let (mut select_depth, mut is_in_case) = (None, false);
        while !is_at_end(self.rest) {
            let (token, mut kind) = (self.copy_token()?, None);
            let run_count = runs.len();
            match token {
                [space] if space.is_ascii_whitespace() => continue,
                b"(" => (depth, kind) = (depth + 1, is_one_of(previous, &["IN"]).then_some(RunKind::Items)),
                b")" => (depth, select_depth) = (depth - 1, select_depth.filter(|&outer| outer < depth)),
                _ if is_one_of(token, &["SELECT"]) => select_depth = select_depth.or(Some(depth)),
                _ if is_one_of(token, &["FROM"]) => select_depth = select_depth.filter(|&outer| outer < depth),
                _ if is_one_of(token, &["CASE"]) => is_in_case = true,
                _ if is_one_of(token, &["WHEN"]) => kind = std::mem::take(&mut is_in_case).then_some(RunKind::Branches),
                _ if is_one_of(token, &["UNION"]) => {
                    select_depth = select_depth.filter(|&outer| outer < depth);
                    runs.extend(self.try_fold_union(select_depth.is_some(), arena));
                }
                _ => {}
            }
            self.has_unusual_spelling |= std::mem::take(&mut self.query.has_unusual_spelling) && select_depth.is_some();
            let must_be_long = select_depth.is_some() || self.limits.selection == Selection::Long;
            match kind {
                Some(kind) if !must_be_long => runs.extend(self.try_fold_run(kind, 2, arena)),
                _ if !self.limits.folds_long_runs() => {}
                Some(kind) => runs.extend(self.try_fold_run(kind, self.limits.long_units, arena)),
                None => runs.extend(self.try_fold_chain_after(token, arena)),
            }
            let names_column = select_depth.is_some() && runs.len() > run_count;
            if self.is_too_large || (names_column && self.limits.selection != Selection::Long) {
                return None;
            }
            previous = token;
        }
        Some(runs)
    }

    fn try_fold_chain_after(&mut self, token: &[u8], arena: &'a Bump) -> Option<Run<'a>> {
        if self.is_in_short_run() {
            None
        } else if is_one_of(token, &["(", "WHERE", "ON", "HAVING", "OR"]) {
            let chain = self.try_fold_chain(RunKind::OrTerms, false, arena);
            chain.or_else(|| self.try_fold_chain(RunKind::AndTerms, false, arena))
        } else if is_one_of(token, &["AND"]) {
            self.try_fold_chain(RunKind::AndTerms, true, arena)
        } else {
            None
        }
    }
}

#[inline]
fn is_at_end(text: &[u8]) -> bool {
    matches!(text, [] | [b';' | b'/' | b'-' | b'#', ..]) && is_end(text)
}

#[inline]
fn is_one_of(token: &[u8], words: &[&str]) -> bool {
    words.iter().any(|word| token.eq_ignore_ascii_case(word.as_bytes()))
}
