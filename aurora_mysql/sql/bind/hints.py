"""Resolves USE, FORCE and IGNORE INDEX, and the optimizer hints about indexes and join orders.

The results go into the meta of table nodes, so they also reach the queries that are derived from a statement.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise, product

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bound_tree.sources import NO_HINTS, IndexHints
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.hints import COMMENT, FIXED_ORDER, INDEX_PURPOSES, PlanHint, parse_plan_hints
from aurora_mysql.sql.parse.joins import list_tables
from aurora_mysql.sql.parse.meta_keys import MetaKey
from aurora_mysql.sql.parse.trees import list_nodes

#: A key in the meta of a block's first table, for `Join.hinted_order`.
JOIN_ORDER = MetaKey[tuple[tuple[str, str], ...]]("join_order")
#: A key in a table node's meta. It has the verb, the purpose and the lower-case index names of each optimizer hint.
INDEX_RULES = MetaKey[list[tuple[str, str, set[str]]]]("index_rules")


@dataclass
class _Block:
    """`taken` has the names of the block's accepted hints, and `indexes` what those of each table and purpose name."""

    name: str
    source: exp.Expression | None
    tables: dict[str, exp.Expression]
    taken: set[str] = field(default_factory=set)
    indexes: dict[str, dict[str, set[str]]] = field(default_factory=dict)


def resolve_hints(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Annotate the tables of a statement, and set `plan_ctx.hint_warnings`."""
    nodes = list(tree.find_all(exp.Select, exp.Update, exp.Delete, bfs=False))
    blocks = [_describe_block(node, number) for number, node in enumerate(nodes, 1)]
    resolver = _Resolver(plan_ctx, {block.name: block for block in blocks})
    # A hint may use the name of a block within its own.
    for node, block in sorted(zip(nodes, blocks, strict=True), key=lambda pair: -pair[0].depth):
        for hint in parse_plan_hints(COMMENT.get(node, "")):
            resolver.add(hint, block)
    plan_ctx.hint_warnings = tuple(resolver.warnings)


def _describe_block(node: exp.Expression, number: int) -> _Block:
    source = node.args["using"][0] if node.args.get("using") else (node.args.get("from_") or node).this
    factors = [] if source is None else [source, *(join.this for join in node.args.get("joins") or ())]
    tables = {table.alias_or_name.lower(): table for factor in factors for table in list_tables(factor)}
    return _Block(f"select#{number}", source, tables)


def _quote(*names: str) -> str:
    return "@".join(f"`{name}`" for name in names if name)


@dataclass
class _Resolver:
    plan_ctx: PlanContext
    blocks: dict[str, _Block]
    warnings: list[tuple[int, str]] = field(default_factory=list)

    def add(self, hint: PlanHint, own: _Block) -> None:
        purpose = INDEX_PURPOSES.get(hint.name.removeprefix("NO_"))
        name = hint.block or ("" if purpose is None else hint.references[0][1])
        if (block := self.blocks.get(name.lower()) if name else own) is None:
            self._warn(ER.WARN_UNKNOWN_QB_NAME, f"Query block name `{name}` is not found for {hint.name} hint")
        elif purpose is not None:
            self._add_indexes(hint, block, purpose)
        elif hint.name != "QB_NAME":
            self._add_order(hint, block)
        elif (name := hint.references[0][0]).lower() in self.blocks or not block.name.startswith("select#"):
            self._warn_conflict(hint, _quote(name))
        else:
            block.name, self.blocks[name.lower()] = name, block

    def _add_indexes(self, hint: PlanHint, block: _Block, purpose: str) -> None:
        alias, *names = (name for name, _ in hint.references)
        argument = f"{_quote(*hint.references[0])} {','.join(f' `{name}`' for name in names)}"
        given, earlier = {name.lower() for name in names}, block.indexes.setdefault(alias.lower(), {})
        if hint.name == "INDEX_MERGE" and len(names) == 1:
            self._warn(ER.WARN_INVALID_HINT, f"Invalid number of arguments for hint {hint.name}({argument})")
            return
        related = [one for other, one in earlier.items() if "" in (purpose, other) and "MERGE" not in (purpose, other)]
        if purpose in earlier or any(not given or given & one for one in related):
            self._warn_conflict(hint, argument)
            return
        earlier[purpose], node = given, block.tables.get(alias.lower())
        table = find_table(node, self.plan_ctx)
        known = set() if table is None else {index.name.lower() for index in table.indexes}
        if node is None:
            self._warn_unresolved(hint, _quote(alias, block.name))
        else:
            verb = "IGNORE" if hint.name.startswith("NO_") else "FORCE"
            INDEX_RULES.set(node, [*INDEX_RULES.get(node, ()), (verb, purpose, given & known or known)])
        for name in (name for name in names if name.lower() not in known):
            self._warn_unresolved(hint, f"{_quote(alias, block.name)} `{name}`")

    def _add_order(self, hint: PlanHint, block: _Block) -> None:
        is_fixed = hint.name == "JOIN_FIXED_ORDER"
        if block.taken if is_fixed else block.taken & {"JOIN_FIXED_ORDER", hint.name} - {"JOIN_ORDER"}:
            self._warn_conflict(hint, " " + ",".join(_quote(*one) for one in hint.references))
            return
        block.taken.add(hint.name)
        aliases = []
        for alias, name in hint.references:
            owner = self.blocks.get(name.lower()) if name else block
            if owner is None or alias.lower() not in owner.tables:
                self._warn_unresolved(hint, _quote(alias, name))
                return
            aliases += [alias.lower()] if owner is block else []
        if block.source is None:
            return
        others = [alias for alias in block.tables if alias not in aliases]
        ends = {"JOIN_PREFIX": product(aliases[-1:], others), "JOIN_SUFFIX": product(others, aliases[:1])}
        pairs = {*JOIN_ORDER.get(block.source, ()), *pairwise(aliases), *ends.get(hint.name, ())}
        if is_fixed:
            FIXED_ORDER.set(block.source, True)
        elif not _has_cycle(pairs):  # MySQL ignores such a hint without a warning
            JOIN_ORDER.set(block.source, tuple(pairs))

    def _warn(self, errno: int, message: str) -> None:
        self.warnings.append((errno, message))

    def _warn_conflict(self, hint: PlanHint, argument: str) -> None:
        self._warn(ER.WARN_CONFLICTING_HINT, f"Hint {hint.name}({argument}) is ignored as conflicting/duplicated")

    def _warn_unresolved(self, hint: PlanHint, name: str) -> None:
        self._warn(ER.UNRESOLVED_HINT_NAME, f"Unresolved name {name} for {hint.name} hint")


def _has_cycle(pairs: set[tuple[str, str]]) -> bool:
    sorter = TopologicalSorter[str]()
    for earlier, later in pairs:
        sorter.add(later, earlier)
    try:
        sorter.prepare()
    except CycleError:
        return True
    return False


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
