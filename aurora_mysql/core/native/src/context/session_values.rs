//! A session's user variables and identity, as the core's statements read and assign them.
//!
//! `sql/context/user_variables.py` copies Python's assignments here, and fetches those of the core. The core's
//! assignments stay pending until their statement or step has ended, so one that declines has changed nothing.

use std::sync::Mutex;

use bumpalo::Bump;
use foldhash::{HashMap, HashSet};

use super::{Attempt, Declined, require};
use crate::values::{Value, Values, encode_values};

/// Only Python keeps a longer string, which would otherwise take twice the memory.
const MAX_VALUE_BYTES: usize = 64 << 10;
/// A plan has the value of a longer decimal, and Python removes the padding of one with a larger scale.
const MAX_DIGITS: usize = 38;
const MAX_SCALE: usize = 29;

/// The names of the statements from PREPARE have this prefix, which that of no user variable here has.
const STATEMENT_PREFIX: char = '\0';

/// The name of a user variable or a named statement, in lower case.
pub type Name = String;

/// Everything about a variable that a plan may depend on. See `value_type` in `sql/type_rules/literals.py`.
#[derive(Clone, PartialEq)]
pub enum VariableType {
    Unset,
    Null,
    Int,
    Unsigned,
    Float,
    Decimal {
        precision: usize,
        scale: usize,
    },
    Text {
        collation: Option<String>,
    },
    Bytes,
    /// The text of a named statement. `sql/context/named_statements.py` explains the origin.
    Statement {
        origin: String,
    },
    /// Only Python has the value.
    Other,
}

impl VariableType {
    fn derive(value: Value, collation: Option<&str>) -> Option<Self> {
        match value {
            _ if value.count_bytes() > MAX_VALUE_BYTES => None,
            Value::Null => Some(Self::Null),
            Value::Int(number) if i64::try_from(number).is_ok() => Some(Self::Int),
            Value::Int(number) => u64::try_from(number).ok().map(|_| Self::Unsigned),
            Value::Float(_) => Some(Self::Float),
            Value::Decimal(text) => Self::derive_decimal(str::from_utf8(text).ok()?),
            Value::Text(text) => {
                let has_same_bytes = match collation.and_then(|name| name.split('_').next()) {
                    None | Some("utf8mb4") => str::from_utf8(text).is_ok(),
                    Some("latin1" | "ascii") => text.is_ascii(),
                    Some(_) => false,
                };
                has_same_bytes.then(|| Self::Text { collation: collation.map(Into::into) })
            }
            Value::Bytes(_) => Some(Self::Bytes),
            Value::Date(_) | Value::DateTime(_) | Value::Time(_) => None,
        }
    }

    fn derive_decimal(text: &str) -> Option<Self> {
        let digits = text.trim_start_matches('-');
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let is_canonical = (whole == "0" || !digits.starts_with(['0', '.'])) && !digits.ends_with('.');
        let scale = fraction.len();
        let precision = (whole.trim_start_matches('0').len() + scale).max(1);
        (is_canonical && precision <= MAX_DIGITS && scale <= MAX_SCALE).then_some(Self::Decimal { precision, scale })
    }
}

#[derive(Clone)]
pub struct UserVariable {
    pub kind: VariableType,
    /// One encoded value, or nothing for `VariableType::Other`.
    pub data: Vec<u8>,
}

impl UserVariable {
    /// Returns `None` for a value that only Python can keep.
    pub fn try_new(value: Value, collation: Option<&str>) -> Option<Self> {
        VariableType::derive(value, collation).map(|kind| Self { kind, data: encode_values(&[value]) })
    }

    /// Returns `None` for a text that only Python can keep.
    pub fn try_new_statement(sql: Value, origin: &str) -> Option<Self> {
        let text = Self::try_new(sql, None).filter(|it| matches!(it.kind, VariableType::Text { .. }))?;
        Some(Self { kind: VariableType::Statement { origin: origin.into() }, ..text })
    }
}

#[derive(Default)]
pub struct UserVariables {
    current: HashMap<Name, UserVariable>,
    pending: HashMap<Name, UserVariable>,
    /// The current values that Python has not fetched.
    changed: HashSet<Name>,
}

impl UserVariables {
    fn get(&self, name: &str) -> Option<&UserVariable> {
        self.pending.get(name).or_else(|| self.current.get(name))
    }

    pub fn get_type(&self, name: &str) -> &VariableType {
        self.get(name).map_or(&VariableType::Unset, |variable| &variable.kind)
    }

    pub fn is_empty(&self) -> bool {
        self.current.is_empty()
    }

    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Copies a variable that Python has assigned or removed.
    pub fn replace(&mut self, name: &str, variable: Option<UserVariable>) {
        self.changed.remove(name);
        match variable {
            Some(variable) => self.current.insert(name.into(), variable),
            None => self.current.remove(name),
        };
    }

    pub fn keep_pending(&mut self) {
        for (name, variable) in self.pending.drain() {
            self.changed.insert(name.clone());
            if variable.kind == VariableType::Unset {
                self.current.remove(&name);
            } else {
                self.current.insert(name, variable);
            }
        }
    }

    pub fn discard_pending(&mut self) {
        self.pending.clear();
    }

    /// Returns the changed named statements, of which a deallocated one has no value, or the changed variables.
    pub fn take_changes(&mut self, of_statements: bool) -> Vec<(Name, Option<UserVariable>)> {
        let names = self.changed.extract_if(|name| name.starts_with(STATEMENT_PREFIX) == of_statements);
        names.map(|name| (name.clone(), self.current.get(&name).cloned())).collect()
    }
}

pub struct SessionValues {
    pub connection_id: u64,
    /// The value of USER(). Without a login, it depends on the running program.
    pub user: Option<Vec<u8>>,
    /// A thread takes no other lock while it holds this one.
    pub variables: Mutex<UserVariables>,
}

impl SessionValues {
    pub fn read<'a>(&self, name: &str, arena: &'a Bump) -> Option<Value<'a>> {
        Values(arena.alloc_slice_copy(&self.variables.lock().unwrap().get(name)?.data)).next()
    }

    pub fn prepare(&self, name: &Name, sql: Value, origin: &str) -> Attempt<()> {
        let statement = UserVariable::try_new_statement(sql, origin).ok_or(Declined::Value)?;
        self.variables.lock().unwrap().pending.insert(name.clone(), statement);
        Ok(())
    }

    pub fn deallocate(&self, name: &Name) -> Attempt<()> {
        let mut variables = self.variables.lock().unwrap();
        require(*variables.get_type(name) != VariableType::Unset, Declined::Program)?;
        variables.pending.insert(name.clone(), UserVariable { kind: VariableType::Unset, data: Vec::new() });
        Ok(())
    }
}

/// The values that differ between a client's statement and the steps of its programs.
#[derive(Default)]
pub struct StatementScope {
    /// The values of CURRENT_USER() and DATABASE(). The second is empty for NULL.
    pub account: Vec<u8>,
    pub database: Vec<u8>,
    /// The user variables that the statement's plan treats as constants.
    pub reads: Vec<Name>,
}

/// The session as one statement sees it.
#[derive(Clone, Copy)]
pub struct SessionView<'a> {
    pub values: &'a SessionValues,
    pub scope: Option<&'a StatementScope>,
    /// The view of the statement that has invoked this one's program.
    outer: Option<&'a SessionView<'a>>,
}

impl<'a> SessionView<'a> {
    pub fn new(values: &'a SessionValues, scope: Option<&'a StatementScope>) -> Self {
        Self { values, scope, outer: None }
    }

    pub fn nest(&'a self, scope: &'a StatementScope) -> Self {
        Self { values: self.values, scope: Some(scope), outer: Some(self) }
    }

    pub fn read<'b>(&self, name: &str, arena: &'b Bump) -> Option<Value<'b>> {
        self.values.read(name, arena)
    }

    /// Assigns a variable, unless a running statement relies on its value.
    pub fn assign(&self, name: &Name, value: Value, collation: Option<&str>) -> Attempt<()> {
        let mut scopes = std::iter::successors(Some(self), |view| view.outer).filter_map(|view| view.scope);
        require(!scopes.any(|scope| scope.reads.contains(name)), Declined::Program)?;
        let variable = UserVariable::try_new(value, collation).ok_or(Declined::Value)?;
        self.values.variables.lock().unwrap().pending.insert(name.clone(), variable);
        Ok(())
    }
}
