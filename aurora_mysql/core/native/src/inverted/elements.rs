//! The elements of a multi-valued index. `catalog/values/multi_valued.py` describes the hidden column that has them.

use serde::Deserialize;

use crate::values::json::{list_children, read_plain_scalars};
use crate::values::text::count_chars;

/// The element types whose usual values need no conversion.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ElementType {
    Signed,
    Unsigned,
    /// The greatest number of characters.
    Char(usize),
    Other,
}

impl ElementType {
    /// Returns the hidden column's value for a document, unless an element needs a conversion.
    pub fn convert(self, document: &[u8]) -> Option<Vec<u8>> {
        let read = |element| {
            let number = str::from_utf8(element).ok()?.parse::<i64>().ok();
            match (self, element) {
                (Self::Signed, _) => Some((number?, &[][..], element)),
                (Self::Unsigned, _) => Some((number.filter(|number| *number >= 0)?, &[][..], element)),
                (Self::Char(length), [b'"', text @ .., _]) => {
                    (count_chars(text) <= length).then_some((0, text, element))
                }
                _ => None,
            }
        };
        let mut elements = read_plain_scalars(document)?.into_iter().map(read).collect::<Option<Vec<_>>>()?;
        elements.sort_unstable();
        elements.dedup();
        let texts: Vec<&[u8]> = elements.into_iter().map(|(_, _, element)| element).collect();
        Some([b"[", &texts.join(&b", "[..])[..], b"]"].concat())
    }
}

/// Returns the text of each element in a value of the hidden column.
pub fn list(array: &[u8]) -> impl Iterator<Item = &[u8]> {
    list_children(array).unwrap_or_default().into_iter().map(|(_, span)| &array[span])
}
