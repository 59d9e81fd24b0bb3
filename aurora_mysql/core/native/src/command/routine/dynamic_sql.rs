//! Finds the step for PREPARE or EXECUTE by the shape of its text, as a session finds a client's statement.

use bumpalo::Bump;
use serde::Deserialize;

use crate::context::session_values::{Name, SessionValues};
use crate::values::{Row, Value, Values, encode_values};
use crate::wire::literal_kinds::measure;
use crate::wire::literals::Query;
use crate::wire::quoted_names::to_backticks;

/// Where an instruction has its text. `sql/native/programs/dynamic_sql.py` writes the JSON.
#[derive(Deserialize)]
pub struct TextSource {
    /// A user variable, or a named statement.
    variable: Name,
    /// The variables for the placeholders. PREPARE has none, and is planned with 1 for each.
    using: Option<Vec<Name>>,
    has_ansi_quotes: bool,
}

/// What the texts that share a step have in common: their key, and whether a literal has an unusual spelling.
type Key = (Vec<u8>, bool);

impl TextSource {
    /// Returns the key and the literals, or `None` if the text must be tokenized.
    pub fn read<'a>(&self, session: &SessionValues, arena: &'a Bump) -> Option<(Key, Row<'a>)> {
        let Value::Text(mut sql) = session.read(&self.variable, arena)? else { return None };
        if self.has_ansi_quotes {
            sql = arena.alloc_slice_copy(&to_backticks(sql, true));
        }
        let bound = match &self.using {
            Some(names) => {
                arena.alloc_slice_fill_iter(names.iter().map(|name| session.read(name, arena).unwrap_or(Value::Null)))
            }
            None => arena.alloc_slice_fill_copy(memchr::memchr_iter(b'?', sql).count(), Value::Int(1)),
        };
        let query = Query::parse_bound(sql, bound)?;
        let literals = arena.alloc_slice_fill_iter(query.copy_values(arena));
        Some(((query.key, query.has_unusual_spelling), literals))
    }
}

#[derive(Deserialize)]
pub struct Rules {
    source: TextSource,
    /// The positions of the literals whose values the step depends on, and of those whose sizes it depends on.
    pinned: Vec<usize>,
    sized: Vec<usize>,
}

/// The texts that one variant of an instruction serves.
pub struct Shape {
    rules: Rules,
    key: Option<Key>,
    /// The encoded literals of the text for which the step was compiled.
    sample: Vec<u8>,
}

impl Shape {
    pub fn new(rules: Rules, session: &SessionValues) -> Self {
        let arena = Bump::new();
        let (key, literals) = rules.source.read(session, &arena).unzip();
        Self { rules, key, sample: encode_values(literals.unwrap_or_default()) }
    }

    pub fn serves(&self, session: &SessionValues, arena: &Bump) -> bool {
        let Rules { source, pinned, sized } = &self.rules;
        let (key, literals) = source.read(session, arena).unzip();
        key == self.key
            && Values(&self.sample).zip(literals.unwrap_or_default()).enumerate().all(|(at, (sample, &literal))| {
                (!pinned.contains(&at) || sample.is_identical(&literal))
                    && (!sized.contains(&at) || measure(sample) == measure(literal))
            })
    }

    /// Replaces the sample's literals among a plan's parameters. A NULL is a part of the key, and so stays.
    pub fn fill<'a>(&self, parameters: Row<'a>, session: &SessionValues, arena: &'a Bump) -> Option<Row<'a>> {
        let (values, (_, literals)) = (arena.alloc_slice_copy(parameters), self.rules.source.read(session, arena)?);
        values.iter_mut().filter(|value| !value.is_null()).zip(literals).for_each(|(value, &literal)| *value = literal);
        Some(values)
    }
}
