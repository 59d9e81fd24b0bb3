//! Feeds mutated samples to the parsers of clients' bytes and of stored files. `cargo test` makes a short run with a fixed seed.
//!
//! For a longer one, AURORA_MYSQL_FUZZ_SCALE multiplies the number of inputs, and AURORA_MYSQL_FUZZ_SEED changes them.

mod packets;
mod postgresql;
mod runs;
mod text_rows;
mod values;

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Pieces that end tokens, escape them, or are at the limits of numbers and of UTF-8.
const FRAGMENTS: &[&[u8]] = &[
    b"\0",
    b"\xff",
    b"\x7f",
    b"\x80",
    b"\xff\xff\xff\xff",
    b"\x7f\xff\xff\xff",
    b"\xff\xff\xff\x7f",
    b"\x80\0\0\0",
    b"\0\0\0\0\0\0\xf0\x7f",
    b"\xff\xff\xff\xff\xff\xff\xef\x7f",
    b"'",
    b"\"",
    b"\\",
    b"(",
    b")",
    b"[",
    b"]",
    b"{",
    b"}",
    b",",
    b":",
    b" ",
    b"-",
    b".",
    b"0",
    b"9",
    b"e308",
    b"e-400",
    b"9223372036854775808",
    b"/*",
    b"*/",
    b"170141183460469231731687303715884105727",
    b"\xc3\xa9",
    b"\xf0\x9f\x98\x80",
    b"\xc4\xb0",
    b"\xe2\x82",
];

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (self.0 >> 33) as usize % end
    }

    fn choose<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        &all[self.below(all.len())]
    }
}

fn read_setting(name: &str) -> u64 {
    std::env::var(name).map_or(1, |text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// Calls `check` with each sample, and with `count` mutations of them. A failure names its input.
pub fn run(samples: &[impl AsRef<[u8]>], count: u64, mut check: impl FnMut(&[u8])) {
    let mut check = |data: &[u8]| {
        let outcome = catch_unwind(AssertUnwindSafe(|| check(data)));
        assert!(outcome.is_ok(), "the input was b\"{}\"", data.escape_ascii());
    };
    samples.iter().for_each(|sample| check(sample.as_ref()));
    let mut random = Random(read_setting("AURORA_MYSQL_FUZZ_SEED"));
    for _ in 0..count * read_setting("AURORA_MYSQL_FUZZ_SCALE") {
        let mut data = random.choose(samples).as_ref().to_vec();
        for _ in 0..=random.below(4) {
            let other = random.choose(samples).as_ref();
            let piece = match random.below(3) {
                0 => vec![random.below(256) as u8],
                1 => random.choose(FRAGMENTS).to_vec(),
                _ => other.iter().copied().skip(random.below(other.len())).take(1 + random.below(12)).collect(),
            };
            let piece = piece.repeat(*random.choose(&[0, 1, 1, 1, 1, 1, 2, 20, 130]));
            // Overwriting keeps the later fields of a binary format in place.
            let (at, removed) = (random.below(data.len() + 1), *random.choose(&[0, 1, piece.len(), piece.len(), 100]));
            data.splice(at..data.len().min(at + removed), piece);
        }
        check(&data);
    }
}
