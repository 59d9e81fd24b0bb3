//! Converts values to and from their form in redo records (docs/internals/formats.md, "Values").

use crate::values::{CALENDAR_DAYS, DAY_US, EPOCH_ORDINAL, Value, is_calendar_day, is_utf8, join_zero_date, split_day};
use crate::wire::msgpack::{Malformed, Parsed, Token};

const DECIMAL: i8 = 16;
const DATE: i8 = 17;
const DATETIME: i8 = 18;
const TIME: i8 = 19;
const ZERO_DATE: i8 = 20;
const SECOND_US: i64 = 1_000_000;
/// Columns have at most 65 digits. This bounds the zeros that an exponent stands for.
const MAX_EXPONENT: i64 = 400;
const INVALID: Malformed = Malformed("a value is invalid");

#[inline(always)]
pub fn pack(value: Value, out: &mut Vec<u8>) -> Parsed<()> {
    match value {
        Value::Null => Token::Nil.write(out),
        Value::Int(number) => Token::Int(number).write(out),
        Value::Float(number) => Token::Float(number).write(out),
        // Every reader must be able to decode a logged record.
        Value::Text(data) => Token::Text(check_text(data)?).write(out),
        Value::Bytes(data) => Token::Bytes(data).write(out),
        Value::Decimal(digits) => split_decimal(digits).and_then(|_| Token::Extension(DECIMAL, digits).write(out)),
        Value::Date(days) if is_calendar_day(days) => {
            Token::Extension(DATE, &((days + EPOCH_ORDINAL) as i32).to_be_bytes()).write(out)
        }
        Value::Date(days) => pack_zero_date(days, -1, out),
        Value::DateTime(time_us) if is_calendar_day(time_us.div_euclid(DAY_US)) => {
            Token::Extension(DATETIME, &time_us.to_be_bytes()).write(out)
        }
        Value::DateTime(time_us) => pack_zero_date(time_us.div_euclid(DAY_US), time_us.rem_euclid(DAY_US), out),
        Value::Time(time_us) => {
            let clock_us = time_us.rem_euclid(DAY_US);
            let fields = [time_us.div_euclid(DAY_US), clock_us / SECOND_US, clock_us % SECOND_US];
            Token::Extension(TIME, fields.map(|field| (field as i32).to_be_bytes()).as_flattened()).write(out)
        }
    }
}

fn pack_zero_date(days: i64, clock_us: i64, out: &mut Vec<u8>) -> Parsed<()> {
    let (year, month, day) = split_day(days).ok_or(INVALID)?;
    Token::Extension(ZERO_DATE, &[&year.to_be_bytes()[..], &[month, day], &clock_us.to_be_bytes()].concat()).write(out)
}

/// Appends the value of a token to an encoded row.
#[inline(always)]
pub fn unpack(token: Token, row: &mut Vec<u8>) -> Parsed<()> {
    let value = match token {
        Token::Nil => Value::Null,
        Token::Bool(is_true) => Value::Int(is_true.into()),
        Token::Int(number) => Value::Int(number),
        Token::Float(number) => Value::Float(number),
        Token::Text(data) => Value::Text(check_text(data)?),
        Token::Bytes(data) => Value::Bytes(data),
        Token::Extension(DECIMAL, text) => return unpack_decimal(text, row),
        Token::Extension(DATE, data) => make_date(i64::from(i32::from_be_bytes(to_array(data)?)) - EPOCH_ORDINAL)?,
        Token::Extension(DATETIME, data) => make_datetime(i64::from_be_bytes(to_array(data)?))?,
        Token::Extension(TIME, data) => {
            let data: [u8; 12] = to_array(data)?;
            let parts = data.as_chunks().0.iter().zip([DAY_US, SECOND_US, 1]);
            let time_us: i128 =
                parts.map(|(&part, unit)| i128::from(i32::from_be_bytes(part)) * i128::from(unit)).sum();
            Value::Time(time_us.try_into().map_err(|_| INVALID)?)
        }
        Token::Extension(ZERO_DATE, data) => {
            let [high, low, month, day, clock @ ..]: [u8; 12] = to_array(data)?;
            let days = join_zero_date(u16::from_be_bytes([high, low]), month, day).ok_or(INVALID)?;
            match i64::from_be_bytes(clock) {
                ..0 => Value::Date(days),
                clock_us @ ..DAY_US => Value::DateTime(days * DAY_US + clock_us),
                _ => return Err(INVALID),
            }
        }
        Token::Array(_) | Token::Map(_) | Token::Extension(..) => return Err(Malformed("a value has an unknown type")),
    };
    value.write(row);
    Ok(())
}

pub fn make_date(days: i64) -> Parsed<Value<'static>> {
    CALENDAR_DAYS.contains(&days).then_some(Value::Date(days)).ok_or(INVALID)
}

pub fn make_datetime(time_us: i64) -> Parsed<Value<'static>> {
    make_date(time_us.div_euclid(DAY_US)).map(|_| Value::DateTime(time_us))
}

/// Appends a decimal. Earlier releases wrote some with an exponent, such as `0E-10`.
pub fn unpack_decimal(text: &[u8], row: &mut Vec<u8>) -> Parsed<()> {
    let Some(at) = text.iter().position(|&byte| byte == b'E') else {
        return split_decimal(text).map(|_| Value::Decimal(text).write(row));
    };
    let exponent = str::from_utf8(&text[at + 1..]).ok().and_then(|digits| digits.parse::<i32>().ok());
    let exponent = exponent.map(i64::from).filter(|number| number.abs() <= MAX_EXPONENT).ok_or(INVALID)?;
    let (sign, whole, fraction) = split_decimal(&text[..at])?;
    let (mut digits, scale) = ([whole, fraction].concat(), fraction.len() as i64 - exponent);
    if scale > 0 {
        digits.splice(..0, std::iter::repeat_n(b'0', (scale as usize + 1).saturating_sub(digits.len())));
        digits.insert(digits.len() - scale as usize, b'.');
    } else if digits != b"0" {
        digits.resize(digits.len() + -scale as usize, b'0');
    }
    Value::Decimal(&[sign, &digits].concat()).write(row);
    Ok(())
}

/// Returns the sign, and the digits before and after the point.
fn split_decimal(text: &[u8]) -> Parsed<(&[u8], &[u8], &[u8])> {
    let (sign, rest) = text.split_at(text.starts_with(b"-").into());
    let mut parts = rest.splitn(2, |&byte| byte == b'.');
    let (whole, fraction) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let is_valid = whole.len() + fraction.len() > 0 && whole.iter().chain(fraction).all(u8::is_ascii_digit);
    is_valid.then_some((sign, whole, fraction)).ok_or(INVALID)
}

fn check_text(data: &[u8]) -> Parsed<&[u8]> {
    is_utf8(data).then_some(data).ok_or(Malformed("a string is not UTF-8"))
}

fn to_array<const N: usize>(data: &[u8]) -> Parsed<[u8; N]> {
    data.try_into().map_err(|_| INVALID)
}
