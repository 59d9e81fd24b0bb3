//! Reads and builds the buffers of Arrow arrays, in which rows come from DuckDB, and go to DuckDB.

use super::decimal::{Decimal, has_precision};
use super::key::with_canonical;
use super::{CALENDAR_DAYS, DAY_US, Kind, Value, is_utf8};

/// `SCALE` in `catalog/values/wide_decimal.py`.
pub const WIDE_SCALE: usize = 30;

/// An Arrow array without an offset. Numbers have 64 bits, dates 32, and strings have 64-bit offsets.
pub struct Column<'a> {
    pub kind: Kind,
    /// One bit per row, or empty if no value is NULL.
    pub validity: &'a [u8],
    pub fixed: &'a [u8],
    pub strings: &'a [u8],
}

impl<'a> Column<'a> {
    pub fn get(&self, row: usize) -> Value<'a> {
        if !self.validity.is_empty() && (self.validity[row / 8] >> (row % 8)) & 1 == 0 {
            return Value::Null;
        }
        let word = |at: usize| i64::from_ne_bytes(self.fixed.as_chunks().0[at]);
        let string = || &self.strings[word(row) as usize..word(row + 1) as usize];
        match self.kind {
            Kind::Int => Value::Int(word(row).into()),
            Kind::Unsigned => Value::Int((word(row) as u64).into()),
            Kind::Float => Value::Float(f64::from_bits(word(row) as u64)),
            Kind::Text => Value::Text(string()),
            Kind::Bytes => Value::Bytes(string()),
            Kind::Decimal => Value::Decimal(string()),
            Kind::Date => Value::Date(i32::from_ne_bytes(self.fixed.as_chunks().0[row]).into()),
            Kind::DateTime => Value::DateTime(word(row)),
            Kind::Time => Value::Time(word(row)),
        }
    }
}

/// The Arrow type of a column in DuckDB. `engine/rows/arrow_rows.py` writes the JSON.
#[derive(Clone, Copy, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ArrowType {
    Int64,
    UInt64,
    Float,
    Double,
    String,
    Binary,
    Decimal {
        precision: usize,
        scale: usize,
    },
    /// A string with the digits of a wide decimal, in units of 10^-30.
    Bignum,
    Date,
    Timestamp,
    Duration,
}

/// The buffers of an Arrow array. Strings have 32-bit offsets.
pub struct ArrayBuilder {
    kind: ArrowType,
    rows: usize,
    pub validity: Vec<u8>,
    pub fixed: Vec<u8>,
    pub strings: Vec<u8>,
    /// The array has a zero date outside year 0, which DuckDB sorts differently from MySQL.
    pub has_irregular_dates: bool,
}

impl ArrayBuilder {
    /// `rows` is the expected number of values.
    pub fn new(kind: ArrowType, rows: usize) -> Self {
        let has_offsets = matches!(kind, ArrowType::String | ArrowType::Binary | ArrowType::Bignum);
        let mut fixed = Vec::with_capacity(if let ArrowType::Decimal { .. } = kind { 16 } else { 8 } * rows + 4);
        fixed.resize(if has_offsets { 4 } else { 0 }, 0);
        let validity = vec![0xff; rows.div_ceil(8)];
        Self { kind, rows: 0, validity, fixed, strings: Vec::new(), has_irregular_dates: false }
    }

    /// Appends a value. Returns `None` if it doesn't fit the type.
    #[inline(always)]
    pub fn push(&mut self, value: Value) -> Option<()> {
        if self.rows / 8 == self.validity.len() {
            self.validity.push(0xff);
        }
        if value.is_null() {
            self.validity[self.rows / 8] &= !(1 << (self.rows % 8));
        }
        self.rows += 1;
        let to_int = || match value {
            Value::Null => Some(0),
            Value::Int(number) => Some(number),
            _ => with_canonical(value, |value| if let Value::Int(number) = value { Some(number) } else { None }),
        };
        match (self.kind, value) {
            (ArrowType::Int64, _) => self.fixed.extend(i64::try_from(to_int()?).ok()?.to_ne_bytes()),
            (ArrowType::UInt64, _) => self.fixed.extend(u64::try_from(to_int()?).ok()?.to_ne_bytes()),
            (ArrowType::Float, _) => self.fixed.extend((to_float(value)? as f32).to_ne_bytes()),
            (ArrowType::Double, _) => self.fixed.extend(to_float(value)?.to_ne_bytes()),
            (ArrowType::String | ArrowType::Binary | ArrowType::Bignum, Value::Null) => self.push_string(b"")?,
            (ArrowType::String, Value::Text(data) | Value::Bytes(data)) => {
                self.push_string(is_utf8(data).then_some(data)?)?;
            }
            (ArrowType::Binary, Value::Text(data) | Value::Bytes(data)) => self.push_string(data)?,
            (ArrowType::Bignum, _) => self.push_string(scale_digits(value, WIDE_SCALE)?.as_bytes())?,
            (ArrowType::Decimal { .. }, Value::Null) => self.fixed.extend([0; 16]),
            (ArrowType::Decimal { precision, scale }, _) => {
                let units = scale_units(value, scale).filter(|&units| has_precision(units, precision as u32))?;
                self.fixed.extend(units.to_ne_bytes());
            }
            (ArrowType::Date, Value::Null) => self.fixed.extend([0; 4]),
            (ArrowType::Date, Value::Date(days)) => self.push_day(days)?,
            (ArrowType::Date, Value::DateTime(time_us)) => self.push_day(time_us.div_euclid(DAY_US))?,
            (ArrowType::Timestamp | ArrowType::Duration, Value::Null) => self.fixed.extend([0; 8]),
            (ArrowType::Timestamp, Value::Date(days)) => self.push_time(days.checked_mul(DAY_US)?),
            (ArrowType::Timestamp, Value::DateTime(time_us)) => self.push_time(time_us),
            (ArrowType::Duration, Value::Time(time_us)) => self.fixed.extend(time_us.to_ne_bytes()),
            _ => return None,
        }
        Some(())
    }

    fn push_string(&mut self, data: &[u8]) -> Option<()> {
        self.strings.extend_from_slice(data);
        i32::try_from(self.strings.len()).ok().map(|end| self.fixed.extend(end.to_ne_bytes()))
    }

    fn push_day(&mut self, days: i64) -> Option<()> {
        self.has_irregular_dates |= days > *CALENDAR_DAYS.end();
        i32::try_from(days).ok().map(|days| self.fixed.extend(days.to_ne_bytes()))
    }

    fn push_time(&mut self, time_us: i64) {
        self.has_irregular_dates |= time_us / DAY_US > *CALENDAR_DAYS.end();
        self.fixed.extend(time_us.to_ne_bytes());
    }
}

/// Returns the number that `scale_digits` prints. Only one with over 38 written digits is printed first.
fn scale_units(value: Value, scale: usize) -> Option<i128> {
    match Decimal::from_value(value).filter(|_| !matches!(value, Value::Text(_))) {
        Some(number) => Some(number.rescale(scale as u32)?.units),
        None => scale_digits(value, scale)?.parse().ok(),
    }
}

fn to_float(value: Value) -> Option<f64> {
    match value {
        Value::Null => Some(0.0),
        Value::Float(number) => Some(number),
        Value::Int(number) => Some(number as f64),
        Value::Decimal(digits) => str::from_utf8(digits).ok()?.parse().ok(),
        _ => None,
    }
}

/// Returns an exact number in units of 10^-`scale`, without leading zeros, or `None` if that would lose digits.
pub fn scale_digits(value: Value, scale: usize) -> Option<String> {
    let mut buffer = itoa::Buffer::new();
    let text = match value {
        Value::Int(number) => buffer.format(number),
        Value::Decimal(digits) => str::from_utf8(digits).ok()?,
        _ => return None,
    };
    let (sign, text) = text.split_at(text.starts_with('-').into());
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = fraction.trim_end_matches('0');
    let padding = std::iter::repeat_n('0', scale.checked_sub(fraction.len())?);
    let mut digits = String::with_capacity(1 + whole.len() + scale);
    digits.extend(sign.chars().chain(whole.chars().chain(fraction.chars()).chain(padding).skip_while(|&c| c == '0')));
    Some(if digits.len() == sign.len() { "0".into() } else { digits })
}
