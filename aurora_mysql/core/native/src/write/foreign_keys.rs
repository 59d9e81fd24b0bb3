//! Checks that the parents of a row exist, and carries a parent's change to its children.

use super::description::{Action, ForeignKey, Identity, Table};
use super::keys::Claims;
use super::values::is_forbidden_null;
use super::{Answer, Outcome, Request, Writer, to_value};
use crate::context::Declined;
use crate::exec::Row;
use crate::exec::locking::name_row;
use crate::ids::TableId;
use crate::key;
use crate::locks::mode::Mode;
use crate::locks::name::{Kind, Name};
use crate::value::{Value, encode_values};

const MAX_CASCADE_DEPTH: usize = 15;

/// A row of a table, and the image that replaces it unless it is deleted.
type Change<'a> = (&'a Table, Row<'a>, Option<Row<'a>>);

#[derive(Default)]
struct Cascade<'a> {
    /// The rows whose cascades have led to the current one. Each is written after its children.
    path: Vec<(TableId, Row<'a>)>,
    /// The changes that have a child in `path`. Its pending image would undo the cascade, so they are repeated later.
    unfinished: Vec<Change<'a>>,
}

impl<'a> Writer<'a> {
    /// Returns whether two lists of values are equal in the referenced columns, so that 'Ann' can match 'ann'.
    async fn are_linked(&mut self, owner: &'a Table, key: &ForeignKey, one: Row<'a>, other: Row<'a>) -> Outcome<bool> {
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

    async fn require_changed_parents(
        &mut self,
        table: &'a Table,
        row: Row<'a>,
        old: Option<Row<'a>>,
        cascading: Option<&str>,
    ) -> Outcome {
        for (number, key) in table.parents.iter().enumerate().filter(|_| self.context.flags.checks_foreign_keys) {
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
                self.ask(("postpone_orphan", Declined::Constraint), table, &[to_value(number)], &[row]).await?;
                continue;
            }
            return Err(self.refuse("refuse_orphan", table, &[to_value(number)], &[row]).await);
        }
        Ok(())
    }

    async fn lock_parent(
        &mut self,
        owner: &'a Table,
        key: &ForeignKey,
        parent: &Identity,
        values: Row<'a>,
    ) -> Outcome<bool> {
        if key.is_primary {
            let normalized = self.normalize(owner, &parent.key, values).await?;
            let mode = if key.locks_only_key { Mode::KeyShare } else { Mode::Shared };
            return Ok(self.lock_row(parent, normalized, mode).await?.is_some());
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
                    return Ok(true);
                }
            }
            if is_first {
                self.wait_for_parent(owner, key, parent, values).await?;
            }
        }
        Ok(false)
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
            match self.context.find_incoming(parent.id, &index, &range, name) {
                Ok(None) => return Ok(()),
                Ok(Some(name)) => return self.lock(parent.id, &name, Mode::KeyShare).await.map(|_| ()),
                Err(Declined::BulkRows) => _ = self.ask(("pause", Declined::BulkRows), self.table, &[], &[]).await?,
                // The other transaction's spill file has failed, so this one waits for all of its rows.
                Err(_) => {
                    return self.wait(self.context.lock(&Name::of_table(Kind::Table, parent.id), Mode::Shared)).await;
                }
            }
        }
    }

    /// Applies the actions of the children's keys, and replaces `old` with `new` or deletes it.
    pub(super) async fn write_with_cascades(
        &mut self,
        table: &'a Table,
        old: Row<'a>,
        new: Option<Row<'a>>,
    ) -> Outcome {
        let is_changed = |key: &ForeignKey| new.is_none_or(|new| key.positions.iter().any(|&at| old[at] != new[at]));
        if !self.context.flags.checks_foreign_keys || !table.children.iter().any(is_changed) {
            return self.write(table, Some(old), new).await;
        }
        let mut cascade = Cascade::default();
        Box::pin(self.cascade_from((table, old, new), &mut cascade)).await?;
        self.write(table, Some(old), new).await?;
        if let Some(new) = new {
            // A new reference may be to a value that this very change has taken away.
            Box::pin(self.require_changed_parents(table, new, Some(old), None)).await?;
        }
        self.finish(cascade).await
    }

    /// Applies the actions of the children's keys for a row that is already deleted.
    pub async fn cascade_deletion(&mut self, table: &'a Table, old: Row<'a>) -> Outcome {
        if table.children.is_empty() || !self.context.flags.checks_foreign_keys {
            return Ok(());
        }
        self.finish(Cascade { path: Vec::new(), unfinished: vec![(table, old, None)] }).await
    }

    /// Carries out the unfinished changes, each of which counts as one level deeper than the one before.
    async fn finish(&mut self, mut cascade: Cascade<'a>) -> Outcome {
        let mut depth = 0;
        while !cascade.unfinished.is_empty() {
            for change in std::mem::take(&mut cascade.unfinished) {
                cascade.path = vec![(change.0.identity.id, &[][..]); depth];
                Box::pin(self.cascade_from(change, &mut cascade)).await?;
            }
            depth += 1;
        }
        Ok(())
    }

    async fn cascade_from(&mut self, (table, old, new): Change<'a>, cascade: &mut Cascade<'a>) -> Outcome {
        cascade.path.push((table.identity.id, old));
        for (number, key) in table.children.iter().enumerate() {
            let (values, identity) = (self.pick(old, &key.positions), key.other.as_ref().ok_or(Declined::Constraint)?);
            let new_values = new.map(|new| self.pick(new, &key.positions));
            if values.contains(&Value::Null) || new_values == Some(values) {
                continue;
            }
            let action = if new.is_some() { key.on_update } else { key.on_delete };
            let is_postponed = if new.is_some() { key.postpones.1 } else { key.postpones.0 };
            for &candidate in self.find(table, identity.id, &key.lookup, values).await? {
                self.pace().await?;
                let primary = self.identify(table, &identity.key, candidate).await?;
                let Some(row) = self.lock_row(identity, primary, Mode::Exclusive).await? else { continue };
                let is_pending = action != Action::Restrict && cascade.path.contains(&(identity.id, row));
                if (is_pending && new.is_none())
                    || !self.are_linked(table, key, values, self.pick(row, &key.other_positions)).await?
                {
                    continue;
                }
                if is_postponed {
                    self.ask(("postpone_referenced", Declined::Constraint), table, &[to_value(number)], &[old]).await?;
                    break;
                }
                if action == Action::Restrict || cascade.path.len() > MAX_CASCADE_DEPTH {
                    let place = [to_value(number), to_value(u8::from(action != Action::Restrict))];
                    return Err(self.refuse("refuse_referenced", table, &place, &[old]).await);
                }
                if is_pending {
                    cascade.unfinished.push((table, old, new));
                    continue;
                }
                let child = self.describe_child(key, identity.id).await?;
                let image = match (action, new_values) {
                    (Action::Cascade, None) => None,
                    (Action::Cascade, Some(_)) => Some(self.follow(table, number, child, old, row, new_values).await?),
                    _ => Some(self.follow(table, number, child, old, row, None).await?),
                };
                Box::pin(self.cascade_from((child, row, image), cascade)).await?;
                self.write(child, Some(row), image).await?;
            }
        }
        cascade.path.pop();
        Ok(())
    }

    async fn describe_child(&mut self, key: &'a ForeignKey, id: TableId) -> Outcome<&'a Table> {
        if let Some(child) = key.child.get() {
            return Ok(child);
        }
        let request = || Request { name: "describe", table: Some(id), values: encode_values(&[]), rows: Vec::new() };
        match self.exchange(Declined::Constraint, request).await? {
            Answer::Table(child) => Ok(key.child.get_or_init(|| child)),
            _ => Err(Declined::Constraint.into()),
        }
    }

    /// Returns the checked image of a child's row that gets new values or NULLs for the key `number` of `parent`.
    async fn follow(
        &mut self,
        parent: &'a Table,
        number: usize,
        child: &'a Table,
        parent_row: Row<'a>,
        row: Row<'a>,
        values: Option<Row<'a>>,
    ) -> Outcome<Row<'a>> {
        let (key, image) = (&parent.children[number], self.arena.alloc_slice_copy(row));
        for (part, &at) in key.other_positions.iter().enumerate() {
            image[at] = values.map_or(Value::Null, |values| values[part]);
        }
        let has_nulls = key.other_positions.iter().any(|&at| is_forbidden_null(child, at, image));
        if has_nulls || (key.has_other_types && values.is_some()) {
            let stored = self.ask_for_row("store_cascaded", parent, &[to_value(number)], &[parent_row, image]).await?;
            image.copy_from_slice(stored);
        }
        self.generate(child, image, false).await?;
        self.check(child, image, Some(row)).await?;
        if let Some(unique) = self.find_duplicate(child, row, image, false, &mut Claims::new()).await? {
            let place = [to_value(number), to_value(unique)];
            return Err(self.refuse("refuse_cascaded_duplicate", parent, &place, &[parent_row, image]).await);
        }
        self.require_parents(child, image, Some(row), Some(&key.name)).await?;
        Ok(image)
    }
}
