"""Carry out the actions of foreign keys whose tables have triggers or rules that only the endpoint can apply.

As in PostgreSQL, each action is a statement. The row writer carries out the other actions by itself.
"""

from __future__ import annotations

from aurora_mysql.catalog.model import Catalog, ForeignKey, Table
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import quote_name
from aurora_mysql.postgresql.mirror.schema import Attribute, MirrorSchema
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.redo.record import Row

_ACTIONS = ("CASCADE", "SET NULL")


def list_delegated_keys(catalog: Catalog, table: Table) -> list[tuple[Table, ForeignKey]]:
    """Return the keys that reference a table, and whose actions may reach a table with triggers or rules."""
    return [(child, key) for child, key in _list_acting(catalog, table) if _reaches_rules(catalog, child)]


def _list_acting(catalog: Catalog, table: Table) -> list[tuple[Table, ForeignKey]]:
    children = catalog.referencing.get((table.database, table.name), ())
    return [(child, key) for child, key in children if key.on_delete in _ACTIONS or key.on_update in _ACTIONS]


def _reaches_rules(catalog: Catalog, first: Table) -> bool:
    reached = {first.id: first}
    pending = [first]
    for table in pending:
        if table.has_postgresql_rules or any(trigger.is_enabled for trigger in table.postgresql_triggers):
            return True
        pending += [
            reached.setdefault(child.id, child) for child, _ in _list_acting(catalog, table) if child.id not in reached
        ]
    return False


async def apply_action(session: Session, parent: Table, child: Table, key: ForeignKey, old: Row, new: Row) -> None:
    """Change the rows that reference `old`, which has become `new`, or was deleted if that is empty."""
    action = key.on_update if new else key.on_delete
    positions = [parent.position[name.lower()] for name in key.ref_columns]
    is_kept = bool(new) and all(old[at] == new[at] for at in positions)
    if action not in _ACTIONS or is_kept or any(old[at] is None for at in positions):
        return
    await session.mirrors.follow_draft()
    schema = await session.database.refresh(session.ctx)
    codecs = [
        ColumnCodec(parent.columns[one.position], one) for one in _find_columns(schema, parent, key.ref_columns)[1]
    ]
    target, attributes = _find_columns(schema, child, key.columns)
    names = [quote_name(attribute.name) for attribute in attributes]
    params = [
        codec.format(row[codec.attribute.position])
        for row in (old, new if action == "CASCADE" else ())
        if row
        for codec in codecs
    ]
    values = [
        f"${number}::{codecs[(number - 1) % len(codecs)].attribute.type_name}" for number in range(1, len(params) + 1)
    ]
    condition = " AND ".join(
        f"{name} OPERATOR(pg_catalog.=) {value}" for name, value in zip(names, values, strict=False)
    )
    if action == "CASCADE" and not new:
        sql = f"DELETE FROM {target} WHERE {condition}"
    else:
        pairs = zip(names, values[len(names) :] or ["NULL"] * len(names), strict=True)
        sql = f"UPDATE {target} SET {', '.join(f'{name} = {value}' for name, value in pairs)} WHERE {condition}"
    await session.execute(await session.analyse(sql), params, ())


def _find_columns(schema: MirrorSchema, table: Table, names: tuple[str, ...]) -> tuple[str, list[Attribute]]:
    relation = schema.find_relation(table)
    attributes = {} if relation is None else {one.position: one for one in relation.attributes.values()}
    positions = [table.position[name.lower()] for name in names]
    if relation is None or not attributes.keys() >= set(positions):
        detail = {"D": "It must fire triggers or check constraints of a table that this session cannot see."}
        raise PgError("42501", "permission denied for the action of a foreign key", fields=detail)
    return relation.qualified_name, [attributes[at] for at in positions]
