//! A client's statement that the core runs by itself: a program, and what to do with it. `sql/native/` writes the JSON.

use std::cell::RefCell;
use std::sync::Arc;

use bumpalo::Bump;
use serde::Deserialize;

use super::machine::{Execution, Program, State};
use super::output::Output;
use super::plan::{Expr, Index, LockedSearch, Register};
use super::storage::Storage;
use crate::collation::has_only_bytes_up_to;
use crate::context::{Attempt, Context, Declined, Executable, Outcome, require};
use crate::value::{Kind, Value};

/// A thread frees its arena if a statement made it larger than this.
const MAX_IDLE_ARENA_BYTES: usize = 1 << 20;

thread_local! {
    static ARENA: RefCell<Bump> = RefCell::default();
}

#[derive(Deserialize)]
pub struct Description {
    /// The kind of each literal, or `None` for NULL.
    literals: Vec<Option<Kind>>,
    /// A literal or a result with a larger byte is outside the session's character set.
    max_byte: u8,
    action: Action,
}

#[derive(Deserialize)]
enum Action {
    Select(Output),
    Insert(Target, Insert),
    Update(Target, LockedSearch, Assignments),
    /// The lookups find rows that reference a deleted row.
    Delete(LockedSearch, Vec<Lookup>),
}

/// Searches `index` for the values that another row has at `positions`.
#[derive(Deserialize)]
pub struct Lookup {
    pub index: Index,
    pub positions: Vec<usize>,
}

/// The table that a statement writes, and its constraints.
#[derive(Deserialize)]
pub struct Target {
    /// Where assignments and checks read the row.
    pub first_register: Register,
    pub columns: Vec<Column>,
    pub primary_key: Index,
    pub unique_keys: Vec<(String, Index)>,
    pub parents: Vec<Lookup>,
    pub checks: Vec<Expr>,
}

#[derive(Deserialize)]
pub struct Column {
    pub storage: Storage,
    pub is_nullable: bool,
    pub is_indexed: bool,
    /// A change would move the row, advance a counter or affect child rows, so Python must make it.
    pub is_fixed: bool,
}

#[derive(Deserialize)]
pub struct Assignments {
    pub explicit: Vec<(usize, Expr)>,
    /// ON UPDATE CURRENT_TIMESTAMP, which applies only if the row changed.
    pub automatic: Vec<(usize, Expr)>,
}

#[derive(Deserialize)]
pub struct Insert {
    /// Each row has a value for every column.
    pub rows: Vec<Vec<Expr>>,
    /// The position of the AUTO_INCREMENT column, which is the whole primary key.
    pub auto_position: Option<usize>,
    pub zero_generates_id: bool,
    /// ON DUPLICATE KEY UPDATE of a single row: where the assignments read the proposed row, and the assignments.
    pub on_duplicate: Option<(Register, Assignments)>,
}

pub struct Command {
    pub program: Arc<Program>,
    pub description: Description,
}

impl Command {
    fn accepts(&self, literals: &[Value]) -> bool {
        let Description { literals: kinds, max_byte, .. } = &self.description;
        literals.len() == kinds.len()
            && kinds.iter().zip(literals).all(|pair| match pair {
                (None, Value::Null)
                | (Some(Kind::Decimal), Value::Decimal(_))
                | (Some(Kind::Float), Value::Float(_))
                | (Some(Kind::Bytes), Value::Bytes(_)) => true,
                // Larger integers are decimals in MySQL.
                (Some(Kind::Int), Value::Int(number)) => (i64::MIN.into()..=u64::MAX.into()).contains(number),
                (Some(Kind::Text), Value::Text(text)) => {
                    str::from_utf8(text).is_ok() && has_only_bytes_up_to(text, *max_byte)
                }
                _ => false,
            })
    }

    fn run<'a>(&'a self, execution: &mut Execution<'a, '_>, response: &mut Vec<u8>, sequence: u8) -> Attempt<Outcome> {
        execution.run_to_halt(0)?;
        Ok(match &self.description.action {
            Action::Select(output) => {
                let rows = execution.state.get_result();
                output.append_rows(rows, self.description.max_byte, response, sequence)?;
                Outcome::Rows { sent: rows.len() as u64, found: execution.state.count_found_rows() }
            }
            Action::Insert(target, insert) => Outcome::Written(execution.insert(target, insert)?),
            Action::Update(target, search, changes) => Outcome::Written(execution.update(target, search, changes)?),
            Action::Delete(search, children) => Outcome::Written(execution.delete(search, children)?),
        })
    }
}

impl Executable for Command {
    fn execute(
        &self,
        context: &mut dyn Context,
        literals: &[Value],
        response: &mut Vec<u8>,
        sequence: u8,
    ) -> Attempt<Outcome> {
        require(self.accepts(literals), Declined::Value)?;
        require(!self.program.should_skip(), Declined::ManyRows)?;
        let snapshots = self.program.code.tables.iter().map(|&table| context.read(table).map(Some));
        let (snapshots, start) = (snapshots.collect::<Attempt<_>>()?, response.len());
        let outcome = ARENA.with_borrow_mut(|arena| {
            let mut state = State::new(&self.program, arena, literals, snapshots);
            let outcome = self.run(&mut Execution { state: &mut state, context }, response, sequence);
            drop(state);
            if arena.allocated_bytes() > MAX_IDLE_ARENA_BYTES {
                *arena = Bump::new();
            }
            arena.reset();
            outcome
        });
        outcome.inspect_err(|_| response.truncate(start))
    }
}
