//! Reads the rows of bulk input, which become Arrow columns or Python values.

pub mod delimited;
pub mod values_list;

use std::ops::Range;

use crate::columns::{ArrayBuilder, ArrowType};
use crate::value::Value;

#[derive(Clone, Copy, PartialEq)]
pub enum CellKind {
    Null,
    Text,
    Integer,
    Decimal,
    Bytes,
    /// The bytes of a hexadecimal literal, which is a number in a numeric context.
    Hex,
}

/// Rows of cells without their quotes and escapes. A number's cell has its digits.
#[derive(Default)]
pub struct TextRows {
    data: Vec<u8>,
    /// The kind of each cell, and its end in `data`.
    cells: Vec<(CellKind, u32)>,
    /// The end of each row in `cells`.
    row_ends: Vec<usize>,
    /// Some cells are literals within an expression.
    has_expressions: bool,
}

impl TextRows {
    pub fn len(&self) -> usize {
        self.row_ends.len()
    }

    pub fn count_bytes(&self) -> usize {
        self.data.len() + size_of_val(self.cells.as_slice())
    }

    pub fn get_row(&self, row: usize) -> impl ExactSizeIterator<Item = (CellKind, &[u8])> {
        self.find_cells(row).map(|cell| {
            let start = cell.checked_sub(1).map_or(0, |before| self.cells[before].1);
            let (kind, end) = self.cells[cell];
            (kind, &self.data[start as usize..end as usize])
        })
    }

    /// Returns each column as strings or bytes, and whether it has a number.
    ///
    /// Returns `None` for a row of another width, invalid text, a binary literal or an expression.
    pub fn build_columns(&self, are_binary: &[bool]) -> Option<Vec<(ArrayBuilder, bool)>> {
        if self.has_expressions || (0..self.len()).any(|row| self.find_cells(row).len() != are_binary.len()) {
            return None;
        }
        let mut columns: Vec<_> =
            are_binary.iter().map(|_| (ArrayBuilder::new(ArrowType::Binary, self.len()), false)).collect();
        // One validation of all data is much faster than one for each cell.
        let is_valid = str::from_utf8(&self.data)
            .is_ok_and(|text| self.cells.iter().all(|&(_, end)| text.is_char_boundary(end as usize)));
        for row in 0..self.len() {
            for (((array, has_number), is_binary), (kind, data)) in
                columns.iter_mut().zip(are_binary).zip(self.get_row(row))
            {
                *has_number |= matches!(kind, CellKind::Integer | CellKind::Decimal);
                match kind {
                    CellKind::Null => array.push(Value::Null)?,
                    CellKind::Bytes | CellKind::Hex => return None,
                    _ if is_valid || *is_binary || str::from_utf8(data).is_ok() => array.push(Value::Bytes(data))?,
                    _ => return None,
                }
            }
        }
        Some(columns)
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
