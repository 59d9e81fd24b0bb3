//! Reads a *run*: the items of IN, the branches of CASE or UNION or the terms of OR or AND, which are its *units*.
//!
//! Units have the same form if they differ only in literals of the same type.

use bumpalo::Bump;

use super::{Folder, SEPARATOR, Selection, is_at_end, is_one_of};
use crate::values::Value;
use crate::wire::literal_kinds::measure;
use crate::wire::literals::Query;

const MAX_UNIT_TOKENS: usize = 200;
pub const MAX_QUERY_BYTES: usize = 4096;
const MIN_QUERIES: usize = 3;

#[derive(Clone, Copy, PartialEq)]
pub enum RunKind {
    Items,
    Branches,
    OrTerms,
    AndTerms,
}

impl RunKind {
    pub fn get_separator(self) -> &'static str {
        match self {
            Self::Items => ",",
            Self::Branches => "WHEN",
            Self::OrTerms => "OR",
            Self::AndTerms => "AND",
        }
    }

    /// Returns true if a token outside parentheses ends a unit.
    fn ends_at(self, token: &[u8]) -> bool {
        match self {
            Self::Items => is_one_of(token, &[",", ")"]),
            Self::Branches => is_one_of(token, &["WHEN", "ELSE", "END"]),
            Self::OrTerms => is_one_of(
                token,
                &["OR", ")", "THEN", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "FOR", "LOCK", "UNION"],
            ),
            Self::AndTerms => is_one_of(token, &["AND", "XOR"]) || Self::OrTerms.ends_at(token),
        }
    }
}

pub struct Run<'a> {
    /// The position among the sample's literals at which each of its units starts, and at which the last one ends.
    pub starts: Vec<usize>,
    /// The forms that have units. The sample has a second item of an IN list's only form.
    pub form_count: usize,
    /// The statement has a chain of comparisons where the sample has IN.
    pub is_chain: bool,
    /// The literals of each unit, and the number of the sample's unit that has its form.
    pub(super) units: Vec<(usize, &'a [Value<'a>])>,
    /// The most literals of a unit.
    pub(super) width: usize,
}

impl<'a> Run<'a> {
    /// Returns each literal with the position of its counterpart in the sample.
    pub fn list_literals(&self) -> impl Iterator<Item = (usize, Value<'a>)> {
        self.units.iter().flat_map(|&(form, literals)| (self.starts[form]..).zip(literals.iter().copied()))
    }

    /// Returns the fields of `Run` in `core/types.py`.
    pub fn describe(&self) -> (Vec<usize>, usize, usize, bool) {
        (self.starts.clone(), self.form_count, self.units.len(), self.is_chain)
    }

    pub fn count_packed_values(&self) -> usize {
        self.units.len() * (self.width + 1)
    }

    /// Encodes the units as rows of one width: the number of the form, and the literals.
    pub fn pack(&self) -> Vec<u8> {
        let mut data = Vec::with_capacity(16 * self.units.len());
        for &(form, literals) in &self.units {
            Value::Int(form as i128).write(&mut data);
            (0..self.width).for_each(|at| literals.get(at).unwrap_or(&Value::Null).write(&mut data));
        }
        data
    }
}

/// The first unit that has a key.
pub(super) struct Form<'a> {
    pub key: Vec<u8>,
    pub text: &'a [u8],
    pub bound: &'a [Value<'a>],
    pub literal_count: usize,
}

impl<'a> Folder<'a> {
    /// Folds the run that follows its opening parenthesis or its first WHEN. Returns `None` without reading it.
    pub(super) fn try_fold_run(&mut self, kind: RunKind, min_units: usize, arena: &'a Bump) -> Option<Run<'a>> {
        let (mut rest, mut forms, mut units) = (self.rest, Vec::<Form>::new(), Vec::new());
        let separator = kind.get_separator();
        let mut width = 0;
        let mut shape = self.query.with_bound(self.query.bound);
        loop {
            let bound = shape.bound;
            rest = rest.trim_ascii_start();
            let (length, end) = read_unit(&mut shape, rest, kind)?;
            let (text, literals) = (rest.split_off(..length)?, &*arena.alloc_slice_fill_iter(shape.copy_values(arena)));
            add_decimal_sizes(&mut shape);
            let form = forms.iter().position(|form| form.key == shape.key).unwrap_or_else(|| {
                let bound = &bound[..bound.len() - shape.bound.len()];
                forms.push(Form { key: shape.key.clone(), text, bound, literal_count: literals.len() });
                forms.len() - 1
            });
            units.push((Some(form).filter(|&form| form < self.limits.forms)?, literals));
            width = width.max(literals.len());
            if units.len() > self.limits.units || units.len() * (width + 1) > self.limits.values {
                self.is_too_large = true;
                return None;
            }
            if !is_one_of(end, &[separator]) {
                break;
            }
            rest = &rest[end.len()..];
        }
        let is_plain = kind == RunKind::Items
            && matches!(&forms[..], [Form { text: [b'0'..=b'9' | b'\'' | b'?', ..], .. }])
            && width == 1;
        if units.len() < min_units || width == 0 || (self.limits.selection == Selection::PlainLists && !is_plain) {
            return None;
        }
        self.limits.values -= units.len() * (width + 1);
        // Sorted forms don't depend on the order of the units.
        let mut order: Vec<_> = (0..forms.len()).collect();
        order.sort_by_key(|&at| &forms[at].key);
        for (form, _) in &mut units {
            *form = order.iter().position(|at| at == form)?;
        }
        // IN with one item would be planned as an equality.
        order.extend((order.len() == 1 && kind == RunKind::Items).then_some(0));
        (self.rest, self.query.bound) = (rest, shape.bound);
        let starts = self.add_forms(order.iter().map(|&at| &forms[at]), separator);
        Some(Run { starts, form_count: forms.len(), is_chain: false, units, width })
    }

    /// Folds the branches that follow UNION, as far as they have one form. Returns `None` without reading them.
    pub(super) fn try_fold_union(&mut self, is_in_select_list: bool, arena: &'a Bump) -> Option<Run<'a>> {
        if !self.limits.folds_long_runs() || self.is_in_short_run() {
            return None;
        }
        let mut shape = self.query.with_bound(self.query.bound);
        let (length, source) = read_branch(&mut shape, self.rest)?;
        let min_units = match source {
            BranchSource::Constants => self.limits.long_units,
            BranchSource::Catalog if self.limits.folds_unions && !is_in_select_list => MIN_QUERIES,
            BranchSource::Catalog => return None,
        };
        let (text, mut rest) = self.rest.split_at(length);
        let mut unread = shape.bound;
        let bound = &self.query.bound[..self.query.bound.len() - unread.len()];
        let width = shape.iter_values().len();
        let form = Form { key: shape.key.clone(), text, bound, literal_count: width };
        let mut units = vec![(0, &*arena.alloc_slice_fill_iter(shape.copy_values(arena)))];
        while let Some((word, next)) = rest.split_at_checked("UNION".len())
            && is_one_of(word, &["UNION"])
            && let Some((length, _)) = read_branch(&mut shape, next)
            && shape.key == form.key
        {
            units.push((0, &*arena.alloc_slice_fill_iter(shape.copy_values(arena))));
            rest = &next[length..];
            unread = shape.bound;
        }
        if units.len() < min_units || width == 0 {
            self.after_short_run = (source == BranchSource::Constants).then_some(rest.len());
            return None;
        }
        self.rest = rest;
        self.query.bound = unread;
        Some(Run { starts: self.add_forms([&form].into_iter(), ""), form_count: 1, is_chain: false, units, width })
    }

    /// Adds a unit of each form to the sample, and returns `Run::starts`.
    pub(super) fn add_forms<'f>(&mut self, forms: impl Iterator<Item = &'f Form<'a>>, separator: &str) -> Vec<usize>
    where
        'a: 'f,
    {
        let mut starts = vec![self.count_literals()];
        self.layout.extend(starts[0].to_le_bytes());
        for form in forms {
            self.sample.extend(if starts.len() > 1 { separator } else { "" }.bytes());
            self.sample.extend(b" ".iter().chain(form.text.trim_ascii_end()).chain(b" "));
            self.bound.extend_from_slice(form.bound);
            self.layout.extend(form.key.iter().chain(&[SEPARATOR]));
            self.folded_literals += form.literal_count;
            starts.push(self.count_literals());
        }
        starts
    }
}

#[derive(Clone, Copy, PartialEq)]
enum BranchSource {
    /// The branch has no clause but its select list.
    Constants,
    /// The branch reads information_schema.
    Catalog,
}

/// Reads a branch of UNION into `shape`, and returns its length if it is one plain SELECT that may be folded.
fn read_branch<'a>(shape: &mut Query<'a>, text: &'a [u8]) -> Option<(usize, BranchSource)> {
    let mut length = 0;
    let mut depth = 0;
    let mut selects = 0;
    let mut reads_catalog = false;
    let mut has_clauses = false;
    shape.clear();
    while !matches!(text[length..], [] | [b';', ..]) {
        let key_length = shape.key.len();
        let token = text[length..].get(..shape.read_token(&text[length..])?)?;
        match token {
            _ if length > MAX_QUERY_BYTES => return None,
            [space] if space.is_ascii_whitespace() => {}
            _ if depth == 0 && is_one_of(token, &["UNION", ")", "ORDER", "LIMIT"]) => {
                shape.key.truncate(key_length);
                break;
            }
            b"(" => depth += 1,
            b")" => depth -= 1,
            [b'#' | b'@', ..] | [b'-', b'-', ..] | [b'/', b'*', ..] => return None,
            _ if is_one_of(token, &["IN", "CASE", "UNION", "INTERSECT", "EXCEPT", "ORDER", "LIMIT"]) => return None,
            _ if is_one_of(token, &["INTO", "FOR", "LOCK"]) => return None,
            _ if is_one_of(token, &["SELECT"]) => selects += 1,
            _ if is_one_of(token, &["FROM", "WHERE", "GROUP", "HAVING", "WINDOW"]) => has_clauses = true,
            _ => {
                let mut names = token.split(|byte| b".`".contains(byte));
                reads_catalog |= names.any(|name| is_one_of(name, &["information_schema"]));
            }
        }
        length += token.len();
    }
    shape.key.truncate(shape.key.trim_ascii_end().len());
    add_decimal_sizes(shape);
    let source = if has_clauses { reads_catalog.then_some(BranchSource::Catalog)? } else { BranchSource::Constants };
    (selects == 1).then_some((length, source))
}

/// Adds the numbers of digits of the decimals to the key, because their types have those.
fn add_decimal_sizes(shape: &mut Query) {
    let decimals = shape.iter_values().filter(|value| matches!(value, Value::Decimal(_)));
    let sizes: Vec<_> = decimals.filter_map(measure).collect();
    sizes.into_iter().for_each(|(whole, scale)| shape.key.extend([SEPARATOR, whole as u8, scale as u8]));
}

/// Reads a unit into `shape`. Returns its length, and the token that ends it.
pub fn read_unit<'a>(shape: &mut Query<'a>, text: &'a [u8], kind: RunKind) -> Option<(usize, &'a [u8])> {
    let (mut length, mut depth) = (0, 0_usize);
    shape.clear();
    shape.key.push(b'('); // A hexadecimal literal may start the unit.
    for _ in 0..MAX_UNIT_TOKENS {
        let (rest, key_length) = (&text[length..], shape.key.len());
        let ends_chain = matches!(kind, RunKind::OrTerms | RunKind::AndTerms) && is_at_end(rest);
        let token = if ends_chain { &[] } else { rest.get(..shape.read_token(rest)?)? };
        match token {
            [b'0'..=b'9' | b'\'', ..] | b" " => {}
            _ if depth == 0 && (ends_chain || kind.ends_at(token)) => {
                shape.key.truncate(shape.key[..key_length].trim_ascii_end().len());
                return (length > 0).then_some((length, token));
            }
            b"(" => depth += 1,
            b")" => depth = depth.checked_sub(1)?,
            [b'#', ..] | [b'-', b'-', ..] | [b'/', b'*', ..] => return None,
            // The planner finds a run as the nearest IN or CASE around its literals.
            _ if is_one_of(token, &["IN", "CASE", "SELECT"]) => return None,
            _ => {}
        }
        length += token.len();
    }
    None
}
