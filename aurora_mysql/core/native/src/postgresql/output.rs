//! Writes values in PostgreSQL's text and binary formats. A value that needs the mirror, or an error, gives `None`.

use std::io::Write;

use super::input::{check_text, read_uuid};
use super::messages::append_message;
use super::{EPOCH_DAYS, EPOCH_US, NEGATIVE_NUMERIC, Type, jsonb};
use crate::values::Value::{Bytes, Date, DateTime, Float, Int, Text};
use crate::values::decimal::Decimal;
use crate::values::temporal::{SECOND_US, format_datetime, to_microseconds};
use crate::values::text::count_chars;
use crate::values::zone::Zone;
use crate::values::{Value, is_calendar_day};

/// Appends a DataRow. `is_binary` gives the format of a column.
pub fn append_row(
    out: &mut Vec<u8>,
    types: &[Type],
    is_binary: impl Fn(usize) -> bool,
    row: &[Value],
    zone: Option<&Zone>,
) -> Option<()> {
    append_message(out, b'D', |out| {
        out.extend(u16::try_from(types.len()).ok()?.to_be_bytes());
        for (column, (&kind, &value)) in types.iter().zip(row).enumerate() {
            let start = out.len() + 4;
            out.extend((-1i32).to_be_bytes());
            if !value.is_null() {
                append_value(out, kind, is_binary(column), value, zone)?;
                let size = i32::try_from(out.len() - start).ok()?;
                out[start - 4..start].copy_from_slice(&size.to_be_bytes());
            }
        }
        Some(())
    })
}

/// `zone` is the session's time zone, if the core knows its rules.
pub fn append_value(out: &mut Vec<u8>, kind: Type, is_binary: bool, value: Value, zone: Option<&Zone>) -> Option<()> {
    match (kind, value) {
        (Type::Text | Type::Json, Text(text)) => out.extend_from_slice(check_text(text)?),
        (Type::Char(length), Text(text)) => {
            out.extend_from_slice(check_text(text)?);
            out.resize(out.len() + length.saturating_sub(count_chars(text)), b' ');
        }
        (Type::Jsonb, Text(text)) => {
            out.extend(is_binary.then_some(1));
            jsonb::append_text(out, check_text(text)?)?;
        }
        _ if is_binary => append_binary(out, kind, value)?,
        _ => append_text(out, kind, value, zone)?,
    }
    Some(())
}

fn append_text(out: &mut Vec<u8>, kind: Type, value: Value, zone: Option<&Zone>) -> Option<()> {
    match (kind, value) {
        (Type::Bool, Int(truth @ (0 | 1))) => out.push(b"ft"[truth as usize]),
        (_, Int(number)) if kind.holds_integer(number) => out.extend(itoa::Buffer::new().format(number as i64).bytes()),
        (Type::Numeric, _) => out.extend(Decimal::from_value(value)?.format(&bumpalo::Bump::new())),
        (Type::Float4, Float(number)) if is_plain_float(number, 1e6) => out.extend(format_float(number as f32).bytes()),
        (Type::Float8, Float(number)) if is_plain_float(number, 1e15) => out.extend(format_float(number).bytes()),
        (Type::Bytea, Bytes(data)) => {
            out.extend(b"\\x");
            out.extend(
                data.iter().flat_map(|byte| [byte >> 4, byte & 15]).map(|it| b"0123456789abcdef"[usize::from(it)]),
            );
        }
        (Type::Uuid | Type::Opaque, Text(text)) => out.extend_from_slice(check_text(text)?),
        (Type::Date, Date(_)) => out.extend(&format_datetime(value, 0)?.as_bytes()[..10]),
        (Type::Timestamp, DateTime(time_us)) => append_timestamp(out, time_us)?,
        (Type::Timestamptz, DateTime(_)) => {
            let utc_us = to_microseconds(value)?;
            let offset_us = zone?.find_offset_us(utc_us).filter(|offset_us| offset_us % (60 * SECOND_US) == 0)?;
            append_timestamp(out, utc_us + offset_us)?;
            let (sign, minutes) = (if offset_us < 0 { '-' } else { '+' }, offset_us.abs() / (60 * SECOND_US));
            write!(out, "{sign}{:02}", minutes / 60).ok()?;
            if minutes % 60 != 0 {
                write!(out, ":{:02}", minutes % 60).ok()?;
            }
        }
        _ => return None,
    }
    Some(())
}

fn append_binary(out: &mut Vec<u8>, kind: Type, value: Value) -> Option<()> {
    match (kind, value) {
        (Type::Bool, Int(truth @ (0 | 1))) => out.push(truth as u8),
        (_, Int(number)) if kind.holds_integer(number) => {
            out.extend(&number.to_be_bytes()[size_of::<i128>() - kind.count_integer_bytes()?..]);
        }
        (Type::Numeric, _) => append_numeric(out, Decimal::from_value(value)?)?,
        (Type::Float4, Float(number)) => out.extend((number as f32).to_be_bytes()),
        (Type::Float8, Float(number)) => out.extend(number.to_be_bytes()),
        (Type::Bytea, Bytes(data)) => out.extend_from_slice(data),
        (Type::Uuid, Text(text)) => out.extend(read_uuid(text)?),
        (Type::Date, Date(days)) if is_calendar_day(days) => out.extend(((days - EPOCH_DAYS) as i32).to_be_bytes()),
        (Type::Timestamp | Type::Timestamptz, DateTime(_)) => {
            out.extend((to_microseconds(value)? - EPOCH_US).to_be_bytes());
        }
        _ => return None,
    }
    Some(())
}

/// Returns whether PostgreSQL prints a number without an exponent. Its digits for larger ones differ from Rust's.
fn is_plain_float(number: f64, limit: f64) -> bool {
    number == 0.0 || (1.001e-4..limit).contains(&number.abs())
}

/// Of two equally close shortest forms, PostgreSQL prints the even one. Rust does so only for a given precision.
fn format_float<T: std::fmt::Display + std::str::FromStr + PartialEq + Copy>(number: T) -> String {
    let shortest = number.to_string();
    let even = format!("{number:.0$}", shortest.split_once('.').map_or(0, |(_, fraction)| fraction.len()));
    if even.parse().ok() == Some(number) { even } else { shortest }
}

fn append_timestamp(out: &mut Vec<u8>, time_us: i64) -> Option<()> {
    out.extend(format_datetime(DateTime(time_us), 6)?.trim_end_matches('0').trim_end_matches('.').bytes());
    Some(())
}

/// Returns the digits of a number to the base 10,000, without zeros at their ends, and the power of the first.
pub fn split_numeric(number: Decimal) -> Option<(Vec<u16>, i32)> {
    let fraction_groups = number.scale.div_ceil(4);
    let (mut units, mut groups) = (number.rescale(4 * fraction_groups)?.units.unsigned_abs(), Vec::new());
    while units > 0 {
        groups.insert(0, (units % 10_000) as u16);
        units /= 10_000;
    }
    let weight = if groups.is_empty() { 0 } else { groups.len() as i32 - fraction_groups as i32 - 1 };
    while groups.pop_if(|group| *group == 0).is_some() {}
    Some((groups, weight))
}

fn append_numeric(out: &mut Vec<u8>, number: Decimal) -> Option<()> {
    let (groups, weight) = split_numeric(number)?;
    let sign = if number.units < 0 { NEGATIVE_NUMERIC } else { 0 };
    let header = [groups.len() as u16, weight as u16, sign, number.scale as u16];
    out.extend(header.iter().chain(&groups).flat_map(|word| word.to_be_bytes()));
    Some(())
}
