//! Computes the values of a row: assignments, defaults and generated columns. Also evaluates its CHECK constraints.

use std::sync::Arc;

use super::description::{Assignment, DefaultValue, Expr, Source, Table};
use super::ids::read_id;
use super::request::Request;
use super::{Input, Mark, Outcome, Writer};
use crate::context::panics::{contain, inject};
use crate::context::{Attempt, Declined};
use crate::exec::machine::{Execution, Program, State, read_clock};
use crate::transaction::programs::{Event, Timing};
use crate::values::{Row, Value, Values};

impl<'a> Input<'a> {
    pub(super) fn get_mark(&self, at: usize) -> Mark {
        self.marks.get(at).copied().unwrap_or(Mark::Plain)
    }

    /// Resolves `Source::OneOf`, unless the row has no valid choice.
    #[inline]
    pub(super) fn choose<'b>(&self, assignment: &'b Assignment) -> &'b Assignment {
        match &assignment.source {
            Source::OneOf { selector, options } => self
                .values
                .get(*selector)
                .and_then(|&number| options.get(read_id(number) as usize))
                .unwrap_or(assignment),
            _ => assignment,
        }
    }

    /// Returns a reference, because the CPU stalls when it reads a value that was just copied in other pieces.
    fn get_plain(&self, at: usize) -> Option<&'a Value<'a>> {
        self.values.get(at).filter(|_| self.get_mark(at) == Mark::Plain)
    }
}

impl<'a> Writer<'a> {
    /// Returns the value of an expression, unless Python is needed. A program has no effect before its first request.
    pub(super) fn evaluate(
        &mut self,
        expr: &Expr,
        programs: &'a [Arc<Program>],
        literals: Row<'a>,
        row: &[Value<'a>],
    ) -> Attempt<Option<Value<'a>>> {
        let Some(program) = expr.program else { return Ok(None) };
        let mut state = State::new(&programs[program], self.arena, &[], Vec::new());
        let inputs = expr.literals.iter().map(|&at| literals.get(at)).chain(expr.columns.iter().map(|&at| row.get(at)));
        for (register, value) in state.registers.iter_mut().zip(inputs) {
            let Some(value) = value else { return Ok(None) };
            *register = *value;
        }
        state.start_time_us = self.progress.start_time_us;
        let outcome = Execution { state: &mut state, flags: self.context.flags, context: Some(self.context) }.run();
        (self.progress.start_time_us, self.state.work) = (state.start_time_us, self.state.work + state.work);
        match outcome {
            Err(Declined::Panic) => Err(Declined::Panic),
            _ => Ok(matches!(outcome, Ok(None)).then(|| state.get_result()[0][0])),
        }
    }

    /// Returns the stored form of a value, unless Python is needed. NULL stays NULL.
    #[inline(always)]
    pub(super) fn convert(
        &self,
        table: &Table,
        position: usize,
        value: Value<'a>,
        is_json: bool,
    ) -> Attempt<Option<Value<'a>>> {
        let storage = &table.columns[position].storage;
        contain(|| {
            inject("a conversion", &[value]);
            if value.is_null() { Some(value) } else { storage.convert(value, is_json, &table.keys.zone, self.arena) }
        })
    }

    fn compute(
        &mut self,
        table: &'a Table,
        position: usize,
        expr: &Expr,
        row: &[Value<'a>],
    ) -> Attempt<Option<Value<'a>>> {
        let value = self.evaluate(expr, &table.programs, &[], row)?;
        value.map_or(Ok(None), |value| self.convert(table, position, value, expr.is_json))
    }

    /// Carries out assignments in order. `row` has the table's columns first, and may have more for expressions to read.
    pub(super) async fn assign(
        &mut self,
        assignments: &'a [Assignment],
        (input, literals): (Input<'a>, Input<'a>),
        row: &mut [Value<'a>],
        event: Event,
    ) -> Outcome {
        let (table, plan) = (self.table, self.plan);
        let defers_nulls = plan.rules.checks_nulls_last || self.has_trigger(Timing::Before, event);
        let mut rest = assignments;
        loop {
            rest = &rest[self.assign_plain(rest, (input, literals), row)?..];
            let Some(next) = rest.split_off_first() else { return Ok(()) };
            let &Assignment { position, ref source, call } = input.choose(next);
            let (value, is_json) = match source {
                &Source::Input(at) if input.get_mark(at) != Mark::Default => {
                    (input.get_plain(at).copied(), plan.rules.has_documents)
                }
                Source::Default | Source::Input(_) => {
                    self.assign_default(position, row, event).await?;
                    (None, false)
                }
                Source::OneOf { .. } => return Err(Declined::Value.into()),
                &Source::Literal(at) => (literals.get_plain(at).copied(), false),
                &Source::Constant(at) => (Values(&plan.constants).nth(at), false),
                Source::Computed(expr) => (self.evaluate(expr, &plan.programs, literals.values, row)?, expr.is_json),
            };
            row[position] = match value.map_or(Ok(None), |value| self.convert(table, position, value, is_json))? {
                Some(stored) => stored,
                None if is_default(source, input) => row[position],
                None => {
                    let request = Request::Store { call, at: input.number, position, number: self.progress.rows, row };
                    // The class of a computed value may have a meaning that the core doesn't see.
                    let value = value.filter(|it| !matches!((source, it), (Source::Computed(_), Value::Text(_))));
                    self.store_unusual(position, value, request).await?
                }
            };
            let is_numbered = event == Event::Insert && table.auto_increment.is_some_and(|(at, _)| at == position);
            if !defers_nulls && !is_numbered && is_forbidden_null(table, position, row) {
                row[position] = self.replace_null(position).await?;
            }
        }
    }

    /// Carries out the leading assignments that only convert a given value, and returns their number.
    ///
    /// Most are of this kind, and one `contain` outside an asynchronous function serves all of them.
    fn assign_plain(
        &self,
        assignments: &[Assignment],
        (input, literals): (Input<'a>, Input<'a>),
        row: &mut [Value<'a>],
    ) -> Attempt<usize> {
        let mut try_assign = |&Assignment { position, ref source, .. }: &Assignment| {
            let (value, is_json) = match *source {
                Source::Input(at) => (input.get_plain(at)?, self.plan.rules.has_documents),
                Source::Literal(at) => (literals.get_plain(at)?, false),
                _ => return None,
            };
            let column = &self.table.columns[position];
            inject("a conversion", std::slice::from_ref(value));
            row[position] = match value {
                Value::Null => column.is_nullable.then_some(Value::Null)?,
                _ => column.storage.convert(*value, is_json, &self.table.keys.zone, self.arena)?,
            };
            Some(())
        };
        contain(|| assignments.iter().map_while(&mut try_assign).count())
    }

    /// Returns the stored form of an assignment that `convert` has declined. Without a `value`, Python computes it too.
    async fn store_unusual(
        &mut self,
        position: usize,
        value: Option<Value<'a>>,
        request: Request<'_>,
    ) -> Outcome<Value<'a>> {
        if let Some(value) = value {
            let storage = &self.table.columns[position].storage;
            if self.progress.drops_notes
                && let Some(rounded) = contain(|| storage.round_decimal(value, self.arena))?
            {
                return Ok(rounded);
            }
            if let Some(stored) = self.progress.conversions.get(position, value) {
                return Ok(self.state.decode(self.arena.alloc_slice_copy(stored))[0]);
            }
        }
        let &[stored, is_reusable, drops_notes] = self.ask_for_row(request, self.table).await? else {
            return Err(Declined::Value.into());
        };
        self.progress.drops_notes = drops_notes == Value::Int(1);
        if let (Some(value), Value::Int(1)) = (value, is_reusable) {
            self.progress.conversions.add(position, value, stored);
        }
        Ok(stored)
    }

    pub(super) async fn replace_null(&mut self, position: usize) -> Outcome<Value<'a>> {
        let rows = self.ask(Request::ReplaceNull { position }, self.table, Declined::Constraint).await?;
        Ok(rows[0][0])
    }

    /// Gives a column its default. A BEFORE INSERT trigger may still supply a value where there is none.
    pub(super) async fn assign_default(&mut self, position: usize, row: &mut [Value<'a>], event: Event) -> Outcome {
        let table = self.table;
        let value = match &table.columns[position].default {
            // An AUTO_INCREMENT column gets 0, which asks for an id unless NO_AUTO_VALUE_ON_ZERO is set.
            DefaultValue::Initial => Values(&table.initial).nth(position),
            DefaultValue::Missing if event == Event::Insert && self.has_trigger(Timing::Before, event) => {
                Some(Value::Null)
            }
            DefaultValue::Missing => None,
            DefaultValue::Computed(expr) => self.compute(table, position, expr, row)?,
        };
        row[position] = match value {
            Some(value) => value,
            None => self.ask_for_default(position, row).await?,
        };
        Ok(())
    }

    pub(super) async fn ask_for_default(&mut self, position: usize, row: &[Value<'a>]) -> Outcome<Value<'a>> {
        self.ask_for_value(Request::StoreDefault { position, number: self.progress.rows, row }, self.table).await
    }

    /// Refuses or replaces the NULLs in NOT NULL columns, once the row is complete.
    pub(super) async fn enforce_not_null(&mut self, row: &mut [Value<'a>]) -> Outcome {
        if (0..self.table.columns.len()).any(|at| is_forbidden_null(self.table, at, row)) {
            let rows = self.ask(Request::EnforceNotNull { row }, self.table, Declined::Constraint).await?;
            row.copy_from_slice(rows[0]);
        }
        Ok(())
    }

    /// Computes the generated columns. `allows_nulls` is for a row that is not complete yet.
    pub(super) async fn generate(&mut self, table: &'a Table, row: &mut [Value<'a>], allows_nulls: bool) -> Outcome {
        for (position, column) in table.columns.iter().enumerate() {
            if let Some(expr) = &column.generated {
                row[position] = self.generate_value(table, position, expr, row, allows_nulls).await?;
            }
        }
        Ok(())
    }

    /// Returns a stored row as the session reads it, with its own values of the VIRTUAL columns.
    pub(super) async fn compute_virtual(&mut self, stored: Row<'a>) -> Outcome<Row<'a>> {
        let table = self.table;
        if !table.columns.iter().any(|column| column.is_computed_on_read) {
            return Ok(stored);
        }
        let row = self.arena.alloc_slice_copy(stored);
        for (position, column) in table.columns.iter().enumerate().filter(|it| it.1.is_computed_on_read) {
            if let Some(expr) = &column.generated {
                let value = self.generate_value(table, position, expr, &row[..table.columns.len()], true).await?;
                if column.is_nullable || !value.is_null() {
                    row[position] = value;
                }
            }
        }
        Ok(row)
    }

    async fn generate_value(
        &mut self,
        table: &'a Table,
        position: usize,
        expr: &Expr,
        row: &[Value<'a>],
        allows_null: bool,
    ) -> Outcome<Value<'a>> {
        match self.compute(table, position, expr, row)? {
            Some(value) if allows_null || table.columns[position].is_nullable || !value.is_null() => Ok(value),
            _ => {
                let request = Request::StoreGenerated { position, number: self.progress.rows, allows_null, row };
                self.ask_for_value(request, table).await
            }
        }
    }

    /// Sets the columns with ON UPDATE CURRENT_TIMESTAMP that have no assignment.
    pub(super) fn stamp(&mut self, assignments: &[Assignment], row: &mut [Value<'a>]) -> Outcome {
        for (position, column) in self.table.columns.iter().enumerate() {
            if column.has_update_time && assignments.iter().all(|one| one.position != position) {
                let time_us = self.progress.start_time_us.or_else(|| read_clock(self.context.flags));
                self.progress.start_time_us = time_us;
                let stored = time_us.and_then(|time_us| column.storage.convert_clock(time_us, &self.table.keys.zone));
                row[position] = stored.ok_or(Declined::SessionState)?;
            }
        }
        Ok(())
    }

    /// Evaluates the checks. A cascade from `old` evaluates only those that read a column which it has changed.
    pub(super) async fn check(&mut self, table: &'a Table, row: Row<'a>, old: Option<Row<'a>>) -> Outcome {
        for (number, check) in table.checks.iter().enumerate() {
            let is_unchanged = old.is_some_and(|old| check.condition.columns.iter().all(|&at| old[at] == row[at]));
            if !is_unchanged && !check.is_for_replaced_row {
                self.apply_check(table, number, row).await?;
            }
        }
        Ok(())
    }

    /// Fails if REPLACE would delete a row that its view hides.
    pub(super) async fn check_replaced(&mut self, table: &'a Table, row: Row<'a>) -> Outcome {
        for (number, check) in table.checks.iter().enumerate() {
            if check.is_for_replaced_row {
                self.apply_check(table, number, row).await?;
            }
        }
        Ok(())
    }

    async fn apply_check(&mut self, table: &'a Table, number: usize, row: Row<'a>) -> Outcome {
        let check = &table.checks[number];
        let passes = match self.evaluate(&check.condition, &table.programs, &[], row)? {
            Some(Value::Int(truth)) => truth != 0,
            value => value == Some(Value::Null) && check.accepts_null,
        };
        if !passes {
            self.ask(Request::Check { number, row }, table, Declined::Constraint).await?;
        }
        Ok(())
    }
}

pub(super) fn is_default(source: &Source, input: Input) -> bool {
    matches!(*source, Source::Default) || matches!(*source, Source::Input(at) if input.get_mark(at) == Mark::Default)
}

pub(super) fn is_forbidden_null(table: &Table, position: usize, row: &[Value]) -> bool {
    let column = &table.columns[position];
    row[position].is_null() && !column.is_nullable && column.generated.is_none()
}
