//! Reads the rows after VALUES, for native sessions and for the event loop.
//!
//! The *form* of a value is its text without its literals. All values that are just one literal or NULL have the same
//! form. The planner sees only a *sample*, which has each form of each column once:
//!
//! ```text
//! rows     (1, LOWER('A')), (NULL, 'b'), (-3, LOWER('C'))
//! sample   (0,0),(DEFAULT,LOWER('A'))
//! ```
//!
//! Each row has a cell for each literal of the sample, which is NULL for the forms that the row lacks. If the sample has
//! several rows, a cell for each column follows, with the number of the sample row that has the form of the value.

#![deny(clippy::indexing_slicing)]

use super::{CellKind, TextRows};
use crate::values::text::{parse, split_while};
use crate::values::{Value, is_utf8};
use crate::wire::literal_kinds::{classify, format_bound_time};
use crate::wire::literals::{KIND_MARK, Query, skip_comments, split_string};

/// The most forms of one column.
const MAX_FORMS: usize = 32;
/// The cells for absent forms may outnumber the values and their literals by this factor.
const MAX_PADDING_FACTOR: usize = 16;
/// The tokenizer may clamp a longer integer.
const MAX_WHOLE_DIGITS: usize = 65;
/// A longer hexadecimal literal is never a number, as in `BytesLiteral.from_digits`.
const MAX_HEX_BYTES: usize = 1 << 19;

pub struct ValuesList<'a> {
    pub rows: TextRows,
    pub sample: Vec<u8>,
    pub sample_rows: usize,
    pub column_count: usize,
    /// The number of literals in the sample, and the values of its placeholders.
    pub sample_width: usize,
    pub sample_bound: Vec<Value<'a>>,
    /// The text and the bound values that follow the last row.
    pub rest: &'a [u8],
    pub bound: &'a [Value<'a>],
}

#[derive(Clone, Copy, Default)]
pub struct Options {
    pub max_rows: usize,
    /// The text has a lone surrogate for each of the client's invalid bytes, instead of that byte.
    pub has_surrogates: bool,
}

/// Reads the rows at the start of `text`. Returns `None` for a text that must be tokenized.
pub fn read<'a>(text: &'a [u8], bound: &'a [Value<'a>], options: Options) -> Option<ValuesList<'a>> {
    let mut reader = Reader { options, is_valid: is_utf8(text), ..Reader::default() };
    reader.shape.bound = bound;
    let mut rest = reader.read_row(text)?;
    while let [b',', next @ ..] = skip_space(rest) {
        rest = reader.read_row(next).filter(|_| reader.rows.len() <= options.max_rows)?;
    }
    reader.finish(rest)
}

#[derive(Default)]
struct Form<'a> {
    /// Empty for a literal by itself.
    key: Vec<u8>,
    /// The first value of this form.
    text: &'a [u8],
    bound: &'a [Value<'a>],
    literal_count: usize,
    /// The form's row in the sample, and the number of the sample's literals before it.
    sample_row: usize,
    start: usize,
}

/// Each `read_` method returns the text that follows what it has read.
#[derive(Default)]
struct Reader<'a> {
    options: Options,
    is_valid: bool,
    /// Has only the literals of each row's own forms.
    rows: TextRows,
    /// The forms of each column, and the number of the form of each value.
    columns: Vec<Vec<Form<'a>>>,
    choices: Vec<u8>,
    /// The current value, if it is an expression.
    shape: Query<'a>,
}

impl<'a> Reader<'a> {
    fn read_row(&mut self, text: &'a [u8]) -> Option<&'a [u8]> {
        let (mut rest, mut width) = (skip_space(text).strip_prefix(b"(")?, 0);
        loop {
            self.columns.extend((self.rows.len() == 0).then(Vec::new));
            let (&separator, after) = self.read_value(skip_space(rest), width)?.split_first()?;
            (rest, width) = (after, width + 1);
            if separator == b')' {
                self.rows.end_row();
                return (width == self.columns.len()).then_some(rest);
            }
        }
    }

    /// Reads up to the comma or parenthesis that ends a value.
    fn read_value(&mut self, text: &'a [u8], column: usize) -> Option<&'a [u8]> {
        let (start, bound) = (self.rows.data.len(), self.shape.bound);
        self.shape.clear();
        if let Some((kind, after)) = self.read_literal(text)
            && let rest @ [b',' | b')', ..] = skip_space(after)
        {
            let is_long_hex = kind == CellKind::Hex && self.rows.data.len() - start > MAX_HEX_BYTES;
            self.rows.end_cell(if is_long_hex { CellKind::Bytes } else { kind });
            return self.add_choice(column, b"0", &[], 1).map(|()| rest);
        }
        self.rows.data.truncate(start);
        self.shape.bound = bound;
        let rest = self.read_expression(text).filter(|rest| rest.len() < text.len())?;
        for value in self.shape.iter_values() {
            let kind = append_value(&mut self.rows.data, value)?;
            self.rows.end_cell(kind);
        }
        let (own_bound, literal_count) =
            (bound.get(..bound.len() - self.shape.bound.len())?, self.shape.iter_values().len());
        self.add_choice(column, text.get(..text.len() - rest.len())?, own_bound, literal_count).map(|()| rest)
    }

    /// Records the form of the value that has just been read.
    #[inline]
    fn add_choice(
        &mut self,
        column: usize,
        text: &'a [u8],
        bound: &'a [Value<'a>],
        literal_count: usize,
    ) -> Option<()> {
        let (forms, key) = (self.columns.get_mut(column)?, &self.shape.key);
        let is_same = |form: &Form| if key.is_empty() { form.key.is_empty() } else { form.key == *key };
        let number = forms.iter().position(is_same).unwrap_or_else(|| {
            forms.push(Form { key: key.clone(), text, bound, literal_count, ..Form::default() });
            forms.len() - 1
        });
        (number < MAX_FORMS).then(|| self.choices.push(number as u8))
    }

    fn read_expression(&mut self, mut text: &'a [u8]) -> Option<&'a [u8]> {
        let mut depth = 0_usize;
        self.shape.key.push(b'('); // As in the sample, a hexadecimal literal may start the value.
        loop {
            match text {
                [b',' | b')', ..] if depth == 0 => return Some(text),
                // A version comment may hold further values.
                [b'/', b'*', b'!', ..] => return None,
                [b'(', ..] => depth += 1,
                [b')', ..] => depth -= 1,
                _ => {}
            }
            let (token, rest) = text.split_at_checked(self.shape.read_token(text)?)?;
            if self.options.has_surrogates && matches!(self.shape.key[..], [.., KIND_MARK, b'x']) && !is_utf8(token) {
                return None;
            }
            text = rest;
        }
    }

    /// Builds the sample. Its forms are sorted, so that it doesn't depend on the order of the rows.
    fn finish(mut self, rest: &'a [u8]) -> Option<ValuesList<'a>> {
        let sample_rows = self.columns.iter().map(Vec::len).max()?;
        let (mut sample, mut sample_width, mut sample_bound) = (Vec::new(), 0, Vec::new());
        let mut sorted: Vec<Vec<_>> = self.columns.iter_mut().map(|forms| forms.iter_mut().collect()).collect();
        sorted.iter_mut().for_each(|forms| forms.sort_by(|one, other| one.key.cmp(&other.key)));
        for row in 0..sample_rows {
            sample.extend((row > 0).then_some(b','));
            for (column, forms) in sorted.iter_mut().enumerate() {
                sample.push(if column == 0 { b'(' } else { b',' });
                sample.extend_from_slice(forms.get(row).map_or(b"DEFAULT", |form| form.text));
                if let Some(form) = forms.get_mut(row) {
                    (form.sample_row, form.start) = (row, sample_width);
                    sample_width += form.literal_count;
                    sample_bound.extend_from_slice(form.bound);
                }
            }
            sample.push(b')');
        }
        let rows = if sample_rows > 1 { self.pad_rows(sample_width)? } else { self.rows };
        Some(ValuesList {
            rows,
            column_count: self.columns.len(),
            sample,
            sample_rows,
            sample_width,
            sample_bound,
            rest,
            bound: self.shape.bound,
        })
    }

    /// Returns the rows with a cell for each literal of the sample, and with the choice of each column.
    fn pad_rows(&self, width: usize) -> Option<TextRows> {
        if width * self.rows.len() > MAX_PADDING_FACTOR * (self.choices.len() + self.rows.cells.len()) {
            return None;
        }
        let (mut padded, mut cells) = (TextRows::default(), Vec::new());
        for (row, choices) in self.choices.chunks(self.columns.len()).enumerate() {
            let forms = self.columns.iter().zip(choices).filter_map(|(forms, &at)| forms.get(usize::from(at)));
            let positions = forms.clone().flat_map(|form| form.start..form.start + form.literal_count);
            cells.resize(width, (CellKind::Null, &[][..]));
            for (at, cell) in positions.zip(self.rows.get_row(row)) {
                *cells.get_mut(at)? = cell;
            }
            for (kind, data) in cells.drain(..) {
                padded.data.extend_from_slice(data);
                padded.end_cell(kind);
            }
            for form in forms {
                padded.data.extend(itoa::Buffer::new().format(form.sample_row).bytes());
                padded.end_cell(CellKind::Integer);
            }
            padded.end_row();
        }
        Some(padded)
    }

    /// Appends a literal's data, without ending its cell.
    fn read_literal(&mut self, text: &'a [u8]) -> Option<(CellKind, &'a [u8])> {
        match text {
            [b'\'', ..] => self.read_string(text, CellKind::Text),
            [b'?', rest @ ..] => Some((append_value(&mut self.rows.data, *self.shape.bound.split_off_first()?)?, rest)),
            [b't' | b'T', ..] => Some((append_value(&mut self.rows.data, Value::Int(1))?, strip_word(text, b"true")?)),
            [b'f' | b'F', ..] => Some((append_value(&mut self.rows.data, Value::Int(0))?, strip_word(text, b"false")?)),
            [b'0', b'x', rest @ ..] => Some((CellKind::Hex, self.read_hex(rest)?)),
            [b'x' | b'X', b'\'', b'\'', rest @ ..] => Some((CellKind::Hex, rest)),
            [b'x' | b'X', b'\'', rest @ ..] => {
                let after = self.read_hex(rest).filter(|after| (rest.len() - after.len()).is_multiple_of(2))?;
                Some((CellKind::Hex, after.strip_prefix(b"'")?))
            }
            [b'0'..=b'9', ..] => self.read_number(text, false),
            [b'-', rest @ ..] => self.read_number(rest.trim_ascii_start(), true),
            [b'_', ..] => match strip_word(text, b"_binary")?.trim_ascii_start() {
                string @ [b'\'', ..] => self.read_string(string, CellKind::Bytes),
                hex @ ([b'x' | b'X', ..] | [b'0', b'x', ..]) if text.len() > hex.len() + "_binary".len() => {
                    Some((CellKind::Bytes, self.read_literal(hex)?.1))
                }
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
        if let [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] = rest {
            let rest = split_while(exponent, u8::is_ascii_digit).1;
            let number = parse::<f64>(text.get(..text.len() - rest.len())?).filter(|number| number.is_finite())?;
            return Some((
                append_value(&mut self.rows.data, Value::Float(if is_negative { -number } else { number }))?,
                rest,
            ));
        }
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
        let is_valid = self.is_valid || is_utf8(text.get(..text.len() - rest.len())?);
        if is_valid || !self.options.has_surrogates {
            self.rows.data.extend_from_slice(&value);
            return Some((if is_valid { kind } else { CellKind::Hex }, rest));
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

/// Appends the data of a cell for a bound value, or for a literal within an expression.
fn append_value(data: &mut Vec<u8>, value: Value) -> Option<CellKind> {
    let mut append = |kind, text: &[u8]| {
        data.extend_from_slice(text);
        Some(kind)
    };
    match value {
        Value::Null => Some(CellKind::Null),
        Value::Int(number) => append(CellKind::Integer, itoa::Buffer::new().format(number).as_bytes()),
        Value::Float(number) => append(CellKind::Double, zmij::Buffer::new().format(number).as_bytes()),
        Value::Decimal(digits) => classify(value).and_then(|_| append(CellKind::Decimal, digits)),
        Value::Text(text) => append(CellKind::Text, text),
        Value::Bytes(bytes) => append(CellKind::Bytes, bytes),
        _ => append(CellKind::Text, format_bound_time(value)?.as_bytes()),
    }
}

#[inline]
fn skip_space(text: &[u8]) -> &[u8] {
    match text.trim_ascii_start() {
        rest @ [b'/' | b'-' | b'#', ..] => skip_comments(rest),
        rest => rest,
    }
}

fn strip_word<'a>(text: &'a [u8], word: &[u8]) -> Option<&'a [u8]> {
    let (start, rest) = text.split_at_checked(word.len())?;
    start.eq_ignore_ascii_case(word).then_some(rest)
}
