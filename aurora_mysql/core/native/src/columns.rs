//! Reads values from the buffers of Arrow arrays, in which DuckDB and bulk writes supply rows.

use crate::value::{Kind, Value};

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
