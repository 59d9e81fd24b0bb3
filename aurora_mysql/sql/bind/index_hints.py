"""Reads USE, FORCE and IGNORE INDEX hints."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.context.plan import PlanContext


def unknown_key(tree: exp.Expression, plan_ctx: PlanContext) -> MySQLError | None:
    """Return error 1176 for the first name that is not an index of its table or a prefix of one."""
    for hint in tree.find_all(exp.IndexTableHint):
        node = hint.parent
        table = plan_ctx.catalog.table(node.db or plan_ctx.database, node.name) if isinstance(node, exp.Table) else None
        if table is None:
            continue
        for name in hint.expressions:
            if not any(index.name.lower().startswith(name.name.lower()) for index in table.indexes):
                return mysql_error(1176, name.name, table.name)
    return None


def list_ignored_indexes(table: Table, node: exp.Table) -> frozenset[str]:
    """Return the lower-case names of the indexes that the hints of a table exclude. A hint may abbreviate a name."""
    if not node.args.get("hints"):
        return frozenset()
    names = [index.name.lower() for index in table.indexes]
    allowed, ignored = None, set[str]()
    for hint in node.args["hints"]:
        given = [one.name.lower() for one in hint.expressions]
        matches = {
            name for name in names for one in given if name == one or (one not in names and name.startswith(one))
        }
        if str(hint.this).upper() != "IGNORE":
            allowed = matches | (allowed or set())
        elif not hint.args.get("target") or str(hint.args["target"]).upper() == "JOIN":
            ignored |= matches
    return frozenset(ignored if allowed is None else ignored | (set(names) - allowed))
