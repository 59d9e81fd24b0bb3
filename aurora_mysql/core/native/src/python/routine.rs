//! Builds stored programs from the compiler's data.

use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::types::PyTuple;
use serde::de::DeserializeOwned;

use super::convert::encode_row;
use super::plan::{Plan, parse_zone, to_value_error};
use super::session_values::{ScopeFields, SessionValues};
use crate::command::routine::code::Code;
use crate::command::routine::links::{self, Link};
use crate::command::routine::step::{self, Part, Step};
use crate::context::{SessionFlags, session_values};
use crate::transaction::programs::{AssistedLinks, ReadLocks};

fn parse<T: DeserializeOwned>(json: &str) -> PyResult<T> {
    serde_json::from_str(json).map_err(to_value_error)
}

/// The fields of `ProgramOptions` in `core/types.py`.
#[derive(FromPyObject)]
pub struct Options(usize, bool, bool, Option<i64>, usize, Py<SessionValues>);

impl Options {
    pub fn unpack(self) -> (ReadLocks, SessionFlags, Arc<session_values::SessionValues>) {
        let Self(locks, counts_found_rows, checks_foreign_keys, clock_us, max_string_bytes, values) = self;
        let flags =
            SessionFlags { counts_found_rows, checks_foreign_keys, clock_us, max_string_bytes, ..Default::default() };
        (ReadLocks::CASES[locks], SessionFlags { uses_real_time: true, ..flags }, values.get().0.clone())
    }
}

#[pyclass(frozen)]
pub struct ControlFlow(pub Arc<Code>);

#[pymethods]
impl ControlFlow {
    #[new]
    fn new(json: &str) -> PyResult<Self> {
        parse(json).map(Arc::new).map(Self)
    }
}

/// The fields of `StepPart` in `core/types.py`.
#[derive(FromPyObject)]
struct PartFields<'py>(Bound<'py, Plan>, Vec<Option<usize>>, Bound<'py, PyTuple>, ScopeFields, Vec<usize>);

/// The fields of `ProgramStep` in `core/types.py`.
#[derive(FromPyObject)]
struct StepFields<'py>(String, Vec<PartFields<'py>>, Option<Bound<'py, Routine>>, Py<PyAny>);

fn build_step(StepFields(action, parts, callee, columns): StepFields) -> PyResult<Step> {
    let parts = parts.into_iter().map(|PartFields(plan, variables, constants, scope, limits)| {
        let command = plan.get().0.clone();
        let reads_session = command.reads_session();
        Ok(Part { command, variables, constants: encode_row(&constants)?, limits, scope: scope.into(), reads_session })
    });
    let (parts, callee) = (parts.collect::<PyResult<_>>()?, callee.map(|it| it.get().0.clone()));
    Ok(Step { action: parse(&action)?, parts, callee, columns: Arc::new(columns) })
}

#[pyclass(frozen)]
pub struct Routine(pub Arc<step::Routine>);

#[pymethods]
impl Routine {
    #[new]
    fn new(flow: &ControlFlow, variables: &str, zone: &Bound<PyAny>) -> PyResult<Self> {
        let (code, steps) = (flow.0.clone(), flow.0.instructions.iter().map(|_| Default::default()).collect());
        let (variables, zone) = (parse(variables)?, parse_zone(zone)?);
        Ok(Self(Arc::new(step::Routine { code, variables, zone, steps, failures: 0.into() })))
    }

    fn add_step(
        &self,
        position: usize,
        locks: usize,
        step: Option<StepFields>,
        reads: Vec<String>,
        values: &SessionValues,
        shape: Option<&str>,
    ) -> PyResult<bool> {
        let (step, rules) = (step.map(build_step).transpose()?, shape.map(parse).transpose()?);
        Ok(self.0.steps[position][locks].add(step, &reads, rules, &values.0))
    }

    fn find_variant(&self, position: usize, locks: usize, values: &SessionValues) -> Option<usize> {
        self.0.steps[position][locks].find(&values.0).map(|(number, _)| number)
    }
}

#[pyclass(frozen)]
pub struct Links(pub Arc<links::Links>);

impl Links {
    pub fn assist(&self, options: Options) -> Arc<AssistedLinks> {
        let (locks, flags, values) = options.unpack();
        Arc::new(AssistedLinks { links: self.0.clone(), flags, values, locks })
    }
}

#[pymethods]
impl Links {
    #[new]
    fn new(programs: Vec<(String, Vec<bool>, Bound<Routine>)>) -> PyResult<Self> {
        let programs = programs.into_iter().map(|(site, documents, routine)| {
            let parameters = documents.into_iter().enumerate().collect();
            Ok(Link { site: parse(&site)?, parameters, routine: routine.get().0.clone() })
        });
        Ok(Self(Arc::new(links::Links { programs: programs.collect::<PyResult<_>>()? })))
    }
}
