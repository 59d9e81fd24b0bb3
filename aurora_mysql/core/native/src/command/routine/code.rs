//! The control flow of a stored program, which `sql/routines/flow.py` writes as JSON. It is never stored.

use std::ops::Range;

use serde::Deserialize;

use crate::base::error_numbers::{ER_SP_FETCH_NO_DATA, WARN_DATA_TRUNCATED};

pub type Position = usize;

#[derive(Deserialize)]
pub struct Code {
    pub instructions: Vec<Instruction>,
    pub scopes: Vec<Scope>,
    /// The parameters come first, and then a function's result.
    pub variable_count: usize,
    pub cursor_count: usize,
}

#[derive(Deserialize)]
pub struct Instruction {
    pub operation: Operation,
    /// The innermost block whose handlers apply.
    pub scope: Option<usize>,
    /// A CONTINUE handler returns here.
    pub resume: Position,
}

/// The operations up to `Fetch` have a step.
#[derive(Deserialize)]
pub enum Operation {
    Run,
    JumpUnless(Position),
    Return,
    Open(usize),
    Fetch(usize),
    Close(usize),
    Jump(Position),
    /// Enters a block: its variables become NULL, and its cursors are closed.
    Reset {
        variables: Vec<usize>,
        cursors: Vec<usize>,
    },
    /// An EXIT handler has the end of its block.
    EndHandler(Option<Position>),
    Halt,
}

#[derive(Deserialize)]
pub struct Scope {
    parent: Option<usize>,
    handlers: Vec<Handler>,
}

#[derive(Deserialize)]
struct Handler {
    patterns: Vec<Pattern>,
    body: Range<Position>,
}

#[derive(Deserialize)]
enum Pattern {
    #[serde(rename = "errno")]
    Number(String),
    #[serde(rename = "sqlstate")]
    State(String),
    #[serde(rename = "SQLWARNING")]
    Warning,
    #[serde(rename = "NOT FOUND")]
    NotFound,
    #[serde(rename = "SQLEXCEPTION")]
    Exception,
}

/// An error, a warning or a note.
#[derive(Clone)]
pub struct Condition {
    pub level: String,
    pub errno: i64,
    pub sqlstate: String,
    /// The message as an encoded value, because it may not be UTF-8. If it is empty, Python supplies the standard one.
    pub message: Vec<u8>,
}

impl Condition {
    pub fn rounding() -> Self {
        Self { level: "Note".into(), errno: WARN_DATA_TRUNCATED.into(), sqlstate: "01000".into(), message: Vec::new() }
    }

    pub fn no_data(level: &str) -> Self {
        Self { level: level.into(), errno: ER_SP_FETCH_NO_DATA.into(), sqlstate: "02000".into(), message: Vec::new() }
    }
}

impl Pattern {
    /// Returns the rank of a match. The most specific has the lowest.
    fn rank(&self, Condition { level, errno, sqlstate, .. }: &Condition) -> Option<u8> {
        let (is_warning, is_not_found) = (sqlstate.starts_with("01") || level == "Warning", sqlstate.starts_with("02"));
        match self {
            Self::Number(digits) => (digits.parse() == Ok(*errno)).then_some(0),
            Self::State(state) => (state == sqlstate).then_some(1),
            Self::Warning => is_warning.then_some(2),
            Self::NotFound => is_not_found.then_some(2),
            Self::Exception => (level == "Error" && !is_warning && !is_not_found).then_some(2),
        }
    }
}

impl Code {
    /// Returns the body of the most specific handler in the innermost block that handles an instruction's condition.
    pub fn find_handler(&self, position: Position, condition: &Condition) -> Option<Range<Position>> {
        std::iter::successors(self.instructions[position].scope, |&at| self.scopes[at].parent).find_map(|at| {
            let rank = |handler: &Handler| handler.patterns.iter().filter_map(|one| one.rank(condition)).min();
            let matches = self.scopes[at].handlers.iter().filter_map(|handler| Some((rank(handler)?, handler)));
            matches.min_by_key(|(rank, _)| *rank).map(|(_, handler)| handler.body.clone())
        })
    }
}
