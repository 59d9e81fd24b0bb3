//! Encodes result rows as packets of MySQL's text and binary protocols.

use crate::value::Value;

pub const HEADER_BYTES: usize = 4;
const TEXT_NULL: u8 = 0xfb;

/// How the values of a result column are sent.
#[derive(Clone, Copy)]
pub enum Format {
    /// An integer as decimal digits.
    Digits,
    /// An integer in this many bytes.
    Signed(usize),
    Unsigned(usize),
    /// UTF-8 text or bytes, unchanged.
    String,
}

/// Builds the packet of one row at a time.
pub struct RowPacket {
    pub data: Vec<u8>,
    is_binary: bool,
    prefix_bytes: usize,
}

impl RowPacket {
    pub fn new(columns: usize, is_binary: bool) -> Self {
        let prefix_bytes = HEADER_BYTES + if is_binary { 1 + (columns + 2).div_ceil(8) } else { 0 };
        Self { data: Vec::with_capacity(256), is_binary, prefix_bytes }
    }

    pub fn start(&mut self) {
        self.data.clear();
        self.data.resize(self.prefix_bytes, 0);
    }

    /// Appends the value of a column. Returns false, and appends nothing, if `format` doesn't cover the value.
    pub fn append(&mut self, column: usize, format: Format, value: Value) -> bool {
        match (format, value) {
            (_, Value::Null) if self.is_binary => {
                self.data[HEADER_BYTES + 1 + (column + 2) / 8] |= 1 << ((column + 2) % 8);
            }
            (_, Value::Null) => self.data.push(TEXT_NULL),
            (Format::Digits, Value::Int(number)) => self.append_string(itoa::Buffer::new().format(number).as_bytes()),
            (Format::Signed(size), Value::Int(number)) if matches!(number >> (8 * size - 1), 0 | -1) => {
                self.data.extend_from_slice(&number.to_le_bytes()[..size]);
            }
            (Format::Unsigned(size), Value::Int(number)) if number >> (8 * size) == 0 => {
                self.data.extend_from_slice(&number.to_le_bytes()[..size]);
            }
            (Format::String, Value::Text(data) | Value::Bytes(data)) => self.append_string(data),
            _ => return false,
        }
        true
    }

    pub fn append_string(&mut self, data: &[u8]) {
        let (marker, size) = match data.len() {
            0..251 => (None, 1),
            251..0x1_0000 => (Some(0xfc), 2),
            0x1_0000..0x100_0000 => (Some(0xfd), 3),
            _ => (Some(0xfe), 8),
        };
        self.data.extend(marker);
        self.data.extend_from_slice(&(data.len() as u64).to_le_bytes()[..size]);
        self.data.extend_from_slice(data);
    }

    /// Returns the packet. The caller must not send one of 16 MiB or more, which would have to be split.
    pub fn finish(&mut self, sequence: u8) -> &[u8] {
        let length = self.data.len() - HEADER_BYTES;
        self.data[..3].copy_from_slice(&length.to_le_bytes()[..3]);
        self.data[3] = sequence;
        &self.data
    }
}
