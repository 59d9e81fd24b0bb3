//! Writes the rows of a change to a table's copy in the row store.

use std::sync::Arc;

use super::record::RowChange;
use crate::base::ids::Lsn;
use crate::collation::has_only_bytes_up_to;
use crate::store::before_images::Replaced;
use crate::store::record::{Record, Schema, Write};
use crate::store::{Store, Table};
use crate::values::{Value, Values};

/// A copy that has every visible commit. `engine/rowstore/table_copy.py` sets its limits.
pub struct Target {
    pub store: Arc<Store>,
    pub table: Arc<Table>,
    /// A worker thread applies a commit with more rows, or a change with more bytes.
    pub max_rows: usize,
    pub max_bytes: usize,
    /// The redo's before-images have the values that the table stores.
    pub has_exact_images: bool,
}

/// Appends the derived value `number` of a column's value. Returns `None` if only Python can compute it.
fn append_derived(schema: &Schema, number: usize, value: Value, out: &mut Vec<u8>) -> Option<()> {
    match (value, &schema.derived[number]) {
        (Value::Null, _) => value.write(out),
        (Value::Text(text), Some((_, collation))) if has_only_bytes_up_to(text, collation.max_byte) => {
            let mut key = Vec::with_capacity(text.len());
            collation.append_equality_key(&mut key, text);
            Value::Text(&key).write(out);
        }
        _ => return None,
    }
    Some(())
}

impl Target {
    /// Returns the store's records for a change, or `None` if Python must apply it or report its error.
    pub(super) fn encode(&self, change: &RowChange, commit_rows: usize) -> Option<(Vec<Write>, Replaced)> {
        if commit_rows > self.max_rows || change.upserts.count_bytes() > self.max_bytes {
            return None;
        }
        let schema = self.table.schema();
        let mut writes: Vec<Write> = Vec::with_capacity(change.deletes.len() + change.upserts.len());
        let mut derived = Vec::new();
        let mut encoded = Vec::with_capacity(512);
        for key in change.deletes.iter() {
            derived.clear();
            for (part, value) in schema.indexes[0].iter().zip(key) {
                match part.position.checked_sub(schema.width) {
                    Some(number) => append_derived(schema, number, value, &mut derived)?,
                    None => value.write(&mut derived),
                }
            }
            encoded.clear();
            schema.append_key(&mut encoded, 0, Values(&derived)).ok()?;
            writes.push((encoded[..].into(), Record::TOMBSTONE.0.into()));
        }
        for row in change.upserts.iter() {
            derived.clear();
            let mut values = Vec::with_capacity(schema.kinds.len());
            values.extend(row);
            for (number, source) in schema.derived.iter().enumerate() {
                append_derived(schema, number, *values.get(source.as_ref()?.0)?, &mut derived)?;
            }
            values.extend(Values(&derived));
            encoded.clear();
            let key_bytes = schema.encode(&values, self.table.definition.shape(), &mut encoded).ok()?;
            writes.push((encoded[..key_bytes].into(), encoded[key_bytes..].into()));
        }
        let before = change.before.as_ref().filter(|_| self.has_exact_images && self.table.needs_before_images());
        let pairs = writes.iter().map(|(key, record)| (&**key, &**record));
        let replaced = before.map(|before| self.table.list_replaced(pairs, before));
        Some((writes, replaced.unwrap_or_default()))
    }

    pub(super) fn apply(&self, (writes, replaced): (Vec<Write>, Replaced), lsn: Lsn, horizon_lsn: Lsn) {
        self.store.apply(&self.table, writes, replaced, lsn, horizon_lsn);
    }
}
