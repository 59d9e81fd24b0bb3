//! The Unicode collations (`catalog/collations/unicode/`). docs/internals/formats.md describes their weight tables.

use std::collections::HashMap;
use std::fmt::Write;
use std::ops::Range;
use std::sync::Arc;

use super::code_points::split_at_surrogates;

/// In equality keys, a weight that no character stands for is written as this private-use code point plus the weight.
const UNSPELLED: u32 = 0x10_0000;
/// The first weight of the pair that the Unicode collation algorithm computes for a character without an entry.
const IMPLICIT_LEADS: Range<u16> = 0xfb40..0xfbc2;
/// Ideographs and Hangul syllables. In equality keys they stand for their own implicit weights.
const SELF_SPELLED: [Range<u32>; 3] = [0x3400..0xa000, 0xac00..0xd7a4, 0x2_0000..0x2_fa1e];
/// The fourth level tells hiragana from katakana. Other characters have no weight on it.
pub const MAX_LEVELS: usize = 4;
/// The levels on which ASCII characters have weights.
const ASCII_LEVELS: usize = 3;

/// The weights of a string, for each level.
type Levels = [Vec<u16>; MAX_LEVELS];

/// Consecutive code points. With `steps`, the last primary weight grows with the code point.
pub struct Run {
    pub codes: Range<u32>,
    pub steps: bool,
    pub weights: Range<usize>,
}

/// Code points that the table has no run for have the weights of its base.
pub struct WeightTable {
    pub base: Option<Arc<WeightTable>>,
    pub levels: usize,
    pub runs: Vec<Run>,
    /// The weights of each run and contraction have a zero between their levels.
    pub weights: Vec<u16>,
    /// The code point that stands for a primary weight in equality keys, if any, in the order of the weights.
    pub spellings: Vec<(u16, Option<char>)>,
    /// The contractions by their first character, with the longest first.
    pub contractions: HashMap<char, Vec<(String, Vec<u16>)>>,
}

impl WeightTable {
    fn append_weights(&self, out: &mut Levels, code: u32) {
        let after = self.runs.partition_point(|run| run.codes.start <= code);
        match (self.runs[..after].last().filter(|run| run.codes.contains(&code)), &self.base) {
            (Some(run), _) => {
                self.append_levels(out, &self.weights[run.weights.clone()]);
                if let (true, Some(last)) = (run.steps, out[0].last_mut()) {
                    *last = last.wrapping_add((code - run.codes.start) as u16);
                }
            }
            (None, Some(base)) => base.append_weights(out, code),
            (None, None) => {}
        }
    }

    /// With a single level, zero is an ordinary weight.
    fn append_levels(&self, out: &mut Levels, weights: &[u16]) {
        let parts = weights.splitn(self.levels, |&weight| weight == 0);
        out.iter_mut().zip(parts).for_each(|(level, part)| level.extend_from_slice(part));
    }

    fn weigh(&self, code: u32) -> Levels {
        let mut levels = Levels::default();
        self.append_weights(&mut levels, code);
        levels
    }

    /// Calls `visit` with the weights of each character and contraction.
    fn visit_weights(&self, text: &[u8], mut visit: impl FnMut(&Levels)) {
        for (run, surrogate) in split_at_surrogates(text) {
            self.visit_characters(&run, &mut visit);
            if let Some(code) = surrogate {
                visit(&self.weigh(code));
            }
        }
    }

    fn visit_characters(&self, mut text: &str, visit: &mut impl FnMut(&Levels)) {
        let mut levels = Levels::default();
        while let Some(first) = text.chars().next() {
            levels.iter_mut().for_each(Vec::clear);
            let mut candidates = self.contractions.get(&first).into_iter().flatten();
            let length = match candidates.find(|(contraction, _)| text.starts_with(contraction)) {
                Some((contraction, weights)) => {
                    self.append_levels(&mut levels, weights);
                    contraction.len()
                }
                None => {
                    self.append_weights(&mut levels, first.into());
                    first.len_utf8()
                }
            };
            visit(&levels);
            text = &text[length..];
        }
    }

    fn find_spelling(&self, weight: u16) -> Option<char> {
        match self.spellings.binary_search_by_key(&weight, |&(spelled, _)| spelled) {
            Ok(at) => self.spellings[at].1,
            Err(_) => self.base.as_ref()?.find_spelling(weight),
        }
    }
}

pub struct Collator {
    table: Arc<WeightTable>,
    pads: bool,
    has_plain_ascii: bool,
    /// The distinct primary weights of ASCII, in order.
    ascii_primaries: Vec<u16>,
    /// The ASCII characters that have one weight on each of their levels. Of equal ones, this has the last.
    ascii_by_weights: HashMap<[u16; MAX_LEVELS], char>,
    /// The sort key of a space.
    space_byte: u8,
}

impl Collator {
    pub fn new(table: Arc<WeightTable>, pads: bool, has_plain_ascii: bool) -> Self {
        let (mut ascii_primaries, mut ascii_by_weights) = (Vec::new(), HashMap::new());
        for character in '\0'..='\x7f' {
            let levels = table.weigh(character.into());
            ascii_primaries.extend(&levels[0]);
            if levels[..table.levels.min(ASCII_LEVELS)].iter().all(|level| level.len() == 1) {
                ascii_by_weights.insert(pick_weights(&levels, 0), character);
            }
        }
        ascii_primaries.sort_unstable();
        ascii_primaries.dedup();
        let space = table.weigh(' '.into())[0].first().copied().unwrap_or(0);
        let space_byte = (2 * ascii_primaries.partition_point(|&weight| weight < space) + 2) as u8;
        Self { table, pads, has_plain_ascii, ascii_primaries, ascii_by_weights, space_byte }
    }

    /// A primary weight of ASCII takes one even byte. Another takes an odd byte and the weight, and one more byte if it
    /// would end like a space, so that padding can be removed from the key.
    pub fn append_sort_key(&self, key: &mut Vec<u8>, text: &[u8]) {
        let (levels, start) = (self.weigh(text), key.len());
        for weight in &levels[0] {
            match self.ascii_primaries.binary_search(weight) {
                Ok(below) => key.push((2 * below + 2) as u8),
                Err(below) => {
                    key.push((2 * below + 1) as u8);
                    key.extend(weight.to_be_bytes());
                    key.extend((*weight as u8 == self.space_byte).then_some(1));
                }
            }
        }
        while self.pads && key[start..].ends_with(&[self.space_byte]) {
            key.pop();
        }
        for level in &levels[1..self.table.levels] {
            key.extend([0, 0]);
            key.extend(level.iter().flat_map(|weight| weight.to_be_bytes()));
        }
    }

    pub fn compute_equality_key(&self, text: &[u8]) -> String {
        let mut key = String::with_capacity(text.len());
        if self.table.levels == 1 {
            self.table.visit_weights(text, |levels| self.spell(&mut key, &levels[0]));
            if self.pads {
                key.truncate(key.trim_end_matches(' ').len());
            }
            return key;
        }
        let levels = self.weigh(text);
        if let Some(letters) = self.spell_as_ascii(&levels) {
            return letters;
        }
        key.extend(char::from_u32(UNSPELLED));
        for weight in levels[..self.table.levels].join(&0) {
            write!(key, "{weight:04x}").expect("a string accepts text");
        }
        key
    }

    /// Returns the weights level by level, with a zero weight between the levels. An empty fourth level is left out.
    pub fn compute_weight_string(&self, text: &[u8]) -> Vec<u8> {
        let levels = self.weigh(text);
        let count = self.table.levels.min(if levels[ASCII_LEVELS].is_empty() { ASCII_LEVELS } else { MAX_LEVELS });
        levels[..count].join(&0).into_iter().flat_map(u16::to_be_bytes).collect()
    }

    fn weigh(&self, text: &[u8]) -> Levels {
        let mut all = Levels::default();
        self.table.visit_weights(text, |levels| all.iter_mut().zip(levels).for_each(|(all, part)| all.extend(part)));
        all
    }

    /// Returns the ASCII string that has these weights, if there is one.
    fn spell_as_ascii(&self, levels: &Levels) -> Option<String> {
        let length = levels[0].len();
        let is_even = levels[..self.table.levels.min(ASCII_LEVELS)].iter().all(|level| level.len() == length);
        if !self.has_plain_ascii || !is_even || !levels[ASCII_LEVELS].is_empty() {
            return None;
        }
        (0..length).map(|at| self.ascii_by_weights.get(&pick_weights(levels, at))).collect()
    }

    /// Appends one character for each primary weight, or for each pair of implicit weights.
    fn spell(&self, key: &mut String, mut primaries: &[u16]) {
        while let [first, rest @ ..] = primaries {
            if let [second, after @ ..] = rest
                && IMPLICIT_LEADS.contains(first)
                && let code = u32::from(first & 0x3f) << 15 | u32::from(second & 0x7fff)
                && SELF_SPELLED.iter().any(|codes| codes.contains(&code))
                && self.table.weigh(code)[0] == [*first, *second]
            {
                key.extend(char::from_u32(code));
                primaries = after;
            } else {
                key.extend(self.table.find_spelling(*first).or(char::from_u32(UNSPELLED + u32::from(*first))));
                primaries = rest;
            }
        }
    }
}

fn pick_weights(levels: &Levels, at: usize) -> [u16; MAX_LEVELS] {
    std::array::from_fn(|level| levels[level].get(at).copied().unwrap_or(0))
}
