"""Call the functions of a select list after DuckDB has finished, so that each call happens once and can query."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import aclosing
from typing import Any, Self

from aurora_mysql.engine.transaction.write_input import RowCollector, read_batches
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.mirror.builtins import Builtins, Function
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.evaluator import Evaluator, make_input
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.statement import RowBatch, Session, Statement
from aurora_mysql.postgresql.translate.expressions import has_effects
from aurora_mysql.postgresql.translate.scope import identify
from aurora_mysql.postgresql.tree import ARRAY, SCALAR, Node, get_type, walk

#: The field with the type of each kind of node that reads rows.
_INPUT_TYPES = {"VAR": "vartype", "AGGREF": "aggtype", "WINDOWFUNC": "wintype"}


class LateCalls:
    """DuckDB computes the parts of the select list that read rows, and the mirror then computes the list from those."""

    def __init__(self, statement: Statement, tree: Node, builtins: Builtins) -> None:
        self._builtins = builtins
        self._inputs: list[Node] = []
        targets = tree["targetList"]
        keys = [target for target in targets if target["ressortgroupref"]]
        self._keys = {identify(target["expr"]) for target in keys}
        nodes = [self._replace_inputs(target["expr"]) for target in targets if not target["resjunk"]]
        inputs = [
            {"node": "TARGETENTRY", "expr": node, "ressortgroupref": 0, "resjunk": False} for node in self._inputs
        ]
        self._query = Query(statement, {**tree, "targetList": [*inputs, *({**key, "resjunk": True} for key in keys)]})
        self._evaluator = Evaluator(statement, nodes)
        self._sql = statement.sql

    @classmethod
    def try_build(cls, statement: Statement, builtins: Builtins) -> Self | None:
        """Return None unless the select list may use tables or has effects, and nothing else needs its values."""
        tree = statement.tree
        assert tree is not None
        calling = [
            target
            for target in tree["targetList"] or ()
            if may_use_tables(target, builtins) or calls_effects(target, builtins)
        ]
        is_needed_earlier = tree["hasTargetSRFs"] or any(target["ressortgroupref"] for target in calling)
        return cls(statement, tree, builtins) if calling and not is_needed_earlier else None

    def _replace_inputs(self, item: Any) -> Any:
        if isinstance(item, list):
            return list(map(self._replace_inputs, item))
        if not isinstance(item, dict):
            return item
        kind = item["node"]
        if kind in (*_INPUT_TYPES, "SUBLINK") or (kind != "CONST" and identify(item) in self._keys):
            self._inputs.append(item)
            return make_input(
                len(self._inputs), item[_INPUT_TYPES[kind]] if kind in _INPUT_TYPES else self._get_type(item)
            )
        return {name: self._replace_inputs(value) for name, value in item.items()}

    def _get_type(self, node: Node) -> int:
        if node["node"] != "SUBLINK":
            return get_type(node)
        if node["subLinkType"] not in (SCALAR, ARRAY):
            return types.BOOL
        first = node["subselect"]["targetList"][0]["expr"]
        own = first[_INPUT_TYPES[first["node"]]] if first["node"] in _INPUT_TYPES else self._get_type(first)
        return own if node["subLinkType"] == SCALAR else self._builtins.get_type(own).array_oid or own

    async def encode(self, session: Session, params: Parameters, formats: Sequence[int]) -> AsyncIterator[RowBatch]:
        max_rows = session.write_context.row_limits.get(self._sql, 0)
        collector = RowCollector(session.executor.engine)
        async with aclosing(await self._query.fetch(session, params)) as batches:
            async for batch in batches:
                await collector.add([(*row, None) for row in batch])  # A row without values can't be spooled.
        async for rows in read_batches(await collector.finish()):
            texts = [[row[number - 1] for _, number in self._evaluator.inputs] for row in rows]
            yield await self._evaluator.encode(session, params, texts[: max_rows or None], formats)
            if max_rows:
                return


def list_functions(root: object, builtins: Builtins) -> Iterator[Function]:
    """Yield the function of each call and operator in an expression."""
    oids = (node.get("funcid") or node.get("opfuncid") or 0 for node in walk(root))
    return filter(None, map(builtins.functions.get, oids))


def may_use_tables(root: object, builtins: Builtins) -> bool:
    return any(one.may_use_tables for one in list_functions(root, builtins))


def calls_volatile_code(root: object, builtins: Builtins) -> bool:
    """Return True if an expression calls a function that may write, and that sees the rows of its own statement."""
    return any(one.may_use_tables and one.is_volatile for one in list_functions(root, builtins))


def reads_earlier_state(root: object, builtins: Builtins) -> bool:
    """Return True if an expression has a subquery or a stable function, which must not see its statement's rows."""
    is_stable = any(one.may_use_tables and not one.is_volatile for one in list_functions(root, builtins))
    return is_stable or any(node["node"] == "SUBLINK" for node in walk(root))


def calls_effects(root: object, builtins: Builtins) -> bool:
    """Return True if an expression calls a built-in function such as pg_notify() or setval()."""
    return any(map(has_effects, list_functions(root, builtins)))
