//! Begins and ends a session's transactions, and runs the statements that set their savepoints and modes.

use std::sync::Arc;

use super::Core;
use super::protocol::{STATUS_AUTOCOMMIT, append_autocommit_change};
use super::runner::{Runner, Settings};
use super::statement::{Action, Setting, Statement};
use crate::context::{Attempt, Declined, Outcome, Written, require};
use crate::locks::Owner;
use crate::transaction::{Handle, Options, Transaction};
use crate::value::Value;

impl Runner {
    /// Runs BEGIN, COMMIT or ROLLBACK, but leaves a transaction with rows to commit open.
    pub(super) fn control_transaction(&mut self, core: &Core, action: &Action) -> Attempt<()> {
        if let Some(transaction) = self.transaction.as_ref().map(|handle| handle.lock().unwrap()) {
            match (action, transaction.writes.is_empty()) {
                (Action::Commit, false) => return Ok(()),
                (Action::Begin(_), false) => return Err(Declined::TransactionControl),
                // Python logs the counters, so that the next writer doesn't generate the same ids.
                (Action::Rollback, _) if transaction.uses_counters => return Err(Declined::TransactionControl),
                _ => require(transaction.is_small(&core.shared), Declined::LargeTransaction)?,
            }
        }
        self.end_transaction(core);
        if let Action::Begin(is_read_only) = *action {
            self.transaction = Some(self.begin(core, false, is_read_only));
        }
        Ok(())
    }

    /// Sets or releases a savepoint of the open transaction.
    pub(super) fn change_savepoints(&self, core: &Core, action: &Action, values: &[Value]) -> Attempt<()> {
        let (Some(handle), [Value::Text(name)]) = (&self.transaction, values) else {
            return Err(Declined::TransactionControl);
        };
        let (mut transaction, name) = (handle.lock().unwrap(), String::from_utf8_lossy(name).to_ascii_lowercase());
        if let Action::Savepoint = action {
            transaction.add_savepoint(&core.shared, name);
        } else {
            let position = transaction.savepoints.iter().rposition(|savepoint| savepoint.name == name);
            transaction.savepoints.truncate(position.ok_or(Declined::TransactionControl)?);
        }
        Ok(())
    }

    /// Runs a SET statement, unless it must commit.
    pub(super) fn set(
        &mut self,
        core: &Core,
        statement: &Arc<Statement>,
        setting: Setting,
        values: &[Value],
        command: &[u8],
        out: &mut Vec<u8>,
    ) -> Attempt<()> {
        let (start, old_status) = (out.len(), self.settings.status);
        match (setting, values) {
            (Setting::Autocommit(Some(false)), _) | (Setting::Autocommit(None), [Value::Int(0)]) => {
                self.settings.status &= !STATUS_AUTOCOMMIT;
            }
            (Setting::Autocommit(Some(true)), _) | (Setting::Autocommit(None), [Value::Int(1)]) => {
                if old_status & STATUS_AUTOCOMMIT == 0 {
                    self.control_transaction(core, &Action::Commit)?;
                    require(self.transaction.is_none(), Declined::TransactionControl)?;
                }
                self.settings.status |= STATUS_AUTOCOMMIT;
            }
            (Setting::Autocommit(None), _) => return Err(Declined::Value),
            _ if self.settings.tracks_transactions => return Err(Declined::SessionState),
            (Setting::Isolation(level), _) => self.settings.isolation = level,
            (Setting::ReadOnly(is_read_only), _) => self.settings.is_read_only = is_read_only,
        }
        let Settings { status, isolation, is_read_only, tracks_autocommit, .. } = self.settings;
        self.effects.settings = Some((status & STATUS_AUTOCOMMIT != 0, isolation.label(), is_read_only));
        self.finish(core, statement, command, Outcome::Written(Written::default()), out);
        if tracks_autocommit && status != old_status {
            out.truncate(start);
            append_autocommit_change(out, self.status());
        }
        Ok(())
    }

    pub(super) fn begin(&self, core: &Core, is_autocommit: bool, is_read_only: bool) -> Handle {
        let (isolation, is_read_only) = (self.settings.isolation, self.settings.is_read_only || is_read_only);
        let owner = Owner { session: self.id, id: core.shared.allocate_owner_id() };
        Transaction::create(owner, Options { isolation, is_read_only, is_autocommit }, self.started)
    }

    pub(super) fn end_transaction(&mut self, core: &Core) {
        if let Some(handle) = self.transaction.take() {
            let mut transaction = handle.lock().unwrap();
            if transaction.is_registered() {
                transaction.end(&core.shared, usize::MAX);
            }
        }
    }
}
