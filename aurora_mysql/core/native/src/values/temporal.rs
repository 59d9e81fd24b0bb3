//! Parses, splits and prints dates and times. Zero dates and unusual spellings give `None`.

use time::{Date, Month, UtcDateTime};

use super::{DAY_US, Value, is_calendar_day};

pub const SECOND_US: i64 = 1_000_000;
const PATTERN: &[u8] = b"0000-00-00 00:00:00.000000";

/// Returns the microseconds since 1970 of a date, a datetime or its text in the standard format.
pub fn to_microseconds(value: Value) -> Option<i64> {
    let time_us = match value {
        Value::Date(days) => days.checked_mul(DAY_US)?,
        Value::DateTime(time_us) => time_us,
        Value::Text(text) => parse(text)?,
        _ => return None,
    };
    is_calendar_day(time_us.div_euclid(DAY_US)).then_some(time_us)
}

/// Converts a value that has no time of day to a date.
pub fn to_date(value: Value) -> Option<Value<'static>> {
    to_microseconds(value).filter(|time_us| time_us % DAY_US == 0).map(|time_us| Value::Date(time_us / DAY_US))
}

pub fn to_calendar(value: Value) -> Option<UtcDateTime> {
    UtcDateTime::from_unix_timestamp_nanos(i128::from(to_microseconds(value)?) * 1000).ok()
}

/// Keeps `digits` fractional digits.
pub fn truncate(time_us: i64, digits: u32) -> i64 {
    time_us - time_us.rem_euclid(10i64.pow(6u32.saturating_sub(digits)))
}

pub fn format_datetime(value: Value, digits: u32) -> Option<String> {
    let time = to_calendar(value)?;
    let ((year, month, day), (hour, minute, second, fraction)) = (time.to_calendar_date(), time.as_hms_micro());
    let whole = format!("{year:04}-{:02}-{day:02} {hour:02}:{minute:02}:{second:02}", month as u8);
    Some(whole + &format_fraction(fraction.into(), digits))
}

pub fn format_time(time_us: i64, digits: u32) -> String {
    let (sign, magnitude_us) = (if time_us < 0 { "-" } else { "" }, time_us.unsigned_abs());
    let (seconds, fraction) = (magnitude_us / SECOND_US as u64, magnitude_us % SECOND_US as u64);
    format!(
        "{sign}{:02}:{:02}:{:02}{}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        format_fraction(fraction, digits)
    )
}

fn format_fraction(fraction_us: u64, digits: u32) -> String {
    if digits == 0 { String::new() } else { format!(".{fraction_us:06}")[..=digits.min(6) as usize].to_owned() }
}

/// Returns the microseconds of a time of day in the standard format.
pub fn parse_time(text: &[u8]) -> Option<i64> {
    parse(&[b"1970-01-01 ", text.get(..text.len().min(PATTERN.len()))?].concat())
}

fn parse(text: &[u8]) -> Option<i64> {
    let fits = |(byte, expected): (&u8, &u8)| byte == expected || (*expected == b'0' && byte.is_ascii_digit());
    if !matches!(text.len(), 10 | 19 | 21..=26) || !text.iter().zip(PATTERN).all(fits) {
        return None;
    }
    let digit = |at: usize| text.get(at).map_or(0, |digit| digit - b'0');
    let pair = |at: usize| 10 * digit(at) + digit(at + 1);
    let year = 100 * i32::from(pair(0)) + i32::from(pair(2));
    let date = Date::from_calendar_date(year, Month::try_from(pair(5)).ok()?, pair(8)).ok()?;
    let seconds = date.with_hms(pair(11), pair(14), pair(17)).ok()?.as_utc().unix_timestamp();
    Some(seconds * SECOND_US + (20..26).fold(0, |fraction, at| 10 * fraction + i64::from(digit(at))))
}
