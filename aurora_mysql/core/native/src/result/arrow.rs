//! Reads values from the Arrow arrays of a query's result, in the types in which DuckDB exports them.

use super::text::append_padded;
use crate::values::columns::WIDE_SCALE;
use crate::values::{DAY_US, Value};

/// DuckDB's length of a month in an interval.
const MONTH_DAYS: i64 = 30;
const BIGNUM_HEADER_BYTES: usize = 3;

/// Returns the value at an index of the buffers. It prints a decimal into its last argument.
pub type Reader = for<'a> fn(&'a Array, usize, &'a mut Vec<u8>) -> Value<'a>;

pub struct Array {
    pub read: Reader,
    /// The scale of a decimal type.
    pub scale: usize,
    pub offset: usize,
    /// One bit per value, or empty if no value is NULL.
    pub validity: Vec<u8>,
    pub fixed: Vec<u8>,
    pub strings: Vec<u8>,
}

/// Returns the reader for a type, given the name that pyarrow prints.
pub fn find_reader(type_name: &str) -> Option<Reader> {
    Some(match type_name {
        "null" => |_, _, _| Value::Null,
        "bool" => |array, at, _| Value::Int(get_bit(&array.fixed, at).into()),
        "int8" => |array, at, _| Value::Int(i8::from_ne_bytes(array.get_fixed(at)).into()),
        "int16" => |array, at, _| Value::Int(i16::from_ne_bytes(array.get_fixed(at)).into()),
        "int32" => |array, at, _| Value::Int(i32::from_ne_bytes(array.get_fixed(at)).into()),
        "int64" => |array, at, _| Value::Int(i64::from_ne_bytes(array.get_fixed(at)).into()),
        "uint8" => |array, at, _| Value::Int(array.fixed[at].into()),
        "uint16" => |array, at, _| Value::Int(u16::from_ne_bytes(array.get_fixed(at)).into()),
        "uint32" => |array, at, _| Value::Int(u32::from_ne_bytes(array.get_fixed(at)).into()),
        "uint64" => |array, at, _| Value::Int(u64::from_ne_bytes(array.get_fixed(at)).into()),
        "float" => |array, at, _| Value::Float(f32::from_ne_bytes(array.get_fixed(at)).into()),
        "double" => |array, at, _| Value::Float(f64::from_ne_bytes(array.get_fixed(at))),
        "string" => |array, at, _| Value::Text(array.get_string(at)),
        "binary" => |array, at, _| Value::Bytes(array.get_string(at)),
        "date32[day]" => |array, at, _| Value::Date(i32::from_ne_bytes(array.get_fixed(at)).into()),
        "time64[us]" => |array, at, _| Value::Time(i64::from_ne_bytes(array.get_fixed(at))),
        "month_day_nano_interval" => |array, at, _| Value::Time(array.get_interval_us(at)),
        _ if type_name.starts_with("timestamp[us") => {
            |array, at, _| Value::DateTime(i64::from_ne_bytes(array.get_fixed(at)))
        }
        _ if type_name.starts_with("decimal128") => read_decimal,
        _ if type_name.starts_with("extension<arrow.opaque[storage_type=binary, type_name=bignum") => read_bignum,
        _ => return None,
    })
}

impl Array {
    pub fn get<'a>(&'a self, row: usize, digits: &'a mut Vec<u8>) -> Value<'a> {
        let at = self.offset + row;
        if self.validity.is_empty() || get_bit(&self.validity, at) {
            (self.read)(self, at, digits)
        } else {
            Value::Null
        }
    }

    fn get_fixed<const SIZE: usize>(&self, at: usize) -> [u8; SIZE] {
        self.fixed.as_chunks().0[at]
    }

    fn get_string(&self, at: usize) -> &[u8] {
        let get_offset = |at| u32::from_ne_bytes(self.get_fixed(at)) as usize;
        &self.strings[get_offset(at)..get_offset(at + 1)]
    }

    fn get_interval_us(&self, at: usize) -> i64 {
        let [months, days] = [4 * at, 4 * at + 1].map(|at| i64::from(i32::from_ne_bytes(self.get_fixed(at))));
        let clock_us = i64::from_ne_bytes(self.get_fixed(2 * at + 1)) / 1000;
        (months * MONTH_DAYS + days).saturating_mul(DAY_US).saturating_add(clock_us)
    }
}

fn get_bit(bits: &[u8], at: usize) -> bool {
    (bits[at / 8] >> (at % 8)) & 1 == 1
}

fn read_decimal<'a>(array: &'a Array, at: usize, digits: &'a mut Vec<u8>) -> Value<'a> {
    let units = i128::from_ne_bytes(array.get_fixed(at));
    if array.scale == 0 {
        // This may be a HUGEINT.
        return Value::Int(units);
    }
    digits.clear();
    digits.extend((units < 0).then_some(b'-'));
    match u64::try_from(units.unsigned_abs()) {
        // Printing 128 bits is several times slower.
        Ok(magnitude) => append_padded(digits, magnitude, array.scale + 1),
        Err(_) => append_padded(digits, units.unsigned_abs(), array.scale + 1),
    }
    digits.insert(digits.len() - array.scale, b'.');
    Value::Decimal(digits)
}

/// Reads a wide decimal. A BIGNUM has a header whose first bit is set, and then its magnitude in big-endian order. All
/// bits of a negative number are inverted.
fn read_bignum<'a>(array: &'a Array, at: usize, digits: &'a mut Vec<u8>) -> Value<'a> {
    const GROUP_DIGITS: usize = WIDE_SCALE / 2;
    const GROUP_BASE: u64 = 10u64.pow(GROUP_DIGITS as u32);
    let data = array.get_string(at);
    let is_negative = data[0] & 0x80 == 0;
    // The lowest group comes first. Two groups hold the fraction.
    let mut groups = vec![0; 3];
    for &byte in &data[BIGNUM_HEADER_BYTES..] {
        let mut carry = u64::from(if is_negative { !byte } else { byte });
        for group in &mut groups {
            let sum = *group * 256 + carry;
            (carry, *group) = (sum / GROUP_BASE, sum % GROUP_BASE);
        }
        groups.extend((carry > 0).then_some(carry));
    }
    digits.clear();
    digits.extend(is_negative.then_some(b'-'));
    for (number, &group) in groups.iter().rev().enumerate() {
        append_padded(digits, group, if number == 0 { 0 } else { GROUP_DIGITS });
    }
    digits.insert(digits.len() - WIDE_SCALE, b'.');
    Value::Decimal(digits)
}
