//! Remembers Python's conversions within a large statement, whose SET, YEAR or zero date values mostly repeat.

use std::collections::HashMap;

use super::to_value;
use crate::values::{Value, encode_values};

const MAX_ENTRIES: usize = 10_000;
const MAX_VALUE_BYTES: usize = 256;

/// Maps the position of a column and a value to the encoded stored value.
#[derive(Default)]
pub struct ConversionCache(HashMap<Vec<u8>, Vec<u8>>);

/// Bytes have no key, because only Python knows whether they are a hexadecimal literal.
fn make_key(position: usize, value: Value) -> Option<Vec<u8>> {
    let has_key = !matches!(value, Value::Bytes(_)) && value.count_bytes() <= MAX_VALUE_BYTES;
    has_key.then(|| encode_values(&[to_value(position), value]))
}

impl ConversionCache {
    pub fn get(&self, position: usize, value: Value) -> Option<&[u8]> {
        self.0.get(&make_key(position, value)?).map(Vec::as_slice)
    }

    pub fn add(&mut self, position: usize, value: Value, stored: Value) {
        if self.0.len() == MAX_ENTRIES {
            self.0.clear();
        }
        let key = make_key(position, value).filter(|_| stored.count_bytes() <= MAX_VALUE_BYTES);
        self.0.extend(key.map(|key| (key, encode_values(&[stored]))));
    }
}
