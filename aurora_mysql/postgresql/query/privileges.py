"""Derive the privileges that a statement requires from its tree, and check them as the MySQL endpoint does."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from aurora_mysql.catalog.model import Table, View
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror.names import list_declared_columns
from aurora_mysql.postgresql.mirror.schema import Relation
from aurora_mysql.postgresql.statement import Needs, Session, Statement
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.sql.access.privileges import check_required
from aurora_mysql.sql.context.required_privileges import STARRED, RequiredPrivileges

#: Each privilege has a bit in `requiredPerms`, and a field with its columns.
_PRIVILEGES = (
    ("INSERT", 1, "insertedCols"),
    ("SELECT", 2, "selectedCols"),
    ("UPDATE", 4, "updatedCols"),
    ("DELETE", 8, ""),
)
#: Sets of columns add this to attribute numbers, because those of system columns are negative.
_ATTRIBUTE_OFFSET = 7
_STAR = re.compile(rb'(?:(?:(?:"[^"]*")+|[\w$\x80-\xff]+)\s*\.\s*)*\*')


def collect_privileges(statement: Statement) -> Needs:
    """Return the privileges on the tables and views that the statement names. A view's query is checked as it runs."""
    needs = RequiredPrivileges()
    for relation, node in find_accesses(statement):
        for privilege, bit, field in _PRIVILEGES:
            if node["requiredPerms"] & bit:
                need = (privilege, relation.source.database, relation.source.name)
                needs.add(*need)
                if field:
                    needs.add_columns(need, [get_source_name(relation, n) for n in list_columns(relation, node[field])])
    for source in _find_starred(statement):
        names = (
            [column.name for column in list_declared_columns(source)] if isinstance(source, Table) else source.columns
        )
        needs.add_columns(("SELECT", source.database, source.name), [STARRED, *names])
    return Needs(needs.collect())


def _find_starred(statement: Statement) -> Iterable[Table | View]:
    """Return the relations that are read with ``*``, which the mirror expands to the visible columns only."""
    text, relations, starred = statement.source, statement.schema.relations, set()
    for query in (node for node in walk(statement.tree) if node["node"] == "QUERY"):
        for entry in (*(query["targetList"] or ()), *(query["returningList"] or ())):
            column = entry["expr"]
            if column["node"] != "VAR" or column["varlevelsup"]:
                continue
            is_table_command = column["location"] < 0 and len(query["rtable"]) == 1
            if is_table_command or _STAR.match(text, column["location"]):
                starred.add(query["rtable"][column["varno"] - 1].get("relid"))
    whole_row = _ATTRIBUTE_OFFSET
    starred |= {one.oid for one, node in find_accesses(statement) if whole_row in (node["selectedCols"] or ())}
    return [relations[oid].source for oid in starred if oid in relations]


def check_privileges(session: Session, needs: Needs) -> None:
    """Raise MySQLError if a privilege is missing. The statement's record learns from them which tables it uses."""
    ctx = session.ctx
    if ctx.statement.running is not None:
        for need in needs.contexts:
            ctx.statement.running.privileges |= need.privileges
    session.transaction.record_reads(needs)
    catalog = session.executor.engine.catalog
    key = ctx.user.user, ctx.user.host, ctx.roles, catalog.version
    if needs.allowed_for != key:
        check_required(catalog, ctx, needs.contexts)
        needs.allowed_for = key


def find_accesses(statement: Statement) -> Iterator[tuple[Relation, Node]]:
    """Yield each use of a relation, with the node that has its permissions: a range table entry until version 15."""
    for node in walk(statement.tree):
        if node.get("requiredPerms"):
            if node["relid"] not in statement.schema.relations:
                raise unsupported("using system catalogs and user tables in one statement", "Query them separately.")
            yield statement.schema.relations[node["relid"]], node


def list_columns(relation: Relation, members: Sequence[int] | None) -> list[int]:
    """Return the attribute numbers in a set of columns, in which 0 stands for the whole row."""
    numbers = {member - _ATTRIBUTE_OFFSET for member in members or ()}
    return [number for number in relation.attributes if number in numbers or 0 in numbers]


def get_source_name(relation: Relation, number: int) -> str:
    """Return a column's name in MySQL, which may be longer than the mirror's."""
    column = relation.source.columns[relation.attributes[number].position]
    return column if isinstance(column, str) else column.name
