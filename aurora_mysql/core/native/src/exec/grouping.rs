//! Computes groups and their aggregates. Groups keep the order of their first rows.

use std::collections::{BTreeMap, BTreeSet};

use super::Execution;
use super::decimal::Decimal;
use super::ordinal::Ordinal;
use super::plan::{Aggregate, AggregateFunction, Grouping, Slot, Source};
use super::query::Sink;
use crate::context::{Attempt, Declined, require};
use crate::value::Value;

#[derive(Clone, Default)]
struct Accumulator<'a> {
    count: i128,
    exact_sum: Option<Decimal>,
    double_sum: Option<f64>,
    extreme: Option<(Ordinal<'a>, Value<'a>)>,
    seen: BTreeSet<Ordinal<'a>>,
}

struct Group<'a> {
    first_row: Vec<Value<'a>>,
    accumulators: Vec<Accumulator<'a>>,
}

fn list_slots(sources: &[Source]) -> impl Iterator<Item = Slot> {
    sources.iter().flat_map(|source| source.first_slot..source.first_slot + source.width)
}

impl<'a> Execution<'a> {
    /// Calls `sink` with the first row and the aggregates of each group in the slots.
    pub fn visit_groups(&mut self, sources: &'a [Source], grouping: &'a Grouping, sink: Sink<'_, 'a>) -> Attempt<bool> {
        for group in self.collect_groups(sources, grouping)? {
            list_slots(sources).zip(group.first_row).for_each(|(slot, value)| self.slots[slot] = value);
            for (aggregate, state) in grouping.aggregates.iter().zip(group.accumulators) {
                let result = match aggregate.function {
                    AggregateFunction::Count => Some(Value::Int(state.count)),
                    AggregateFunction::Sum => {
                        state.exact_sum.map(|sum| sum.to_value(self.arena)).or(state.double_sum.map(Value::Float))
                    }
                    AggregateFunction::Min | AggregateFunction::Max => state.extreme.map(|(_, value)| value),
                };
                self.slots[aggregate.slot] = result.unwrap_or(Value::Null);
            }
            if !sink(self)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn collect_groups(&mut self, sources: &'a [Source], grouping: &'a Grouping) -> Attempt<Vec<Group<'a>>> {
        let start_group =
            |first_row| Group { first_row, accumulators: vec![Accumulator::default(); grouping.aggregates.len()] };
        let (mut groups, mut numbers) = (Vec::new(), BTreeMap::new());
        self.join(sources, if grouping.needs_one_row { 1 } else { usize::MAX }, &mut |this| {
            let number = match &grouping.keys[..] {
                [] => 0,
                keys => *numbers.entry(this.evaluate_keys(keys)?).or_insert(groups.len()),
            };
            if number == groups.len() {
                groups.push(start_group(list_slots(sources).map(|slot| this.slots[slot]).collect()));
                this.charge(groups[number].first_row.len())?;
            }
            for (aggregate, state) in grouping.aggregates.iter().zip(&mut groups[number].accumulators) {
                this.accumulate(aggregate, state)?;
            }
            Ok(!grouping.needs_one_row)
        })?;
        if groups.is_empty() && grouping.keys.is_empty() {
            groups.push(start_group(list_slots(sources).map(|_| Value::Null).collect()));
        }
        Ok(groups)
    }

    fn accumulate(&mut self, aggregate: &'a Aggregate, state: &mut Accumulator<'a>) -> Attempt<()> {
        use AggregateFunction::{Count, Max, Min, Sum};
        self.charge(1)?;
        let value = self.evaluate(&aggregate.argument)?;
        let key = aggregate.key.as_ref().map(|key| self.evaluate_key(key)).transpose()?;
        match (aggregate.function, value, key) {
            (_, Value::Null, _) => {}
            (Min, _, Some(key)) if state.extreme.is_some_and(|(least, _)| key >= least) => {}
            (Max, _, Some(key)) if state.extreme.is_some_and(|(greatest, _)| key <= greatest) => {}
            (Min | Max, ..) => state.extreme = Some((key.ok_or(Declined::Value)?, value)),
            (_, _, Some(key)) if !state.seen.insert(key) => {}
            (Count, ..) => state.count += 1,
            (Sum, Value::Float(number), _) => {
                let sum = state.double_sum.get_or_insert(0.0);
                *sum += number;
                require(sum.is_finite(), Declined::Value)?;
            }
            (Sum, ..) => {
                let number = Decimal::from_value(value).ok_or(Declined::Value)?;
                state.exact_sum =
                    Some(state.exact_sum.map_or(Some(number), |sum| sum.add(number)).ok_or(Declined::Value)?);
            }
        }
        Ok(())
    }
}
