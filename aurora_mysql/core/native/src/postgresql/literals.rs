//! Replaces the literals of a simple query with parameters, so that one analysis and one plan serve many texts.
//!
//! A parameter is not valid everywhere. If the mirror rejects a template, the client's own text is used instead.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use std::borrow::Cow;
use std::io::Write;

const INT4: u32 = 23;
const INT8: u32 = 20;
const NUMERIC: u32 = 1700;
/// The mirror infers the type, as it does for a quoted literal.
const UNKNOWN: u32 = 0;
const MAX_LITERALS: usize = 2000;
const VERBS: &[&str] = &["select", "insert", "update", "delete", "with"];
/// After any other word, a string may belong to a type's name, as in `DATE '2024-01-01'`.
const BEFORE_VALUES: &[&str] = &["select", "and", "or", "like", "ilike", "between", "when", "then", "else", "from"];

#[derive(Default)]
pub struct Template<'a> {
    pub sql: Vec<u8>,
    pub types: Vec<u32>,
    pub values: Vec<Cow<'a, [u8]>>,
}

impl<'a> Template<'a> {
    /// Returns `None` for a text without such literals, for several statements, and for rare syntax.
    pub fn parse(sql: &'a [u8]) -> Option<Self> {
        let mut template = Self { sql: Vec::with_capacity(sql.len().saturating_add(32)), ..Self::default() };
        let (mut rest, mut previous, mut has_positions) = (sql, &b""[..], false);
        while !rest.is_empty() {
            let (length, is_space) = measure_token(rest)?;
            let token = rest.split_off(..length)?;
            if is_space {
                template.sql.extend_from_slice(token);
                continue;
            }
            if previous == b";" || (previous.is_empty() && !is_among(token, VERBS)) {
                return None;
            }
            // In ORDER BY, GROUP BY and DISTINCT ON, a constant by itself is the position of a column, or an error.
            has_positions |=
                is_among(token, &["by"]) || (is_among(token, &["on"]) && is_among(previous, &["distinct"]));
            let may_be_position = has_positions && is_among(previous, &["by", ",", "(", "-", "+"]);
            match read_literal(token, previous).filter(|_| !may_be_position) {
                Some((type_oid, value)) if template.values.len() < MAX_LITERALS => {
                    template.types.push(type_oid);
                    template.values.push(value);
                    write!(template.sql, " ${} ", template.values.len()).ok()?;
                }
                _ => template.sql.extend_from_slice(token),
            }
            previous = token;
        }
        (!template.values.is_empty()).then_some(template)
    }

    pub fn into_key(self) -> (Vec<u8>, Vec<Cow<'a, [u8]>>) {
        (make_key(self.sql, &self.types), self.values)
    }
}

/// Returns the key of a statement in the cache, which is the end of the Parse message for that statement.
pub fn make_key(mut sql: Vec<u8>, types: &[u32]) -> Vec<u8> {
    sql.push(0);
    sql.extend((types.len() as u16).to_be_bytes());
    sql.extend(types.iter().flat_map(|type_oid| type_oid.to_be_bytes()));
    sql
}

fn is_among(token: &[u8], words: &[&str]) -> bool {
    words.iter().any(|word| word.as_bytes().eq_ignore_ascii_case(token))
}

fn continues_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_' || !byte.is_ascii()
}

/// Returns the length of the first token, and whether it is space or a comment.
fn measure_token(text: &[u8]) -> Option<(usize, bool)> {
    let count_while = |test: fn(&u8) -> bool| text.iter().position(|byte| !test(byte)).unwrap_or(text.len());
    let length = match text {
        [first, ..] if first.is_ascii_whitespace() => return Some((count_while(u8::is_ascii_whitespace), true)),
        [b'-', b'-', ..] => return Some((count_while(|byte| !b"\r\n".contains(byte)), true)),
        [b'/', b'*', rest @ ..] => {
            let end = rest.windows(2).position(|pair| pair == b"*/" || pair == b"/*")?;
            return (rest.get(end) == Some(&b'*')).then_some((end.checked_add(4)?, true));
        }
        [b'$' | b'\\', ..] => return None,
        [b'\'' | b'"', ..] => measure_quoted(text, false)?,
        [b'e' | b'E', rest @ ..] if rest.starts_with(b"'") => measure_quoted(rest, true)?.checked_add(1)?,
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
            let length = count_while(|byte| continues_word(byte) || *byte == b'.');
            // The sign of an exponent would look like an operator.
            (!text.get(..length)?.last()?.eq_ignore_ascii_case(&b'e')).then_some(length)?
        }
        [first, ..] if continues_word(first) => {
            let length = count_while(continues_word);
            // Other prefixes change the meaning of a string or a quoted name.
            (!matches!(text.get(length..)?, [b'\'', ..] | [b'&', b'\'' | b'"', ..])).then_some(length)?
        }
        _ => 1,
    };
    Some((length, false))
}

fn measure_quoted(text: &[u8], has_escapes: bool) -> Option<usize> {
    let (&quote, mut rest) = text.split_first()?;
    loop {
        match rest.get(rest.iter().position(|&byte| byte == quote || (has_escapes && byte == b'\\'))?..)? {
            [first, after @ ..] if *first == quote && after.first() != Some(&quote) => {
                // Two strings with a line break between them are one.
                let is_continued = matches!(after.trim_ascii_start(), [b'\'', ..] | [b'-', b'-', ..]);
                return text.len().checked_sub(after.len()).filter(|_| !is_continued);
            }
            escape => rest = escape.get(2..)?,
        }
    }
}

fn read_literal<'a>(token: &'a [u8], previous: &[u8]) -> Option<(u32, Cow<'a, [u8]>)> {
    let follows_name = previous.first().is_some_and(|first| continues_word(first) || b"\")".contains(first));
    let may_be_string = !follows_name || is_among(previous, BEFORE_VALUES);
    let (type_oid, value) = match token {
        [b'\'', inner @ .., _] if may_be_string => (UNKNOWN, unescape(inner, false)?),
        [b'e' | b'E', b'\'', inner @ .., _] if may_be_string => (UNKNOWN, unescape(inner, true)?),
        [b'0'..=b'9', ..] if token.iter().all(u8::is_ascii_digit) => {
            // The type of 2147483648 depends on its sign.
            let number = str::from_utf8(token).ok()?.parse::<i64>().ok().filter(|&number| number != 1 << 31)?;
            (if number < 1 << 31 { INT4 } else { INT8 }, token.into())
        }
        [b'0'..=b'9', .., b'0'..=b'9'] if token.iter().filter(|byte| !byte.is_ascii_digit()).eq(b".") => {
            (NUMERIC, token.into())
        }
        _ => return None,
    };
    Some((type_oid, value))
}

/// Returns `None` for an escape other than that of a quote or a backslash.
fn unescape(text: &[u8], has_escapes: bool) -> Option<Cow<'_, [u8]>> {
    let is_doubled = |byte: &u8| *byte == b'\'' || (has_escapes && *byte == b'\\');
    if !text.iter().any(is_doubled) {
        return Some(text.into());
    }
    let (mut value, mut bytes) = (Vec::with_capacity(text.len()), text.iter());
    while let Some(byte) = bytes.next() {
        value.push(if is_doubled(byte) { *bytes.next().filter(|next| is_doubled(next))? } else { *byte });
    }
    Some(value.into())
}
