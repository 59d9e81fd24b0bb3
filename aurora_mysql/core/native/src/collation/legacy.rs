//! The collations that give each character of a legacy character set one weight (`catalog/collations/legacy/`).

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
    fn get(&self, character: char) -> Option<u64> {
        let key = i64::from(u32::from(character));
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
    pub fn compute_equality_key(&self, text: &str) -> String {
        let mut key: String = text.chars().flat_map(|character| self.fold(character)).flatten().collect();
        key.truncate(key.trim_end_matches(' ').len());
        key
    }

    pub fn append_sort_key(&self, key: &mut Vec<u8>, text: &str) {
        let is_space = |character| character <= '\u{ff}' && self.fold(character) == [None, Some(' ')];
        let mut weights = Vec::with_capacity(text.len());
        for character in text.trim_end_matches(is_space).chars() {
            match self.weights.get(character) {
                Some(weight) => weights.extend(&weight.to_be_bytes()[(weight.leading_zeros() as usize / 8).min(7)..]),
                None => weights.extend(FOREIGN.iter().chain(&u32::from(character).to_be_bytes()[1..])),
            }
        }
        key.extend(if self.is_thai { reorder_thai(&weights) } else { weights });
    }

    fn fold(&self, character: char) -> [Option<char>; 2] {
        let Some(folded) = self.folds.as_ref().and_then(|folds| folds.get(character)) else {
            return [None, Some(character)];
        };
        let (first, last) = ((folded >> CODE_POINT_BITS) as u32, (folded % (1 << CODE_POINT_BITS)) as u32);
        [char::from_u32(first).filter(|_| first > 0), char::from_u32(last)]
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
