"""Reads USE, FORCE and IGNORE INDEX hints."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bound_tree.sources import NO_HINTS, IndexHints
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.meta_keys import MetaKey
from aurora_mysql.sql.parse.trees import list_nodes

#: A key in a table node's meta. It has the verb, the purpose and the lower-case index names of each optimizer hint.
INDEX_RULES = MetaKey[list[tuple[str, str, set[str]]]]("index_rules")


def find_table(node: object, plan_ctx: PlanContext) -> Table | None:
    return plan_ctx.catalog.table(node.db or plan_ctx.database, node.name) if isinstance(node, exp.Table) else None


def unknown_key(tree: exp.Expression, plan_ctx: PlanContext) -> MySQLError | None:
    """Return error 1176 for the first name that is not an index of its table or a prefix of one. A view only warns."""
    for hint in list_nodes(tree):
        if not isinstance(hint, exp.IndexTableHint) or not isinstance(node := hint.parent, exp.Table):
            continue
        table = find_table(node, plan_ctx)
        is_view = table is None and (node.db or plan_ctx.database, node.name) in plan_ctx.catalog.views
        for name in hint.expressions:
            if is_view:
                error = mysql_error(ER.KEY_DOES_NOT_EXITS, name.name, node.name)
                plan_ctx.hint_warnings += ((error.errno, error.message),)
            elif table and not any(index.name.lower().startswith(name.name.lower()) for index in table.indexes):
                return mysql_error(ER.KEY_DOES_NOT_EXITS, name.name, table.name)
    return None


def bind_index_hints(table: Table, node: exp.Table) -> IndexHints:
    """Combine the hints of a table. Optimizer hints replace those after its name, which may abbreviate an index."""
    rules, written = list(INDEX_RULES.get(node, ())), node.args.get("hints") or ()
    if not rules and not written:
        return NO_HINTS
    names = {index.name.lower() for index in table.indexes}
    for hint in written if all(purpose == "MERGE" for _, purpose, _ in rules) else ():
        given = [one.name.lower() for one in hint.expressions]
        matches = {
            name for name in names for one in given if name == one or (one not in names and name.startswith(one))
        }
        rules.append((str(hint.this).upper(), str(hint.args.get("target") or "").upper(), matches))
    excluded, forced = set[tuple[str, str]](), set[str]()
    for purpose in ("JOIN", "ORDER BY", "GROUP BY", "MERGE"):
        own = [(verb, named) for verb, one, named in rules if one == purpose or (not one and purpose != "MERGE")]
        unnamed = names.difference(*[named for verb, named in own if verb != "IGNORE"] or [names])
        excluded.update((name, purpose) for name in unnamed.union(*[named for verb, named in own if verb == "IGNORE"]))
        forced.update(purpose for verb, _ in own if verb == "FORCE")
    return IndexHints(frozenset(excluded), frozenset(forced))
