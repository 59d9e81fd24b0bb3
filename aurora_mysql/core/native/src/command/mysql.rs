//! A MySQL statement that the core runs by itself: a program, the writes for its rows, or both.

use std::sync::Arc;

use bumpalo::Bump;
use serde::Deserialize;

use super::routine::links::Links;
use super::routine::user_targets::UserTarget;
use super::routine::{append_computed, call_procedure, list_arguments};
use super::{complete, find_rows, to_input, with_arena};
use crate::collation::has_only_bytes_up_to;
use crate::context::panics::contain;
use crate::context::session_values::Name;
use crate::context::{Attempt, Declined, Outcome, ResultSets, Written, require};
use crate::exec::functions::Function;
use crate::exec::machine::Program;
use crate::exec::output::Output;
use crate::exec::plan::Instruction;
use crate::transaction::MAX_ENDED_ROWS;
use crate::transaction::context::Context;
use crate::values::{Kind, Row, Value};
use crate::write::Writer;
use crate::write::description::Plan;
use crate::write::progress::{Progress, describe_update};

/// `sql/native/commands.py` writes the JSON.
#[derive(Deserialize)]
pub struct Description {
    /// The kind of each literal, or `None` for NULL.
    literals: Vec<Option<Kind>>,
    /// A literal or a result with a larger byte is outside the session's character set.
    max_byte: u8,
    /// The number of warnings about the statement's syntax.
    warnings: u64,
    action: Action,
    /// The user variables that take values from a query's last row, with the positions of their columns.
    assigns: Vec<(usize, UserTarget)>,
}

#[derive(Deserialize)]
enum Action {
    Select(Output),
    /// The literals of a folded statement are followed by the number of its rows, and by their cells.
    Insert,
    Update,
    Delete,
    /// Assigns each literal to a user variable.
    Set(Vec<Name>),
    /// Only user variables take the row.
    Into,
    /// A stored program takes the rows.
    Fetch,
    /// Each argument is a literal and whether it is negated.
    Call {
        arguments: Vec<(usize, bool)>,
        is_binary: bool,
    },
}

pub struct Command {
    pub program: Option<Arc<Program>>,
    pub writes: Vec<Arc<Plan>>,
    /// The computed arguments of a CALL, which have no inputs. Their values follow its literals.
    pub expressions: Vec<Arc<Program>>,
    pub description: Description,
    pub links: Arc<Links>,
}

impl Command {
    /// Runs the statement. A query appends its row packets to `response`, numbered from `sequence`.
    pub fn execute(
        &self,
        context: &Context,
        literals: &[Value],
        response: &mut Vec<u8>,
        sequence: u8,
    ) -> Attempt<Outcome> {
        require(self.accepts(literals), Declined::Value)?;
        let start = response.len();
        let run = |context: &Context| with_arena(|arena| self.run(context, arena, literals, response, sequence));
        let outcome = if let Action::Call { arguments, is_binary } = &self.description.action {
            with_arena(|arena| {
                let arguments =
                    list_arguments(arguments, append_computed(literals, &self.expressions, context, arena)?, arena)?;
                call_procedure(context, &self.links, arguments, *is_binary, arena).map(Outcome::Written)
            })
        } else {
            self.links.provide(context, !self.writes.is_empty(), run)
        };
        outcome.inspect_err(|_| response.truncate(start))
    }

    pub fn uses_tables(&self) -> bool {
        !self.writes.is_empty() || self.program.as_ref().is_some_and(|program| !program.code.tables.is_empty())
    }

    pub fn reads_session(&self) -> bool {
        let mut instructions = self.program.iter().flat_map(|program| &program.code.instructions);
        instructions.any(|one| matches!(one, Instruction::Call { function: Function::Session(_), .. }))
    }

    pub fn calls_python(&self) -> bool {
        self.program
            .iter()
            .chain(&self.expressions)
            .chain(self.writes.iter().flat_map(|plan| &plan.programs))
            .any(|one| one.calls_python)
    }

    /// Gives the values of a query's last row to the user variables that its items or its INTO assign.
    pub fn assign_variables(&self, context: &Context, rows: &[Row]) -> Attempt<()> {
        let Some(row) = rows.last() else { return Ok(()) };
        self.description.assigns.iter().try_for_each(|(at, target)| target.assign(context, row[*at]))
    }

    pub fn accepts(&self, literals: &[Value]) -> bool {
        let Description { literals: kinds, max_byte, action, .. } = &self.description;
        (literals.len() == kinds.len() || (literals.len() > kinds.len() && matches!(action, Action::Insert)))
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

    pub fn run<'a>(
        &'a self,
        context: &'a Context<'a>,
        arena: &'a Bump,
        literals: Row<'a>,
        response: &mut Vec<u8>,
        sequence: u8,
    ) -> Attempt<Outcome> {
        let Description { action, max_byte, warnings, .. } = &self.description;
        if let Action::Insert = action {
            return self.insert(context, arena, literals).map(Outcome::Written);
        }
        if let Action::Set(names) = action {
            let session = context.session.ok_or(Declined::SessionState)?;
            names.iter().zip(literals).try_for_each(|(name, &value)| session.assign(name, value, None))?;
            return Ok(Written::default().into());
        }
        let state = find_rows(self.program.as_deref().ok_or(Declined::NotCompiled)?, context, arena, literals)?;
        let rows = state.get_result();
        self.assign_variables(context, rows)?;
        if let Action::Into = action {
            require(rows.len() == 1, Declined::Value)?;
            let results = Some(Box::new(ResultSets { found_rows: Some(1), ..ResultSets::default() }));
            return Ok(Written { affected_rows: 1, results, ..Written::default() }.into());
        }
        if let Action::Select(output) = action {
            contain(|| output.append_rows(rows, *max_byte, response, sequence))??;
            return Ok(Outcome::Rows { sent: rows.len() as u64, found: state.count_found_rows() });
        }
        // Only the event loop commits more rows, so writing them here would be in vain.
        require(rows.len() <= MAX_ENDED_ROWS || !context.options.is_autocommit, Declined::LargeTransaction)?;
        let (mut matched, mut affected_rows, mut start_time_us) = (0, 0, state.start_time_us);
        for plan in &self.writes {
            let mut progress = Progress::new(start_time_us);
            let mut writer = Writer::new(context, None, plan, to_input(literals), arena, &mut progress);
            for input in rows.iter().copied().map(to_input) {
                if let Action::Update = action {
                    complete(writer.update(input)).map(drop)
                } else {
                    complete(writer.delete(input))
                }?;
            }
            context.charge(writer.replace_work(0));
            drop(writer);
            (matched, affected_rows) = (matched + progress.matched, affected_rows + progress.affected);
            start_time_us = progress.start_time_us;
        }
        Ok(Outcome::Written(match action {
            Action::Update => describe_update(matched, affected_rows, context.flags.counts_found_rows, *warnings),
            _ => Written { affected_rows, ..Written::default() },
        }))
    }

    fn insert<'a>(&'a self, context: &'a Context<'a>, arena: &'a Bump, literals: Row<'a>) -> Attempt<Written> {
        let plan = self.writes.first().ok_or(Declined::NotCompiled)?;
        let (first, row_count, cells) = match literals.split_at(self.description.literals.len()) {
            (first, [Value::Int(row_count), cells @ ..]) => (first, *row_count as usize, cells),
            _ => (literals, 1, literals),
        };
        let width = cells.len() / row_count;
        let rows = (0..row_count).map(|row| &cells[row * width..][..width]);
        let (mut progress, count) = (Progress::new(None), row_count * plan.rules.new_rows.len());
        progress.ids.expected_rows = count as u64;
        let mut writer = Writer::new(context, None, plan, to_input(first), arena, &mut progress);
        complete(async {
            for row in rows {
                writer.insert_values(to_input(row)).await?;
            }
            Ok(())
        })?;
        context.charge(writer.replace_work(0));
        drop(writer);
        Ok(progress.describe_insert(context.flags.counts_found_rows, count > 1, self.description.warnings, 0))
    }
}
