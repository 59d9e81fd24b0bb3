//! The collations that give each character of a legacy character set one weight (`catalog/collations/legacy/`).

use super::code_points::{append_code_point, visit_code_points};
use super::trim_spaces;

const CODE_POINT_BITS: u32 = 21;
/// Starts the weight of a character that the character set lacks, so that it equals no other and sorts last.
const FOREIGN: [u8; 4] = [0xff; 4];

/// Maps integers to integers, as runs in which key and value both grow by one.
pub struct RunTable {
    pub starts: Vec<i64>,
    pub lengths: Vec<i64>,
    pub offsets: Vec<i64>,
}

impl RunTable {
    pub fn get(&self, code: u32) -> Option<u64> {
        let key = i64::from(code);
        let run = self.starts.partition_point(|&start| start <= key).checked_sub(1)?;
        (key - self.starts[run] < *self.lengths.get(run)?).then_some((key + self.offsets.get(run)?) as u64)
    }
}

pub struct TableCollation {
    pub weights: RunTable,
    /// The one or two characters that stand for all equal ones.
    pub folds: Option<RunTable>,
    pub is_thai: bool,
}

impl TableCollation {
    pub fn append_equality_key(&self, key: &mut Vec<u8>, text: &[u8]) {
        let start = key.len();
        visit_code_points(text, |code| self.fold(code).into_iter().flatten().for_each(|it| append_code_point(key, it)));
        key.truncate(start + trim_spaces(&key[start..]).len());
    }

    pub fn append_sort_key(&self, key: &mut Vec<u8>, text: &[u8]) {
        // Some collations give a no-break space, for example, the weight of a space.
        key.extend(self.weigh(text, |code| code <= 0xff && self.fold(code) == [None, Some(b' '.into())]));
    }

    /// Returns the weights of all characters, including trailing spaces.
    pub fn compute_weight_string(&self, text: &[u8]) -> Vec<u8> {
        self.weigh(text, |_| false)
    }

    /// Returns the weights of a string without the padding at its end.
    fn weigh(&self, text: &[u8], is_padding: impl Fn(u32) -> bool) -> Vec<u8> {
        let (mut weights, mut end) = (Vec::with_capacity(text.len()), 0);
        visit_code_points(text, |code| {
            match self.weights.get(code) {
                Some(weight) => weights.extend(&weight.to_be_bytes()[(weight.leading_zeros() as usize / 8).min(7)..]),
                None => weights.extend(FOREIGN.iter().chain(&code.to_be_bytes()[1..])),
            }
            if !is_padding(code) {
                end = weights.len();
            }
        });
        weights.truncate(end);
        if self.is_thai { reorder_thai(&weights) } else { weights }
    }

    fn fold(&self, code: u32) -> [Option<u32>; 2] {
        let Some(folded) = self.folds.as_ref().and_then(|folds| folds.get(code)) else { return [None, Some(code)] };
        let (first, last) = ((folded >> CODE_POINT_BITS) as u32, (folded % (1 << CODE_POINT_BITS)) as u32);
        [(first > 0).then_some(first), Some(last)]
    }
}

/// Puts each leading vowel after its consonant, and lets tone marks decide only between otherwise equal strings.
fn reorder_thai(codes: &[u8]) -> Vec<u8> {
    const MARKS: &[u8] = b"\xec\xe7\xe8\xe9\xea\xeb";
    let (mut letters, mut marks, mut previous) = (Vec::new(), Vec::new(), 0);
    for &code in codes {
        if let Some(rank) = MARKS.iter().position(|&mark| mark == code) {
            // A mark that comes earlier sorts later.
            marks.extend((!(letters.len() as u32)).to_be_bytes());
            marks.push(rank as u8 + 1);
        } else if (0xa1..0xcf).contains(&code) && (0xe0..0xe5).contains(&previous) {
            letters.pop();
            letters.extend([code, previous]);
        } else {
            letters.push(code);
        }
        previous = code;
    }
    if !marks.is_empty() {
        letters.push(0);
        letters.extend(marks);
    }
    letters
}
