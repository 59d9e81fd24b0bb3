//! Column values, and the encoding of a row as a sequence of tagged values.
//!
//! The row store's file has encoded rows, and so do checkpoints. Every later release must read this encoding.

pub mod columns;
pub mod decimal;
pub mod float_text;
pub mod geometry;
pub mod inline_key;
pub mod json;
pub mod key;
pub mod rows;
pub mod temporal;
pub mod text;
pub mod zone;

use bumpalo::Bump;

/// The store keeps a longer row in pieces, which the threads that serve sessions don't read.
pub const MAX_ROW_BYTES: usize = if cfg!(test) { 1 << 10 } else { 1 << 20 };
pub const DAY_US: i64 = 86_400_000_000;
/// The days from 0001-01-01 to 9999-12-31, counted from 1970-01-01. Other days stand for MySQL's zero dates.
pub const CALENDAR_DAYS: std::ops::RangeInclusive<i64> = -719_162..=2_932_896;
/// The day numbers from which `catalog/values/zero_date.py` counts the dates of year 0, and the other zero dates.
pub const YEAR_ZERO_DAY: i64 = *CALENDAR_DAYS.start() - 1000;
pub const IRREGULAR_BASE_DAY: i64 = *CALENDAR_DAYS.end() + 100_000;
pub const EPOCH_JULIAN_DAY: i64 = 2_440_588;
/// `date(1970, 1, 1).toordinal()`
pub const EPOCH_ORDINAL: i64 = 719_163;

/// The values with this tag or a greater one have their length, and then their bytes.
const FIRST_STRING_TAG: u8 = 6;

/// With a tag of one byte, the compiler would move the rest in overlapping, unaligned pieces, which stall the CPU.
#[derive(Clone, Copy, Debug, PartialEq)]
#[repr(u64)]
pub enum Value<'a> {
    Null,
    Int(i128),
    Float(f64),
    /// UTF-8 text.
    Text(&'a [u8]),
    Bytes(&'a [u8]),
    /// The digits of a decimal, without an exponent.
    Decimal(&'a [u8]),
    /// Days since 1970-01-01.
    Date(i64),
    /// Microseconds since 1970-01-01.
    DateTime(i64),
    /// A duration in microseconds.
    Time(i64),
}

/// A decoded row.
pub type Row<'a> = &'a [Value<'a>];

/// The storage type of a column.
#[derive(Clone, Copy, Debug, PartialEq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Int,
    Unsigned,
    Float,
    Text,
    Bytes,
    Decimal,
    Date,
    DateTime,
    Time,
}

impl Kind {
    pub fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "int" => Self::Int,
            "unsigned" => Self::Unsigned,
            "float" => Self::Float,
            "text" => Self::Text,
            "bytes" => Self::Bytes,
            "decimal" => Self::Decimal,
            "date" => Self::Date,
            "datetime" => Self::DateTime,
            "time" => Self::Time,
            _ => return None,
        })
    }
}

impl Value<'_> {
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Returns true if storing one value in place of the other changes nothing. Unlike `==`, this tells 0 from -0.
    #[inline]
    pub fn is_identical(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Float(one), Self::Float(other)) => one.to_bits() == other.to_bits(),
            // An update compares each column that it leaves alone with itself.
            (Self::Text(one), Self::Text(other))
            | (Self::Bytes(one), Self::Bytes(other))
            | (Self::Decimal(one), Self::Decimal(other)) => std::ptr::eq(*one, *other) || one == other,
            _ => self == other,
        }
    }

    /// Returns the length of a string or a decimal, and 0 for other values.
    pub fn count_bytes(&self) -> usize {
        if let Self::Text(data) | Self::Bytes(data) | Self::Decimal(data) = self { data.len() } else { 0 }
    }

    /// Appends the value to an encoded row.
    #[inline(always)]
    pub fn write(self, row: &mut Vec<u8>) {
        let (tag, number, data): (u8, i128, &[u8]) = match self {
            Self::Null => (0, 0, &[]),
            Self::Int(number) => (1, number, &[]),
            Self::Float(number) => (2, number.to_bits().into(), &[]),
            Self::Date(days) => (3, days.into(), &[]),
            Self::DateTime(time_us) => (4, time_us.into(), &[]),
            Self::Time(time_us) => (5, time_us.into(), &[]),
            Self::Text(data) => (6, data.len() as i128, data),
            Self::Bytes(data) => (7, data.len() as i128, data),
            Self::Decimal(data) => (8, data.len() as i128, data),
        };
        let zigzag = ((number << 1) ^ (number >> 127)) as u128;
        if zigzag < 0x80 {
            row.extend_from_slice(&[tag, zigzag as u8]);
        } else {
            write_long_header(tag, zigzag, row);
        }
        if !data.is_empty() {
            row.extend_from_slice(data);
        }
    }
}

fn write_long_header(tag: u8, mut zigzag: u128, row: &mut Vec<u8>) {
    if zigzag < 1 << 56 {
        // This spreads the groups of seven bits over the bytes of a word, without a branch for each.
        let mut word = zigzag as u64;
        word = (word & 0x0fff_ffff) | (word & 0x00ff_ffff_f000_0000) << 4;
        word = (word & 0x0000_3fff_0000_3fff) | (word & 0x0fff_c000_0fff_c000) << 2;
        word = (word & 0x007f_007f_007f_007f) | (word & 0x3f80_3f80_3f80_3f80) << 1;
        let unused_bytes = word.leading_zeros() as usize / 8;
        row.push(tag);
        row.extend_from_slice(&(word | 0x0080_8080_8080_8080 >> (8 * unused_bytes)).to_le_bytes());
        return row.truncate(row.len() - unused_bytes);
    }
    row.push(tag);
    while zigzag >= 0x80 {
        row.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    row.push(zigzag as u8);
}

pub fn encode_values(values: &[Value]) -> Vec<u8> {
    let mut row = Vec::with_capacity(values.iter().map(|value| 10 + value.count_bytes()).sum());
    values.iter().for_each(|value| value.write(&mut row));
    row
}

/// Returns the row that `row` has replaced, or `None` if the pairs of positions and `old_values` are malformed.
pub fn restore_row(row: &[u8], old_values: &[u8]) -> Option<Vec<u8>> {
    let (mut values, mut pairs) = (Values(row).collect::<Vec<_>>(), Values(old_values));
    while let Some(position) = pairs.next() {
        let Value::Int(position) = position else { return None };
        *values.get_mut(usize::try_from(position).ok()?)? = pairs.next()?;
    }
    Some(encode_values(&values))
}

/// Iterates over the values of an encoded row.
pub struct Values<'a>(pub &'a [u8]);

impl<'a> Values<'a> {
    /// Decodes the remaining values, of which there are about `expected`.
    pub fn collect_in(self, arena: &'a Bump, expected: usize) -> &'a mut [Value<'a>] {
        let mut values = bumpalo::collections::Vec::with_capacity_in(expected, arena);
        for value in self {
            values.push(value);
        }
        values.into_bump_slice_mut()
    }

    /// Returns the encoding of the next value. Two values are identical exactly if their encodings are equal.
    #[inline(always)]
    pub fn next_encoded(&mut self) -> Option<&'a [u8]> {
        let (&tag, rest) = self.0.split_first()?;
        let start = std::mem::replace(&mut self.0, rest);
        let zigzag = self.take_zigzag();
        if tag >= FIRST_STRING_TAG {
            self.take(zigzag as usize >> 1);
        }
        Some(&start[..start.len() - self.0.len()])
    }

    #[inline(always)]
    fn take(&mut self, length: usize) -> &'a [u8] {
        let (data, rest) = self.0.split_at(length);
        self.0 = rest;
        data
    }

    /// Reads a number in groups of seven bits. The first nine groups need no arithmetic of 128 bits.
    #[inline(always)]
    fn take_zigzag(&mut self) -> u128 {
        let mut low = 0;
        for group in 0..9 {
            let byte = self.take(1)[0];
            low |= u64::from(byte & 0x7f) << (7 * group);
            if byte < 0x80 {
                return low.into();
            }
        }
        let length = self.0.iter().take_while(|&&byte| byte >= 0x80).count() + 1;
        self.take(length).iter().rfold(0, |high, byte| high << 7 | u128::from(byte & 0x7f)) << 63 | u128::from(low)
    }
}

impl<'a> Iterator for Values<'a> {
    type Item = Value<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<Value<'a>> {
        let tag = *self.0.split_off_first()?;
        let zigzag = self.take_zigzag();
        let number = (zigzag >> 1) as i128 ^ -((zigzag & 1) as i128);
        Some(match tag {
            0 => Value::Null,
            1 => Value::Int(number),
            2 => Value::Float(f64::from_bits(number as u64)),
            3 => Value::Date(number as i64),
            4 => Value::DateTime(number as i64),
            5 => Value::Time(number as i64),
            6 => Value::Text(self.take(number as usize)),
            7 => Value::Bytes(self.take(number as usize)),
            8 => Value::Decimal(self.take(number as usize)),
            _ => unreachable!("a row has the unknown tag {tag}"),
        })
    }
}

/// Returns whether `data` is UTF-8. Most values are short and ASCII, for which the general check is slow.
#[inline]
pub fn is_utf8(data: &[u8]) -> bool {
    data.is_ascii() || validate_utf8(data)
}

fn validate_utf8(data: &[u8]) -> bool {
    // The library has no vector code for a shorter text.
    let mut padded = [0; 64];
    let Some(start) = padded.get_mut(..data.len()) else { return simdutf8::basic::from_utf8(data).is_ok() };
    start.copy_from_slice(data);
    simdutf8::basic::from_utf8(&padded).is_ok()
}

/// Returns false for the day numbers that stand for zero dates.
pub fn is_calendar_day(days: i64) -> bool {
    CALENDAR_DAYS.contains(&days)
}

/// Returns the year, month and day of a day number, which may stand for a zero date.
pub fn split_day(days: i64) -> Option<(u16, u8, u8)> {
    if is_calendar_day(days) {
        let date = time::Date::from_julian_day((days + EPOCH_JULIAN_DAY) as i32).ok()?;
        return Some((date.year() as u16, date.month() as u8, date.day()));
    }
    let rank = u32::try_from(days - if days < 0 { YEAR_ZERO_DAY } else { IRREGULAR_BASE_DAY }).ok()?;
    let fields @ (year, month, day) = (u16::try_from(rank / 32 / 13).ok()?, (rank / 32 % 13) as u8, (rank % 32) as u8);
    (join_zero_date(year, month, day)? == days).then_some(fields)
}

/// Returns the day number that stands for a zero date.
pub fn join_zero_date(year: u16, month: u8, day: u8) -> Option<i64> {
    let rank = (i64::from(year) * 13 + i64::from(month)) * 32 + i64::from(day);
    (year <= 9999 && month <= 12 && day <= 31)
        .then_some(rank + if year == 0 { YEAR_ZERO_DAY } else { IRREGULAR_BASE_DAY })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_is_recognized_at_any_length() {
        let ends: [&[u8]; _] =
            [b"", b"\xc3\xa9", b"\xf0\x9f\x98\x80", b"\xc3", b"\xf0\x9f\x98", b"\xed\xa0\x80", b"\x80"];
        for (length, end) in (0..140).flat_map(|length| ends.map(|end| (length, end))) {
            for text in [[&vec![b'a'; length], end].concat(), [end, &vec![b'a'; length]].concat()] {
                assert_eq!(is_utf8(&text), str::from_utf8(&text).is_ok(), "{text:?}");
            }
        }
    }

    #[test]
    fn values_survive_encoding() {
        let long = [7; 300];
        let mut values = vec![Value::Null, Value::Float(-0.5), Value::Text(b""), Value::Bytes(&long)];
        values.extend([Value::Decimal(b"-1.50"), Value::Date(-720_162), Value::DateTime(i64::MAX), Value::Time(-1)]);
        values.extend([0, -1, 63, 64, i128::MIN, i128::MAX].map(Value::Int));
        values.extend((0..100).flat_map(|bits| [(1 << bits) - 1, 1 << bits, -1 << bits]).map(Value::Int));
        let mut row = Vec::new();
        values.iter().for_each(|value| value.write(&mut row));
        assert_eq!(Values(&row).collect::<Vec<_>>(), values);
        let mut rest = Values(&row);
        values.iter().for_each(|&value| assert_eq!(rest.next_encoded().unwrap(), encode_values(&[value])));
    }
}
