//! Executes plans over the row store.
//!
//! The executor knows no errors or warnings. It declines whatever is unusual, and Python then defines the result.

mod access;
mod decimal;
mod expression;
mod functions;
mod grouping;
mod insert;
mod locking;
mod ordinal;
mod output;
mod plan;
mod query;
mod storage;
mod temporal;
mod write;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use bumpalo::Bump;

use crate::collation::{Collation, has_only_bytes_up_to};
use crate::context::{Attempt, Context, Declined, Executable, Outcome, TableSnapshot, require};
use crate::ids::TableId;
use crate::value::{Kind, Value};
use plan::{Plan, Statement};

/// Other sessions wait while a statement runs, so its work is limited. A unit is one operator, or roughly 20 ns.
const MAX_WORK: usize = 200_000;
const ROW_WORK: usize = 20;
const SEARCH_WORK: usize = 50;
const BYTES_PER_WORK: usize = 16;
/// A thread frees its arena if a statement made it larger than this.
const MAX_IDLE_ARENA_BYTES: usize = 1 << 20;
/// A plan that keeps exceeding `MAX_WORK` is tried only once in this many executions.
const MAX_BACKOFF: u32 = 256;

thread_local! {
    static ARENA: RefCell<Bump> = RefCell::default();
}

type Row<'a> = &'a [Value<'a>];

pub struct Program {
    plan: Plan,
    collations: Vec<Arc<Collation>>,
    /// The number of consecutive executions that exceeded `MAX_WORK`, or were skipped for that reason.
    overruns: AtomicU32,
}

impl Program {
    pub fn new(plan: Plan, collations: Vec<Arc<Collation>>) -> Self {
        Self { plan, collations, overruns: 0.into() }
    }

    fn accepts(&self, literals: &[Value]) -> bool {
        literals.len() == self.plan.literals.len()
            && self.plan.literals.iter().zip(literals).all(|pair| match pair {
                (None, Value::Null) | (Some(Kind::Decimal), Value::Decimal(_)) => true,
                // Larger integers are decimals in MySQL.
                (Some(Kind::Int), Value::Int(number)) => (i64::MIN.into()..=u64::MAX.into()).contains(number),
                (Some(Kind::Text), Value::Text(text)) => {
                    str::from_utf8(text).is_ok() && has_only_bytes_up_to(text, self.plan.max_byte)
                }
                _ => false,
            })
    }
}

impl Executable for Program {
    fn execute(
        &self,
        context: &mut dyn Context,
        literals: &[Value],
        response: &mut Vec<u8>,
        sequence: u8,
    ) -> Attempt<Outcome> {
        require(self.accepts(literals), Declined::Value)?;
        let overruns = self.overruns.load(Relaxed);
        if !(overruns.is_power_of_two() || overruns.is_multiple_of(MAX_BACKOFF)) {
            self.overruns.fetch_add(1, Relaxed);
            return Err(Declined::ManyRows);
        }
        let snapshots = self.plan.tables.iter().map(|&table| Ok((table, context.read(table)?)));
        let snapshots = snapshots.collect::<Attempt<Vec<_>>>()?;
        let start = response.len();
        let (outcome, work) = ARENA.with_borrow_mut(|arena| {
            let mut execution = Execution::new(self, context, &snapshots, literals, arena);
            let result = (execution.run(&self.plan, response, sequence), execution.work);
            drop(execution);
            if arena.allocated_bytes() > MAX_IDLE_ARENA_BYTES {
                *arena = Bump::new();
            }
            arena.reset();
            result
        });
        if work > MAX_WORK {
            self.overruns.fetch_add(1, Relaxed);
        } else if overruns > 0 {
            self.overruns.store(0, Relaxed);
        }
        outcome.inspect_err(|_| response.truncate(start))
    }
}

/// The state of one execution. Its values point into the plan, the literals or the arena.
struct Execution<'a> {
    context: &'a mut dyn Context,
    collations: &'a [Arc<Collation>],
    arena: &'a Bump,
    slots: &'a mut [Value<'a>],
    snapshots: &'a [(TableId, TableSnapshot)],
    subquery_results: BTreeMap<usize, &'a [Row<'a>]>,
    start_time_us: Option<i64>,
    work: usize,
}

impl<'a> Execution<'a> {
    fn new(
        program: &'a Program,
        context: &'a mut dyn Context,
        snapshots: &'a [(TableId, TableSnapshot)],
        literals: Row<'a>,
        arena: &'a Bump,
    ) -> Self {
        let slots = arena.alloc_slice_fill_copy(program.plan.slot_count, Value::Null);
        slots[..literals.len()].copy_from_slice(literals);
        Self {
            context,
            collations: &program.collations,
            arena,
            slots,
            snapshots,
            subquery_results: BTreeMap::new(),
            start_time_us: None,
            work: 0,
        }
    }

    fn run(&mut self, plan: &'a Plan, response: &mut Vec<u8>, sequence: u8) -> Attempt<Outcome> {
        for (slot, constant) in &plan.constants {
            self.slots[*slot] = self.evaluate(constant)?;
        }
        Ok(match &plan.statement {
            Statement::Select(query, output) => {
                let rows = self.run_query(query, usize::MAX)?;
                output.append_rows(rows, plan.max_byte, response, sequence)?;
                Outcome::Rows(rows.len())
            }
            Statement::Insert(target, insert) => Outcome::Written(self.insert(target, insert)?),
            Statement::Update(target, source, changes) => Outcome::Written(self.update(target, source, changes)?),
            Statement::Delete(source, children) => Outcome::Written(self.delete(source, children)?),
        })
    }

    fn charge(&mut self, work: usize) -> Attempt<()> {
        self.work += work;
        require(self.work <= MAX_WORK, Declined::ManyRows)
    }

    /// Charges for an operation that reads all of `value`.
    fn charge_for(&mut self, value: Value) -> Attempt<()> {
        match value {
            Value::Text(data) | Value::Bytes(data) => self.charge(1 + data.len() / BYTES_PER_WORK),
            _ => self.charge(1),
        }
    }

    fn set_slots(&mut self, first: plan::Slot, values: &[Value<'a>]) {
        self.slots[first..][..values.len()].copy_from_slice(values);
    }
}
