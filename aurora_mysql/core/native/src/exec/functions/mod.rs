//! The operators, conversions and functions of the row executor. The binder has converted their arguments.
//!
//! A function returns `None` for arguments that are unusual, or that need a warning or an error.

mod arithmetic;
mod conversions;
mod date_format;
mod dates;
mod json;
pub mod json_text;
mod like;
mod math;
mod postgresql;
mod spatial;
mod strings;

use bumpalo::Bump;
use serde::Deserialize;

use crate::context::SessionResults;
use crate::context::session_values::SessionView;
use crate::values::Value;
use crate::values::zone::Zone;

pub struct Environment<'a> {
    pub arena: &'a Bump,
    pub zone: &'a Zone,
    /// A longer result is left to Python, which may have to warn about it.
    pub max_string_bytes: usize,
    pub results: SessionResults,
}

impl<'a> Environment<'a> {
    fn make_text(&self, text: impl AsRef<[u8]>) -> Option<Value<'a>> {
        let text = text.as_ref();
        (text.len() <= self.max_string_bytes).then(|| Value::Text(self.arena.alloc_slice_copy(text)))
    }
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Function {
    Logic(Logic),
    Arithmetic(arithmetic::Operator),
    Math(math::Function),
    Convert(conversions::Conversion),
    String(strings::Function),
    Date(dates::Function),
    Json(json::Function),
    Spatial(spatial::Function),
    Session(SessionValue),
    Postgresql(postgresql::Function),
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionValue {
    FoundRows,
    LastInsertId,
    RowCount,
    ConnectionId,
    CurrentUser,
    Database,
    User,
    /// The argument is the name. The program's step has checked the type.
    UserVariable,
}

impl SessionValue {
    fn read<'a>(
        self,
        arguments: &[Value],
        results: SessionResults,
        session: Option<&SessionView>,
        arena: &'a Bump,
    ) -> Option<Value<'a>> {
        let copy = |text: &[u8]| if text.is_empty() { Value::Null } else { Value::Text(arena.alloc_slice_copy(text)) };
        Some(match (self, arguments) {
            (Self::FoundRows, _) => Value::Int(results.found_rows?.into()),
            (Self::LastInsertId, _) => Value::Int(results.last_insert_id?.into()),
            (Self::RowCount, _) => Value::Int(results.row_count?.into()),
            (Self::ConnectionId, _) => Value::Int(session?.values.connection_id.into()),
            (Self::CurrentUser, _) => copy(&session?.scope?.account),
            (Self::Database, _) => copy(&session?.scope?.database),
            (Self::User, _) => copy(session?.values.user.as_ref()?),
            (Self::UserVariable, [Value::Text(name)]) => session?.read(str::from_utf8(name).ok()?, arena)?,
            (Self::UserVariable, _) => return None,
        })
    }
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Logic {
    Not,
    And,
    Or,
    Xor,
}

impl Function {
    /// Computes a call. Unless a function says otherwise, a NULL argument makes its result NULL.
    #[inline]
    pub fn call<'a>(
        self,
        arguments: &[Value<'a>],
        environment: &Environment<'a>,
        session: Option<&SessionView>,
    ) -> Option<Value<'a>> {
        match self {
            Self::Logic(operator) => combine(operator, arguments),
            Self::String(strings::Function::ConcatWs) => strings::join(arguments, environment),
            _ if arguments.iter().any(Value::is_null) => Some(Value::Null),
            Self::Arithmetic(operator) => arithmetic::call(operator, arguments, environment.arena),
            Self::Math(function) => math::call(function, arguments),
            Self::Convert(conversion) => conversions::call(conversion, arguments, environment),
            Self::String(function) => strings::call(function, arguments, environment),
            Self::Date(function) => dates::call(function, arguments, environment),
            Self::Json(function) => json::call(function, arguments, environment),
            Self::Spatial(function) => spatial::call(function, arguments, environment),
            Self::Postgresql(function) => postgresql::call(function, arguments, environment),
            Self::Session(value) => value.read(arguments, environment.results, session, environment.arena),
        }
    }
}

fn combine(operator: Logic, arguments: &[Value]) -> Option<Value<'static>> {
    use Value::{Int, Null};
    let holds = match (operator, arguments) {
        (Logic::And, [Int(0), _] | [_, Int(0)]) => false,
        (Logic::Or, [Int(number), _] | [_, Int(number)]) if *number != 0 => true,
        (_, [Null, ..] | [_, Null]) => return Some(Null),
        (Logic::Not, [Int(number)]) => *number == 0,
        (Logic::And | Logic::Or, [Int(number), Int(_)]) => *number != 0,
        (Logic::Xor, [Int(left), Int(right)]) => (*left == 0) != (*right == 0),
        _ => return None,
    };
    Some(Int(holds.into()))
}
