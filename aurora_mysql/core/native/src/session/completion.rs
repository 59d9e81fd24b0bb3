//! Acknowledges a successful statement, and records it in the statistics.

use std::sync::Arc;

use super::runner::Runner;
use super::statement::Statement;
use super::statistics::{Measurement, Record, Source};
use super::{Core, postgresql};
use crate::context::{Outcome, Written};
use crate::values::Value;
use crate::wire::protocol::{COM_STMT_EXECUTE, append_ok, read_parameters};

impl Runner {
    /// Completes the response of a successful statement, and records the statement.
    pub(super) fn finish(
        &mut self,
        core: &Core,
        statement: &Arc<Statement>,
        command: &[u8],
        outcome: Outcome,
        out: &mut Vec<u8>,
    ) {
        self.keep_assignments();
        let measurement = match outcome {
            Outcome::Rows { sent, found } => {
                (self.effects.row_count, self.effects.found_rows) = (-1, Some(found));
                self.effects.warned = (statement.warning_count > 0).then(|| statement.tag.clone());
                self.measure(sent, 0)
            }
            Outcome::Written(written) => self.acknowledge(statement, &written, out),
        };
        self.effects.statements += 1;
        self.spend_next();
        let describe = || self.describe(statement, command, measurement);
        if measurement.latency_s <= self.settings.record_above_s {
            core.statistics.add_to_totals(statement, measurement, describe);
        } else if core.statistics.add_record(describe()) {
            core.mailbox.event.signal();
        }
    }

    /// Appends the OK packet of a statement without rows, and applies the statement's effects on the session.
    pub fn acknowledge(&mut self, statement: &Statement, written: &Written, out: &mut Vec<u8>) -> Measurement {
        if let Some(counts) = self.postgresql.as_mut().map(|session| session.complete(out)) {
            return self.measure(counts.sent, counts.written);
        }
        append_ok(out, self.status(), statement.warning_count, written);
        self.effects.warned = (statement.warning_count > 0).then(|| statement.tag.clone());
        self.effects.row_count = written.affected_rows as i64;
        self.effects.last_insert_id = written.last_insert_id.or(self.effects.last_insert_id);
        let results = written.results.as_ref();
        self.effects.found_rows = results.and_then(|it| it.found_rows).or(self.effects.found_rows);
        self.measure(results.map_or(0, |it| it.rows_sent), written.affected_rows)
    }

    pub fn measure(&self, rows_sent: u64, rows_affected: u64) -> Measurement {
        let latency_s = self.started.elapsed().as_secs_f64();
        Measurement { started: self.started, latency_s, lock_wait_s: self.lock_wait_s, rows_sent, rows_affected }
    }

    pub fn describe(&self, statement: &Statement, command: &[u8], measurement: Measurement) -> Record {
        let read = |body| {
            let (id, body) = <[u8]>::split_first_chunk(body)?;
            let prepared = self.prepared.get(u32::from_le_bytes(*id))?;
            let mut values = read_parameters(body, &prepared.types)?;
            // The tag of a folded statement serves many texts.
            values.extend(statement.template.max_folded_byte.map(|_| Value::Bytes(&prepared.text.sql)));
            Some(values)
        };
        let source = match command.strip_prefix(&[COM_STMT_EXECUTE]).and_then(read) {
            _ if self.postgresql.is_some() => postgresql::describe_request(command),
            Some(values) => {
                let mut row = Vec::new();
                values.iter().for_each(|value| value.write(&mut row));
                Source::Parameters(row)
            }
            None => Source::Text(command[1..].to_vec()),
        };
        Record { client: self.client.clone(), statement: statement.tag.clone(), source, measurement }
    }
}
