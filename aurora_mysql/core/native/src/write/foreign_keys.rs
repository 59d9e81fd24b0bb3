//! Checks that the parents of a row exist.

use super::description::{ForeignKey, Identity, Table};
use super::keys::encode_identity;
use super::request::Request;
use super::{Outcome, Writer};
use crate::context::Declined;
use crate::exec::locking::name_row;
use crate::locks::mode::Mode;
use crate::locks::name::{Kind, Name};
use crate::transaction::context::Grant;
use crate::values::{Row, Value, key};

impl<'a> Writer<'a> {
    /// Returns whether a write deals with its row's parents and children at once.
    pub(super) fn checks_keys(&self) -> bool {
        self.context.flags.checks_foreign_keys && !self.progress.postpones_keys
    }

    /// Returns whether two lists of values are equal in the referenced columns, so that 'Ann' can match 'ann'.
    pub(super) async fn are_linked(
        &mut self,
        owner: &'a Table,
        key: &ForeignKey,
        one: Row<'a>,
        other: Row<'a>,
    ) -> Outcome<bool> {
        if one == other || one.contains(&Value::Null) || other.contains(&Value::Null) {
            return Ok(one == other);
        }
        let one = self.normalize(owner, &key.referenced, one).await?;
        Ok(key::are_equal(one, self.normalize(owner, &key.referenced, other).await?))
    }

    /// Locks the parents of a row. Of one that replaces `old`, only the changed keys are checked, and not `cascading`.
    ///
    /// As in InnoDB, all keys are checked if the primary key changes, because every index entry is then new.
    pub async fn require_parents(
        &mut self,
        table: &'a Table,
        row: Row<'a>,
        old: Option<Row<'a>>,
        cascading: Option<&str>,
    ) -> Outcome {
        let old =
            old.filter(|old| table.identity.key.parts.iter().all(|part| old[part.position] == row[part.position]));
        self.require_changed_parents(table, row, old, cascading).await
    }

    pub(super) async fn require_changed_parents(
        &mut self,
        table: &'a Table,
        row: Row<'a>,
        old: Option<Row<'a>>,
        cascading: Option<&str>,
    ) -> Outcome {
        if !self.checks_keys() {
            return Ok(());
        }
        for (number, key) in table.parents.iter().enumerate() {
            let is_unchanged = old.is_some_and(|old| key.positions.iter().all(|&at| old[at] == row[at]));
            if is_unchanged || key.positions.iter().any(|&at| row[at].is_null()) || cascading == Some(key.name.as_str())
            {
                continue;
            }
            let values = self.pick(row, &key.positions);
            if let Some(parent) = &key.other {
                let is_own_parent = parent.id == table.identity.id
                    && self.are_linked(table, key, self.pick(row, &key.other_positions), values).await?;
                if is_own_parent || self.lock_parent(table, key, parent, values).await? {
                    continue;
                }
            }
            if key.postpones.1 {
                self.ask(Request::PostponeOrphan { number, row }, table, Declined::Constraint).await?;
                continue;
            }
            return Err(self.refuse(Request::RefuseOrphan { number, row }, table).await);
        }
        Ok(())
    }

    /// Returns false also for a parent that PostgreSQL's snapshot may lack. The postponed check then decides.
    async fn lock_parent(
        &mut self,
        owner: &'a Table,
        key: &ForeignKey,
        parent: &Identity,
        values: Row<'a>,
    ) -> Outcome<bool> {
        if key.is_primary {
            let normalized = self.normalize(owner, &parent.key, values).await?;
            let mode = if key.is_postgresql { Mode::KeyShare } else { Mode::Shared };
            let exists = if key.skips_uncommitted {
                self.lock_existing_row(parent, normalized, mode).await?
            } else {
                self.lock_row(parent, normalized, mode).await?.is_some()
            };
            let changes = self.context.find_changes(parent.id, || encode_identity(parent, normalized));
            return Ok(exists && !changes.may_be_replaced && !(changes.is_written && key.has_other_unique_keys));
        }
        self.lock_table(parent.id, Mode::KeyShare).await?;
        // Another transaction may have written the parent, and commit it while this one looks or waits.
        for is_first in [true, false] {
            for &row in self.find(owner, parent.id, &key.lookup, values).await? {
                let primary = self.identify(owner, &parent.key, row).await?;
                // As in InnoDB, a reference to another index leaves the rest of the parent free to change.
                if let Some(locked) = self.lock_row(parent, primary, Mode::KeyShare).await?
                    && self.are_linked(owner, key, self.pick(locked, &key.other_positions), values).await?
                {
                    let changes = self.context.find_changes(parent.id, || encode_identity(parent, primary));
                    return Ok(!changes.is_written && !changes.may_be_replaced);
                }
            }
            if key.skips_uncommitted {
                break;
            }
            if is_first {
                self.wait_for_parent(owner, key, parent, values).await?;
            }
        }
        Ok(false)
    }

    /// Locks a row that is committed or the transaction's own, and returns whether it exists.
    ///
    /// If there is none, this neither waits for a transaction that is inserting the key nor blocks a later one.
    async fn lock_existing_row(&mut self, identity: &Identity, key: Row<'a>, mode: Mode) -> Outcome<bool> {
        let name = Name::of_key(identity.id, None, key.iter().copied());
        let needs_lock = self.lock_table(identity.id, mode).await?;
        let grant = if needs_lock { self.context.try_lock(&name, mode) } else { Grant::Held };
        let exists = self.find_by_key(identity, key).await?.is_some();
        match grant {
            Grant::Busy if exists => return Ok(self.lock_row(identity, key, mode).await?.is_some()),
            Grant::New(held) if !exists => self.context.weaken(&name, held),
            _ => {}
        }
        Ok(exists)
    }

    async fn wait_for_parent(
        &mut self,
        owner: &'a Table,
        key: &ForeignKey,
        parent: &Identity,
        values: Row<'a>,
    ) -> Outcome {
        let index = owner.keys.order_by(&key.referenced.parts);
        let start = index.encode_values(values.iter().copied());
        let range = start.clone()..[&start, &[key::END][..]].concat();
        let name = |stored: &[u8], row: &[u8]| name_row(parent.id, &parent.key.parts, stored, row);
        loop {
            match self.context.find_incoming(parent.id, &index, &range, false, name) {
                Ok(None) => return Ok(()),
                Ok(Some(name)) => return self.lock(parent.id, &name, Mode::KeyShare).await.map(|_| ()),
                Err(Declined::BulkRows) => _ = self.ask(Request::Pause, self.table, Declined::BulkRows).await?,
                // The other transaction's spill file has failed, so this one waits for all of its rows.
                Err(_) => {
                    return self.wait(self.context.lock(&Name::of_table(Kind::Table, parent.id), Mode::Shared)).await;
                }
            }
        }
    }
}
