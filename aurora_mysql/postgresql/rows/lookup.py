"""Find the rows of a statement in the row store, if its condition gives the leading columns of an index."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from decimal import Decimal
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.engine.keys import HASHED_TYPES, is_scannable
from aurora_mysql.engine.rowstore.lookup import MAX_ROWS, NotLoadedError
from aurora_mysql.engine.transaction.row_reads import open_table
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.compiler import get_type, is_row_independent, list_choices, strip_relabel
from aurora_mysql.postgresql.rows.expressions import Expressions, Scope
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.query.memory.conjuncts import Conjunct
from aurora_mysql.sql.query.memory.key_access import Search, best_search


class Lookup:
    """A search of one index. It uses MySQL's collations, so the whole `condition` is checked on the rows it finds."""

    def __init__(self, scope: Scope, search: Search, values: Sequence[Node]) -> None:
        self._table, self._search, self._values = scope.table, search, Expressions(scope, values)
        node = scope.tree["jointree"]["quals"]
        self.condition = Expressions(scope, [node])
        #: True if the condition is one comparison of integers, which the search makes exactly.
        self._is_exact = node["node"] == "OPEXPR" and types.INTEGERS.issuperset(map(get_type, node["args"]))
        #: True if, in addition, the column is the table's whole key.
        self.is_key = self._is_exact and search.is_whole

    async def find(self, session: Session, params: Parameters) -> list[Row] | None:
        """Return the matching rows, or None if there are too many or the table is not in the row store."""
        tx = session.ctx.transaction
        assert tx is not None
        (texts,) = await self._values.evaluate(session, params, [()])
        try:
            view = await open_table(tx, self._table)
        except NotLoadedError:
            return None
        if view is None:
            return None
        rows = view.get((int(texts[0]),)) if self.is_key and texts[0] else view.rows(self._search.bind(texts))
        if rows is None:
            return None
        return list(rows) if self._is_exact else await self.condition.filter(session, params, rows)


def plan_lookup(scope: Scope) -> Lookup | None:
    """Return the lookup for a statement that reads only the scope's table, if an index serves it."""
    tree = scope.tree
    if len(tree["rtable"]) > 1 or tree["hasSubLinks"] or tree["cteList"] or not is_scannable(scope.table):
        return None
    values: list[Node] = []
    known = []
    for number, choices in _find_equalities(scope, tree["jointree"]["quals"]):
        column, type_oid = scope.codecs[number].column, scope.codecs[number].attribute.type_oid
        if column.type.name not in HASHED_TYPES or len(choices) > MAX_ROWS:
            continue
        if len(choices) == 1:
            known.append(Conjunct(exp.EQ(), 0, column, source=partial(_read_key, type_oid, len(values))))
        else:
            positions = range(len(values), len(values) + len(choices))
            known.append(Conjunct(exp.In(), 0, column, several=partial(_read_keys, type_oid, positions)))
        values += choices
    search = best_search(scope.table, known)
    return None if search is None else Lookup(scope, search, values)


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


def _read_key(type_oid: int, position: int, texts: Sequence[Any]) -> Any:
    """Return the only stored value that can equal the text at `position`, or None if there is none."""
    text = texts[position]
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


def _read_keys(type_oid: int, positions: range, texts: Sequence[Any]) -> list[Any]:
    return [_read_key(type_oid, position, texts) for position in positions]
