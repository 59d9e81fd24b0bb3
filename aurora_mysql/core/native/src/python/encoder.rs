//! Encodes stored rows and Python tuples as result packets.

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use super::convert::borrow_simple;
use crate::packet::{Format, HEADER_BYTES, RowPacket};

struct Column {
    position: usize,
    format: Format,
    /// Encodes the values that `format` doesn't cover.
    encode: Py<PyAny>,
}

impl Column {
    fn append_object(&self, packet: &mut RowPacket, object: &Bound<PyAny>) -> PyResult<()> {
        let encoded = self.encode.bind(object.py()).call1((object,))?;
        packet.data.extend_from_slice(encoded.cast::<PyBytes>()?.as_bytes());
        Ok(())
    }
}

#[pyclass(frozen)]
pub struct RowEncoder {
    columns: Vec<Column>,
    is_binary: bool,
    sequence: u8,
}

#[pymethods]
impl RowEncoder {
    #[new]
    fn new(columns: Vec<(usize, String, Py<PyAny>)>, is_binary: bool, sequence: u8) -> PyResult<Self> {
        let columns = columns.into_iter().map(|(position, format, encode)| {
            let format = match format.as_str() {
                "digits" => Format::Digits,
                "int1" => Format::Signed(1),
                "uint1" => Format::Unsigned(1),
                "int2" => Format::Signed(2),
                "uint2" => Format::Unsigned(2),
                "int4" => Format::Signed(4),
                "uint4" => Format::Unsigned(4),
                "int8" => Format::Signed(8),
                "uint8" => Format::Unsigned(8),
                "string" => Format::String,
                "other" => Format::Other,
                _ => return Err(PyValueError::new_err(format!("unknown format {format}"))),
            };
            Ok(Column { position, format, encode })
        });
        Ok(Self { columns: columns.collect::<PyResult<_>>()?, is_binary, sequence })
    }

    fn __call__<'py>(&self, row: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyBytes>> {
        let mut packet = RowPacket::new(self.columns.len(), self.is_binary);
        packet.start();
        for (number, column) in self.columns.iter().enumerate() {
            let object = row.get_item(column.position)?;
            if !borrow_simple(&object).is_some_and(|value| packet.append(number, column.format, value)) {
                column.append_object(&mut packet, &object)?;
            }
        }
        Ok(PyBytes::new(row.py(), packet.finish(self.sequence)))
    }
}

#[pyfunction]
pub fn join_packets<'py>(
    py: Python<'py>,
    packets: Vec<Bound<'py, PyBytes>>,
    mut sequence: u8,
    max_bytes: usize,
) -> PyResult<Option<Bound<'py, PyBytes>>> {
    let size_bytes = packets.iter().map(|packet| packet.as_bytes().len()).sum();
    if size_bytes > max_bytes {
        return Ok(None);
    }
    let joined = PyBytes::new_with(py, size_bytes, |mut rest| {
        for packet in &packets {
            let copy;
            (copy, rest) = rest.split_at_mut(packet.as_bytes().len());
            copy.copy_from_slice(packet.as_bytes());
            *copy.get_mut(HEADER_BYTES - 1).ok_or_else(|| PyValueError::new_err("a packet has no header"))? = sequence;
            sequence = sequence.wrapping_add(1);
        }
        Ok(())
    });
    joined.map(Some)
}
