"""Decide whether the order in which foreign keys act can change the result of a write.

PostgreSQL applies the keys after the statement, one level at a time. The row writer follows each row's children at
once, to any depth, which is faster.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from typing import Literal, NamedTuple

from aurora_mysql.catalog.model import Catalog, ForeignKey, Table
from aurora_mysql.postgresql.rows.expressions import Scope
from aurora_mysql.postgresql.rows.storage import is_generated
from aurora_mysql.postgresql.tree import DELETE, INSERT, MERGE, UPDATE
from aurora_mysql.postgresql.write.triggers import list_triggers

Effect = Literal["CHECK", "DELETE", "UPDATE"]
_EVENTS = {INSERT: "INSERT", UPDATE: "UPDATE", DELETE: "DELETE"}


class _Step(NamedTuple):
    """A change of `parent` has an `effect` on `child`."""

    parent: Table
    child: Table
    key: ForeignKey
    effect: Effect


class KeyTiming(NamedTuple):
    """Whether the keys must wait for the end of a write, and for the end of a larger statement that it is a part of.

    With `has_order`, the core must decline the write if it reaches a child. With `fires_triggers`, an action fires
    a child table's statement triggers, even if it finds no row.
    """

    waits: bool
    waits_as_part: bool
    has_order: bool
    fires_triggers: bool


def choose_timing(scope: Scope, *, has_mysql_triggers: bool, calls_code: bool) -> KeyTiming:
    """Decide when the keys of a statement's table apply. With `calls_code`, a volatile function sees its rows."""
    table, catalog, tree = scope.table, scope.statement.schema.catalog, scope.tree
    actions = [(one["commandType"], one["targetList"]) for one in tree.get("mergeActionList") or [tree]]
    if tree["onConflict"] and tree["onConflict"]["onConflictSet"]:
        actions.append((UPDATE, tree["onConflict"]["onConflictSet"]))
    events = {_EVENTS[command] for command, _ in actions if command in _EVENTS}
    triggers = [trigger for event in events for trigger in list_triggers(table, event)]
    changes: list[set[str] | None] = [None] if "DELETE" in events else []
    if "UPDATE" in events:
        entries = (one for command, entries in actions if command == UPDATE for one in entries if not one["resjunk"])
        assigned = [scope.codecs[entry["resno"]].column.name for entry in entries]
        is_computed = has_mysql_triggers or any(one.timing == "BEFORE" and one.is_row for one in triggers)
        changes.append(list_changed_columns(table, list(table.position) if is_computed else assigned))
    acts = any(list_affected_keys(catalog, table, changed) for changed in changes)
    is_observed = acts and bool(triggers or calls_code or tree["commandType"] == MERGE)
    # An AFTER trigger could supply a missing parent, but PostgreSQL's check precedes it.
    is_observed |= bool(table.foreign_keys and events - {"DELETE"}) and any(one.timing == "AFTER" for one in triggers)
    waits = is_observed or any(depends_on_order(catalog, table, changed) for changed in changes)
    # Nothing observes a statement of the core, which fires no triggers and calls no code.
    has_order = waits and any(depends_on_order(catalog, table, one, checks_first=one is None) for one in changes)
    # If a later part changes a new row's parent, PostgreSQL's check fails before the action can reach that row.
    effects = {find_effect(key, is_deletion=one) for key in table.foreign_keys for one in (False, True)}
    waits_as_part = waits or acts or bool(events - {"DELETE"} and effects - {"CHECK"})
    # The check of a deferred key takes its place among the deferred triggers of the other parts.
    waits_as_part |= any(key.deferral for key in table.foreign_keys) and _has_deferrable_triggers(catalog)
    fires_triggers = has_order and any(
        not trigger.is_row
        for changed in changes
        for child, key in list_affected_keys(catalog, table, changed)
        for trigger in list_triggers(child, find_effect(key, is_deletion=changed is None))
    )
    return KeyTiming(waits, waits_as_part, has_order, fires_triggers)


def _has_deferrable_triggers(catalog: Catalog) -> bool:
    triggers = (one for table in catalog.tables.values() for one in table.postgresql_triggers)
    return any(one.action.startswith("DEFERRABLE ") for one in triggers)


def find_effect(key: ForeignKey, *, is_deletion: bool) -> Effect:
    """Return what a key does to the children of a deleted or updated row."""
    action = key.on_delete if is_deletion else key.on_update
    if action == "CASCADE" and is_deletion:
        return "DELETE"
    return "UPDATE" if action in ("CASCADE", "SET NULL") else "CHECK"


def needs_statement(child: Table, effect: Effect) -> bool:
    """Return True if an action must fire triggers or apply rules that the row writer doesn't know."""
    events = (one for trigger in child.postgresql_triggers if trigger.is_enabled for one in trigger.events)
    return (effect == "UPDATE" and child.has_postgresql_rules) or any(one.startswith(effect) for one in events)


def list_changed_columns(table: Table, assigned: Collection[str]) -> set[str]:
    """Return the columns that an update may change, in lower case."""
    derived = [column.name for column in table.columns if is_generated(column) or column.on_update]
    return set(map(str.lower, (*assigned, *derived)))


def list_affected_keys(catalog: Catalog, table: Table, changed: set[str] | None) -> list[tuple[Table, ForeignKey]]:
    """Return the keys that reference one of the `changed` columns. None stands for a deletion."""
    keys = catalog.referencing.get((table.database, table.name), ())
    return [(child, key) for child, key in keys if changed is None or changed & set(map(str.lower, key.ref_columns))]


def depends_on_order(catalog: Catalog, table: Table, changed: set[str] | None, *, checks_first: bool = False) -> bool:
    """Return True unless the row writer's cascades give PostgreSQL's result. `changed` is None for a deletion.

    With `checks_first`, the deleted rows are known to have no children through keys that have no action.
    """
    by_child: dict[int, list[_Step]] = defaultdict(list)
    for step in _list_steps(catalog, table, changed):
        if needs_statement(step.child, step.effect) or (step.child.id == table.id and changed is not None):
            return True
        by_child[step.child.id].append(step)
    if checks_first and all(step.effect == "CHECK" for step in by_child.get(table.id, ())):
        for steps in by_child.values():
            steps[:] = [step for step in steps if step.effect != "CHECK" or step.parent.id != table.id]
    return not all(_commute(catalog, steps, is_first=child == table.id) for child, steps in by_child.items())


def _list_steps(catalog: Catalog, first: Table, changed: set[str] | None) -> Iterator[_Step]:
    pending, seen = [(first, changed)], set[tuple[int, str, bool]]()
    for parent, columns in pending:
        for child, key in list_affected_keys(catalog, parent, columns):
            if (name := (child.id, key.name, columns is None)) not in seen:
                seen.add(name)
                effect = find_effect(key, is_deletion=columns is None)
                yield _Step(parent, child, key, effect)
                if effect != "CHECK":
                    pending.append((child, None if effect == "DELETE" else list_changed_columns(child, key.columns)))


def _commute(catalog: Catalog, steps: list[_Step], *, is_first: bool) -> bool:
    """Return True if the steps that reach one table have the same result in any order."""
    changes = [step for step in steps if step.effect != "CHECK"]
    checks = [step for step in steps if step.effect == "CHECK"]
    if not changes:
        return True
    if len(changes) == 1 and not is_first:
        # Both orders check NO ACTION among the deleted rows of one table only after all those deletions.
        return all(
            changes[0].effect == "DELETE" and step.parent.id == step.child.id and step.key.on_delete == "NO ACTION"
            for step in checks
        )
    return not checks and all(step.effect == "DELETE" or _only_clears(catalog, step) for step in changes)


def _only_clears(catalog: Catalog, step: _Step) -> bool:
    """Return True for an update that can't fail, and that no other key notices."""
    child, key = step.child, step.key
    changed = list_changed_columns(child, key.columns)
    others = (name.lower() for other in child.foreign_keys if other.name != key.name for name in other.columns)
    return (
        key.on_delete == "SET NULL"
        and len(changed) == len(key.columns)
        and all(child.columns[child.position[name]].nullable for name in changed)
        and not any(name in check.expression.lower() for check in child.checks_by_name for name in changed)
        and changed.isdisjoint(others)
        and not list_affected_keys(catalog, child, changed)
    )
