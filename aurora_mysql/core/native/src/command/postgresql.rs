//! A PostgreSQL statement that the core runs by itself. `postgresql/write/command.py` builds those that write.
//!
//! Every program takes the client's values and then the transaction's time. RETURNING also takes a stored row, and
//! ON CONFLICT takes the existing and the proposed row.

use std::sync::Arc;

use bumpalo::Bump;
use serde::Deserialize;

use super::{complete, find_rows, to_input, with_arena};
use crate::base::ids::TableId;
use crate::context::panics::contain;
use crate::context::{Attempt, Declined, MAX_RESPONSE_BYTES, require};
use crate::exec::machine::Program;
use crate::locks::mode::Mode;
use crate::postgresql::input::read_parameter;
use crate::postgresql::messages::Binding;
use crate::postgresql::output::append_row;
use crate::postgresql::{Parameter, Type};
use crate::transaction::Isolation;
use crate::transaction::context::Context;
use crate::values::{Row, Value};
use crate::write::Writer;
use crate::write::description::Plan;
use crate::write::progress::{Progress, Reach};

#[derive(Deserialize)]
pub struct Description {
    parameters: Vec<Parameter>,
    columns: Vec<Type>,
    /// The programs have the session's time zone.
    knows_zone: bool,
    action: Action,
    /// The order in which foreign keys act on children could change the result.
    depends_on_key_order: bool,
    may_wait: bool,
}

#[derive(Deserialize)]
enum Action {
    Select,
    /// The program returns the values of each new row.
    Insert(Insert),
    /// The program returns each stored row, followed by the assigned values.
    Update,
    Delete,
}

#[derive(Deserialize)]
struct Insert {
    /// For each row, or for all, the positions of the values that stand for DEFAULT.
    defaults: Vec<Vec<usize>>,
    /// The position of the value that the table's counter generates.
    id: Option<usize>,
    /// The numbers of the unique indexes that ON CONFLICT refers to.
    arbiters: Vec<usize>,
    /// The lock on a row that is in the way.
    conflict_mode: Mode,
}

pub struct Command {
    pub description: Description,
    pub program: Arc<Program>,
    pub write: Option<Arc<Plan>>,
    pub returning: Option<Arc<Program>>,
    /// DO UPDATE. The program returns at most one row, which is an input of the plan.
    pub on_conflict: Option<(Arc<Program>, Arc<Plan>)>,
}

#[derive(Default)]
pub struct Counts {
    pub sent: u64,
    pub written: u64,
    /// The id that was generated last, for currval().
    pub last_id: Option<(TableId, i128)>,
}

impl Command {
    /// Returns false if Python must do the waiting, because another attempt would read the rows of a later commit.
    pub fn may_wait(&self) -> bool {
        self.description.may_wait
    }

    /// Runs the statement, and appends its rows to `out`.
    pub fn execute(&self, context: &Context, binding: &Binding, now_us: i64, out: &mut Vec<u8>) -> Attempt<Counts> {
        let Description { parameters, columns, knows_zone, .. } = &self.description;
        require(
            binding.values.len() == parameters.len() && binding.result_formats.fit(columns.len()),
            Declined::Value,
        )?;
        // At other levels, only Python detects the serialization failures.
        let may_lock = context.options.isolation == Isolation::ReadCommitted && !context.options.is_read_only;
        require(may_lock || (self.write.is_none() && !self.program.code.is_locking), Declined::SessionState)?;
        let zone = knows_zone.then_some(&self.program.zone);
        with_arena(|arena| {
            let inputs = arena.alloc_slice_fill_copy(parameters.len() + 1, Value::DateTime(now_us));
            for (at, (&parameter, data)) in parameters.iter().zip(&binding.values).enumerate() {
                let read = |data| read_parameter(parameter, binding.formats.is_binary(at), data, zone, arena);
                inputs[at] = contain(|| data.as_deref().map_or(Some(Value::Null), read))?.ok_or(Declined::Value)?;
            }
            let mut progress = [(); 2].map(|()| Progress::new(Some(now_us)));
            let mut run = Run { context, arena, inputs, counts: Counts::default() };
            for row in self.run(&mut run, &mut progress)? {
                contain(|| append_row(out, columns, |at| binding.result_formats.is_binary(at), row, zone))?
                    .ok_or(Declined::Value)?;
                require(out.len() <= MAX_RESPONSE_BYTES, Declined::ManyRows)?;
                run.counts.sent += 1;
            }
            Ok(run.counts)
        })
    }

    /// Returns the rows for the client. `progress` has one element for the statement's writer, and one for DO UPDATE.
    fn run<'a>(&'a self, run: &mut Run<'a>, progress: &'a mut [Progress; 2]) -> Attempt<Vec<Row<'a>>> {
        let found = run.find(&self.program, &[])?;
        if self.description.depends_on_key_order {
            // Another written row could take the place of a changed key, or come to reference it.
            let is_plain = found.len() == 1 || matches!(self.description.action, Action::Delete);
            let reach = if is_plain { Reach::UnusedKeys } else { Reach::UnchangedKeys };
            progress.iter_mut().for_each(|one| one.reach = reach);
        }
        let (Some(plan), [own, on_conflict]) = (&self.write, progress) else { return Ok(found) };
        let mut writer = run.start_writer(plan, own);
        let written = match &self.description.action {
            Action::Insert(insert) => {
                let updater =
                    self.on_conflict.as_ref().map(|(program, plan)| (&**program, run.start_writer(plan, on_conflict)));
                run.insert(plan, writer, updater, insert, &found)?
            }
            Action::Delete => complete(writer.delete_all(&found)).map(|()| found)?,
            _ => found.iter().filter_map(|&row| update(&mut writer, row).transpose()).collect::<Attempt<_>>()?,
        };
        run.counts.written = written.len() as u64;
        let Some(returning) = &self.returning else { return Ok(Vec::new()) };
        Ok(written.iter().map(|row| run.find(returning, &[row])).collect::<Attempt<Vec<_>>>()?.concat())
    }
}

fn update<'a>(writer: &mut Writer<'a>, row: Row<'a>) -> Attempt<Option<Row<'a>>> {
    complete(writer.update(to_input(row)))
}

/// One attempt to run a command.
struct Run<'a> {
    context: &'a Context<'a>,
    arena: &'a Bump,
    inputs: Row<'a>,
    counts: Counts,
}

impl<'a> Run<'a> {
    fn find(&self, program: &'a Program, rows: &[Row<'a>]) -> Attempt<Vec<Row<'a>>> {
        let inputs = if rows.is_empty() {
            self.inputs
        } else {
            self.arena.alloc_slice_copy(&[self.inputs, &rows.concat()].concat())
        };
        Ok(find_rows(program, self.context, self.arena, inputs)?.take_result())
    }

    fn start_writer(&self, plan: &'a Plan, progress: &'a mut Progress) -> Writer<'a> {
        Writer::new(self.context, None, plan, to_input(&[]), self.arena, progress)
    }

    /// Returns the rows that were inserted or updated.
    fn insert(
        &mut self,
        plan: &'a Plan,
        mut writer: Writer<'a>,
        mut updater: Option<(&'a Program, Writer<'a>)>,
        insert: &Insert,
        rows: &[Row<'a>],
    ) -> Attempt<Vec<Row<'a>>> {
        let (mut written, width) = (Vec::with_capacity(rows.len()), plan.table.columns.len());
        complete(writer.lock_own_table())?;
        for (&values, defaults) in rows.iter().zip(insert.defaults.iter().cycle()) {
            let new = complete(writer.build_numbered(values, defaults, insert.id))?;
            self.counts.last_id = new.generated_id.map(|id| (plan.table.identity.id, id)).or(self.counts.last_id);
            match (complete(writer.find_arbiter_row(new.values, &insert.arbiters, insert.conflict_mode))?, &mut updater)
            {
                (None, _) => written.push(complete(writer.add(new, to_input(values))).map(|()| new.values)?),
                (Some(old), Some((program, updater))) => {
                    require(written.iter().all(|row: &Row| row[..width] != old[..width]), Declined::Constraint)?;
                    for row in self.find(program, &[old, new.values])? {
                        written.extend(update(updater, row)?);
                    }
                }
                (Some(_), None) => {}
            }
        }
        for &row in written.iter().filter(|_| plan.rules.checks_parents_last) {
            complete(writer.require_parents(&plan.table, row, None, None))?;
        }
        Ok(written)
    }
}
