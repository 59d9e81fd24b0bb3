//! Calendar functions and time zones, for dates from the year 1 to 9999.

use serde::Deserialize;
use time::{Date, Month};

use super::{Environment, date_format};
use crate::values::Value::{DateTime, Int, Text, Time};
use crate::values::decimal::Decimal;
use crate::values::temporal::{SECOND_US, to_calendar, to_microseconds};
use crate::values::{DAY_US, EPOCH_JULIAN_DAY, Value, is_calendar_day};

/// TO_DAYS('1970-01-01')
const EPOCH_DAYS: i64 = 719_528;

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Function {
    Year,
    Quarter,
    Month,
    Day,
    DayOfYear,
    DayOfWeek,
    Weekday,
    ToDays,
    /// These four also accept a time.
    Hour,
    Minute,
    Second,
    Microsecond,
    LastDay,
    /// These two add the second argument, in units of this size.
    AddMonths(i64),
    AddMicroseconds(i64),
    /// These two count the whole units of this size from the first argument to the second.
    CountMonths(i64),
    CountMicroseconds(i64),
    /// The seconds from 1970 to a time in UTC, with this many decimals, and the reverse.
    ToEpoch(u32),
    FromEpoch,
    FromUtc,
    /// Converts a local time that is not near a change of the offset.
    ToUtc,
    /// The bounds of a search for a local time, which also hold near such a change.
    EarliestUtc,
    LatestUtc,
    /// DATE_FORMAT in English.
    Format,
}

fn make_datetime(time_us: i128) -> Option<Value<'static>> {
    i64::try_from(time_us).ok().filter(|time_us| is_calendar_day(time_us.div_euclid(DAY_US))).map(DateTime)
}

fn count_days(date: Date) -> i64 {
    i64::from(date.to_julian_day()) - EPOCH_JULIAN_DAY
}

fn count_months(date: Date) -> i128 {
    i128::from(date.year()) * 12 + date.month() as i128 - 1
}

pub fn call<'a>(function: Function, arguments: &[Value<'a>], environment: &Environment<'a>) -> Option<Value<'a>> {
    use Function::*;
    let (&first, zone) = (arguments.first()?, environment.zone);
    let time_us = match (function, first) {
        (FromEpoch, _) => {
            let time_us = Decimal::from_value(first)?.rescale(6)?.units;
            return make_datetime(time_us).filter(|_| (0..i128::from(SECOND_US) << 32).contains(&time_us));
        }
        (Hour | Minute | Second | Microsecond, Time(time_us)) => time_us.checked_abs()?,
        (Hour | Minute | Second | Microsecond, _) => to_microseconds(first)?.rem_euclid(DAY_US),
        _ => to_microseconds(first)?,
    };
    let shift = |offset_us: i64| make_datetime(i128::from(time_us) + i128::from(offset_us));
    let date = || to_calendar(first).map(|time| time.date());
    Some(match (function, &arguments[1..]) {
        (Year, _) => Int(date()?.year().into()),
        (Quarter, _) => Int((date()?.month() as i128 + 2) / 3),
        (Month, _) => Int(date()?.month() as i128),
        (Day, _) => Int(date()?.day().into()),
        (DayOfYear, _) => Int(date()?.ordinal().into()),
        (DayOfWeek, _) => Int(date()?.weekday().number_from_sunday().into()),
        (Weekday, _) => Int(date()?.weekday().number_days_from_monday().into()),
        (ToDays, _) => Int((time_us.div_euclid(DAY_US) + EPOCH_DAYS).into()),
        (Hour, _) => Int((time_us / SECOND_US / 3600).into()),
        (Minute, _) => Int((time_us / SECOND_US / 60 % 60).into()),
        (Second, _) => Int((time_us / SECOND_US % 60).into()),
        (Microsecond, _) => Int((time_us % SECOND_US).into()),
        (LastDay, _) => {
            let date = date()?;
            Value::Date(count_days(date.replace_day(date.month().length(date.year())).ok()?))
        }
        (AddMonths(size), &[Int(amount)]) => {
            let days = count_days(add_months(date()?, amount.checked_mul(size.into())?)?);
            make_datetime((days * DAY_US + time_us.rem_euclid(DAY_US)).into())?
        }
        (AddMicroseconds(size), &[Int(amount)]) => {
            make_datetime(amount.checked_mul(size.into())?.checked_add(time_us.into())?)?
        }
        (CountMicroseconds(size), &[end]) => Int((to_microseconds(end)? - time_us).checked_div(size)?.into()),
        (CountMonths(size), &[end]) => {
            let (start, end) = (to_calendar(first)?, to_calendar(end)?);
            let (earlier, later) = (start.min(end), start.max(end));
            let is_partial = (later.day(), later.time()) < (earlier.day(), earlier.time());
            let months = count_months(later.date()) - count_months(earlier.date()) - i128::from(is_partial);
            Int(months.checked_div(size.into())? * if end < start { -1 } else { 1 })
        }
        (ToEpoch(digits), _) if (SECOND_US..SECOND_US << 32).contains(&time_us) => {
            let seconds = Decimal { units: time_us.into(), scale: 6 }.rescale(digits)?;
            if digits == 0 { Int(seconds.units) } else { seconds.to_value(environment.arena)? }
        }
        (FromUtc, _) => shift(zone.find_offset_us(time_us)?)?,
        (ToUtc, _) => shift(-zone.find_offsets_us(time_us).filter(|(least, greatest)| least == greatest)?.0)?,
        (EarliestUtc, _) => shift(-zone.find_offsets_us(time_us)?.1)?,
        (LatestUtc, _) => shift(-zone.find_offsets_us(time_us)?.0)?,
        (Format, &[Text(pattern)]) => environment.make_text(date_format::format(to_calendar(first)?, pattern)?)?,
        _ => return None,
    })
}

/// Adds months. A day that the resulting month lacks becomes its last one.
fn add_months(date: Date, months: i128) -> Option<Date> {
    let total = count_months(date).checked_add(months)?;
    let (year, month) = (total.div_euclid(12).try_into().ok()?, Month::try_from(total.rem_euclid(12) as u8 + 1).ok()?);
    Date::from_calendar_date(year, month, date.day().min(month.length(year))).ok()
}
