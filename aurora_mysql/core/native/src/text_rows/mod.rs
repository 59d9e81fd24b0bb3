//! Reads the rows of bulk input, which become encoded rows or Python values.

pub mod delimited;
pub mod values_list;

use std::ops::Range;

use crate::values::rows::{RowSet, RowSetBuilder};
use crate::values::text::parse;
use crate::values::{Value, is_utf8};

#[derive(Clone, Copy, PartialEq)]
pub enum CellKind {
    Null,
    Text,
    Integer,
    Decimal,
    Double,
    Bytes,
    /// The bytes of a hexadecimal literal, which is a number in a numeric context.
    Hex,
}

impl CellKind {
    #[inline]
    pub fn to_value(self, data: &[u8]) -> Value<'_> {
        match (self, data) {
            (Self::Null, _) => Value::Null,
            (Self::Integer, [b'0'..=b'9', ..]) if data.len() < 19 => {
                Value::Int(data.iter().fold(0, |number, digit| 10 * number + u64::from(digit - b'0')).into())
            }
            (Self::Integer, _) => parse::<i64>(data).map_or(Value::Decimal(data), |it| Value::Int(it.into())),
            (Self::Decimal, _) => Value::Decimal(data),
            (Self::Double, _) => Value::Float(parse(data).expect("the reader has checked the number")),
            (Self::Text, _) => Value::Text(data),
            (Self::Bytes | Self::Hex, _) => Value::Bytes(data),
        }
    }
}

#[derive(Clone, Copy)]
pub struct Field {
    pub is_binary: bool,
    pub accepts_null: bool,
}

/// Rows of cells without their quotes and escapes. A number's cell has its digits.
#[derive(Default)]
pub struct TextRows {
    data: Vec<u8>,
    /// The kind of each cell, and its end in `data`.
    cells: Vec<(CellKind, u32)>,
    /// The end of each row in `cells`.
    row_ends: Vec<usize>,
}

impl TextRows {
    pub fn len(&self) -> usize {
        self.row_ends.len()
    }

    pub fn count_bytes(&self) -> usize {
        self.data.len() + size_of_val(self.cells.as_slice())
    }

    pub fn get_row(&self, row: usize) -> impl ExactSizeIterator<Item = (CellKind, &[u8])> {
        self.find_cells(row).map(|cell| self.read_cell(cell))
    }

    pub fn get_cell(&self, row: usize, position: usize) -> Option<(CellKind, &[u8])> {
        self.find_cells(row).nth(position).map(|cell| self.read_cell(cell))
    }

    #[inline]
    fn read_cell(&self, cell: usize) -> (CellKind, &[u8]) {
        let start = cell.checked_sub(1).map_or(0, |before| self.cells[before].1);
        let (kind, end) = self.cells[cell];
        (kind, &self.data[start as usize..end as usize])
    }

    /// Encodes some rows for the row writer. Invalid text becomes bytes, and an empty extra cell is dropped.
    ///
    /// Returns `None` if a row has another width than `fields`, or a NULL that its field doesn't accept.
    pub fn encode(&self, rows: Range<usize>, fields: &[Field]) -> Option<RowSet> {
        let mut encoded = RowSetBuilder::default();
        encoded.data.reserve(self.count_bytes() / self.len().max(1) * rows.len());
        for mut cells in rows.map(|row| self.get_row(row)) {
            for field in fields {
                let value = match cells.next()? {
                    (CellKind::Null, _) => field.accepts_null.then_some(Value::Null)?,
                    (CellKind::Text, data) if field.is_binary || !is_utf8(data) => Value::Bytes(data),
                    (kind, data) => kind.to_value(data),
                };
                value.write(&mut encoded.data);
            }
            if cells.len() > 1 || cells.any(|(kind, data)| kind != CellKind::Text || !data.is_empty()) {
                return None;
            }
            encoded.end_row();
        }
        Some(encoded.finish())
    }

    fn find_cells(&self, row: usize) -> Range<usize> {
        row.checked_sub(1).map_or(0, |before| self.row_ends[before])..self.row_ends[row]
    }

    /// Makes a cell of the data that follows the previous one.
    #[inline]
    fn end_cell(&mut self, kind: CellKind) {
        self.cells.push((kind, self.data.len().try_into().expect("statements and lines are shorter than 4 GiB")));
    }

    fn end_row(&mut self) {
        self.row_ends.push(self.cells.len());
    }
}
