"""Find the rows of a statement in the row store, if its condition gives the leading columns of an index."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC
from decimal import Decimal
from typing import Any

from aurora_mysql.engine.keys import HASHED_TYPES
from aurora_mysql.engine.rowstore.lookup import MAX_ROWS
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.compiler import get_type, is_row_independent, list_choices, strip_relabel
from aurora_mysql.postgresql.rows.expressions import Expressions, Scope
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree import tree as bound
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.bound_tree.types import BOOL, from_column_type
from aurora_mysql.sql.lower_rows.program import RowProgram
from aurora_mysql.sql.lower_rows.queries import compile_query
from aurora_mysql.sql.lower_rows.searches import is_key_lookup
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.run.row_runner import try_run


class Lookup:
    """A search of one index. It uses MySQL's collations, so the whole `condition` is checked on the rows it finds."""

    def __init__(
        self, scope: Scope, program: RowProgram, values: Sequence[Node], type_oids: Sequence[int], *, is_key: bool
    ) -> None:
        self._program, self._values, self._type_oids = program, Expressions(scope, values), type_oids
        node = scope.tree["jointree"]["quals"]
        self.condition = Expressions(scope, [node])
        #: True if the condition is one comparison of integers, which the search makes exactly.
        self._is_exact = node["node"] == "OPEXPR" and types.INTEGERS.issuperset(map(get_type, node["args"]))
        #: True if, in addition, the column is the table's whole key.
        self.is_key = self._is_exact and is_key

    async def find(self, session: Session, params: Parameters) -> list[Row] | None:
        """Return the matching rows, or None if there are too many or the table is not in the row store."""
        tx = session.ctx.transaction
        assert tx is not None
        (texts,) = await self._values.evaluate(session, params, [()])
        found = await try_run(self._program, session.ctx, tx, list(map(_read_key, self._type_oids, texts)))
        if found is None:
            return None
        return found.rows if self._is_exact else await self.condition.filter(session, params, found.rows)


def plan_lookup(scope: Scope) -> Lookup | None:
    """Return the lookup for a statement that reads only the scope's table, if an index serves it."""
    tree = scope.tree
    if len(tree["rtable"]) > 1 or tree["hasSubLinks"] or tree["cteList"]:
        return None
    values: list[Node] = []
    table, type_oids, conditions = scope.table, list[int](), list[bound.Expr]()
    source = bound.TableSource(table.name, table)
    row = tuple(
        bound.ColumnRef(from_column_type(column.type), source=source, position=at)
        for at, column in enumerate(table.columns)
    )
    for number, choices in _find_equalities(scope, tree["jointree"]["quals"]):
        codec = scope.codecs[number]
        if codec.column.type.name in HASHED_TYPES and len(choices) <= MAX_ROWS:
            column = row[codec.attribute.position]
            keys = [bound.Parameter(column.type, index=len(values) + at) for at in range(len(choices))]
            conditions.append(bound.InList(BOOL, (column, *keys), collation=column.type.collation))
            values += choices
            type_oids += [codec.attribute.type_oid] * len(choices)
    select, planner = Select(sources=source, where=tuple(conditions), items=row), AccessPlanner()
    search = planner.plan(select).loops.loops[0].search
    if search is None or not search.is_restricted:
        return None
    return Lookup(
        scope, compile_query(select, planner, len(values), UTC), values, type_oids, is_key=is_key_lookup(search)
    )


def _find_equalities(scope: Scope, node: Node | None) -> Iterator[tuple[int, list[Node]]]:
    """Yield the attribute number of each column that must equal one of some constants, with these."""
    if node is not None and node.get("boolop") == "and":
        for operand in node["args"]:
            yield from _find_equalities(scope, operand)
    if node is None or node["node"] not in ("OPEXPR", "SCALARARRAYOPEXPR"):
        return
    if scope.builtins.operators[node["opno"]] != "=":
        return
    left, right = node["args"]
    sides = [(left, [right]), (right, [left])] if node["node"] == "OPEXPR" else [(left, list_choices(node) or [])]
    for operand, choices in sides:
        column = strip_relabel(operand)
        # Another relabelling changes equality: a varchar compared as char ignores trailing spaces.
        keeps_equality = operand is column or get_type(operand) == types.TEXT
        if column["node"] == "VAR" and column["varattno"] > 0 and keeps_equality and _are_constant(scope, choices):
            yield column["varattno"], choices


def _are_constant(scope: Scope, nodes: list[Node]) -> bool:
    functions = (scope.builtins.functions.get(node["funcid"]) for node in walk(nodes) if "funcid" in node)
    return bool(nodes) and is_row_independent(nodes) and all(f is not None and not f.is_volatile for f in functions)


def _read_key(type_oid: int, text: Any) -> Any:
    """Return the only stored value that can equal a text, or None if there is none."""
    if text is None:
        return None
    if type_oid in types.INTEGERS:
        return int(text)
    if type_oid == types.NUMERIC:  # BIGINT UNSIGNED
        number = Decimal(text)
        return int(number) if number.is_finite() and 0 <= number < 2**64 else None
    if type_oid == types.BOOL:
        return int(text == "t")
    if type_oid == types.BYTEA:
        return bytes.fromhex(text[2:])
    return text.rstrip(" ") if type_oid == types.BPCHAR else text
