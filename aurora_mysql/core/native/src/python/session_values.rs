//! Python's handle on the core's copy of a session's user variables and identity.

use std::sync::Arc;

use bumpalo::Bump;
use pyo3::prelude::*;
use pyo3::types::{PyString, PyTuple};

use super::convert::{encode_value, to_object};
use super::plan::to_value_error;
use crate::command::routine::dynamic_sql::TextSource;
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

impl SessionValues {
    pub fn list_types(&self, names: Vec<Name>) -> Vec<(Name, VariableType)> {
        let variables = self.0.variables.lock().unwrap();
        names.into_iter().map(|name| (name.clone(), variables.get_type(&name).clone())).collect()
    }
}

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

    fn has_values(&self, names: Vec<Name>) -> bool {
        self.list_types(names).iter().all(|(_, kind)| *kind != VariableType::Other)
    }

    fn hide(&self, name: &str) {
        let variable = UserVariable { kind: VariableType::Other, data: Vec::new() };
        self.0.variables.lock().unwrap().replace(name, Some(variable));
    }

    fn remove(&self, name: &str) {
        self.0.variables.lock().unwrap().replace(name, None);
    }

    fn set_statement(&self, name: &str, sql: &Bound<PyString>, origin: &str) {
        match sql.to_str().ok().and_then(|sql| UserVariable::try_new_statement(Value::Text(sql.as_bytes()), origin)) {
            None => self.hide(name),
            statement => self.0.variables.lock().unwrap().replace(name, statement),
        }
    }

    fn read_literals<'py>(&self, py: Python<'py>, source: &str) -> PyResult<Option<(Vec<Bound<'py, PyAny>>, bool)>> {
        let (source, arena) = (serde_json::from_str::<TextSource>(source).map_err(to_value_error)?, Bump::new());
        let Some(((_, has_unusual_spelling), literals)) = source.read(&self.0, &arena) else { return Ok(None) };
        let literals = literals.iter().map(|&value| to_object(py, value)).collect::<PyResult<_>>()?;
        Ok(Some((literals, has_unusual_spelling)))
    }

    #[pyo3(signature = (of_statements = false))]
    fn take_changes<'py>(&self, py: Python<'py>, of_statements: bool) -> PyResult<Vec<Bound<'py, PyTuple>>> {
        let changes = self.0.variables.lock().unwrap().take_changes(of_statements);
        let convert = |(name, variable): &(Name, Option<UserVariable>)| {
            let detail = match variable.as_ref().map(|it| &it.kind) {
                Some(VariableType::Text { collation }) => collation.as_deref(),
                Some(VariableType::Statement { origin }) => Some(&**origin),
                _ => None,
            };
            let value = variable.as_ref().and_then(|it| Values(&it.data).next());
            (&**name, to_object(py, value.unwrap_or(Value::Null))?, detail).into_pyobject(py)
        };
        changes.iter().map(convert).collect()
    }
}
