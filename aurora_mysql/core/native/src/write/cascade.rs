//! Carries a parent's change to its children.
//!
//! Each level of a cascade keeps one batch of children in memory, and frees the values of a child once it is written.

use std::ops::ControlFlow;
use std::sync::Arc;

use bumpalo::Bump;

use super::description::{Action, ForeignKey, Table};
use super::keys::{Claims, encode_identity};
use super::progress::Reach;
use super::request::Request;
use super::values::is_forbidden_null;
use super::{Answer, Outcome, Writer, is_same};
use crate::base::ids::TableId;
use crate::context::{Declined, require};
use crate::locks::mode::Mode;
use crate::values::{Row, Value, encode_values};

/// A deeper cascade fails by MySQL's rules. By PostgreSQL's, it continues from the top of the stack.
const MAX_CASCADE_DEPTH: usize = 15;

/// A row whose children are being changed. It is written after them.
struct Parent<'a> {
    table: &'a Arc<Table>,
    old: Row<'a>,
    /// `None` if the row is deleted.
    new: Option<Row<'a>>,
    /// The row whose cascade has led to this one.
    cause: Option<&'a Parent<'a>>,
    depth: usize,
    /// The depth at which this change is repeated if it stays unfinished.
    repeat_depth: usize,
    /// The changed children are reported to Python instead of being followed.
    is_last_level: bool,
}

impl<'a> Parent<'a> {
    fn new(table: &'a Arc<Table>, old: Row<'a>, new: Option<Row<'a>>, depth: usize) -> Self {
        Self { table, old, new, cause: None, depth, repeat_depth: 0, is_last_level: false }
    }

    fn is_on_path(&self, table: TableId, row: Row) -> bool {
        std::iter::successors(Some(self), |it| it.cause).any(|it| it.table.identity.id == table && it.old == row)
    }
}

/// The encoded changes whose children are dealt with later, and the depth at which that starts.
///
/// Either such a change is too deep for the stack, or it has a child on its path, whose pending image would undo the cascade.
type Unfinished = Vec<(Arc<Table>, Vec<u8>, Option<Vec<u8>>, usize)>;

impl<'a> Writer<'a> {
    /// Applies the actions of the children's keys, and replaces `old` with `new` or deletes it.
    pub(super) async fn write_with_cascades(&mut self, old: Row<'a>, new: Option<Row<'a>>) -> Outcome {
        let table = &self.plan.table;
        let is_changed = |key: &ForeignKey| {
            new.is_none_or(|new| {
                key.positions
                    .iter()
                    .any(|&at| old[at] != new[at] || (key.is_postgresql && !old[at].is_identical(&new[at])))
            })
        };
        if !self.checks_keys() || !table.children.iter().any(is_changed) {
            return self.write(table, Some(old), new).await;
        }
        let mut unfinished = Unfinished::new();
        Box::pin(self.cascade_from(Parent::new(table, old, new, 0), &mut unfinished)).await?;
        self.write(table, Some(old), new).await?;
        if let Some(new) = new {
            // A new reference may be to a value that this very change has taken away.
            Box::pin(self.require_changed_parents(table, new, Some(old), None)).await?;
        }
        Box::pin(self.finish(unfinished)).await
    }

    /// Applies the actions of the children's keys that are `chosen`, for a row that is already deleted.
    pub async fn cascade_deletion(&mut self, old: Row<'a>, chosen: fn(&ForeignKey) -> bool) -> Outcome {
        let (table, mut unfinished) = (&self.plan.table, Unfinished::new());
        if !self.checks_keys() || !table.children.iter().any(chosen) {
            return Ok(());
        }
        let arena = Bump::new();
        let mut writer = self.with_arena(&arena);
        let parent = Parent::new(table, old, None, 0);
        for number in (0..table.children.len()).filter(|&number| chosen(&table.children[number])) {
            Box::pin(writer.cascade_by_key(&parent, number, &mut unfinished)).await?;
        }
        self.state.work = writer.into_work();
        Box::pin(self.finish(unfinished)).await
    }

    /// Applies the action of one key for a row that is already written. Python continues with the changed children.
    pub async fn apply_key(&mut self, number: usize, old: Row<'a>, new: Option<Row<'a>>) -> Outcome {
        let parent = Parent { is_last_level: true, ..Parent::new(&self.plan.table, old, new, 0) };
        Box::pin(self.cascade_by_key(&parent, number, &mut Unfinished::new())).await
    }

    /// Carries out the unfinished changes, and those that they leave unfinished.
    async fn finish(&mut self, mut unfinished: Unfinished) -> Outcome {
        while !unfinished.is_empty() {
            for (table, old, new, depth) in &std::mem::take(&mut unfinished) {
                let arena = Bump::new();
                let mut writer = self.with_arena(&arena);
                let (old, new) = (writer.state.decode(old), new.as_ref().map(|new| writer.state.decode(new)));
                let parent = Parent { repeat_depth: depth + 1, ..Parent::new(table, old, new, *depth) };
                Box::pin(writer.cascade_from(parent, &mut unfinished)).await?;
                self.state.work = writer.into_work();
            }
        }
        Ok(())
    }

    async fn cascade_from(&mut self, parent: Parent<'a>, unfinished: &mut Unfinished) -> Outcome {
        for number in 0..parent.table.children.len() {
            self.cascade_by_key(&parent, number, unfinished).await?;
        }
        Ok(())
    }

    async fn cascade_by_key(&mut self, parent: &Parent<'a>, number: usize, unfinished: &mut Unfinished) -> Outcome {
        let (&Parent { table, old, new, depth, .. }, key) = (parent, &parent.table.children[number]);
        let (values, child) = (self.pick(old, &key.positions), key.other.as_ref().ok_or(Declined::Constraint)?.id);
        let new_values = new.map_or(&[][..], |new| self.pick(new, &key.positions));
        let is_kept =
            if key.is_postgresql { new.is_some() && is_same(values, new_values) } else { new_values == values };
        if values.contains(&Value::Null) || is_kept {
            return Ok(());
        }
        require(self.progress.reach > Reach::UnchangedKeys, Declined::Constraint)?;
        self.open(child, None).await?;
        let batch = match self.try_find(table, child, &key.lookup, values).await? {
            Ok(rows) => rows,
            Err(reason) => {
                self.ask(Request::FindChildren { call: key.lookup.call, depth, values }, table, reason).await?
            }
        };
        let mut has_more = self.change_children(parent, number, batch, unfinished).await?;
        while has_more {
            let arena = Bump::new();
            let mut writer = self.with_arena(&arena);
            let batch = writer.ask(Request::ReadChildren { depth }, table, Declined::ManyRows).await?;
            has_more = writer.change_children(parent, number, batch, unfinished).await?;
            self.state.work = writer.into_work();
        }
        Ok(())
    }

    /// Changes a batch of children by the key `number`. Returns true if it ends with an empty row, which announces more.
    async fn change_children(
        &mut self,
        parent: &Parent<'_>,
        number: usize,
        batch: &[Row<'_>],
        unfinished: &mut Unfinished,
    ) -> Outcome<bool> {
        let mut arena = Bump::new();
        for &candidate in batch {
            if candidate.is_empty() {
                return Ok(true);
            }
            arena.reset();
            let mut writer = self.with_arena(&arena);
            let flow = writer.change_child(parent, number, candidate, unfinished).await;
            self.state.work = writer.into_work();
            if flow?.is_break() {
                break;
            }
        }
        Ok(false)
    }

    async fn change_child(
        &mut self,
        parent: &'a Parent<'a>,
        number: usize,
        candidate: Row<'a>,
        unfinished: &mut Unfinished,
    ) -> Outcome<ControlFlow<()>> {
        const NEXT: Outcome<ControlFlow<()>> = Ok(ControlFlow::Continue(()));
        require(self.progress.reach == Reach::Children, Declined::Constraint)?;
        self.pace().await?;
        let (&Parent { table, old, new, depth, .. }, key) = (parent, &parent.table.children[number]);
        let (values, identity) = (self.pick(old, &key.positions), key.other.as_ref().ok_or(Declined::Constraint)?);
        let (action, is_postponed) =
            if new.is_some() { (key.on_update, key.postpones.1) } else { (key.on_delete, key.postpones.0) };
        let primary = self.identify(table, &identity.key, candidate).await?;
        let mode = if key.is_postgresql && action == Action::Restrict { Mode::KeyShare } else { Mode::Exclusive };
        // PostgreSQL locks the children of NO ACTION only when it checks the key.
        let is_locked_later = is_postponed && key.skips_uncommitted;
        let locked = if is_locked_later { Some(candidate) } else { self.lock_row(identity, primary, mode).await? };
        // With PostgreSQL's snapshot, a child is a conflict even if it has gone or changed during the wait.
        let changes = self.context.find_changes(identity.id, || encode_identity(identity, primary));
        if (changes.is_written || changes.may_be_replaced)
            && (action != Action::Restrict || locked != Some(candidate))
            && self.are_linked(table, key, values, self.pick(candidate, &key.other_positions)).await?
        {
            self.ask(Request::RequireVisibleChild { number, row: candidate }, table, Declined::Constraint).await?;
        }
        let Some(row) = locked else { return NEXT };
        let is_pending = action != Action::Restrict && !parent.is_last_level && parent.is_on_path(identity.id, row);
        if (is_pending && new.is_none())
            || !self.are_linked(table, key, values, self.pick(row, &key.other_positions)).await?
        {
            return NEXT;
        }
        if is_postponed {
            self.ask(Request::PostponeReferenced { number, row: old }, table, Declined::Constraint).await?;
            return Ok(ControlFlow::Break(()));
        }
        if action == Action::Restrict || depth >= MAX_CASCADE_DEPTH {
            return Err(self.refuse(Request::RefuseReferenced { number, row: old }, table).await);
        }
        if is_pending {
            unfinished.push((table.clone(), encode_values(old), new.map(encode_values), parent.repeat_depth));
            return NEXT;
        }
        let child = self.describe_child(key, identity.id).await?;
        let image = match (action, new.map(|new| self.pick(new, &key.positions))) {
            (Action::Cascade, None) => None,
            (Action::Cascade, new_values) => Some(self.follow(table, number, child, old, row, new_values).await?),
            _ => Some(self.follow(table, number, child, old, row, None).await?),
        };
        if child.children.is_empty() {
            return self.write(child, Some(row), image).await.and(NEXT);
        }
        if parent.is_last_level {
            let request = Request::ReportCascaded { number, old: row, new: image.unwrap_or_default() };
            self.ask(request, table, Declined::Constraint).await?;
        } else if key.is_postgresql && depth + 1 >= MAX_CASCADE_DEPTH {
            unfinished.push((child.clone(), encode_values(row), image.map(encode_values), 0));
        } else {
            let next = Parent { table: child, old: row, new: image, cause: Some(parent), depth: depth + 1, ..*parent };
            Box::pin(self.cascade_from(next, unfinished)).await?;
        }
        self.write(child, Some(row), image).await.and(NEXT)
    }

    async fn describe_child(&mut self, key: &'a ForeignKey, id: TableId) -> Outcome<&'a Arc<Table>> {
        if let Some(child) = key.child.get() {
            return Ok(child);
        }
        match self.exchange(Request::Describe, Some(id), Declined::Constraint).await? {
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
            let stored = self.ask_for_row(Request::StoreCascaded { number, parent_row, row: image }, parent).await?;
            image.copy_from_slice(stored);
        }
        self.generate(child, image, false).await?;
        self.check(child, image, Some(row)).await?;
        if let Some(unique) = self.find_duplicate(child, row, image, Mode::Exclusive, &mut Claims::new()).await? {
            let request = Request::RefuseCascadedDuplicate { number, unique, parent_row, row: image };
            return Err(self.refuse(request, parent).await);
        }
        self.require_parents(child, image, Some(row), Some(&key.name)).await?;
        Ok(image)
    }
}
