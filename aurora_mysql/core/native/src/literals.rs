//! Finds the literals of a statement without tokenizing it, so that the remaining text can identify a cached plan.
//!
//! The scan reads quotes and comments as the tokenizer in `sql/parse/tokens/statement.py` does, and gives up where that
//! depends on more than the text. The planner caches a text only after that tokenizer has found the same literals.

use std::borrow::Cow;

use crate::value::Value;

const MAX_INTEGER_DIGITS: usize = 18;
const MAX_FRACTION_DIGITS: usize = 10;
/// A decimal with more digits before the point has another kind.
pub const SHORT_DECIMAL_DIGITS: usize = 10;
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
}

impl<'a> Query<'a> {
    /// Returns `None` for a text that must be tokenized.
    pub fn parse(sql: &'a [u8]) -> Option<Self> {
        str::from_utf8(sql).ok()?;
        let mut query = Self { key: Vec::with_capacity(sql.len()), ..Self::default() };
        let mut rest = &sql[measure_comments(sql)..];
        let first_word = count_while(rest, u8::is_ascii_alphabetic);
        if let gap @ 1.. = measure_comments(&rest[first_word..]) {
            query.key.extend_from_slice(&rest[..first_word]);
            rest = &rest[first_word + gap..];
            query.key.extend((!is_end(rest)).then_some(b' '));
        }
        if let Some((start, name)) = find_savepoint_name(rest).filter(|_| query.key.is_empty()) {
            query.key.extend_from_slice(&rest[..start]);
            query.add(b'n', Literal::Plain(Value::Text(name)));
            return Some(query);
        }
        while let [first, ..] = rest {
            if matches!(first, b';' | b'/' | b'-' | b'#') && is_end(rest) {
                query.key.truncate(query.key.trim_ascii_end().len());
                break;
            }
            rest = &rest[query.read_token(rest)?..];
        }
        Some(query)
    }

    pub fn values(&self) -> Vec<Value<'_>> {
        let values = self.literals.iter().map(|literal| match literal {
            Literal::Plain(value) => *value,
            Literal::Text(text) => Value::Text(text),
        });
        values.collect()
    }

    /// Adds the token at the start of `text` to the key, and returns its length.
    #[inline]
    fn read_token(&mut self, text: &'a [u8]) -> Option<usize> {
        let length = match text {
            [b'\'' | b'"', ..] => return self.read_string(text),
            [b'`', rest @ ..] => rest.iter().position(|&byte| byte == b'`')? + 2,
            [b'x' | b'X' | b'b' | b'B', b'\'', rest @ ..] => {
                let digits = &rest[..count_while(rest, u8::is_ascii_hexdigit)];
                let length = rest[digits.len()..].starts_with(b"'").then_some(digits.len() + 3)?;
                if text[0].eq_ignore_ascii_case(&b'x') && digits.len().is_multiple_of(2) && self.try_add_hex(digits) {
                    return Some(length);
                }
                length
            }
            [b'0'..=b'9', ..] => return self.read_number(text),
            [first, ..] if continues_name(first) => count_while(text, continues_name),
            [b'/', b'*', rest @ ..] => {
                let inner = &rest[..rest.windows(2).position(|pair| pair == b"*/")?];
                // A version comment holds code, in which these could hide its end.
                let is_unsure = inner.starts_with(b"!") && inner.iter().any(|byte| b"'\"`#;?-/".contains(byte));
                (!is_unsure).then_some(inner.len() + 4)?
            }
            [b'-', b'-', 0x80..=0xff, ..] | [b';' | b'?' | b'\\', ..] => return None,
            [b'-' | b'#', ..] => measure_comment(text).unwrap_or(1),
            _ => 1,
        };
        self.key.extend_from_slice(&text[..length]);
        Some(length)
    }

    fn add(&mut self, kind: u8, literal: Literal<'a>) {
        self.key.extend([KIND_MARK, kind]);
        self.literals.push(literal);
    }

    /// Adds the digits of a hexadecimal literal in a position from which `sql/parse/rewrites/lifted_values.py` takes it.
    fn try_add_hex(&mut self, digits: &'a [u8]) -> bool {
        let before = self.key.trim_ascii_end();
        let introducer = before.last_chunk::<7>().filter(|word| word.eq_ignore_ascii_case(b"_binary"));
        let before = before[..before.len() - introducer.map_or(0, |word| word.len())].trim_ascii_end();
        let is_lifted = before.last().is_some_and(|byte| b"=<>(,".contains(byte));
        if is_lifted {
            self.has_unusual_spelling = true;
            self.add(b'x', Literal::Plain(Value::Text(digits)));
        }
        is_lifted
    }

    fn read_string(&mut self, text: &'a [u8]) -> Option<usize> {
        let (quote, mut at, mut has_escapes) = (text[0], 1, false);
        loop {
            at += text.get(at..)?.iter().position(|&byte| byte == quote || byte == b'\\')?;
            if text[at] == quote && text.get(at + 1) != Some(&quote) {
                break;
            }
            (at, has_escapes) = (at + 2, true);
        }
        let value = if has_escapes { unescape(&text[1..at], quote).into() } else { text[1..at].into() };
        self.has_unusual_spelling |= has_escapes || quote == b'"';
        // With ANSI_QUOTES, double quotes enclose a name.
        self.add(if quote == b'"' { b'q' } else { b's' }, Literal::Text(value));
        Some(at + 1)
    }

    fn read_number(&mut self, text: &'a [u8]) -> Option<usize> {
        let word = &text[..count_while(text, continues_name)];
        let (whole, fraction) = word.split_at(count_while(word, u8::is_ascii_digit));
        let is_fraction = |digits: &[u8]| digits.len() <= MAX_FRACTION_DIGITS && digits.iter().all(u8::is_ascii_digit);
        let literal = match (whole, fraction) {
            ([b'0', _, ..], _) => return None,
            (b"0", [b'x', digits @ ..]) if !digits.is_empty() && digits.iter().all(u8::is_ascii_hexdigit) => {
                if self.try_add_hex(digits) {
                    return Some(word.len());
                }
                None
            }
            (_, []) => parse::<i64>(whole).map(|number| (b'i', Value::Int(number.into()))),
            (_, [b'.', digits @ ..]) if !digits.is_empty() && is_fraction(digits) => {
                let kind = if whole.len() <= SHORT_DECIMAL_DIGITS { b'd' } else { b'D' };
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
        let length = match &text[word.len() - 1..] {
            [b'e' | b'E', b'+' | b'-', rest @ ..] => word.len() + 1 + count_while(rest, continues_name),
            _ => word.len(),
        };
        match parse::<f64>(&text[..length]) {
            Some(number) => self.add(b'f', Literal::Plain(Value::Float(number.is_finite().then_some(number)?))),
            None if length == word.len() => self.key.extend_from_slice(word),
            None => return None,
        }
        self.has_unusual_spelling = true;
        Some(length)
    }
}

/// Returns the position and the name of a numbered savepoint. ORMs never repeat one, so it counts as a literal.
fn find_savepoint_name(sql: &[u8]) -> Option<(usize, &[u8])> {
    let starts_with =
        |text: &[u8], word: &str| text.get(..word.len()).is_some_and(|one| one.eq_ignore_ascii_case(word.as_bytes()));
    let start = ["SAVEPOINT ", "RELEASE SAVEPOINT "].into_iter().find(|words| starts_with(sql, words))?.len();
    let quoted = sql[start..].strip_prefix(b"`").and_then(|name| name.strip_suffix(b"`"));
    let name = quoted.unwrap_or(&sql[start..]);
    let is_word =
        name.first()?.is_ascii_alphabetic() && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_');
    // The only reserved words with a digit are INT1, FLOAT4 and the like.
    let is_numbered = name.iter().any(u8::is_ascii_digit) && !starts_with(name, "int") && !starts_with(name, "float");
    (is_word && is_numbered).then_some((start, name))
}

fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

#[inline]
fn count_while(text: &[u8], test: fn(&u8) -> bool) -> usize {
    text.iter().position(|byte| !test(byte)).unwrap_or(text.len())
}

#[inline]
fn continues_name(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || !byte.is_ascii() || matches!(byte, b'_' | b'$' | b'.' | b'@')
}

/// Returns the length of a comment at the start of `text`, unless it has code or hints.
fn measure_comment(text: &[u8]) -> Option<usize> {
    match text {
        [b'/', b'*', b'!' | b'+', ..] => None,
        [b'/', b'*', rest @ ..] => rest.windows(2).position(|pair| pair == b"*/").map(|end| end + 4),
        [b'#', ..] | [b'-', b'-'] | [b'-', b'-', ..=b' ', ..] => Some(count_while(text, |&byte| byte != b'\n')),
        _ => None,
    }
}

/// Returns the length of the comments at the start of `text` with the space around them, or 0 if there is none.
fn measure_comments(text: &[u8]) -> usize {
    let mut end = 0;
    loop {
        let start = end + count_while(&text[end..], u8::is_ascii_whitespace);
        match measure_comment(&text[start..]) {
            Some(length) => end = start + length,
            None => return if end == 0 { 0 } else { start },
        }
    }
}

/// Returns true if `text` has only comments, space and semicolons.
fn is_end(mut text: &[u8]) -> bool {
    loop {
        match text[measure_comments(text)..].trim_ascii_start() {
            [b';', rest @ ..] => text = rest,
            rest => return rest.is_empty(),
        }
    }
}

fn unescape(text: &[u8], quote: u8) -> Vec<u8> {
    let (mut value, mut bytes) = (Vec::with_capacity(text.len()), text.iter().copied());
    while let Some(byte) = bytes.next() {
        let escaped = if byte == b'\\' || byte == quote { bytes.next() } else { None };
        match escaped {
            None => value.push(byte),
            Some(b'0') => value.push(0),
            Some(b'b') => value.push(0x08),
            Some(b'n') => value.push(b'\n'),
            Some(b'r') => value.push(b'\r'),
            Some(b't') => value.push(b'\t'),
            Some(b'Z') => value.push(0x1a),
            Some(wildcard @ (b'%' | b'_')) => value.extend([b'\\', wildcard]),
            Some(other) => value.push(other),
        }
    }
    value
}
