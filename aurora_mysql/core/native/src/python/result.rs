//! Encodes Arrow batches and rows of Python values as the row packets of a result set.

use pyo3::buffer::PyBuffer;
use pyo3::exceptions::{PyRuntimeError, PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyByteArray, PyBytes, PyString};

use super::UnstorableError;
use super::convert::{borrow_simple, encode_value};
use crate::base::error_numbers::ER_DATA_OUT_OF_RANGE;
use crate::context::panics::contain;
use crate::result::arrow::{Array, find_reader};
use crate::result::{Column, EncodeError, PacketWriter, Result, ValueFormat};
use crate::values::{Value, Values};
use crate::wire::packet::finish_packet;

impl From<EncodeError> for PyErr {
    fn from(error: EncodeError) -> Self {
        let EncodeError::OutOfRange(type_name) = error else {
            return PyValueError::new_err("a value does not have the type of its result column");
        };
        Python::attach(|py| {
            py.import("aurora_mysql.errors")
                .and_then(|errors| errors.call_method1("mysql_error", (ER_DATA_OUT_OF_RANGE, type_name, "expression")))
                .map_or_else(|failure| failure, Self::from_value)
        })
    }
}

#[pyclass(frozen)]
pub struct PacketEncoder(pub Vec<Column>);

#[pymethods]
impl PacketEncoder {
    #[new]
    fn new(formats: Vec<ValueFormat>) -> Self {
        Self(formats.into_iter().map(Column::from).collect())
    }

    fn encode_batch<'py>(
        &self,
        batch: &Bound<'py, PyAny>,
        is_binary: bool,
    ) -> PyResult<(Bound<'py, PyByteArray>, Vec<u8>)> {
        let (py, row_count) = (batch.py(), batch.len()?);
        let arrays = (0..self.0.len()).map(|at| copy_array(&batch.get_item(at)?)).collect::<PyResult<Vec<_>>>()?;
        let size_bytes = arrays.iter().map(|array| array.fixed.len() + array.strings.len()).sum();
        let encoded = py.detach(move || contain(|| self.encode_arrays(&arrays, row_count, size_bytes, is_binary)));
        let (data, bounds) = encoded.map_err(|_| PyRuntimeError::new_err("the core failed to encode a batch"))??;
        Ok((PyByteArray::new(py, &data), bounds))
    }

    fn encode_rows(
        &self,
        rows: &Bound<PyAny>,
        is_binary: bool,
        mut sequence: u8,
        is_utf8: bool,
        convert: &Bound<PyAny>,
    ) -> PyResult<(Vec<u8>, u8)> {
        let (mut data, mut scratch) = (Vec::with_capacity(256), Vec::new());
        let mut writer = PacketWriter::new(&self.0, is_binary, &mut data);
        for row in rows.try_iter()? {
            let start = writer.start_row();
            for (position, object) in row?.try_iter()?.take(self.0.len()).enumerate() {
                writer.append(position, read_object(&object?, is_utf8, convert, &mut scratch)?)?;
            }
            finish_packet(writer.out, start, &mut sequence);
        }
        Ok((data, sequence))
    }
}

impl PacketEncoder {
    fn encode_arrays(
        &self,
        arrays: &[Array],
        row_count: usize,
        size_bytes: usize,
        is_binary: bool,
    ) -> Result<(Vec<u8>, Vec<u8>)> {
        let (mut data, mut digits) = (Vec::with_capacity(size_bytes + size_bytes / 2), Vec::new());
        let mut bounds = 0u64.to_le_bytes().to_vec();
        let mut writer = PacketWriter::new(&self.0, is_binary, &mut data);
        for row in 0..row_count {
            writer.start_row();
            for (position, array) in arrays.iter().enumerate() {
                writer.append(position, array.get(row, &mut digits))?;
            }
            bounds.extend((writer.out.len() as u64).to_le_bytes());
        }
        Ok((data, bounds))
    }
}

/// Returns the value of an object. Text is in the client's character set.
fn read_object<'a>(
    object: &'a Bound<PyAny>,
    is_utf8: bool,
    convert: &Bound<PyAny>,
    scratch: &'a mut Vec<u8>,
) -> PyResult<Value<'a>> {
    if let Some(value) = borrow_simple(object).filter(|value| is_utf8 || !matches!(value, Value::Text(_))) {
        return Ok(value);
    }
    scratch.clear();
    if object.is_instance_of::<PyString>() {
        scratch.extend_from_slice(convert.call1((object,))?.cast::<PyBytes>()?.as_bytes());
        return Ok(Value::Text(scratch));
    }
    let py = object.py();
    match encode_value(object, scratch) {
        // The TypeError comes from a datetime with a time zone.
        Err(error) if error.is_instance_of::<UnstorableError>(py) || error.is_instance_of::<PyTypeError>(py) => {
            encode_value(&convert.call1((object,))?, scratch)?;
        }
        encoded => encoded?,
    }
    Ok(Values(scratch).next().expect("a value was encoded"))
}

/// Copies the buffers of a pyarrow array, because safe code can't borrow them without the GIL.
pub fn copy_array(array: &Bound<PyAny>) -> PyResult<Array> {
    let arrow_type = array.getattr("type")?;
    let Some(read) = find_reader(arrow_type.str()?.to_str()?) else {
        return copy_array(&print_array(array)?);
    };
    let buffers: Vec<Option<Bound<PyAny>>> = array.call_method0("buffers")?.extract()?;
    let copy = |number: usize| match buffers.get(number) {
        Some(Some(buffer)) => {
            // pyarrow's buffers consist of signed bytes.
            let signed = PyBuffer::<i8>::get(buffer)?.to_vec(array.py())?;
            PyResult::Ok(signed.into_iter().map(i8::cast_unsigned).collect())
        }
        _ => Ok(Vec::new()),
    };
    Ok(Array {
        read,
        scale: arrow_type.getattr_opt("scale")?.map_or(Ok(0), |scale| scale.extract())?,
        offset: array.getattr("offset")?.extract()?,
        validity: copy(0)?,
        fixed: copy(1)?,
        strings: copy(2)?,
    })
}

/// Converts an array of a type that MySQL lacks, such as a list, to the strings that Python prints.
fn print_array<'py>(array: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
    let objects: Vec<Option<Bound<PyAny>>> = array.call_method0("to_pylist")?.extract()?;
    let texts = objects.into_iter().map(|object| object.map(|object| object.str()).transpose());
    array.py().import("pyarrow")?.call_method1("array", (texts.collect::<PyResult<Vec<_>>>()?, "string"))
}
