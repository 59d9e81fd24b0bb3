//! PostgreSQL's values and commands, for the statements that the event loop plans or runs.

use std::sync::Arc;

use bumpalo::Bump;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyString, PyTuple};

use super::convert::{encode_tuple, to_object};
use super::plan::{Program, parse_zone, to_value_error};
use super::quarantine::contain;
use super::writer::WritePlan;
use crate::command::postgresql::Command;
use crate::postgresql::input::read_parameter;
use crate::postgresql::literals::Template;
use crate::postgresql::output::{append_row, append_value};
use crate::postgresql::{Parameter, Type};
use crate::values::zone::Zone;
use crate::values::{Value, Values};

const UTC: Zone = Zone::Fixed { offset_s: 0 };

type TemplateFields = (String, Vec<u32>, Vec<String>);

#[pyfunction]
pub fn make_postgresql_template(py: Python, sql: &str) -> PyResult<Option<TemplateFields>> {
    contain(py, || {
        let Template { sql, types, values } = Template::parse(sql.as_bytes())?;
        let values = values.into_iter().map(|value| String::from_utf8(value.into_owned()).ok());
        Some((String::from_utf8(sql).ok()?, types, values.collect::<Option<_>>()?))
    })
}

#[pyclass(frozen)]
pub struct PostgresqlCodec {
    inputs: Vec<Parameter>,
    outputs: Vec<Type>,
    zone: Option<Zone>,
}

#[pymethods]
impl PostgresqlCodec {
    #[new]
    fn new(json: &str, zone: Option<&Bound<PyAny>>) -> PyResult<Self> {
        let (inputs, outputs) = serde_json::from_str(json).map_err(to_value_error)?;
        Ok(Self { inputs, outputs, zone: zone.map(parse_zone).transpose()? })
    }

    fn decode<'py>(&self, py: Python<'py>, values: Vec<Bound<PyAny>>) -> PyResult<Option<Bound<'py, PyTuple>>> {
        let (arena, mut decoded) = (Bump::new(), Vec::with_capacity(values.len()));
        for (&input, value) in self.inputs.iter().zip(&values) {
            let read =
                |is_binary, data| contain(py, || read_parameter(input, is_binary, data, self.zone.as_ref(), &arena));
            let value = match value.cast::<PyBytes>() {
                Ok(data) => read(true, data.as_bytes())?,
                Err(_) if value.is_none() => Some(Value::Null),
                Err(_) => value.cast::<PyString>()?.to_str().map_or(Ok(None), |text| read(false, text.as_bytes()))?,
            };
            let Some(value) = value else { return Ok(None) };
            decoded.push(to_object(py, value)?);
        }
        PyTuple::new(py, decoded).map(Some)
    }

    fn format<'py>(&self, row: &Bound<'py, PyTuple>) -> PyResult<Option<Vec<Option<Bound<'py, PyString>>>>> {
        let (mut data, mut text, mut texts) = (Vec::new(), Vec::new(), Vec::with_capacity(self.outputs.len()));
        encode_tuple(row, &mut data)?;
        for (&kind, value) in self.outputs.iter().zip(Values(&data)) {
            text.clear();
            match (contain(row.py(), || append_value(&mut text, kind, false, value, Some(&UTC)))?, value) {
                (Some(()), _) | (_, Value::Null) => {}
                (_, Value::Float(number)) => text.extend(format!("{number:e}").bytes()),
                _ => return Ok(None),
            }
            texts.push((!value.is_null()).then(|| PyString::from_bytes(row.py(), &text)).transpose()?);
        }
        Ok(Some(texts))
    }

    fn encode<'py>(
        &self,
        py: Python<'py>,
        rows: Vec<Bound<PyTuple>>,
        formats: Vec<u8>,
    ) -> PyResult<Option<Bound<'py, PyBytes>>> {
        let (mut data, mut out) = (Vec::new(), Vec::new());
        for row in &rows {
            encode_tuple(row, &mut data)?;
            let (values, is_binary) = (Values(&data).collect::<Vec<_>>(), |at| formats.get(at) == Some(&1));
            if contain(py, || append_row(&mut out, &self.outputs, is_binary, &values, self.zone.as_ref()))?.is_none() {
                return Ok(None);
            }
        }
        Ok(Some(PyBytes::new(py, &out)))
    }
}

#[pyclass(frozen)]
pub struct PostgresqlCommand(pub Arc<Command>);

#[pymethods]
impl PostgresqlCommand {
    #[new]
    #[pyo3(signature = (json, program, write = None, returning = None, on_conflict = None))]
    fn new(
        json: &str,
        program: &Program,
        write: Option<&WritePlan>,
        returning: Option<&Program>,
        on_conflict: Option<(Bound<Program>, Bound<WritePlan>)>,
    ) -> PyResult<Self> {
        Ok(Self(Arc::new(Command {
            description: serde_json::from_str(json).map_err(to_value_error)?,
            program: program.0.clone(),
            write: write.map(|plan| plan.0.clone()),
            returning: returning.map(|program| program.0.clone()),
            on_conflict: on_conflict.map(|(program, plan)| (program.get().0.clone(), plan.get().0.clone())),
        })))
    }
}
