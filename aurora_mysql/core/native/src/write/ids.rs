//! Generates AUTO_INCREMENT values and hidden keys.

use super::request::Request;
use super::storage::Storage;
use super::{Outcome, Writer, to_value};
use crate::context::Declined;
use crate::values::Value;

/// The most values that are reserved at a time if the number of rows is unknown.
const MAX_RESERVED_IDS: u64 = 65_536;
/// A statement asks Python for one hidden key at a time, and for one more after each so many rows.
const ROWS_PER_RESERVED_KEY: u64 = 16;
/// Python chooses the hidden keys of a table whose counter has reached this. `engine/auto_increment.py` explains why.
const HIGH_COUNTER: u64 = 7 << 60;
/// MySQL refuses a DOUBLE id from 2^63 on, but earlier releases accepted those below this.
const MIN_REFUSED_ID: f64 = i128::MAX as f64;

/// Returns the number in an AUTO_INCREMENT column, which may be a FLOAT or a DOUBLE.
///
/// As in MySQL, such a number is limited to the range of BIGINT.
pub fn read_id(value: Value) -> i128 {
    match value {
        Value::Int(id) => id,
        Value::Float(id) => (id.round_ties_even() as i64).into(),
        _ => 0,
    }
}

impl<'a> Writer<'a> {
    /// Returns the statement's next id. As in InnoDB, ids are reserved for all rows of VALUES together, or in doubling
    /// blocks for the rows of a query, and those that stay unused are lost.
    pub async fn generate_id(&mut self) -> Outcome<i128> {
        let (table, ids) = (self.table, &mut self.progress.ids);
        let step = ids.step.unwrap_or(1);
        if ids.next < ids.end {
            ids.next += step;
            return Ok(ids.next - step);
        }
        ids.last_block = (2 * ids.last_block).clamp(1, MAX_RESERVED_IDS);
        let count = Some(std::mem::take(&mut ids.expected_rows)).filter(|&rows| rows > 0).unwrap_or(ids.last_block);
        // For a table that isn't loaded, Python looks for all ids of a block in one query.
        let is_plain = ids.step.is_none() && (self.exchange.is_none() || count == 1 || self.is_loaded(table));
        let first = match is_plain.then(|| self.context.generate_ids(table.identity.id, count, false)).flatten() {
            Some(first) => first.into(),
            None => read_id(self.ask_for_id(Request::ReserveIds { count }).await?),
        };
        (self.progress.ids.next, self.progress.ids.end) = (first + step, first + i128::from(count) * step);
        // InnoDB's counter stops at the type's maximum, so a full table reports a duplicate.
        Ok(table.auto_increment.map_or(first, |(_, max)| first.min(max.into())))
    }

    async fn ask_for_id(&mut self, request: Request<'_>) -> Outcome<Value<'a>> {
        self.context.transaction().uses_counters |= self.exchange.is_some();
        let rows = self.ask(request, self.table, Declined::InstanceState).await?;
        Ok(rows.first().and_then(|row| row.first()).copied().unwrap_or(Value::Null))
    }

    /// Has Python report a DOUBLE id that is too large for an integer.
    pub(super) async fn check_id(&mut self, position: usize, id: Value<'a>) -> Outcome {
        if let (Storage::Double, Value::Float(MIN_REFUSED_ID..)) = (&self.table.columns[position].storage, id) {
            self.ask(Request::ReportHugeId { value: id }, self.table, Declined::Value).await?;
        }
        Ok(())
    }

    /// Returns true for a FLOAT or DOUBLE above every id that can be generated. As in InnoDB, it leaves the counter alone.
    fn is_beyond_counter(&self, id: i128) -> bool {
        self.table.auto_increment.is_some_and(|(_, max)| id > max.into())
    }

    /// Makes the table's counter and the statement's reserved ids continue above an id that was stored.
    pub async fn skip_past(&mut self, id: i128) -> Outcome {
        if self.is_beyond_counter(id) {
            return Ok(());
        }
        let ids = &mut self.progress.ids;
        let step = ids.step.unwrap_or(1);
        if ids.next <= id && id > 0 {
            ids.next += ((id - ids.next) / step + 1) * step;
        }
        self.raise_counter(id).await
    }

    /// Makes the table's counter continue above an id that was stored.
    pub(super) async fn raise_counter(&mut self, id: i128) -> Outcome {
        let Ok(stored @ 1..) = u64::try_from(id.min(u64::MAX.into())) else { return Ok(()) };
        if self.is_beyond_counter(id) {
            return Ok(());
        }
        if self.plan.rules.uses_sequence {
            self.context.record_stored_id(self.table.identity.id, stored);
        } else if self.progress.ids.step.is_some() || !self.context.record_id(self.table.identity.id, stored) {
            self.ask_for_id(Request::AdvanceCounter { stored }).await?;
        }
        Ok(())
    }

    /// Returns a new hidden key. It comes from the AUTO_INCREMENT counter unless a column uses that.
    pub(super) async fn generate_hidden_key(&mut self) -> Outcome<Value<'a>> {
        let table = self.table;
        let key = table.auto_increment.is_none().then(|| self.context.generate_ids(table.identity.id, 1, false));
        match key.flatten().filter(|&key| key < HIGH_COUNTER) {
            Some(key) => Ok(to_value(key)),
            None => {
                if self.progress.hidden_keys.is_empty() {
                    let count = (self.progress.rows / ROWS_PER_RESERVED_KEY).clamp(1, MAX_RESERVED_IDS);
                    let first = read_id(self.ask_for_id(Request::GenerateHiddenKeys { count }).await?);
                    self.progress.hidden_keys = first..first + i128::from(count);
                }
                Ok(self.progress.hidden_keys.next().map_or(Value::Null, Value::Int))
            }
        }
    }
}
