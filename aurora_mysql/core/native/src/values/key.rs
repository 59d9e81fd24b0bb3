//! Keys as byte strings that sort like their values.
//!
//! No encoded value is a prefix of another, so a key of several columns is their concatenation. NULL sorts first.

use std::sync::Arc;

use super::{CALENDAR_DAYS, DAY_US, EPOCH_JULIAN_DAY, IRREGULAR_BASE_DAY, Kind, Value, Values, YEAR_ZERO_DAY};
use crate::base::error::{Error, Result};
use crate::collation::Collation;

/// Strings whose sort keys agree in this many bytes are in the order of their primary keys.
pub const MAX_SORT_KEY_BYTES: usize = 512;
/// No encoded value starts with this byte, so `prefix + END` sorts after every key that starts with `prefix`.
pub const END: u8 = 0xff;
/// Sorts after all that follows a prefix of an entry, even the length after the whole primary key.
pub const AFTER_PREFIX: [u8; 3] = [END; 3];
/// `prefix + AFTER_NULL` sorts after the keys that continue with NULL, and before all other continuations.
pub const AFTER_NULL: u8 = NULL + 1;
/// Ends an encoded string.
pub const STRING_END: [u8; 2] = [0, 0];
const NULL: u8 = 0;
const STRING: u8 = 1;
const ZERO: u8 = 0x40;
const DECIMAL_ZERO: u8 = 0x60;
const DECIMAL_NEGATIVE: u8 = DECIMAL_ZERO - 1;
const DECIMAL_POSITIVE: u8 = DECIMAL_ZERO + 1;

/// Appends a value of a column of type `kind`. The caller has already replaced text with one of its collation's keys.
pub fn append(key: &mut Vec<u8>, kind: Kind, value: Value) -> Result<()> {
    match (kind, value) {
        (_, Value::Null)
        | (Kind::Int | Kind::Unsigned, Value::Int(_))
        | (Kind::Date, Value::Date(_))
        | (Kind::DateTime, Value::DateTime(_))
        | (Kind::Time, Value::Time(_))
        | (Kind::Float, Value::Float(_))
        | (Kind::Decimal, Value::Decimal(_))
        | (Kind::Text, Value::Text(_))
        | (Kind::Bytes, Value::Bytes(_)) => append_unchecked(key, value),
        _ => return Err(Error::Unstorable("a key value does not have its column's type")),
    }
    Ok(())
}

/// Appends a value of any type. Only values of one type are in order among each other.
pub fn append_unchecked(key: &mut Vec<u8>, value: Value) {
    match value {
        Value::Null => key.push(NULL),
        Value::Int(number) => append_int(key, number),
        Value::Date(days) => append_int(key, rank_time(days, 0)),
        Value::DateTime(us) => append_int(key, rank_time(us.div_euclid(DAY_US), us.rem_euclid(DAY_US))),
        Value::Time(us) => append_int(key, us.into()),
        Value::Float(number) => {
            let magnitude = i128::from(number.abs().to_bits());
            append_int(key, if number < 0.0 { -magnitude } else { magnitude });
        }
        Value::Text(data) | Value::Bytes(data) => append_string(key, data),
        Value::Decimal(digits) => append_decimal(key, digits),
    }
}

/// Appends a value. A number of any type is appended as a column of `kind` stores it, or else in its canonical form.
pub fn append_number_as(key: &mut Vec<u8>, kind: Option<Kind>, value: Value) {
    if let (Some(Kind::Float), Value::Float(_)) = (kind, value) {
        return append_unchecked(key, value);
    }
    with_canonical(value, |value| match (kind, value) {
        (Some(Kind::Decimal), Value::Int(number)) => append_decimal(key, number.to_string().as_bytes()),
        (Some(Kind::Float), Value::Int(number)) => append_unchecked(key, Value::Float(number as f64)),
        (Some(Kind::Float), Value::Decimal(digits)) => {
            let number = str::from_utf8(digits).ok().and_then(|text| text.parse().ok());
            append_unchecked(key, number.map_or(value, Value::Float));
        }
        _ => append_unchecked(key, value),
    });
}

/// Calls `visit` with the one form that all equal numbers share: an integer if possible, else a decimal.
pub fn with_canonical<T>(value: Value, visit: impl FnOnce(Value) -> T) -> T {
    let text;
    let digits = match value {
        Value::Decimal(digits) => digits,
        Value::Float(number) if number.is_finite() => {
            text = number.to_string();
            text.as_bytes()
        }
        _ => return visit(value),
    };
    let digits = if digits.contains(&b'.') { trim_end(trim_end(digits, b'0'), b'.') } else { digits };
    let whole = str::from_utf8(digits).ok().and_then(|text| text.parse().ok());
    visit(whole.map_or(Value::Decimal(digits), Value::Int))
}

fn trim_end(data: &[u8], byte: u8) -> &[u8] {
    &data[..data.iter().rposition(|&other| other != byte).map_or(0, |last| last + 1)]
}

/// Numbers dates by year, month and day, which also gives '2024-00-15' and '2024-02-31' their places.
pub fn rank_time(days: i64, clock_us: i64) -> i128 {
    let date = CALENDAR_DAYS.contains(&days).then(|| time::Date::from_julian_day((days + EPOCH_JULIAN_DAY) as i32));
    let rank = match date {
        Some(Ok(date)) => (i128::from(date.year()) * 13 + date.month() as i128) * 32 + i128::from(date.day()),
        _ => i128::from(days) - i128::from(if days < 0 { YEAR_ZERO_DAY } else { IRREGULAR_BASE_DAY }),
    };
    rank * i128::from(DAY_US) + i128::from(clock_us)
}

fn append_int(key: &mut Vec<u8>, number: i128) {
    let magnitude = if number < 0 { !number } else { number };
    let length = 16 - (magnitude.leading_zeros() / 8) as u8;
    key.push(if number < 0 { ZERO - 1 - length } else { ZERO + length });
    key.extend_from_slice(&number.to_be_bytes()[16 - usize::from(length)..]);
}

fn append_string(key: &mut Vec<u8>, data: &[u8]) {
    key.push(STRING);
    if data.contains(&0) {
        for part in data.split_inclusive(|&byte| byte == 0) {
            key.extend_from_slice(part);
            if part.ends_with(&[0]) {
                key.push(1);
            }
        }
    } else {
        key.extend_from_slice(data);
    }
    key.extend_from_slice(&STRING_END);
}

/// Appends the sign, the exponent and the significant digits. For a negative number, the last two are inverted.
fn append_decimal(key: &mut Vec<u8>, text: &[u8]) {
    let (is_negative, text) = text.strip_prefix(b"-").map_or((false, text), |rest| (true, rest));
    let is_significant = |byte: &u8| !matches!(byte, b'0' | b'.');
    let (Some(first), Some(last)) = (text.iter().position(is_significant), text.iter().rposition(is_significant))
    else {
        return key.push(DECIMAL_ZERO);
    };
    let point = text.iter().position(|&byte| byte == b'.').unwrap_or(text.len());
    key.push(if is_negative { DECIMAL_NEGATIVE } else { DECIMAL_POSITIVE });
    let start = key.len();
    append_int(key, point as i128 - first as i128);
    key.extend(text[first..=last].iter().filter(|&&byte| byte != b'.'));
    key.push(0);
    if is_negative {
        key[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
}

/// Returns the first `count` encoded values of a key, unless it has fewer.
#[inline]
///
/// The stored filters of secondary indexes have hashes of the first column, so a change needs a new `FILE_VERSION`.
pub fn take_prefix(key: &[u8], count: usize) -> Option<&[u8]> {
    key.get(..(0..count).try_fold(0, |end, _| Some(end + measure_value(key.get(end..)?)?))?)
}

#[inline]
fn measure_value(key: &[u8]) -> Option<usize> {
    match *key.first()? {
        NULL | DECIMAL_ZERO => Some(1),
        STRING => Some(memchr::memchr_iter(0, key).find(|&at| key[at..].starts_with(&STRING_END))? + STRING_END.len()),
        sign @ (DECIMAL_NEGATIVE | DECIMAL_POSITIVE) => {
            let mask = if sign == DECIMAL_NEGATIVE { u8::MAX } else { 0 };
            let digits_at = 1 + measure_int(key.get(1)? ^ mask);
            Some(digits_at + key.get(digits_at..)?.iter().position(|&byte| byte == mask)? + 1)
        }
        END => None,
        tag => Some(measure_int(tag)),
    }
}

fn measure_int(tag: u8) -> usize {
    1 + usize::from(if tag < ZERO { ZERO - 1 - tag } else { tag - ZERO })
}

fn decode_int(key: &[u8]) -> i128 {
    let sign = -i128::from(key[0] < ZERO);
    key[1..measure_int(key[0])].iter().fold(sign, |number, &byte| number << 8 | i128::from(byte))
}

/// Appends the first value of a key to an encoded row. A decimal gets `scale` fractional digits.
///
/// Returns `None` for zero dates, and for a float's zero, whose sign the key lacks.
pub fn decode(mut key: &[u8], kind: Kind, scale: usize, row: &mut Vec<u8>) -> Option<()> {
    let value = match kind {
        _ if key[0] == NULL => Value::Null,
        Kind::Int | Kind::Unsigned => Value::Int(decode_int(key)),
        Kind::Time => Value::Time(decode_int(key) as i64),
        Kind::Date => Value::Date(decode_time_us(key)?.div_euclid(DAY_US)),
        Kind::DateTime => Value::DateTime(decode_time_us(key)?),
        Kind::Float => {
            let bits = Some(decode_int(key)).filter(|&bits| bits != 0)?;
            Value::Float(f64::from_bits(bits.unsigned_abs() as u64).copysign(bits as f64))
        }
        Kind::Text => Value::Text(&take_string(&mut key, kind, Value::Text(&[]))?),
        Kind::Bytes => Value::Bytes(&take_string(&mut key, kind, Value::Bytes(&[]))?),
        Kind::Decimal => Value::Decimal(&decode_decimal(take_prefix(key, 1)?, scale)?),
    };
    value.write(row);
    Some(())
}

/// Reverses `rank_time` for a day of the calendar.
fn decode_time_us(key: &[u8]) -> Option<i64> {
    let number = i64::try_from(decode_int(key)).ok()?;
    let (rank, clock_us) = (number / DAY_US, number % DAY_US);
    let month = time::Month::try_from((rank / 32 % 13) as u8).ok()?;
    let date = time::Date::from_calendar_date((rank / 32 / 13) as i32, month, (rank % 32) as u8).ok()?;
    let days = i64::from(date.to_julian_day()) - EPOCH_JULIAN_DAY;
    CALENDAR_DAYS.contains(&days).then_some(days * DAY_US + clock_us)
}

fn decode_decimal(encoded: &[u8], scale: usize) -> Option<Vec<u8>> {
    let is_negative = encoded[0] == DECIMAL_NEGATIVE;
    let rest: Vec<u8> = encoded[1..].iter().map(|&byte| if is_negative { !byte } else { byte }).collect();
    let (exponent, digits) = match rest.split_last() {
        Some((_, rest)) => (decode_int(rest) as isize, &rest[measure_int(rest[0])..]),
        None => (0, &[][..]),
    };
    // A negative exponent also counts the point.
    let point = exponent + isize::from(exponent < 0);
    let get_digit = |at| usize::try_from(at).ok().and_then(|at| digits.get(at).copied()).unwrap_or(b'0');
    let (mut text, end) = (Vec::with_capacity(32), point + scale as isize);
    text.extend(is_negative.then_some(b'-'));
    text.extend(((point - 1).min(0)..point).map(get_digit));
    text.extend((scale > 0).then_some(b'.'));
    text.extend((point..end).map(get_digit));
    (digits.len() as isize <= end).then_some(text)
}

/// Removes the encoded `value` of a column from the start of a key. For a string, returns the bytes that the key has.
pub fn take_string(key: &mut &[u8], kind: Kind, value: Value) -> Option<Vec<u8>> {
    let mut data = Vec::new();
    if !matches!(value, Value::Text(_) | Value::Bytes(_)) {
        append_number_as(&mut data, Some(kind), value);
        *key = key.get(data.len()..)?;
        return None;
    }
    key.split_off_first()?;
    loop {
        let byte = *key.split_off_first()?;
        if byte == 0 && *key.split_off_first()? == 0 {
            return Some(data);
        }
        data.push(byte);
    }
}

/// Returns whether two lists of normalized values name the same entry, as 1 and 1.0 do.
pub fn are_equal(one: &[Value], other: &[Value]) -> bool {
    let is_equal = |(&one, &other)| with_canonical(one, |one| with_canonical(other, |other| one == other));
    one.iter().zip(other).all(is_equal)
}

pub struct OrderedColumn {
    pub position: usize,
    pub collation: Option<Arc<Collation>>,
}

/// The leading columns of an index. Its keys are in MySQL's order, and like those of the row store.
pub struct OrderedIndex {
    pub columns: Vec<OrderedColumn>,
    /// In place of `columns`, the number of an inverted index, and the function that returns a row's sorted keys in it.
    pub inverted: Option<(u8, Box<SplitRow>)>,
}

pub type SplitRow = dyn Fn(&[u8]) -> Vec<Vec<u8>> + Send + Sync;

impl OrderedIndex {
    /// Returns bytes that tell this index from the table's others.
    pub fn compute_name(&self) -> Vec<u8> {
        let positions = self.columns.iter().flat_map(|column| (column.position as u16).to_le_bytes());
        positions.chain(self.inverted.as_ref().map(|(number, _)| *number)).collect()
    }

    /// Returns the keys of an encoded row, except those that the row which it replaces had too.
    pub fn list_new_keys(&self, row: &[u8], before: Option<&[u8]>) -> Vec<Vec<u8>> {
        let list = |row| self.inverted.as_ref().map_or_else(|| vec![self.encode_row(row)], |(_, split)| split(row));
        let (mut keys, old_keys) = (list(row), before.map(list).unwrap_or_default());
        keys.retain(|key| old_keys.binary_search(key).is_err());
        keys
    }

    /// Returns the key of an encoded row.
    pub fn encode_row(&self, row: &[u8]) -> Vec<u8> {
        self.encode_values(self.columns.iter().map(|column| Values(row).nth(column.position).unwrap_or(Value::Null)))
    }

    /// Returns the key of values of the first columns.
    pub fn encode_values<'a>(&self, values: impl Iterator<Item = Value<'a>>) -> Vec<u8> {
        let mut key = Vec::with_capacity(32);
        for (column, value) in self.columns.iter().zip(values) {
            if let (Value::Text(text), Some(collation)) = (value, &column.collation) {
                let mut sort_key = Vec::with_capacity(text.len());
                collation.append_sort_key(&mut sort_key, text);
                append_string(&mut key, &sort_key[..sort_key.len().min(MAX_SORT_KEY_BYTES)]);
            } else {
                append_unchecked(&mut key, value);
            }
        }
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(kind: Kind, value: Value) -> Vec<u8> {
        let mut key = Vec::new();
        append(&mut key, kind, value).unwrap();
        key
    }

    fn assert_ascending(kind: Kind, values: &[Value]) {
        let mut previous = encode(kind, Value::Null);
        for &value in values {
            previous.push(END);
            let key = encode(kind, value);
            assert!(previous < key, "{value:?}");
            assert_eq!(take_prefix(&key.repeat(3), 2), Some(&key.repeat(2)[..]));
            assert_eq!(take_prefix(&key[..key.len() - 1], 1), None);
            assert_decodes(kind, value);
            previous = key;
        }
    }

    fn assert_decodes(kind: Kind, value: Value) {
        let (scale, is_known) = match value {
            Value::Decimal(digits) => (digits.iter().rev().position(|&byte| byte == b'.').unwrap_or(0), true),
            Value::Date(days) => (0, CALENDAR_DAYS.contains(&days)),
            Value::DateTime(us) => (0, CALENDAR_DAYS.contains(&us.div_euclid(DAY_US))),
            _ => (0, value != Value::Float(0.0)),
        };
        let mut row = Vec::new();
        assert_eq!(decode(&encode(kind, value).repeat(2), kind, scale, &mut row).is_some(), is_known);
        assert_eq!(Values(&row).next(), is_known.then_some(value));
    }

    fn decimal(digits: &str) -> Value<'_> {
        Value::Decimal(digits.as_bytes())
    }

    #[test]
    fn keys_sort_like_values() {
        assert_ascending(Kind::Int, &[i128::MIN, -257, -256, -2, -1, 0, 1, 255, 256, i128::MAX].map(Value::Int));
        let strings: [&[u8]; 8] = [b"", b"\0", b"\0\0", b"\0\x01", b"\x01", b"a", b"a\0", b"a\xff"];
        assert_ascending(Kind::Bytes, &strings.map(Value::Bytes));
        assert_ascending(Kind::Float, &[f64::MIN, -1.5, -1e-300, 0.0, 1e-300, 1.0, 1.5, f64::MAX].map(Value::Float));
        let decimals = "-100 -99.9 -10.01 -10 -1 -0.11 -0.1 -0.09 0 0.001 0.01 0.1 0.11 1 1.01 9.9 10 10.5 100";
        assert_ascending(Kind::Decimal, &decimals.split(' ').map(decimal).collect::<Vec<_>>());
    }

    #[test]
    fn zero_dates_sort_among_real_dates() {
        let irregular = |month: i64, day: i64| IRREGULAR_BASE_DAY + (1970 * 13 + month) * 32 + day;
        let (first, last) = (*CALENDAR_DAYS.start(), *CALENDAR_DAYS.end());
        let days = [YEAR_ZERO_DAY, YEAR_ZERO_DAY + 33, first, -1, irregular(0, 15), 0, 58, irregular(2, 31), 59, last];
        assert_ascending(Kind::Date, &days.map(Value::Date));
        assert_ascending(Kind::DateTime, &days.map(|day| Value::DateTime(day * DAY_US + 1)));
    }

    #[test]
    fn equal_numbers_have_one_key() {
        assert_eq!(encode(Kind::Decimal, decimal("10.00")), encode(Kind::Decimal, decimal("10")));
        assert_eq!(encode(Kind::Decimal, decimal("-0.0")), encode(Kind::Decimal, decimal("0")));
        assert_eq!(encode(Kind::Float, Value::Float(-0.0)), encode(Kind::Float, Value::Float(0.0)));
        for value in [decimal("-10.00"), Value::Float(-10.0)] {
            with_canonical(value, |canonical| assert_eq!(canonical, Value::Int(-10)));
        }
        for value in [decimal("0.50"), Value::Float(0.5)] {
            with_canonical(value, |canonical| assert_eq!(canonical, decimal("0.5")));
        }
    }
}
