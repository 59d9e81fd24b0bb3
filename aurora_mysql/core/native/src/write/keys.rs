//! Locks and finds rows by their keys, and writes them.
//!
//! A row that is read after its lock was granted stays as it is. Everything else that is read may be outdated.

use bumpalo::Bump;

use super::description::{Identity, Key, Lookup, Table, Unique};
use super::request::Request;
use super::{Outcome, Stop, Writer};
use crate::base::ids::TableId;
use crate::context::{Attempt, Declined};
use crate::exec::MAX_WORK;
use crate::exec::machine::{Execution, State};
use crate::exec::plan::Index;
use crate::exec::ranges::make_prefix_range;
use crate::inverted::elements;
use crate::locks::gaps::Insertion;
use crate::locks::mode::Mode;
use crate::locks::name::{Kind, Name};
use crate::store::scan::KeyRange;
use crate::transaction::SLICE;
use crate::transaction::context::Grant;
use crate::transaction::key_changes::KeyChange;
use crate::transaction::write_set::RowChange;
use crate::values::{Row, Value, encode_values, key};

/// After this many rows, a statement looks up the table's last key to save later lookups.
const MIN_LOADED_ROWS: u64 = 16;

/// The locks on a row's new values that the transaction didn't have before.
pub type Claims = Vec<Name>;

/// Returns the key under which the row store and the write set have a row.
pub fn encode_identity(identity: &Identity, normalized: &[Value]) -> Vec<u8> {
    let mut encoded = Vec::with_capacity(32);
    for (part, &value) in identity.key.parts.iter().zip(normalized) {
        key::append_number_as(&mut encoded, Some(part.kind), value);
    }
    encoded
}

/// Returns the lock of normalized values of a unique index.
pub fn name_values(table: &Table, unique: &Unique, normalized: &[Value]) -> Name {
    Name::of_key(table.identity.id, unique.name.as_deref(), normalized.iter().copied())
}

impl<'a> Writer<'a> {
    /// Has Python check that the session may use a table, unless it has done so for this mode.
    pub(super) async fn open(&mut self, table: TableId, intention: Option<Mode>) -> Outcome {
        if self.exchange.is_some() && !self.progress.opened.contains(&(table, intention)) {
            self.ask(Request::Open { table_id: table, mode: intention }, self.table, Declined::SessionState).await?;
            self.progress.opened.push((table, intention));
        }
        Ok(())
    }

    /// Takes a table's intention lock, and returns whether its rows need locks.
    pub(super) async fn lock_table(&mut self, table: TableId, mode: Mode) -> Outcome<bool> {
        self.open(table, Some(mode.intention())).await?;
        if table >= TableId::FIRST_TEMPORARY {
            return Ok(false);
        }
        loop {
            match self.context.try_lock_table(table, mode)? {
                Some(is_whole) => return Ok(!is_whole),
                None => self.wait(self.context.lock(&Name::of_table(Kind::Table, table), mode.intention())).await?,
            }
        }
    }

    /// Waits if a request has joined a queue.
    pub(super) async fn wait(&mut self, request: Attempt<()>) -> Outcome {
        if request.is_err() {
            self.ask(Request::Wait, self.table, Declined::LockWait).await?;
            self.context.is_queued.set(false);
        }
        Ok(())
    }

    /// Takes a lock on a row or a unique value, and returns false if the transaction had it.
    pub(super) async fn lock(&mut self, table: TableId, name: &Name, mode: Mode) -> Outcome<bool> {
        let grant = if self.lock_table(table, mode).await? { self.context.try_lock(name, mode) } else { Grant::Held };
        if grant == Grant::Busy {
            self.wait(self.context.lock(name, mode)).await?;
        }
        Ok(grant != Grant::Held)
    }

    pub(super) fn is_loaded(&self, table: &Table) -> bool {
        self.context.read_latest(table.identity.id).is_ok()
    }

    /// Returns the equality keys of values of a key's columns. `owner` has the key in its description.
    pub(super) async fn normalize(&mut self, owner: &'a Table, key: &Key, values: Row<'a>) -> Outcome<Row<'a>> {
        if let Some(call) = key.call {
            return self.ask_for_row(Request::Normalize { call, values }, owner).await;
        }
        if key.parts.iter().all(|part| part.collation.is_none()) {
            return Ok(values);
        }
        let (state, parts) = (&mut self.state, key.parts.iter().zip(values));
        (state.program, state.max_work) = (&owner.keys, usize::MAX);
        Ok(self.arena.alloc_slice_try_fill_iter(parts.map(|(part, &value)| state.normalize(part, value)))?)
    }

    pub(super) fn pick_key(&self, key: &Key, row: &[Value<'a>]) -> Row<'a> {
        self.arena.alloc_slice_fill_iter(key.parts.iter().map(|part| row[part.position]))
    }

    /// Returns the values of a row that no other row may have in an index. With a NULL, there are none.
    pub(super) fn list_unique_values(&self, unique: &Unique, row: &[Value<'a>]) -> &'a [Row<'a>] {
        match self.pick_key(&unique.key, row) {
            values if values.contains(&Value::Null) => &[],
            [Value::Text(array), others @ ..] if unique.is_multi_valued => {
                let join = |element| self.state.extend_row(self.arena.alloc([Value::Text(element)]), others);
                self.arena.alloc_slice_copy(&elements::list(array).map(join).collect::<Vec<_>>())
            }
            values => self.arena.alloc([values]),
        }
    }

    /// Returns the normalized values that a row has in a key.
    pub(super) async fn identify(&mut self, owner: &'a Table, key: &Key, row: &[Value<'a>]) -> Outcome<Row<'a>> {
        self.normalize(owner, key, self.pick_key(key, row)).await
    }

    /// Returns the newest rows in a range of the row store, with the transaction's own.
    fn fetch(&mut self, index: &Index, range: &KeyRange) -> Attempt<&'a [Row<'a>]> {
        let snapshot = self.context.read_latest(index.table)?;
        self.state.max_work = self.state.work + MAX_WORK;
        let mut execution =
            Execution { state: &mut self.state, flags: self.context.flags, context: Some(self.context) };
        let rows = execution.fetch_equal(&snapshot, index, range)?;
        Ok(self.arena.alloc_slice_fill_iter(rows.iter().map(|row| self.state.decode(row.data))))
    }

    /// Indexes a slice of a large transaction's rows, in an arena of its own. Returns false if more remain.
    fn try_index_own_rows(&self, owner: &Table, index: &Index) -> bool {
        let is_large = self.context.transaction().writes.get(index.table).is_some_and(|it| it.count_rows() > SLICE);
        let Some(Ok(snapshot)) = is_large.then(|| self.context.read_latest(index.table)) else { return true };
        let arena = Bump::new();
        let mut state = State::new(&owner.keys, &arena, &[], Vec::new());
        let mut execution = Execution { state: &mut state, flags: self.context.flags, context: Some(self.context) };
        !matches!(execution.update_own_index(&snapshot, index), Err(Declined::ManyRows))
    }

    /// Returns the row of the statement's table with a stored key, if the transaction has written or deleted it.
    pub(super) fn find_own(&mut self, key: &[u8]) -> Outcome<Option<Option<Row<'a>>>> {
        let transaction = self.context.transaction();
        let change = transaction.writes.get(self.table.identity.id).map_or(Ok(None), |writes| writes.get(key));
        let change = self.check_spill(change)?;
        Ok(change.map(|change| change.after().map(|data| self.state.decode(self.arena.alloc_slice_copy(data)))))
    }

    /// Returns the newest rows of `table` that may have the stored `values`.
    pub(super) async fn find(
        &mut self,
        owner: &'a Table,
        table: TableId,
        lookup: &Lookup,
        values: Row<'a>,
    ) -> Outcome<&'a [Row<'a>]> {
        match self.try_find(owner, table, lookup, values).await? {
            Ok(rows) => Ok(rows),
            Err(reason) => self.ask(Request::Find { call: lookup.call, values }, owner, reason).await,
        }
    }

    /// Returns what `find` does, or the reason why the row store can't answer.
    pub(super) async fn try_find(
        &mut self,
        owner: &'a Table,
        table: TableId,
        lookup: &Lookup,
        values: Row<'a>,
    ) -> Outcome<Attempt<&'a [Row<'a>]>> {
        self.open(table, None).await?;
        while lookup.index.as_ref().is_some_and(|index| !self.try_index_own_rows(owner, index)) {
            self.ask(Request::Pause, self.table, Declined::ManyRows).await?;
        }
        loop {
            (self.state.program, self.state.max_work) = (&owner.keys, usize::MAX);
            let found = lookup.index.as_ref().ok_or(Declined::Index).and_then(|index| {
                let normalized = index.parts.iter().zip(values).map(|(part, &value)| self.state.normalize(part, value));
                let range = make_prefix_range(index, &normalized.collect::<Attempt<Vec<_>>>()?)?;
                self.fetch(index, &range)
            });
            match found {
                Err(Declined::PageWait) => self.wait_for_pages().await?,
                found => return Ok(found),
            }
        }
    }

    /// Has a worker thread read the pages that the last `fetch` has missed.
    async fn wait_for_pages(&mut self) -> Outcome {
        self.ask(Request::FetchPages, self.table, Declined::PageWait).await.map(drop)
    }

    /// Returns true if a key is known to be beyond those of the committed rows, as the keys of a dump are.
    fn follows_committed_keys(&mut self, index: &Index, key: &[u8]) -> bool {
        if self.progress.last_committed_key.is_none()
            && self.exchange.is_some()
            && self.progress.rows > MIN_LOADED_ROWS
            && self.context.has_whole_table(index.table)
            && let Ok(snapshot) = self.context.read_latest(index.table)
        {
            let mut execution = Execution { state: &mut self.state, flags: self.context.flags, context: None };
            let last = execution.fetch(&snapshot, index, &KeyRange::Between(Vec::new(), vec![key::END]), 1, true);
            let last = last.map_or(&[key::END][..], |rows| rows.first().map_or(&[], |row| row.key));
            self.progress.last_committed_key = Some(last.to_vec());
        }
        self.progress.last_committed_key.as_deref().is_some_and(|last| last < key)
    }

    /// Returns the newest row with a normalized primary key.
    pub(super) async fn find_by_key(&mut self, identity: &Identity, key: Row<'a>) -> Outcome<Option<Row<'a>>> {
        let index = Index { table: identity.id, number: 0, parts: Vec::new(), is_whole_key: true };
        let stored_key = encode_identity(identity, key);
        if identity.id == self.table.identity.id && self.follows_committed_keys(&index, &stored_key) {
            return Ok(self.find_own(&stored_key)?.flatten());
        }
        let range = KeyRange::Point(stored_key);
        let rows = loop {
            match self.fetch(&index, &range) {
                Ok(rows) => break rows,
                Err(Declined::PageWait) => self.wait_for_pages().await?,
                Err(reason) => {
                    break self.ask(Request::FindByKey { table_id: identity.id, key }, self.table, reason).await?;
                }
            }
        };
        Ok(rows.first().copied())
    }

    /// Locks a normalized primary key, and returns its row.
    pub(super) async fn lock_row(&mut self, identity: &Identity, key: Row<'a>, mode: Mode) -> Outcome<Option<Row<'a>>> {
        self.lock(identity.id, &Name::of_key(identity.id, None, key.iter().copied()), mode).await?;
        self.find_by_key(identity, key).await
    }

    async fn find_unique(
        &mut self,
        table: &'a Table,
        unique: &Unique,
        (values, normalized): (Row<'a>, Row<'a>),
    ) -> Outcome<Option<Row<'a>>> {
        if unique.name.is_none() {
            return self.find_by_key(&table.identity, normalized).await;
        }
        for &row in self.find(table, table.identity.id, &unique.lookup, values).await? {
            for &own in self.list_unique_values(unique, row) {
                if key::are_equal(self.normalize(table, &unique.key, own).await?, normalized) {
                    return Ok(Some(row));
                }
            }
        }
        Ok(None)
    }

    /// Locks values of a unique index, and returns the row that already has them, locked.
    ///
    /// In the `mode` `Shared`, that row is only in the way. As in InnoDB, several sessions can then find it at the same
    /// time, and its other columns can change unless the index is its primary key. In `Update`, it can get children.
    pub async fn claim(
        &mut self,
        table: &'a Table,
        unique: &Unique,
        values: Row<'a>,
        mode: Mode,
        claims: &mut Claims,
    ) -> Outcome<Option<Row<'a>>> {
        let id = table.identity.id;
        if values.contains(&Value::Null) {
            return Ok(None);
        }
        let value = (values, self.normalize(table, &unique.key, values).await?);
        if !self.lock_table(id, Mode::Exclusive).await? {
            return self.find_unique(table, unique, value).await;
        }
        let name = name_values(table, unique, value.1);
        let grant = self.context.try_lock(&name, Mode::Exclusive);
        let is_weaker = mode != Mode::Exclusive;
        let is_taken = grant == Grant::Busy && is_weaker && self.find_unique(table, unique, value).await?.is_some();
        if grant == Grant::Busy {
            self.wait(self.context.lock(&name, if is_taken { mode } else { Mode::Exclusive })).await?;
        }
        loop {
            let Some(found) = self.find_unique(table, unique, value).await? else {
                if is_taken && self.lock(id, &name, Mode::Exclusive).await? {
                    continue;
                }
                claims.extend(matches!(grant, Grant::New(None) | Grant::Busy).then_some(name));
                return Ok(None);
            };
            // The row may be on its way out, or to another value.
            let key = self.identify(table, &table.identity.key, found).await?;
            let row_mode = if mode == Mode::Shared { Mode::KeyShare } else { mode };
            if unique.name.is_none() || !self.lock(id, &Name::of_key(id, None, key.iter().copied()), row_mode).await? {
                match grant {
                    Grant::New(held) if is_weaker => {
                        self.context.weaken(&name, Some(held.map_or(mode, |held| held.join(mode))));
                    }
                    // This attempt or an earlier one has waited for the transaction that inserted the row.
                    _ if mode == Mode::Update && (grant == Grant::Busy || self.context.is_statement_lock(&name)) => {
                        self.context.weaken(&name, Some(mode));
                    }
                    _ => {}
                }
                return Ok(Some(found));
            }
        }
    }

    /// Waits for the gaps that block a row, without the locks on its new values.
    ///
    /// The owner of a gap may want to insert the same values, and InnoDB lets it.
    pub(super) async fn wait_for_gaps(&mut self, insertion: Insertion, claims: &mut Claims) -> Outcome {
        claims.drain(..).for_each(|name| self.context.weaken(&name, None));
        self.wait(self.context.wait_for_gaps(insertion)).await
    }

    /// Replaces the locked row `old` with `new`, which has the same key. Either may be absent.
    ///
    /// Returns the insertion, and writes nothing, if a gap lock blocks it.
    pub(super) async fn try_write(
        &mut self,
        table: &'a Table,
        old: Option<Row<'a>>,
        new: Option<Row<'a>>,
    ) -> Outcome<Option<Insertion>> {
        let (id, row) = (table.identity.id, new.or(old).ok_or(Stop::Declined(Declined::Value))?);
        let key = self.identify(table, &table.identity.key, row).await?;
        if old.is_some() && self.exchange.is_some() && id < TableId::FIRST_TEMPORARY {
            self.require_single_row(table, key).await?;
        }
        if self.context.must_spill() {
            self.ask(Request::Spill, self.table, Declined::LargeTransaction).await?;
        }
        // The owner of a gap has a lock on the table too.
        let may_meet_gaps = !self.context.has_whole_table(id)
            && new.is_some_and(|new| old.is_none_or(|old| changes_indexes(table, old, new)));
        let (before, is_deleted) = (old.map(|old| self.encode(old)), new.is_none());
        let is_unchanged =
            self.plan.rules.writes_unchanged_rows && old.zip(new).is_some_and(|(old, new)| std::ptr::eq(old, new));
        let row = before.clone().filter(|_| is_deleted || is_unchanged).unwrap_or_else(|| self.encode(row));
        let (key, change) = (encode_identity(&table.identity, key), RowChange { before, row, is_deleted });
        self.state.work += change.row.len() / crate::exec::BYTES_PER_WORK;
        let result = self.context.write(id, &key, change, may_meet_gaps);
        if is_deleted
            && let Some(writes) = self.context.transaction().writes.get_mut(id)
            && writes.key_positions.is_empty()
        {
            writes.key_positions = table.identity.key.parts.iter().map(|part| part.position).collect();
        }
        self.check_spill(result)
    }

    /// Has Python refuse a key that an earlier release gave to several rows. The row store has no such table.
    async fn require_single_row(&mut self, table: &Table, key: Row<'a>) -> Outcome {
        let id = table.identity.id;
        if !self.progress.without_duplicates.contains(&id)
            && (self.is_loaded(table)
                || self.ask_for_value(Request::RequireSingleRow { key }, table).await? == Value::Int(0))
        {
            self.progress.without_duplicates.push(id);
        }
        Ok(())
    }

    /// Replaces the locked row `old` with `new`, whose values are locked. Either may be absent.
    pub(super) async fn write(&mut self, table: &'a Table, mut old: Option<Row<'a>>, new: Option<Row<'a>>) -> Outcome {
        let (identity, mut moved) = (&table.identity, None);
        if let Some((before, after)) = old.zip(new)
            && identity.key.parts.iter().any(|part| before[part.position] != after[part.position])
            && let from = self.identify(table, &identity.key, before).await?
            && let to = self.identify(table, &identity.key, after).await?
            && !key::are_equal(from, to)
        {
            let successor = Some((encode_identity(identity, to), encode_values(self.pick_key(&identity.key, after))));
            let change = KeyChange { table: identity.id, key: encode_identity(identity, from), successor };
            self.try_write(table, old.take(), None).await?;
            moved = Some((self.context.transaction().writes.mark(), change));
        }
        while let Some(insertion) = self.try_write(table, old, new).await? {
            self.wait_for_gaps(insertion, &mut Claims::new()).await?;
        }
        if let Some((position, change)) = moved {
            // The move follows the deletion of a row that had the new key.
            self.context.transaction().writes.add_key_change(position, change);
            self.context.transaction().writes.history.join_as_update(identity.id);
        }
        Ok(())
    }
}

pub(super) fn changes_indexes(table: &Table, old: Row, new: Row) -> bool {
    table.columns.iter().zip(old.iter().zip(new)).any(|(column, (old, new))| column.is_indexed && old != new)
}
