//! Trims and measures the row writer's descriptions, as `exec/footprint.rs` does for programs.

use std::sync::Arc;

use super::description::{Definition, ForeignKey, Lookup, Plan, Rules, Table};
use super::storage::Storage;
use crate::exec::footprint::{trim, trim_each};
use crate::exec::machine::Program;

impl Table {
    pub fn new(mut definition: Definition, keys: Arc<Program>, programs: Vec<Arc<Program>>, initial: Vec<u8>) -> Self {
        let size_bytes = size_of::<Self>()
            + trim_each(&mut definition.columns, |column| trim_storage(&mut column.storage))
            + trim_each(&mut definition.unique, |unique| trim(&mut unique.key.parts) + trim_lookup(&mut unique.lookup))
            + trim(&mut definition.checks)
            + trim_each(&mut definition.parents, trim_foreign_key)
            + trim_each(&mut definition.children, trim_foreign_key)
            + programs.iter().chain([&keys]).map(|program| program.size_bytes).sum::<usize>()
            + initial.capacity();
        Self { definition, keys, programs, initial, size_bytes }
    }
}

impl Plan {
    pub fn new(table: Arc<Table>, mut rules: Rules, programs: Vec<Arc<Program>>, constants: Vec<u8>) -> Self {
        let size_bytes = size_of::<Self>()
            + trim(&mut rules.given)
            + trim_each(&mut rules.new_rows, trim)
            + trim(&mut rules.omitted)
            + rules.assignments.as_mut().map_or(0, trim)
            + programs.iter().map(|program| program.size_bytes).sum::<usize>()
            + constants.capacity();
        Self { table, rules, programs, constants, size_bytes }
    }
}

fn trim_storage(storage: &mut Storage) -> usize {
    match storage {
        Storage::Enum(members) | Storage::Set(members) => trim_each(members, |member| member.len()),
        _ => 0,
    }
}

fn trim_lookup(lookup: &mut Lookup) -> usize {
    lookup.index.as_mut().map_or(0, |index| trim(&mut index.parts))
}

fn trim_foreign_key(key: &mut ForeignKey) -> usize {
    key.name.capacity()
        + key.other.as_mut().map_or(0, |other| trim(&mut other.key.parts))
        + trim(&mut key.positions)
        + trim(&mut key.other_positions)
        + trim(&mut key.referenced.parts)
        + trim_lookup(&mut key.lookup)
}
