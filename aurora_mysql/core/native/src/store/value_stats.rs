//! Records the kinds of values that each column has had, where DuckDB's plans depend on them.
//!
//! Which characters DuckDB compares unlike MySQL depends on the collation, so `engine/rows/irregular_values.py` decides that.

use serde::{Deserialize, Serialize};

use super::definition::{ColumnId, Definition};
use super::record::Record;
use crate::values::{CALENDAR_DAYS, DAY_US, Value, Values};

const LOWER: u8 = 1;
const UPPER: u8 = 2;
/// A character of `CONTROL_PATTERN` in `catalog/collations/keys.py`.
const CONTROL: u8 = 4;
const IRREGULAR_DATE: u8 = 8;
/// Only for the result of `classify`. The stats have the characters themselves.
const NOT_ASCII: u8 = 16;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ColumnStats {
    flags: u8,
    /// One bit for each code point beyond ASCII.
    characters: Vec<u64>,
}

/// The stats by column id. They only grow.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct ValueStats {
    columns: Vec<ColumnStats>,
    /// It is raised by each change.
    pub version: u64,
}

/// Has no branches, so that the compiler can handle many bytes at a time.
#[inline]
const fn classify_byte(byte: u8) -> u8 {
    let is_control = (byte < 0x20) & (byte.wrapping_sub(b'\t') > 4) | (byte == 0x7f);
    let letters = ((byte.wrapping_sub(b'a') < 26) as u8 * LOWER) | ((byte.wrapping_sub(b'A') < 26) as u8 * UPPER);
    letters | (is_control as u8 * CONTROL) | ((byte >= 0x80) as u8 * NOT_ASCII)
}

/// For the last bytes of a text, which the compiler handles one at a time.
const BYTE_CLASSES: [u8; 256] = {
    let (mut classes, mut byte) = ([0; _], 0);
    while byte < classes.len() {
        classes[byte] = classify_byte(byte as u8);
        byte += 1;
    }
    classes
};

#[inline]
fn classify(text: &[u8]) -> u8 {
    let (words, rest) = text.as_chunks::<32>();
    let flags = words.as_flattened().iter().fold(0, |flags, &byte| flags | classify_byte(byte));
    rest.iter().fold(flags, |flags, &byte| flags | BYTE_CLASSES[usize::from(byte)])
}

impl ColumnStats {
    /// Returns true if anything was new.
    fn add_characters(&mut self, text: &[u8]) -> bool {
        let mut is_new = false;
        let end = text.iter().rposition(|byte| !byte.is_ascii()).map_or(0, |last| last + 1);
        let text = &text[text.iter().take_while(|byte| byte.is_ascii()).count().min(end)..end];
        for character in text.utf8_chunks().flat_map(|chunk| chunk.valid().chars()).filter(|it| !it.is_ascii()) {
            let (at, bit) = (character as usize / 64, 1 << (character as usize % 64));
            self.characters.resize(self.characters.len().max(at + 1), 0);
            is_new |= self.characters[at] & bit == 0;
            self.characters[at] |= bit;
        }
        is_new
    }

    pub fn has_irregular_dates(&self) -> bool {
        self.flags & IRREGULAR_DATE != 0
    }

    /// Returns a text with the column's characters beyond ASCII, and with one of each other kind that it has.
    pub fn make_sample(&self) -> String {
        let kinds = [(LOWER, 'a'), (UPPER, 'A'), (CONTROL, '\0')].into_iter().filter(|it| self.flags & it.0 != 0);
        let words = (0..).step_by(64).zip(&self.characters).filter(|(_, word)| **word != 0);
        let points =
            words.flat_map(|(first, word)| (0..64).filter(move |at| word >> at & 1 == 1).map(move |at| first + at));
        kinds.map(|it| it.1).chain(points.filter_map(char::from_u32)).collect()
    }
}

impl ValueStats {
    /// Takes a record that is not abridged.
    pub fn add_record(&mut self, definition: &Definition, record: Record) {
        self.add(definition.get_column_ids(record.shape()), record.get_kept_values());
    }

    /// Takes the encoded values of some columns.
    pub fn add(&mut self, ids: &[ColumnId], row: &[u8]) {
        let last_day = *CALENDAR_DAYS.end();
        for (&id, value) in ids.iter().zip(Values(row)) {
            let (flags, text) = match value {
                Value::Text(text) => (classify(text), text),
                Value::Date(days) if days > last_day => (IRREGULAR_DATE, &[][..]),
                Value::DateTime(time_us) if time_us / DAY_US > last_day => (IRREGULAR_DATE, &[][..]),
                _ => continue,
            };
            if self.columns.get(id).is_none_or(|known| flags & !known.flags != 0) {
                let column = self.get_mut(id);
                let has_new_characters = flags & NOT_ASCII != 0 && column.add_characters(text);
                let new_flags = flags & !(column.flags | NOT_ASCII);
                column.flags |= new_flags;
                self.version += u64::from(has_new_characters || new_flags != 0);
            }
        }
    }

    pub fn merge(&mut self, other: &Self) {
        for (id, added) in other.columns.iter().enumerate() {
            let column = self.get_mut(id);
            let before = column.clone();
            column.flags |= added.flags;
            column.characters.resize(column.characters.len().max(added.characters.len()), 0);
            column.characters.iter_mut().zip(&added.characters).for_each(|(word, more)| *word |= more);
            self.version += u64::from(*column != before);
        }
    }

    pub fn get(&self, id: ColumnId) -> ColumnStats {
        self.columns.get(id).cloned().unwrap_or_default()
    }

    fn get_mut(&mut self, id: ColumnId) -> &mut ColumnStats {
        self.columns.resize_with(self.columns.len().max(id + 1), ColumnStats::default);
        &mut self.columns[id]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::encode_values;

    #[test]
    fn a_character_counts_at_any_position() {
        for (character, at) in "aA\0é😀".chars().flat_map(|character| (0..70).map(move |at| (character, at))) {
            let (mut text, mut stats) = ("1".repeat(70), ValueStats::default());
            text.insert(at, character);
            stats.add(&[0], &encode_values(&[Value::Text(text.as_bytes())]));
            assert_eq!(stats.get(0).make_sample(), character.to_string());
        }
    }
}
