//! Limits the memory of all uncommitted rows together, and decides which transaction may not grow any further.
//!
//! Only a transaction that asks can be refused. If the largest one is idle, prepared or committing, the others go on
//! until the total is half as large again as the limit. Small transactions are never refused.

use std::sync::atomic::Ordering::Relaxed;

use super::shared::Shared;
use super::{Handle, Transaction};

/// A transaction is compared with the others each time it has grown by this much.
const STEP_BYTES: usize = 1 << 20;

#[derive(Default)]
pub struct Size {
    /// The memory of query results that the running statement has collected in order to write them.
    pub input_bytes: usize,
    /// The transaction is refused only if it exceeds the limit alone.
    pub has_priority: bool,
    allowed_bytes: usize,
}

impl Transaction {
    pub fn measure_bytes(&self) -> usize {
        self.writes.measure_bytes() + self.size.input_bytes
    }
}

fn must_refuse(own_bytes: usize, others: &[usize], limit_bytes: usize) -> bool {
    let is_largest = others.iter().all(|&other_bytes| other_bytes <= own_bytes);
    let total_bytes = own_bytes + others.iter().sum::<usize>();
    total_bytes > if is_largest { limit_bytes } else { limit_bytes.saturating_add(limit_bytes / 2) }
}

/// Returns whether the transaction's statement must fail. The caller must have no transaction locked.
pub fn exceeds_limit(shared: &Shared, handle: &Handle) -> bool {
    let mut transaction = handle.lock().unwrap();
    let (id, own_bytes) = (transaction.owner.id, transaction.measure_bytes());
    let Size { allowed_bytes, has_priority, .. } = &mut transaction.size;
    *allowed_bytes = own_bytes.min(*allowed_bytes);
    if own_bytes <= *allowed_bytes + STEP_BYTES {
        return false;
    }
    let has_priority = *has_priority;
    drop(transaction);
    let mut handles = Vec::new();
    if !has_priority {
        handles.extend(shared.latch().transactions.iter().filter(|(other, _)| **other != id).map(|(_, it)| it.clone()));
    }
    let others: Vec<_> = handles.iter().map(|other| other.lock().unwrap().measure_bytes()).collect();
    let is_refused = must_refuse(own_bytes, &others, shared.uncommitted_limit_bytes.load(Relaxed));
    if !is_refused {
        handle.lock().unwrap().size.allowed_bytes = own_bytes;
    }
    is_refused
}
