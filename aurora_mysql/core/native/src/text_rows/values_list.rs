//! Reads the rows after VALUES, if they differ only in their literals.
//!
//! `(1, LOWER('A')), (NULL, LOWER('B'))` has the cells `1, A` and `NULL, B`: the parameters that
//! `sql/parse/fingerprint.py` extracts. The text is UTF-8, with a lone surrogate for each of the client's invalid bytes.

#![deny(clippy::indexing_slicing)]

use super::{CellKind, TextRows};
use crate::literals::{KIND_MARK, Query, split_string, split_while};

/// The tokenizer may clamp a longer integer.
const MAX_WHOLE_DIGITS: usize = 65;
/// A longer hexadecimal literal is never a number, as in `BytesLiteral.from_digits`.
const MAX_HEX_BYTES: usize = 1 << 19;

/// Returns the rows at the start of `text`, the end of the first and that of the last.
///
/// Returns `None` for a text that must be tokenized.
pub fn read(text: &[u8]) -> Option<(TextRows, usize, usize)> {
    let mut reader = Reader { has_surrogates: str::from_utf8(text).is_err(), ..Reader::default() };
    let mut rest = reader.read_row(text)?;
    let (first_end, first_shape) = (text.len() - rest.len(), reader.shape.key.clone());
    while let [b',', next @ ..] = rest.trim_ascii_start() {
        rest = reader.read_row(next).filter(|_| reader.shape.key == first_shape)?;
    }
    (!reader.rows.cells.is_empty()).then_some((reader.rows, first_end, text.len() - rest.len()))
}

/// Each `read_` method returns the text that follows what it has read.
#[derive(Default)]
struct Reader<'a> {
    rows: TextRows,
    /// The current row without its literals. Only those within expressions leave their kinds.
    shape: Query<'a>,
    has_surrogates: bool,
}

impl<'a> Reader<'a> {
    fn read_row(&mut self, text: &'a [u8]) -> Option<&'a [u8]> {
        self.shape.clear();
        let mut rest = text.trim_ascii_start().strip_prefix(b"(")?;
        loop {
            let (&separator, after) = self.read_value(rest.trim_ascii_start())?.split_first()?;
            self.shape.key.push(separator);
            rest = after;
            if separator == b')' {
                self.rows.end_row();
                return Some(rest);
            }
        }
    }

    /// Reads up to the comma or parenthesis that ends a value.
    fn read_value(&mut self, text: &'a [u8]) -> Option<&'a [u8]> {
        let start = self.rows.data.len();
        if let Some((kind, after)) = self.read_literal(text)
            && let rest @ [b',' | b')', ..] = after.trim_ascii_start()
        {
            let is_long_hex = kind == CellKind::Hex && self.rows.data.len() - start > MAX_HEX_BYTES;
            self.rows.end_cell(if is_long_hex { CellKind::Bytes } else { kind });
            return Some(rest);
        }
        self.rows.data.truncate(start);
        self.rows.has_expressions = true;
        self.read_expression(text).filter(|rest| rest.len() < text.len())
    }

    fn read_expression(&mut self, mut text: &'a [u8]) -> Option<&'a [u8]> {
        let mut depth = 0_usize;
        loop {
            match text {
                [b',' | b')', ..] if depth == 0 => return Some(text),
                [b'(', ..] => depth += 1,
                [b')', ..] => depth -= 1,
                // A comment or an unusual space may be all that keeps a negative number from being a complete value.
                [b'#' | ..=0x08 | 0x0b | 0x0e..=0x1f | 0x80..=0xff, ..] | [b'/', b'*', ..] | [b'-', b'-', ..] => {
                    return None;
                }
                _ => {}
            }
            let (token, rest) = text.split_at_checked(self.shape.read_token(text)?)?;
            str::from_utf8(token).ok()?;
            match self.shape.key.as_slice() {
                [.., KIND_MARK, b'i' | b'd' | b'D' | b's'] => {
                    let (kind, _) = self.read_literal(token)?;
                    self.rows.end_cell(kind);
                }
                [.., KIND_MARK, _] => return None,
                _ => {}
            }
            text = rest;
        }
    }

    /// Appends a literal's data, without ending its cell.
    fn read_literal(&mut self, text: &'a [u8]) -> Option<(CellKind, &'a [u8])> {
        match text {
            [b'\'', ..] => self.read_string(text, CellKind::Text),
            [b'0', b'x', rest @ ..] => Some((CellKind::Hex, self.read_hex(rest)?)),
            [b'x' | b'X', b'\'', rest @ ..] => {
                let after = self.read_hex(rest).filter(|after| (rest.len() - after.len()).is_multiple_of(2))?;
                Some((CellKind::Hex, after.strip_prefix(b"'")?))
            }
            [b'0'..=b'9', ..] => self.read_number(text, false),
            [b'-', rest @ ..] => self.read_number(rest.trim_ascii_start(), true),
            [b'_', ..] => match strip_word(text, b"_binary")?.trim_ascii_start() {
                string @ [b'\'', ..] => self.read_string(string, CellKind::Bytes),
                _ => None,
            },
            _ => Some((CellKind::Null, strip_word(text, b"null")?)),
        }
    }

    fn read_number(&mut self, text: &'a [u8], is_negative: bool) -> Option<(CellKind, &'a [u8])> {
        let (whole, after) = split_while(text, u8::is_ascii_digit);
        let (kind, rest) = match after {
            [b'.', b'0'..=b'9', more @ ..] => (CellKind::Decimal, split_while(more, u8::is_ascii_digit).1),
            _ => (CellKind::Integer, after),
        };
        let digits = text.get(..text.len() - rest.len())?;
        if is_negative && digits.iter().any(|digit| matches!(digit, b'1'..=b'9')) {
            self.rows.data.push(b'-');
        }
        self.rows.data.extend_from_slice(digits);
        (1..=MAX_WHOLE_DIGITS).contains(&whole.len()).then_some((kind, rest))
    }

    fn read_hex(&mut self, text: &'a [u8]) -> Option<&'a [u8]> {
        let (digits, rest) = split_while(text, u8::is_ascii_hexdigit);
        for pair in digits.rchunks(2).rev() {
            let byte = pair.iter().try_fold(0, |high, &digit| Some(high << 4 | char::from(digit).to_digit(16)?))?;
            self.rows.data.push(byte as u8);
        }
        (!digits.is_empty()).then_some(rest)
    }

    /// A string with invalid bytes becomes a hexadecimal literal, as in the tokenizer.
    fn read_string(&mut self, text: &'a [u8], kind: CellKind) -> Option<(CellKind, &'a [u8])> {
        let (value, rest) = split_string(text)?;
        if !self.has_surrogates || str::from_utf8(&value).is_ok() {
            self.rows.data.extend_from_slice(&value);
            return Some((kind, rest));
        }
        let mut unread = &*value;
        loop {
            let (byte, after) = match unread {
                [] => return Some((CellKind::Hex, rest)),
                // U+DC80 to U+DCFF stand for the bytes from 0x80.
                [0xed, high @ (0xb2 | 0xb3), low, after @ ..] => (high << 6 | low & 0x3f, after),
                [0xed, 0xa0..=0xbf, ..] => return None,
                [byte, after @ ..] => (*byte, after),
            };
            self.rows.data.push(byte);
            unread = after;
        }
    }
}

fn strip_word<'a>(text: &'a [u8], word: &[u8]) -> Option<&'a [u8]> {
    let (start, rest) = text.split_at_checked(word.len())?;
    start.eq_ignore_ascii_case(word).then_some(rest)
}
