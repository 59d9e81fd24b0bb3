//! Converts between the resources of Python's lock manager and the core's locks.

use pyo3::prelude::*;
use pyo3::types::{PyString, PyTuple};

use super::convert::{borrow_simple, to_object, to_tuple};
use crate::context::{LockMode, TableId};
use crate::transaction::HandedOver;
use crate::transaction::locks::{LockName, name_lock};
use crate::transaction::shared::{LOCKS_ROWS, OPENS, Uses, WRITES};
use crate::value::{Value, Values};

pub enum Resource {
    Key(LockName),
    /// A table-level lock, with the uses that it can conflict with.
    Table(TableId, Uses),
    Global,
}

/// Returns `None` for a resource that the core never locks.
pub fn parse_resource(resource: &Bound<PyAny>) -> Option<Resource> {
    let parts = resource.cast::<PyTuple>().ok()?;
    let part = |position| parts.get_item(position).ok();
    let table = || part(1)?.extract().ok();
    Some(match (part(0)?.cast::<PyString>().ok()?.to_str().ok()?, parts.len()) {
        ("r", 3) => Resource::Key(parse_key(table()?, None, &part(2)?)?),
        ("u", 4) => Resource::Key(parse_key(table()?, Some(part(2)?.extract().ok()?), &part(3)?)?),
        ("m", 2) => Resource::Table(table()?, OPENS),
        ("t", 2) => Resource::Table(table()?, LOCKS_ROWS),
        ("global", 1) => Resource::Global,
        _ => return None,
    })
}

fn parse_key(table: TableId, index: Option<&str>, key: &Bound<PyAny>) -> Option<LockName> {
    let objects: Vec<_> = key.cast::<PyTuple>().ok()?.iter().collect();
    let values = objects.iter().map(|object| borrow_simple(object).or_else(|| parse_whole_number(object)));
    name_lock(table, index, &values.collect::<Option<Vec<_>>>()?)
}

/// In Python, a whole Decimal or float names the same resource as the integer.
fn parse_whole_number(object: &Bound<PyAny>) -> Option<Value<'static>> {
    let integer = object.getattr_opt("__int__").ok()??.call0().ok()?;
    integer.eq(object).ok()?.then(|| integer.extract().ok().map(Value::Int))?
}

/// Returns each lock of a transaction as a resource and a mode.
pub fn list_locks<'py>(
    py: Python<'py>,
    transaction: &HandedOver,
) -> PyResult<Vec<(Bound<'py, PyTuple>, &'static str)>> {
    let mut locks = Vec::new();
    for &(table, uses) in &transaction.registration.tables {
        locks.push((("m", table).into_pyobject(py)?, "S"));
        if uses & LOCKS_ROWS != 0 {
            locks.push((("t", table).into_pyobject(py)?, if uses & WRITES != 0 { "IX" } else { "IS" }));
        }
    }
    for (name, mode) in &transaction.locks {
        let mut values = Values(name);
        let mut next = || to_object(py, values.next().expect("a lock name starts with a table and an index"));
        let (table, index) = (next()?, next()?);
        let key = to_tuple(py, values)?;
        let resource = if index.is_none() {
            ("r", table, key).into_pyobject(py)?
        } else {
            ("u", table, index, key).into_pyobject(py)?
        };
        locks.push((resource, if *mode == LockMode::Exclusive { "X" } else { "S" }));
    }
    Ok(locks)
}
