"""Call the functions of a select list after the rows are found, so that each call happens once and can query."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Self

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.query.evaluator import Evaluator, TextRows, make_input
from aurora_mysql.postgresql.statement import Statement
from aurora_mysql.postgresql.translate.call_counts import (
    has_counted_calls,
    has_effects,
    inline_subquery,
    is_correlated,
    list_functions,
)
from aurora_mysql.postgresql.translate.scope import identify
from aurora_mysql.postgresql.tree import ARRAY, SCALAR, Node, get_type
from aurora_mysql.redo.record import Row

#: The field with the type of each kind of node that reads rows.
_INPUT_TYPES = {"VAR": "vartype", "AGGREF": "aggtype", "WINDOWFUNC": "wintype"}


class LateCalls:
    """An executor computes the parts of the select list that read rows, and the mirror computes the list from those.

    Attributes:
        query: its select list has these parts.
        is_counted: a later statement could tell for which rows the list is computed.
    """

    def __init__(self, statement: Statement, tree: Node, builtins: Builtins) -> None:
        self._tree, self._builtins = tree, builtins
        targets = tree["targetList"]
        keys = [target for target in targets if target["ressortgroupref"]]
        self._keys = {identify(target["expr"]): target for target in keys}
        self._inputs: dict[int, Node] = {}
        self._input_types: set[int] = set()
        nodes = [self._replace_inputs(target["expr"]) for target in targets if not target["resjunk"]]
        others = [{**key, "resjunk": True} for key in keys if id(key) not in self._inputs]
        self.query = {**tree, "targetList": [*self._inputs.values(), *others]}
        self.width, self.is_counted = len(self._inputs), has_counted_calls(nodes, builtins)
        self.evaluator = Evaluator(statement, nodes)

    @classmethod
    def try_build(cls, statement: Statement, builtins: Builtins) -> Self | None:
        """Return None unless the select list may use tables or has effects, apart from the keys of other clauses."""
        tree = statement.tree
        assert tree is not None
        targets = [target for target in tree["targetList"] or () if not target["ressortgroupref"]]
        has_calls = may_use_tables(targets, builtins) or has_counted_calls(targets, builtins)
        if not has_calls or tree["hasTargetSRFs"]:
            return None
        calls = cls(statement, tree, builtins)
        # A record without a named type can't be passed as text. DuckDB can call nextval() by itself.
        is_passable = calls._input_types.isdisjoint((0, types.RECORD, types.RECORD_ARRAY))
        needs_mirror = may_use_tables(targets, builtins) or any(map(has_effects, list_functions(targets, builtins)))
        return calls if is_passable or needs_mirror else None

    def select_inputs(self, rows: Sequence[Row]) -> TextRows:
        """Return the evaluator's input for rows of `query`."""
        return [[row[number - 1] for _, number in self.evaluator.inputs] for row in rows]

    def _replace_inputs(self, item: Any) -> Any:
        if isinstance(item, list):
            return list(map(self._replace_inputs, item))
        if not isinstance(item, dict):
            return item
        kind = item["node"]
        key = self._keys.get(identify(item)) if self._keys and kind != "CONST" else None
        if key is None and kind == "SUBLINK" and (inlined := inline_subquery(self._tree, item, self._builtins)):
            return self._replace_inputs(inlined)
        if key is not None or kind in (*_INPUT_TYPES, "SUBLINK", "GROUPINGFUNC"):
            target = key or {"node": "TARGETENTRY", "expr": item, "ressortgroupref": 0}
            self._inputs.setdefault(id(key or item), {**target, "resjunk": False})
            number = list(self._inputs).index(id(key or item)) + 1
            self._input_types.add(type_oid := self._get_type(item))
            return make_input(number, type_oid)
        return {name: self._replace_inputs(value) for name, value in item.items()}

    def _get_type(self, node: Node) -> int:
        kind = node["node"]
        if kind in _INPUT_TYPES:
            return int(node[_INPUT_TYPES[kind]])
        if kind == "COLLATEEXPR":
            return self._get_type(node["arg"])
        if kind != "SUBLINK":
            return types.INT4 if kind == "GROUPINGFUNC" else get_type(node) or node.get("row_typeid", 0)
        if node["subLinkType"] not in (SCALAR, ARRAY):
            return types.BOOL
        own = self._get_type(node["subselect"]["targetList"][0]["expr"])
        return own if node["subLinkType"] == SCALAR else self._builtins.get_type(own).array_oid or own


def may_use_tables(root: object, builtins: Builtins) -> bool:
    return any(one.may_use_tables for one in list_functions(root, builtins))


def calls_volatile_code(root: object, builtins: Builtins) -> bool:
    """Return True if an expression calls a function that may write, and that sees the rows of its own statement."""
    return any(one.may_use_tables and one.is_volatile for one in list_functions(root, builtins))


def calls_code_per_row(query: Node, builtins: Builtins) -> bool:
    """Return False if a query has such calls only in FROM, with constant arguments. Each of those runs whole, once."""
    for one in query["rtable"] or ():
        if query["setOperations"] or is_correlated(one) or not (one.get("subquery") or one.get("functions")):
            if calls_volatile_code(one, builtins):
                return True
        elif one.get("subquery") and calls_code_per_row(one["subquery"], builtins):
            return True
    return calls_volatile_code({**query, "rtable": None}, builtins)
