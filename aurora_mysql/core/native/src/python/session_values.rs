//! Python's handle on the core's copy of a session's user variables and identity.

use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::types::PyTuple;

use super::convert::{encode_value, to_object};
use crate::context::session_values::{self, Name, StatementScope, UserVariable, VariableType};
use crate::values::{Value, Values};

/// The fields of `StatementScope` in `core/types.py`.
#[derive(FromPyObject)]
pub struct ScopeFields(Vec<u8>, Vec<u8>, Vec<String>);

impl From<ScopeFields> for StatementScope {
    fn from(ScopeFields(account, database, reads): ScopeFields) -> Self {
        Self { account, database, reads }
    }
}

#[pyclass(frozen)]
pub struct SessionValues(pub Arc<session_values::SessionValues>);

#[pymethods]
impl SessionValues {
    #[new]
    fn new(connection_id: u64, user: Option<Vec<u8>>) -> Self {
        Self(Arc::new(session_values::SessionValues { connection_id, user, variables: Default::default() }))
    }

    fn set(&self, name: &str, value: &Bound<PyAny>, collation: Option<&str>) -> PyResult<()> {
        let mut data = Vec::new();
        encode_value(value, &mut data)?;
        match Values(&data).next().and_then(|value| UserVariable::try_new(value, collation)) {
            None => self.hide(name),
            variable => self.0.variables.lock().unwrap().replace(name, variable),
        }
        Ok(())
    }

    fn hide(&self, name: &str) {
        let variable = UserVariable { kind: VariableType::Other, data: Vec::new() };
        self.0.variables.lock().unwrap().replace(name, Some(variable));
    }

    fn remove(&self, name: &str) {
        self.0.variables.lock().unwrap().replace(name, None);
    }

    fn take_changes<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyTuple>>> {
        let changes = self.0.variables.lock().unwrap().take_changes();
        let convert = |(name, UserVariable { kind, data }): &(Name, UserVariable)| {
            let collation = if let VariableType::Text { collation } = kind { collation.as_deref() } else { None };
            (&**name, to_object(py, Values(data).next().unwrap_or(Value::Null))?, collation).into_pyobject(py)
        };
        changes.iter().map(convert).collect()
    }
}
