//! Operators, conversions and the functions whose entries in `sql/functions/` declare an opcode.

use std::cmp::Ordering;

use bumpalo::Bump;
use serde::Deserialize;

use super::decimal::{Decimal, to_double};
use super::ordinal::Ordinal;
use super::temporal::{to_date, to_microseconds};
use crate::value::Value::{self, Bytes, Float, Int, Null, Text};

/// The smallest max_allowed_packet, beyond which a string function may have to warn.
const MAX_CONCAT_BYTES: usize = 1024;
/// A LIKE pattern may backtrack this many times for each byte of the text.
const LIKE_STEPS_PER_BYTE: usize = 4;

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Opcode {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    NullSafeEqual,
    IsNull,
    Not,
    Like,
    Add,
    Subtract,
    Multiply,
    IntegerDivide,
    Modulo,
    Negate,
    CheckUnsigned,
    ToInt,
    ToDecimal,
    ToDouble,
    ToBytes,
    ToDate,
    ToDatetime,
    /// The position of the first argument among the others, which orders an ENUM.
    MemberNumber,
    Abs,
    Coalesce,
    Concat,
    ConcatWs,
    Length,
    CharLength,
    Lower,
    Upper,
    Left,
    Right,
    Substring,
}

/// Returns the result of a call, or `None` if Python must compute it.
pub fn call<'a>(opcode: Opcode, arguments: &[Value<'a>], arena: &'a Bump) -> Option<Value<'a>> {
    use Opcode::*;
    let compare = |left, right, test: fn(Ordering) -> bool| {
        Some(Int(test(Ordinal::from_value(left).ok()?.cmp(&Ordinal::from_value(right).ok()?)).into()))
    };
    let map_bytes = |text: &[u8], map: fn(&u8) -> u8| Text(arena.alloc_slice_fill_iter(text.iter().map(map)));
    Some(match (opcode, arguments) {
        (IsNull, &[value]) => Int(value.is_null().into()),
        (NullSafeEqual, &[left, right]) => compare(left, right, Ordering::is_eq)?,
        (Coalesce, _) => arguments.iter().copied().find(|value| !value.is_null()).unwrap_or(Null),
        (ConcatWs, [Text(separator), parts @ ..]) => concatenate(parts, separator, arena)?,
        _ if arguments.iter().any(Value::is_null) => Null,
        (Equal, &[left, right]) => compare(left, right, Ordering::is_eq)?,
        (NotEqual, &[left, right]) => compare(left, right, Ordering::is_ne)?,
        (Less, &[left, right]) => compare(left, right, Ordering::is_lt)?,
        (LessOrEqual, &[left, right]) => compare(left, right, Ordering::is_le)?,
        (Greater, &[left, right]) => compare(left, right, Ordering::is_gt)?,
        (GreaterOrEqual, &[left, right]) => compare(left, right, Ordering::is_ge)?,
        (Not, &[Int(number)]) => Int((number == 0).into()),
        (Like, &[Text(text), Text(pattern)]) => Int(match_pattern(text, pattern)?.into()),
        (Add | Subtract | Multiply | IntegerDivide | Modulo, &[left, right]) => calculate(opcode, left, right, arena)?,
        (Negate, &[Float(number)]) => Float(-number),
        (Abs, &[Float(number)]) => Float(number.abs()),
        (Abs | CheckUnsigned, &[value]) if Decimal::from_value(value)?.units >= 0 => value,
        (Negate | Abs, &[value]) => calculate(Subtract, Int(0), value, arena)?,
        // MySQL compares a string with an integer as doubles, which are exact for 15 digits.
        (ToInt, &[Text(text)]) if text.len() <= 15 => Int(Decimal::from_value(Text(text))?.rescale(0)?.units),
        (ToDecimal, &[value]) => Decimal::from_value(value)?.to_value(arena),
        (ToDouble, &[value]) => Float(to_double(value)?),
        (ToBytes, &[Text(text)]) => Bytes(text),
        (ToDate, &[value]) => to_date(value)?,
        (ToDatetime, &[value]) => Value::DateTime(to_microseconds(value)?),
        (MemberNumber, [value, members @ ..]) => Int(members.iter().position(|member| member == value)? as i128),
        (Concat, _) => concatenate(arguments, b"", arena)?,
        (Length, &[Text(data) | Bytes(data)]) => Int(data.len() as i128),
        (CharLength, &[Text(text)]) => Int(count_chars(text) as i128),
        (Lower, &[Text(text)]) if text.is_ascii() => map_bytes(text, u8::to_ascii_lowercase),
        (Upper, &[Text(text)]) if text.is_ascii() => map_bytes(text, u8::to_ascii_uppercase),
        (Left, &[Text(text), Int(count)]) => take_chars(text, 1, count)?,
        (Right, &[Text(text), Int(count)]) => take_chars(text, -count.clamp(0, count_chars(text) as i128), count)?,
        (Substring, &[Text(text), Int(start)]) => take_chars(text, start, i32::MAX.into())?,
        (Substring, &[Text(text), Int(start), Int(count)]) => take_chars(text, start, count)?,
        _ => return None,
    })
}

fn calculate<'a>(opcode: Opcode, left: Value, right: Value, arena: &'a Bump) -> Option<Value<'a>> {
    match (left, right) {
        (Int(left), Int(right)) => {
            let operation = match opcode {
                Opcode::Add => i64::checked_add,
                Opcode::Subtract => i64::checked_sub,
                Opcode::Multiply => i64::checked_mul,
                Opcode::IntegerDivide => i64::checked_div,
                _ => i64::checked_rem,
            };
            Some(Int(operation(left.try_into().ok()?, right.try_into().ok()?)?.into()))
        }
        (Float(left), Float(right)) => {
            let result = match opcode {
                Opcode::Add => left + right,
                Opcode::Subtract => left - right,
                Opcode::Multiply => left * right,
                _ => return None,
            };
            result.is_finite().then_some(Float(result))
        }
        _ => {
            let (left, right) = (Decimal::from_value(left)?, Decimal::from_value(right)?);
            let result = match opcode {
                Opcode::Add => left.add(right),
                Opcode::Subtract => left.add(right.negate()?),
                Opcode::Multiply => left.multiply(right),
                _ => None,
            };
            Some(result?.to_value(arena))
        }
    }
}

fn starts_char(byte: u8) -> bool {
    byte & 0xc0 != 0x80
}

pub fn count_chars(text: &[u8]) -> usize {
    text.iter().filter(|&&byte| starts_char(byte)).count()
}

/// Returns `count` characters from `start`, which counts from 1, or from the end if it is negative.
fn take_chars(text: &[u8], start: i128, count: i128) -> Option<Value<'_>> {
    let (start, count) = (i32::try_from(start).ok()? as isize, i32::try_from(count).ok()? as isize);
    let first = if start > 0 { start - 1 } else { count_chars(text) as isize + start };
    let offset = |chars| (0..text.len()).filter(|&at| starts_char(text[at])).nth(chars as usize).unwrap_or(text.len());
    Some(Text(if first < 0 || count <= 0 { b"" } else { &text[offset(first)..offset(first + count)] }))
}

fn concatenate<'a>(values: &[Value], separator: &[u8], arena: &'a Bump) -> Option<Value<'a>> {
    let parts: Vec<_> =
        values.iter().filter_map(|value| if let Text(text) = *value { Some(text) } else { None }).collect();
    let size_bytes: usize = parts.iter().map(|part| part.len() + separator.len()).sum();
    (size_bytes <= MAX_CONCAT_BYTES).then(|| Text(arena.alloc_slice_copy(&parts.join(separator))))
}

/// Evaluates LIKE for ASCII strings whose case is already folded.
fn match_pattern(mut text: &[u8], mut pattern: &[u8]) -> Option<bool> {
    if !text.is_ascii() || !pattern.is_ascii() || pattern.ends_with(b"\\") {
        return None;
    }
    // The text and the pattern after the last `%`.
    let mut retry = None;
    for _ in 0..=LIKE_STEPS_PER_BYTE * text.len() + pattern.len() {
        (text, pattern) = match (text, pattern) {
            ([], []) | (_, [b'%']) => return Some(true),
            (_, [b'%', rest @ ..]) => *retry.insert((text, rest)),
            ([_, tail @ ..], [b'_', rest @ ..]) => (tail, rest),
            ([byte, tail @ ..], [b'\\', escaped, rest @ ..]) if byte == escaped => (tail, rest),
            ([byte, tail @ ..], [plain, rest @ ..]) if byte == plain && *plain != b'\\' => (tail, rest),
            _ => match retry {
                Some(([_, tail @ ..], rest)) => *retry.insert((tail, rest)),
                _ => return Some(false),
            },
        };
    }
    None
}
