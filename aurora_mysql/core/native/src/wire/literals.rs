//! Finds the literals of a statement without tokenizing it, so that the remaining text can identify a cached plan.
//!
//! The scan reads quotes and comments as the tokenizer in `sql/parse/tokens/statement.py` does, and gives up where that
//! depends on more than the text. The planner caches a text only after that tokenizer has found the same literals.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use std::borrow::Cow;

use bumpalo::Bump;

use super::literal_kinds::{SHORT_DECIMAL_DIGITS, classify, format_bound_time, format_hex, strip_sign};
use crate::values::text::{count_while, parse, split_while};
use crate::values::{Value, is_utf8};

const MAX_INTEGER_DIGITS: usize = 18;
const MAX_FRACTION_DIGITS: usize = 30;
const WORDS_BEFORE_HEX: [&str; 6] = ["WHEN", "THEN", "BETWEEN", "AND", "OR", "WHERE"];
/// Starts a literal's kind in a key. It never occurs in UTF-8.
pub const KIND_MARK: u8 = 0xff;

enum Literal<'a> {
    Plain(Value<'a>),
    Text(Cow<'a, [u8]>),
}

/// A statement's text, split into its key in the statement cache and its literals.
#[derive(Default)]
pub struct Query<'a> {
    /// The text with a kind for each literal. It lacks the comments at its ends and after its first word.
    pub key: Vec<u8>,
    /// Some literal is not written as its value would be printed, which a column's name may show.
    pub has_unusual_spelling: bool,
    literals: Vec<Literal<'a>>,
    /// The values of the placeholders that have not been read yet.
    pub bound: &'a [Value<'a>],
    /// An integer that only a BIGINT UNSIGNED can hold is a literal too, instead of a part of the key.
    pub reads_unsigned: bool,
}

impl<'a> Query<'a> {
    /// Returns `None` for a text that must be tokenized.
    pub fn parse(sql: &'a [u8]) -> Option<Self> {
        Self::parse_bound(sql, &[])
    }

    /// Splits a text that has a placeholder for each of the `bound` values.
    pub fn parse_bound(sql: &'a [u8], bound: &'a [Value<'a>]) -> Option<Self> {
        Self { bound, ..Self::default() }.read_all(sql)
    }

    /// Returns an empty query that reads literals as this one does.
    pub fn with_bound(&self, bound: &'a [Value<'a>]) -> Self {
        Self { bound, reads_unsigned: self.reads_unsigned, ..Self::default() }
    }

    /// Splits a whole statement into an empty query.
    pub fn read_all(self, sql: &'a [u8]) -> Option<Self> {
        let mut query = Self { key: Vec::with_capacity(sql.len()), ..self };
        let mut rest = skip_comments(sql);
        let (first_word, after) = split_while(rest, u8::is_ascii_alphabetic);
        let code = skip_comments(after);
        if code.len() < after.len() {
            query.key.extend_from_slice(first_word);
            rest = code;
            query.key.extend((!is_end(rest)).then_some(b' '));
        }
        if let Some((start, name)) = find_savepoint_name(rest).filter(|_| query.key.is_empty()) {
            query.key.extend_from_slice(rest.get(..start)?);
            query.add(b'n', Literal::Plain(Value::Text(name)));
            return Some(query);
        }
        while let [first, ..] = rest {
            if matches!(first, b';' | b'/' | b'-' | b'#') && is_end(rest) {
                query.key.truncate(query.key.trim_ascii_end().len());
                break;
            }
            rest = rest.get(query.read_token(rest)?..)?;
        }
        Some(query)
    }

    pub fn values(&self) -> Vec<Value<'_>> {
        self.iter_values().collect()
    }

    pub fn iter_values(&self) -> impl ExactSizeIterator<Item = Value<'_>> {
        self.literals.iter().map(|literal| match literal {
            Literal::Plain(value) => *value,
            Literal::Text(text) => Value::Text(text),
        })
    }

    /// Returns the values in a form that outlives the query.
    pub fn copy_values(&self, arena: &'a Bump) -> impl ExactSizeIterator<Item = Value<'a>> {
        self.literals.iter().map(move |literal| match literal {
            Literal::Plain(value) => *value,
            Literal::Text(Cow::Borrowed(text)) => Value::Text(text),
            Literal::Text(Cow::Owned(text)) => Value::Text(arena.alloc_slice_copy(text)),
        })
    }

    /// Empties the query, and keeps its memory.
    pub fn clear(&mut self) {
        self.key.clear();
        self.literals.clear();
        self.has_unusual_spelling = false;
    }

    /// Adds the token at the start of `text` to the key, and returns its length.
    #[inline]
    pub fn read_token(&mut self, text: &'a [u8]) -> Option<usize> {
        let length = match text {
            [b'\'' | b'"', ..] => return self.read_string(text),
            [b'`', rest @ ..] => rest.iter().position(|&byte| byte == b'`')?.checked_add(2)?,
            [base @ (b'x' | b'X' | b'b' | b'B'), b'\'', rest @ ..] => {
                let (digits, after) = split_while(rest, u8::is_ascii_hexdigit);
                let length = digits.len().checked_add(3).filter(|_| after.starts_with(b"'"))?;
                if base.eq_ignore_ascii_case(&b'x') && digits.len().is_multiple_of(2) && self.try_add_hex(digits) {
                    return Some(length);
                }
                length
            }
            [b'0'..=b'9', ..] => return self.read_number(text),
            [first, ..] if continues_name(first) => count_while(text, continues_name),
            // Adjacent comments are one token, so that the search for the statement's end passes them only once.
            [b'/' | b'-' | b'#', ..] if measure_comment(text).is_some() => {
                text.len().checked_sub(skip_comments(text).len())?
            }
            [b'/', b'*', rest @ ..] => {
                let inner = rest.get(..rest.windows(2).position(|pair| pair == b"*/")?)?;
                // A version comment holds code, in which these could hide its end.
                let is_unsure = inner.starts_with(b"!") && inner.iter().any(|byte| b"'\"`#;?-/".contains(byte));
                inner.len().checked_add(4).filter(|_| !is_unsure)?
            }
            [b'-', b'-', 0x80..=0xff, ..] | [b';' | b'\\', ..] => return None,
            [b'?', ..] => return self.read_placeholder().map(|()| 1),
            [byte @ (b' ' | b',' | b'(' | b')'), ..] => {
                self.key.push(*byte);
                return Some(1);
            }
            _ => 1,
        };
        self.key.extend_from_slice(text.get(..length).filter(|token| is_utf8(token))?);
        Some(length)
    }

    fn add(&mut self, kind: u8, literal: Literal<'a>) {
        self.key.extend([KIND_MARK, kind]);
        self.literals.push(literal);
    }

    /// Adds the next bound value, as the tokens that `sql/parse/bound_values.py` makes of it.
    fn read_placeholder(&mut self) -> Option<()> {
        let value = *self.bound.split_off_first()?;
        let kind = classify(value)?;
        match value {
            Value::Null => {}
            Value::Bytes(data) => self.try_add_hex(format_hex(data)).then_some(())?,
            Value::Date(_) | Value::DateTime(_) => {
                self.add(b'?', Literal::Text(format_bound_time(value)?.into_bytes().into()))
            }
            _ => self.add(b'?', Literal::Plain(strip_sign(value))),
        }
        self.key.extend(b"?".iter().chain(kind.as_bytes()));
        Some(())
    }

    /// Returns the key without the space and the `_binary` at its end.
    fn strip_introducer(&self) -> &[u8] {
        let before = self.key.trim_ascii_end();
        let introducer = before.split_last_chunk::<7>().filter(|(_, word)| word.eq_ignore_ascii_case(b"_binary"));
        introducer.map_or(before, |(start, _)| start).trim_ascii_end()
    }

    /// Adds the digits of a hexadecimal literal in a position from which `sql/parse/rewrites/lifted_values.py` takes it.
    fn try_add_hex(&mut self, digits: impl Into<Cow<'a, [u8]>>) -> bool {
        let before = self.strip_introducer();
        let word = before.rsplit(|byte| !continues_name(byte)).next().unwrap_or_default();
        let is_lifted = before.last().is_some_and(|byte| b"=<>(,".contains(byte))
            || WORDS_BEFORE_HEX.iter().any(|one| word.eq_ignore_ascii_case(one.as_bytes()));
        if is_lifted {
            self.has_unusual_spelling = true;
            self.add(b'x', Literal::Text(digits.into()));
        }
        is_lifted
    }

    fn read_string(&mut self, text: &'a [u8]) -> Option<usize> {
        let (&quote, (value, after)) = (text.first()?, split_string(text)?);
        let length = text.len().checked_sub(after.len())?;
        if !is_utf8(text.get(..length)?) {
            // The tokenizer makes a hexadecimal literal of such a string, and drops its introducer.
            self.key.truncate(self.strip_introducer().len());
            return (quote == b'\'' && self.try_add_hex(format_hex(&value))).then_some(length);
        }
        self.has_unusual_spelling |= matches!(value, Cow::Owned(_)) || quote == b'"';
        self.add(if quote == b'"' { b'q' } else { b's' }, Literal::Text(value));
        Some(length)
    }

    fn read_number(&mut self, text: &'a [u8]) -> Option<usize> {
        let word = Some(split_while(text, continues_name).0).filter(|word| is_utf8(word))?;
        let (whole, fraction) = split_while(word, u8::is_ascii_digit);
        let is_fraction = |digits: &[u8]| digits.len() <= MAX_FRACTION_DIGITS && digits.iter().all(u8::is_ascii_digit);
        let literal = match (whole, fraction) {
            ([b'0', _, ..], _) => return None,
            (b"0", [b'x', digits @ ..]) if !digits.is_empty() && digits.iter().all(u8::is_ascii_hexdigit) => {
                if self.try_add_hex(digits) {
                    return Some(word.len());
                }
                None
            }
            (_, []) => match parse::<i64>(whole) {
                Some(number) => Some((b'i', Value::Int(number.into()))),
                None => parse::<u64>(whole).filter(|_| self.reads_unsigned).map(|big| (b'I', Value::Int(big.into()))),
            },
            (_, [b'.', digits @ ..]) if !digits.is_empty() && is_fraction(digits) => {
                let kind = if whole.len().max(digits.len()) <= SHORT_DECIMAL_DIGITS { b'd' } else { b'D' };
                (whole.len() <= MAX_INTEGER_DIGITS).then_some((kind, Value::Decimal(word)))
            }
            _ if fraction.iter().any(|byte| byte.eq_ignore_ascii_case(&b'e')) => return self.read_double(text, word),
            _ => None,
        };
        match literal {
            Some((kind, value)) => self.add(kind, Literal::Plain(value)),
            None => self.key.extend_from_slice(word),
        }
        Some(word.len())
    }

    fn read_double(&mut self, text: &'a [u8], word: &[u8]) -> Option<usize> {
        let length = match text.get(word.len().checked_sub(1)?..)? {
            [b'e' | b'E', b'+' | b'-', rest @ ..] => {
                text.len().checked_sub(split_while(rest, continues_name).1.len())?
            }
            _ => word.len(),
        };
        match parse::<f64>(text.get(..length)?) {
            Some(number) => self.add(b'f', Literal::Plain(Value::Float(number.is_finite().then_some(number)?))),
            None if length == word.len() => self.key.extend_from_slice(word),
            None => return None,
        }
        self.has_unusual_spelling = true;
        Some(length)
    }
}

/// Returns the first `count` literals of a text as they are written.
pub fn list_spellings(mut sql: &[u8], count: usize) -> Option<Vec<&[u8]>> {
    let mut query = Query::default();
    let mut spellings = Vec::with_capacity(count);
    while spellings.len() < count {
        let token = sql.split_off(..query.read_token(sql)?)?;
        spellings.extend(query.literals.pop().map(|_| token));
    }
    Some(spellings)
}

/// Returns the position and the name of a numbered savepoint. ORMs never repeat one, so it counts as a literal.
fn find_savepoint_name(sql: &[u8]) -> Option<(usize, &[u8])> {
    let starts_with =
        |text: &[u8], word: &str| text.get(..word.len()).is_some_and(|one| one.eq_ignore_ascii_case(word.as_bytes()));
    let start = ["SAVEPOINT ", "RELEASE SAVEPOINT "].into_iter().find(|words| starts_with(sql, words))?.len();
    let rest = sql.get(start..)?;
    let quoted = rest.strip_prefix(b"`").and_then(|name| name.strip_suffix(b"`"));
    let name = quoted.unwrap_or(rest);
    let is_word =
        name.first()?.is_ascii_alphabetic() && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_');
    // The only reserved words with a digit are INT1, FLOAT4 and the like.
    let is_numbered = name.iter().any(u8::is_ascii_digit) && !starts_with(name, "int") && !starts_with(name, "float");
    (is_word && is_numbered).then_some((start, name))
}

#[inline]
fn continues_name(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || !byte.is_ascii() || matches!(byte, b'_' | b'$' | b'.' | b'@')
}

/// Returns the length of a comment at the start of `text`, unless it has code or hints.
pub(super) fn measure_comment(text: &[u8]) -> Option<usize> {
    match text {
        [b'/', b'*', b'!' | b'+', ..] => None,
        [b'/', b'*', rest @ ..] => rest.windows(2).position(|pair| pair == b"*/")?.checked_add(4),
        [b'#', ..] | [b'-', b'-'] | [b'-', b'-', ..=b' ', ..] => Some(count_while(text, |&byte| byte != b'\n')),
        _ => None,
    }
}

/// Returns `text` without the comments at its start and the space around them. Space by itself stays.
pub fn skip_comments(text: &[u8]) -> &[u8] {
    let mut rest = text;
    let skip_one = |text| measure_comment(text).and_then(|length| <[u8]>::get(text, length..));
    while let Some(after) = skip_one(rest.trim_ascii_start()) {
        rest = after.trim_ascii_start();
    }
    rest
}

/// Returns true if `text` has only comments, space and semicolons.
pub fn is_end(mut text: &[u8]) -> bool {
    loop {
        match skip_comments(text).trim_ascii_start() {
            [b';', rest @ ..] => text = rest,
            rest => return rest.is_empty(),
        }
    }
}

/// Returns the value of the string at the start of `text`, which is borrowed if it has no escapes, and the text after it.
#[inline]
pub fn split_string(text: &[u8]) -> Option<(Cow<'_, [u8]>, &[u8])> {
    let ((&quote, mut rest), mut has_escapes) = (text.split_first()?, false);
    let after = loop {
        match rest.get(memchr::memchr2(quote, b'\\', rest)?..)? {
            [first, after @ ..] if *first == quote && after.first() != Some(&quote) => break after,
            escape => (rest, has_escapes) = (escape.get(2..)?, true),
        }
    };
    let length = text.len().checked_sub(after.len())?;
    let [_, inner @ .., _] = text.get(..length)? else { return None };
    let value = if has_escapes { unescape(inner, quote).into() } else { inner.into() };
    Some((value, after))
}

fn unescape(text: &[u8], quote: u8) -> Vec<u8> {
    let (mut value, mut bytes) = (Vec::with_capacity(text.len()), text.iter().copied());
    while let Some(byte) = bytes.next() {
        let escaped = if byte == b'\\' || byte == quote { bytes.next() } else { None };
        match escaped {
            None => value.push(byte),
            Some(wildcard @ (b'%' | b'_')) => value.extend([b'\\', wildcard]),
            Some(other) => value.push(resolve_escape(other)),
        }
    }
    value
}

/// Returns the byte that `escaped` stands for after an escape character.
#[inline]
pub fn resolve_escape(escaped: u8) -> u8 {
    match escaped {
        b'0' => 0,
        b'b' => 0x08,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'Z' => 0x1a,
        other => other,
    }
}
