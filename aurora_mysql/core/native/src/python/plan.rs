//! Builds programs and commands from the planners' data.

use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyTuple};

use super::collation::Collation;
use super::convert::{encode_row, to_tuple};
use super::routine::Links;
use super::writer::WritePlan;
use crate::base::ids::TableId;
use crate::command::mysql::Command;
use crate::exec::machine;
use crate::exec::shared_code::SharedCode;
use crate::values::Values;
use crate::values::zone::Zone;

pub fn to_value_error(error: impl ToString) -> PyErr {
    PyValueError::new_err(error.to_string())
}

/// Reads the file of a named time zone, or an offset in seconds.
pub fn parse_zone(zone: &Bound<PyAny>) -> PyResult<Zone> {
    Ok(match zone.cast::<PyBytes>() {
        Ok(data) => Zone::Named(tz::TimeZone::from_tz_data(data.as_bytes()).map_err(to_value_error)?),
        Err(_) => Zone::Fixed { offset_s: zone.extract()? },
    })
}

/// If the function raises an exception, the core declines the statement, and Python meets it again and reports it.
fn wrap_function(function: Py<PyAny>) -> machine::PureFunction {
    Box::new(move |arguments| {
        Python::attach(|py| encode_row(&PyTuple::new(py, [function.call1(py, to_tuple(py, Values(arguments))?)?])?))
            .ok()
    })
}

#[pyclass(frozen)]
pub struct Program(pub Arc<machine::Program>);

#[pymethods]
impl Program {
    #[new]
    #[pyo3(signature = (json, constants, collations, zone, functions, tables = Vec::new()))]
    fn new(
        json: &str,
        constants: &Bound<PyTuple>,
        collations: Vec<Bound<Collation>>,
        zone: &Bound<PyAny>,
        functions: Vec<Option<Py<PyAny>>>,
        tables: Vec<TableId>,
    ) -> PyResult<Self> {
        let zone = parse_zone(zone)?;
        let code = SharedCode::parse(json).map_err(to_value_error)?;
        if tables.len() != code.tables.len() {
            return Err(PyValueError::new_err("each placeholder needs a table"));
        }
        let collations = collations.iter().map(|collation| collation.get().0.clone()).collect();
        let functions = functions.into_iter().map(|function| function.map(wrap_function)).collect();
        Ok(Self(Arc::new(machine::Program::new(code, tables, encode_row(constants)?, collations, zone, functions))))
    }

    fn __sizeof__(&self) -> usize {
        self.0.size_bytes
    }

    fn describe_code(&self) -> (usize, usize) {
        (Arc::as_ptr(&self.0.code).addr(), self.0.code.size_bytes)
    }

    fn should_skip(&self) -> bool {
        self.0.should_skip()
    }
}

#[pyclass(frozen)]
pub struct Plan(pub Arc<Command>);

#[pymethods]
impl Plan {
    #[new]
    #[pyo3(signature = (program, writes, json, links, expressions = Vec::new()))]
    fn new(
        program: Option<&Program>,
        writes: Vec<Bound<WritePlan>>,
        json: &str,
        links: &Links,
        expressions: Vec<Bound<Program>>,
    ) -> PyResult<Self> {
        let description = serde_json::from_str(json).map_err(to_value_error)?;
        let writes = writes.iter().map(|plan| plan.get().0.clone()).collect();
        Ok(Self(Arc::new(Command {
            program: program.map(|program| program.0.clone()),
            writes,
            expressions: expressions.iter().map(|program| program.get().0.clone()).collect(),
            description,
            links: links.0.clone(),
        })))
    }
}
