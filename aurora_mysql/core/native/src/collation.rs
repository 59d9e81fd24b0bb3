//! Computes collation keys and sort keys from per-character tables, which Python derives from its own collations.

use bumpalo::Bump;
use bumpalo::collections::Vec as ArenaVec;

/// Marks a byte that is not a whole character, or whose replacement is not one byte.
const UNMAPPED: u8 = 0xff;

/// Replaces characters with byte strings.
pub struct CharMap {
    bytes: [u8; 256],
    by_code_point: Vec<Option<Vec<u8>>>,
}

impl CharMap {
    pub fn new(by_code_point: Vec<Option<Vec<u8>>>) -> Self {
        let bytes = std::array::from_fn(|code| match by_code_point.get(code) {
            Some(Some(replacement)) if code < 0x80 && replacement.len() == 1 => replacement[0],
            _ => UNMAPPED,
        });
        Self { bytes, by_code_point }
    }

    fn apply<'a>(&self, text: &[u8], arena: &'a Bump) -> Option<&'a [u8]> {
        let mapped = arena.alloc_slice_copy(text);
        mapped.iter_mut().for_each(|byte| *byte = self.bytes[usize::from(*byte)]);
        if !mapped.contains(&UNMAPPED) {
            return Some(mapped);
        }
        let mut mapped = ArenaVec::with_capacity_in(2 * text.len(), arena);
        for character in str::from_utf8(text).ok()?.chars() {
            mapped.extend_from_slice_copy(self.by_code_point.get(character as usize)?.as_ref()?);
        }
        Some(mapped.into_bump_slice())
    }
}

/// The methods return `None` for a text with a character that the tables don't cover.
pub struct Collation {
    pub pads: bool,
    /// Limits a binary collation, which has no tables, to the characters of its character set.
    pub max_byte: u8,
    pub keys: Option<CharMap>,
    /// The weights of each level.
    pub levels: Vec<CharMap>,
}

impl Collation {
    /// Returns the same key as Python's `collation_key`, which identifies rows and locks.
    pub fn compute_key<'a>(&self, text: &'a [u8], arena: &'a Bump) -> Option<&'a [u8]> {
        let text = self.remove_padding(text);
        match &self.keys {
            Some(keys) => keys.apply(text, arena),
            None => has_only_bytes_up_to(text, self.max_byte).then_some(text),
        }
    }

    pub fn compute_sort_key<'a>(&self, text: &'a [u8], arena: &'a Bump) -> Option<&'a [u8]> {
        let text = self.remove_padding(text);
        match &self.levels[..] {
            [] => self.compute_key(text, arena),
            [level] => level.apply(text, arena),
            levels => {
                let parts = levels.iter().map(|level| level.apply(text, arena)).collect::<Option<Vec<_>>>()?;
                Some(arena.alloc_slice_copy(&parts.join(&[0, 0][..])))
            }
        }
    }

    fn remove_padding<'a>(&self, text: &'a [u8]) -> &'a [u8] {
        if self.pads { trim_spaces(text) } else { text }
    }
}

pub fn trim_spaces(text: &[u8]) -> &[u8] {
    &text[..text.iter().rposition(|&byte| byte != b' ').map_or(0, |last| last + 1)]
}

/// Tests whether UTF-8 text fits a character set: 0x7f admits ASCII, and 0xef the characters of utf8mb3.
pub fn has_only_bytes_up_to(text: &[u8], max_byte: u8) -> bool {
    max_byte == u8::MAX || text.iter().all(|&byte| byte <= max_byte)
}
