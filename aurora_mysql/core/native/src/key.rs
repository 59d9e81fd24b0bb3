//! Keys as byte strings that sort like their values.
//!
//! No encoded value is a prefix of another, so a key of several columns is their concatenation. NULL sorts first.
//! Floats and decimals support only equality. The caller has already replaced text with its collation key.

use crate::error::{Error, Result};
use crate::value::{DAY_US, Kind, Value};

/// No encoded value starts with this byte, so `prefix + END` sorts after every key that starts with `prefix`.
pub const END: u8 = 0xff;
/// `prefix + AFTER_NULL` sorts after the keys that continue with NULL, and before all other continuations.
pub const AFTER_NULL: u8 = NULL + 1;
const NULL: u8 = 0;
const STRING: u8 = 1;
const ZERO: u8 = 0x40;

/// Appends a value of a column of type `kind`. A date may also be given in microseconds since 1970.
pub fn append(key: &mut Vec<u8>, kind: Kind, value: Value) -> Result<()> {
    match (kind, value) {
        (_, Value::Null) => key.push(NULL),
        (Kind::Int | Kind::Unsigned | Kind::Date | Kind::DateTime, Value::Int(number)) => append_int(key, number),
        (Kind::Date, Value::Date(days)) => append_int(key, i128::from(days) * i128::from(DAY_US)),
        (Kind::DateTime, Value::DateTime(us)) | (Kind::Time, Value::Time(us)) => append_int(key, us.into()),
        // Adding zero turns -0.0 into 0.0.
        (Kind::Float, Value::Float(number)) => append_int(key, (number + 0.0).to_bits().into()),
        (Kind::Text, Value::Text(data)) | (Kind::Bytes, Value::Bytes(data)) => append_string(key, data),
        (Kind::Decimal, Value::Decimal(digits)) => append_string(key, normalize_decimal(digits)),
        _ => return Err(Error::Unstorable("a key value does not have its column's type")),
    }
    Ok(())
}

fn append_int(key: &mut Vec<u8>, number: i128) {
    let magnitude = if number < 0 { !number } else { number };
    let length = 16 - (magnitude.leading_zeros() / 8) as u8;
    key.push(if number < 0 { ZERO - 1 - length } else { ZERO + length });
    key.extend_from_slice(&number.to_be_bytes()[16 - usize::from(length)..]);
}

fn append_string(key: &mut Vec<u8>, data: &[u8]) {
    key.push(STRING);
    for part in data.split_inclusive(|&byte| byte == 0) {
        key.extend_from_slice(part);
        if part.ends_with(&[0]) {
            key.push(1);
        }
    }
    key.extend_from_slice(&[0, 0]);
}

fn normalize_decimal(mut digits: &[u8]) -> &[u8] {
    if digits.contains(&b'.') {
        while let Some(shorter) = digits.strip_suffix(b"0") {
            digits = shorter;
        }
        digits = digits.strip_suffix(b".").unwrap_or(digits);
    }
    if digits == b"-0" { b"0" } else { digits }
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
            previous = key;
        }
    }

    #[test]
    fn keys_sort_like_values() {
        assert_ascending(Kind::Int, &[i128::MIN, -257, -256, -2, -1, 0, 1, 255, 256, i128::MAX].map(Value::Int));
        let strings: [&[u8]; 8] = [b"", b"\0", b"\0\0", b"\0\x01", b"\x01", b"a", b"a\0", b"a\xff"];
        assert_ascending(Kind::Bytes, &strings.map(Value::Bytes));
    }

    #[test]
    fn equal_numbers_have_one_key() {
        let decimal = |digits: &str| encode(Kind::Decimal, Value::Decimal(digits.as_bytes()));
        assert_eq!(decimal("10.00"), decimal("10"));
        assert_eq!(decimal("-0.0"), decimal("0"));
        assert_ne!(decimal("10"), decimal("1"));
        assert_eq!(encode(Kind::Float, Value::Float(-0.0)), encode(Kind::Float, Value::Float(0.0)));
    }
}
