//! Builds executable plans from the planner's data.

use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

use super::collation::Collation;
use crate::context::Executable;
use crate::exec::Program;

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
