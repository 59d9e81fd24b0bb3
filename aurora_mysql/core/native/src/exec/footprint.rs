//! Frees the spare capacity that parsing leaves in a program, and measures the rest for the plan cache's budget.
//!
//! Each function returns the bytes that its argument owns on the heap, apart from a few small and rare operands.

use super::plan::{Choices, Code, IndexScan, Instruction, Search};

/// Moves the items, because mimalloc would shrink their block in place and free nothing.
pub fn trim<T>(items: &mut Vec<T>) -> usize {
    if items.capacity() > items.len() {
        let mut exact = Vec::with_capacity(items.len());
        exact.append(items);
        *items = exact;
    }
    size_of_val(items.as_slice())
}

pub fn trim_each<T>(items: &mut Vec<T>, trim_item: impl FnMut(&mut T) -> usize) -> usize {
    trim(items) + items.iter_mut().map(trim_item).sum::<usize>()
}

pub fn trim_code(code: &mut Code) -> usize {
    trim_each(&mut code.instructions, trim_instruction)
        + trim(&mut code.labels)
        + trim(&mut code.constants)
        + trim(&mut code.tables)
}

fn trim_instruction(instruction: &mut Instruction) -> usize {
    match instruction {
        Instruction::Seek { search, .. } => size_of::<Search>() + trim_search(search),
        Instruction::SeekBest { searches, .. } => trim_each(searches, trim_search),
        Instruction::Choose(choice) => choice.trim(),
        Instruction::Call { arguments, .. }
        | Instruction::Request { arguments, .. }
        | Instruction::Invoke { arguments, .. }
        | Instruction::Load { arguments, .. } => trim(arguments),
        Instruction::Append { values, .. } | Instruction::NextBuffered { values, .. } => trim(values),
        Instruction::CountKey { key, .. } | Instruction::Find { key, .. } => trim(key),
        Instruction::Group { key, saved, .. } => trim(key) + trim(saved),
        Instruction::Sort { order, .. } => trim(order),
        Instruction::Accumulate { aggregate, .. } => size_of_val(&**aggregate),
        Instruction::Window { window, .. } => size_of_val(&**window),
        _ => 0,
    }
}

pub fn trim_search(search: &mut Search) -> usize {
    trim_each(&mut search.scans, trim_scan)
        + trim(&mut search.inverted)
        + search.reading.columns.as_mut().map_or(0, trim)
        + search.locking.as_mut().map_or(0, |it| trim(&mut it.key) + it.gaps.as_mut().map_or(0, trim_scan))
}

fn trim_scan(scan: &mut IndexScan) -> usize {
    let trim_choices = |choices: &mut Choices| if let Choices::Values(values) = choices { trim(values) } else { 0 };
    trim(&mut scan.index.parts) + trim_each(&mut scan.ranges, |range| trim_each(&mut range.prefix, trim_choices))
}
