//! JSON functions on normalized documents, in which every value is spelled in one way and can be cut out as text.
//!
//! Documents with type tags (see `catalog/values/json_tags.py`), and paths with wildcards, are left to Python.

use std::cmp::Ordering;
use std::ops::Range;

use serde::Deserialize;

use super::Environment;
use crate::exec::decimal::Decimal;
use crate::inverted::elements::ElementType;
use crate::value::Value;
use crate::value::Value::{Int, Null, Text};

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Function {
    /// Returns a document as the text that clients see.
    Text,
    Quote,
    Unquote,
    Extract,
    Length,
    /// These three take scalars or arrays of scalars, which need not be normalized.
    Contains,
    MemberOf,
    Overlaps,
    /// Returns the elements that a multi-valued index would store for a document.
    Elements(ElementType),
    /// Compares two scalars of the same type, and returns -1, 0 or 1.
    Compare,
    /// Changes one value that exists.
    Set,
    Array,
    /// Takes quoted keys and values in turn.
    Object,
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Key(&'a [u8]),
    Index(usize),
}

/// The key of a member without its quotes, and the position of its value.
type Child<'a> = (&'a [u8], Range<usize>);

pub fn call<'a>(function: Function, arguments: &[Value<'a>], environment: &Environment<'a>) -> Option<Value<'a>> {
    let read =
        |value: &Value<'a>| if let Text(text) = *value { Some(text).filter(|_| !text.contains(&b'\r')) } else { None };
    let texts = arguments.iter().map(read).collect::<Option<Vec<_>>>()?;
    Some(match (function, &texts[..]) {
        (Function::Text, &[document]) => Text(document),
        (Function::Quote, &[text]) if !text.iter().any(|byte| matches!(byte, ..0x20 | b'"' | b'\\' | 0x7f)) => {
            environment.make_text([b"\"", text, b"\""].concat())?
        }
        (Function::Unquote, &[document]) => match document {
            [b'"', ..] if document.contains(&b'\\') => {
                environment.make_text(serde_json::from_slice::<String>(document).ok()?)?
            }
            [b'"', text @ .., b'"'] => Text(text),
            _ => Text(document),
        },
        (Function::Extract, &[document, path]) => find(document, path)?.map_or(Null, |span| Text(&document[span])),
        (Function::Length, &[document]) => Int(list_children(document).map_or(1, |children| children.len() as i128)),
        (Function::Contains | Function::MemberOf | Function::Overlaps, &[first, second]) => {
            let is_array = |document: &[u8]| document.trim_ascii_start().starts_with(b"[");
            let (mut own, wanted) = (read_plain_scalars(first)?, read_plain_scalars(second)?);
            own.sort_unstable();
            let is_present = |element| own.binary_search(element).is_ok();
            let holds = match function {
                Function::Contains => (is_array(first) || !is_array(second)) && wanted.iter().all(is_present),
                Function::MemberOf if is_array(first) => false,
                _ => wanted.iter().any(is_present),
            };
            Int(holds.into())
        }
        (Function::Elements(element_type), &[document]) => environment.make_text(element_type.convert(document)?)?,
        (Function::Compare, &[left, right]) => Int(compare_scalars(left, right)? as i128),
        (Function::Set, &[document, path, value]) if is_plain_scalar(value) => {
            let span = find(document, path)??;
            environment.make_text([&document[..span.start], value, &document[span.end..]].concat())?
        }
        (Function::Array, _) if texts.iter().all(|text| is_shallow(text)) => {
            environment.make_text([b"[", &texts.join(&b", "[..])[..], b"]"].concat())?
        }
        (Function::Object, _) if texts.iter().all(|text| is_shallow(text)) => {
            let mut members: Vec<[&[u8]; 2]> = texts.as_chunks().0.iter().rev().copied().collect();
            if members.iter().any(|[key, _]| key.contains(&b'\\')) {
                return None;
            }
            members.sort_by_key(|[key, _]| (key.len(), *key));
            members.dedup_by_key(|[key, _]| *key);
            let members: Vec<_> = members.iter().map(|member| member.join(&b": "[..])).collect();
            environment.make_text([b"{", &members.join(&b", "[..])[..], b"}"].concat())?
        }
        _ => return None,
    })
}

/// Returns true if a document is far from the limit on nesting.
fn is_shallow(document: &[u8]) -> bool {
    document.iter().filter(|byte| b"[{".contains(byte)).count() < 90
}

/// Returns true for a scalar that equals only values with the same text: anything but a double, or a text with escapes.
fn is_plain_scalar(text: &[u8]) -> bool {
    match text {
        b"true" | b"false" | b"null" | b"0" => true,
        [b'"', inner @ .., b'"'] => !inner.iter().any(|byte| matches!(byte, ..0x20 | b'"' | b'\\')),
        [b'1'..=b'9', digits @ ..] | [b'-', b'1'..=b'9', digits @ ..] => {
            digits.len() < 18 && digits.iter().all(u8::is_ascii_digit)
        }
        _ => false,
    }
}

/// Returns the elements of an array, or a scalar itself, if they are all plain. The document may be invalid.
pub fn read_plain_scalars(document: &[u8]) -> Option<Vec<&[u8]>> {
    fn trim(text: &[u8]) -> &[u8] {
        crate::collation::trim_spaces(&text[text.iter().take_while(|&&byte| byte == b' ').count()..])
    }
    let scalars = match trim(document) {
        b"[]" => Vec::new(),
        [b'[', inner @ .., b']'] => {
            let mut is_quoted = false;
            let is_separator = |&byte: &u8| {
                is_quoted ^= byte == b'"';
                byte == b',' && !is_quoted
            };
            inner.split(is_separator).map(trim).collect()
        }
        scalar => vec![scalar],
    };
    scalars.iter().all(|scalar| is_plain_scalar(scalar) && str::from_utf8(scalar).is_ok()).then_some(scalars)
}

fn compare_scalars(left: &[u8], right: &[u8]) -> Option<Ordering> {
    match (left, right) {
        ([b'"', one @ .., _], [b'"', other @ .., _]) => {
            (is_plain_scalar(left) && is_plain_scalar(right)).then(|| one.cmp(other))
        }
        (b"true" | b"false", b"true" | b"false") => Some(left.cmp(right)),
        _ => {
            let read = |text: &[u8]| Decimal::from_value(Text(text)).filter(|_| text.len() <= 15);
            Some(read(left)?.add(read(right)?.negate()?)?.units.cmp(&0))
        }
    }
}

/// Returns the position of the value at a path, `Some(None)` if there is none, or `None` for an unusual path.
fn find(document: &[u8], path: &[u8]) -> Option<Option<Range<usize>>> {
    let mut span = 0..document.len();
    for step in parse_path(path)? {
        let value = &document[span.clone()];
        let child = match (step, value.first()?) {
            (Step::Key(wanted), b'{') => list_children(value)?.into_iter().find(|(key, _)| *key == wanted),
            (Step::Index(at), b'[') => list_children(value)?.into_iter().nth(at),
            (Step::Index(0), _) => continue,
            _ => None,
        };
        let Some((_, inner)) = child else { return Some(None) };
        span = span.start + inner.start..span.start + inner.end;
    }
    Some(Some(span))
}

fn parse_path(path: &[u8]) -> Option<Vec<Step<'_>>> {
    let (mut steps, mut rest) = (Vec::new(), path.strip_prefix(b"$")?);
    let count_while = |text: &[u8], test: fn(&u8) -> bool| text.iter().take_while(|byte| test(byte)).count();
    while !rest.is_empty() {
        let (step, tail) = match rest {
            [b'.', b'"', tail @ ..] => {
                let (key, tail) =
                    tail.split_at(count_while(tail, |byte| !matches!(byte, ..0x20 | b'"' | b'\\' | 0x7f)));
                (Step::Key(key), tail.strip_prefix(b"\"")?)
            }
            [b'.', b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => {
                let (key, tail) =
                    rest[1..].split_at(count_while(&rest[1..], |byte| byte.is_ascii_alphanumeric() || *byte == b'_'));
                (Step::Key(key), tail)
            }
            [b'[', tail @ ..] => {
                let (digits, tail) = tail.split_at(count_while(tail, u8::is_ascii_digit));
                (Step::Index(str::from_utf8(digits).ok()?.parse::<u16>().ok()?.into()), tail.strip_prefix(b"]")?)
            }
            _ => return None,
        };
        steps.push(step);
        rest = tail;
    }
    Some(steps)
}

/// Returns the members of an object or the elements of an array, or `None` for a scalar.
pub fn list_children(document: &[u8]) -> Option<Vec<Child<'_>>> {
    let ([b'[', inner @ .., b']'] | [b'{', inner @ .., b'}']) = document else { return None };
    let (mut children, mut key, mut start) = (Vec::new(), &[][..], 1);
    let (mut depth, mut is_quoted, mut is_escaped) = (0isize, false, false);
    for (at, byte) in (1..).zip(inner) {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            b':' if depth == 0 => (key, start) = (document.get(start + 1..at - 1)?, at + 1),
            b',' if depth == 0 => children.push((key, std::mem::replace(&mut start, at + 1)..at)),
            b' ' if at == start => start += 1,
            _ => {}
        }
    }
    children.extend((!inner.is_empty()).then_some((key, start..document.len() - 1)));
    Some(children)
}
