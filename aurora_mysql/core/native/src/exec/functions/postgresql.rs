//! The row executor's functions whose rules are PostgreSQL's own. `postgresql/bind/functions.py` chooses them.

use ring::rand::{SecureRandom, SystemRandom};
use serde::Deserialize;

use super::Environment;
use crate::collation::trim_spaces;
use crate::postgresql::input::{check_float, format_uuid, make_timestamp, read_value};
use crate::postgresql::output::{append_value, split_numeric};
use crate::postgresql::{EPOCH_US, Type};
use crate::values::Value;
use crate::values::Value::{Float, Int, Null, Text};
use crate::values::decimal::{Decimal, Rounding, divide_units};
use crate::values::json::list_children;
use crate::values::temporal::to_microseconds;
use crate::values::text::{count_chars, find_offset};

/// A quotient has at least this many significant digits.
const QUOTIENT_DIGITS: i32 = 16;

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Function {
    /// Rounds a number to an integer of this type.
    Integer(Type),
    /// Prints a value of the type `source`, and reads the text as `target`.
    Recast {
        source: Type,
        target: Type,
    },
    /// Fits a text to a number of characters. An explicit cast may cut off more than spaces.
    FitText {
        length: usize,
        is_explicit: bool,
    },
    /// Rounds a timestamp to this many fractional digits.
    FitTimestamp(u32),
    NotNegative,
    DivideNumerics,
    MultiplyFloats,
    DivideFloats,
    /// The position of the first argument among the others.
    Rank,
    /// Returns the first argument if it is one of the others.
    Label,
    /// The member of a document with a key: as a document, or with the flag as text.
    Member(bool),
    RandomUuid,
}

pub fn call<'a>(function: Function, arguments: &[Value<'a>], environment: &Environment<'a>) -> Option<Value<'a>> {
    use Function::*;
    let arena = environment.arena;
    Some(match (function, arguments) {
        (Integer(kind), &[value]) => {
            let number = match value {
                Float(number) => number.round_ties_even() as i128,
                _ => Decimal::from_value(value)?.round(0, Rounding::Nearest)?.units,
            };
            kind.holds_integer(number).then_some(Int(number))?
        }
        (Recast { source: from, target: to }, &[value]) => {
            let (mut text, zone) = (Vec::new(), Some(environment.zone));
            append_value(&mut text, from, false, value, zone)?;
            read_value(to, false, arena.alloc_slice_copy(&text), zone, arena)?
        }
        (FitText { length, .. }, &[Text(text)]) if text.len() <= length || count_chars(text) <= length => Text(text),
        (FitText { length, is_explicit }, &[Text(text)]) => {
            let (kept, rest) = text.split_at(find_offset(text, length));
            (is_explicit || trim_spaces(rest).is_empty()).then_some(Text(kept))?
        }
        (FitTimestamp(digits), &[value]) => {
            let unit_us = 10i64.pow(6u32.saturating_sub(digits));
            let units = divide_units((to_microseconds(value)? - EPOCH_US).into(), unit_us.into(), Rounding::Nearest)?;
            make_timestamp(units as i64 * unit_us + EPOCH_US)?
        }
        (NotNegative, &[Int(number @ 0..)]) => Int(number),
        (DivideNumerics, &[left, right]) => {
            divide(Decimal::from_value(left)?, Decimal::from_value(right)?)?.to_value(arena)?
        }
        // PostgreSQL reports an underflow.
        (MultiplyFloats, &[Float(left), Float(right)]) if left * right != 0.0 || left == 0.0 || right == 0.0 => {
            check_float(left * right)?
        }
        (DivideFloats, &[Float(left), Float(right)]) if left / right != 0.0 || left == 0.0 => {
            check_float(left / right)?
        }
        (Rank, [value, labels @ ..]) => Int(labels.iter().position(|label| label == value)? as i128),
        (Label, [value, labels @ ..]) if labels.contains(value) => *value,
        (Member(is_text), &[Text(document), Text(key)]) => find_member(document, key, is_text, environment)?,
        (RandomUuid, _) => {
            let mut bytes = [0; 16];
            SystemRandom::new().fill(&mut bytes).ok()?;
            (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
            format_uuid(&bytes, arena)?
        }
        _ => return None,
    })
}

/// Divides with the scale that PostgreSQL chooses from the operands' first digits to the base 10,000.
fn divide(left: Decimal, right: Decimal) -> Option<Decimal> {
    let ((left_groups, left_weight), (right_groups, right_weight)) = (split_numeric(left)?, split_numeric(right)?);
    let weight = left_weight - right_weight - i32::from(left_groups.first() <= right_groups.first());
    let scale = u32::try_from(QUOTIENT_DIGITS - 4 * weight).unwrap_or(0).max(left.scale).max(right.scale);
    left.divide(right, scale, Rounding::Nearest).filter(|_| scale < 38)
}

fn find_member<'a>(document: &'a [u8], key: &[u8], is_text: bool, environment: &Environment<'a>) -> Option<Value<'a>> {
    let members = if document.starts_with(b"{") { list_children(document)? } else { Vec::new() };
    if members.iter().any(|(name, _)| name.contains(&b'\\')) || document.contains(&b'\r') {
        return None;
    }
    let Some((_, span)) = members.into_iter().find(|(name, _)| *name == key) else { return Some(Null) };
    match &document[span] {
        member if !is_text => Some(Text(member)),
        b"null" => Some(Null),
        string @ [b'"', ..] => {
            let text = serde_json::from_slice::<String>(string).ok().filter(|text| !text.contains('\0'))?;
            Some(Text(environment.arena.alloc_str(&text).as_bytes()))
        }
        member => call(Function::Recast { source: Type::Jsonb, target: Type::Text }, &[Text(member)], environment),
    }
}
