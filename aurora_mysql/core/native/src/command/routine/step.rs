//! A stored program as one kind of caller runs it, and its compiled steps. `sql/native/programs/` writes the JSON.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use bumpalo::Bump;
use serde::Deserialize;

use super::code::Code;
use super::frame::Frame;
use super::results::ResultFormat;
use super::user_targets::UserTarget;
use super::variants::Variants;
use crate::command::mysql::Command;
use crate::context::panics::contain;
use crate::context::session_values::{Name, StatementScope};
use crate::context::{Attempt, Declined, Tag, require};
use crate::values::zone::Zone;
use crate::values::{DAY_US, Row, Value, Values, is_calendar_day};
use crate::write::storage::Storage;

#[derive(Deserialize)]
pub struct Variable {
    /// The name in a note about a rounded value. Without it, such a note is dropped.
    name: Option<String>,
    storage: Storage,
    /// A trigger's variable stands for a column of NEW (true) or OLD, and has its stored value.
    pub column: Option<(bool, usize)>,
}

/// A routine belongs to one chain of callers, so routines form a tree, whose depth Python has checked.
pub struct Routine {
    pub code: Arc<Code>,
    pub variables: Vec<Variable>,
    pub zone: Zone,
    /// The steps by position and `ReadLocks`.
    pub steps: Vec<[Variants; 3]>,
    /// The number of consecutive invocations that have declined after much work, or were skipped for that reason.
    pub failures: AtomicU32,
}

/// A variable that gets a value, and whether that value is a JSON document in its stored form.
pub type Target = (usize, bool);

#[derive(Deserialize)]
pub enum Action {
    Test,
    /// Gives each target the value of an expression.
    Assign(Vec<Target>),
    /// Assigns the row of SELECT ... INTO or FETCH. Each column has its position, and goes to one kind of variable.
    Into {
        locals: Vec<(usize, Target)>,
        users: Vec<(usize, UserTarget)>,
    },
    Set(UserTarget),
    /// Opens a cursor with this many columns.
    Open(usize),
    Write,
    Send(ResultFormat),
    /// Each part gives a value to one of `inputs`. Afterwards, the parameters in `outputs` go to variables of the caller.
    Call {
        inputs: Vec<Target>,
        outputs: Vec<(usize, Target)>,
    },
    Begin,
    Commit,
    /// Gives a named statement its text, which the step's shape shows to be valid.
    Prepare {
        name: Name,
        text: PreparedText,
        origin: String,
    },
    Deallocate(Name),
}

#[derive(Deserialize)]
pub enum PreparedText {
    Variable(Name),
    Constant(String),
}

/// A command, each of whose parameters is a variable or a constant.
pub struct Part {
    pub command: Arc<Command>,
    pub variables: Vec<Option<usize>>,
    /// Has an encoded value for every parameter.
    pub constants: Vec<u8>,
    /// The variables in LIMIT, which must not be NULL or negative.
    pub limits: Vec<usize>,
    pub scope: StatementScope,
    /// The command's program needs the `scope`, or another value of the session.
    pub reads_session: bool,
}

pub struct Step {
    pub action: Action,
    pub parts: Vec<Part>,
    pub callee: Option<Arc<Routine>>,
    /// Python's description of a query's columns.
    pub columns: Tag,
}

impl Routine {
    /// Returns a variable as expressions see it, so a TIMESTAMP is in local time.
    pub fn read<'a>(&self, frame: &Frame, variable: usize, arena: &'a Bump) -> Attempt<Value<'a>> {
        let Variable { storage, column, .. } = &self.variables[variable];
        match (frame.get(variable, arena), storage, column) {
            (Value::DateTime(utc_us), Storage::DateTime { is_timestamp: true, .. }, Some(_))
                if is_calendar_day(utc_us.div_euclid(DAY_US)) =>
            {
                self.to_local_time(utc_us)
            }
            // Python has stored the later instant of a repeated local time, with its offset.
            (Value::Text(_), Storage::DateTime { is_timestamp: true, .. }, None) => Err(Declined::Value),
            (value, ..) => Ok(value),
        }
    }

    /// Declines the later instant of a local time that occurs twice, which only Python keeps.
    fn to_local_time<'a>(&self, utc_us: i64) -> Attempt<Value<'a>> {
        let local_us = utc_us + self.zone.find_offset_us(utc_us).ok_or(Declined::Value)?;
        let (_, greatest) = self.zone.find_offsets_us(local_us).ok_or(Declined::Value)?;
        let earlier_us = local_us - greatest;
        let is_first = earlier_us == utc_us || self.zone.find_offset_us(earlier_us) != Some(greatest);
        is_first.then_some(Value::DateTime(local_us)).ok_or(Declined::Value)
    }

    pub fn list_parameters<'a>(&self, frame: &Frame, part: &'a Part, arena: &'a Bump) -> Attempt<Row<'a>> {
        let is_count = |&at: &usize| matches!(frame.get(at, arena), Value::Int(count) if (0..1 << 63).contains(&count));
        require(part.limits.iter().all(is_count), Declined::Value)?;
        let values = Values(&part.constants).collect_in(arena, part.variables.len());
        for (value, variable) in values.iter_mut().zip(&part.variables) {
            *value = variable.map_or(Ok(*value), |at| self.read(frame, at, arena))?;
        }
        Ok(values)
    }

    /// Converts values to the types of their variables, and assigns all of them or none.
    ///
    /// `rounded` receives the names for the notes about rounded decimals. Without it, such a value declines.
    pub fn assign<'a>(
        &self,
        frame: &mut Frame,
        targets: &[Target],
        values: Row<'a>,
        mut rounded: Option<&mut Vec<String>>,
        arena: &'a Bump,
    ) -> Attempt<()> {
        require(targets.len() == values.len(), Declined::Value)?;
        let (values, utc) = (arena.alloc_slice_copy(values), Zone::Fixed { offset_s: 0 });
        for (value, &(at, is_json)) in values.iter_mut().zip(targets).filter(|(value, _)| !value.is_null()) {
            let Variable { name, storage, column } = &self.variables[at];
            // Unlike a column, a TIMESTAMP variable holds local time.
            let zone = if column.is_some() { &self.zone } else { &utc };
            let is_instant = column.is_none()
                && matches!(storage, Storage::DateTime { is_timestamp: true, .. })
                && matches!(*value, Value::Text(text) if text.ends_with(b"+00:00"));
            *value = match (contain(|| storage.convert(*value, is_json, zone, arena))?, &mut rounded) {
                (Some(Value::DateTime(utc_us)), _) if is_instant => self.to_local_time(utc_us)?,
                (Some(stored), _) => stored,
                (None, Some(names)) if matches!(value, Value::Decimal(_)) => {
                    names.extend(name.clone());
                    contain(|| storage.round_decimal(*value, arena))?.ok_or(Declined::Value)?
                }
                _ => return Err(Declined::Value),
            };
        }
        values.iter().zip(targets).for_each(|(&value, &(at, _))| frame.set(at, value));
        Ok(())
    }
}
