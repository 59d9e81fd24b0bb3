//! Builds executable plans from the planner's data.

use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

use crate::collation::{self, CharMap};
use crate::context::Executable;
use crate::exec::Program;

type Replacements = Vec<Option<Vec<u8>>>;

#[pyclass(frozen)]
pub struct Collation(Arc<collation::Collation>);

#[pymethods]
impl Collation {
    #[new]
    fn new(pads: bool, max_byte: u8, keys: Option<Replacements>, levels: Vec<Replacements>) -> Self {
        let (keys, levels) = (keys.map(CharMap::new), levels.into_iter().map(CharMap::new).collect());
        Self(Arc::new(collation::Collation { pads, max_byte, keys, levels }))
    }
}

#[pyclass(frozen)]
pub struct Plan(pub Arc<dyn Executable>);

#[pymethods]
impl Plan {
    #[new]
    fn new(json: &str, collations: Vec<Bound<Collation>>) -> PyResult<Self> {
        let plan = serde_json::from_str(json).map_err(|error| PyValueError::new_err(error.to_string()))?;
        let collations = collations.iter().map(|collation| collation.get().0.clone()).collect();
        Ok(Self(Arc::new(Program::new(plan, collations))))
    }
}
