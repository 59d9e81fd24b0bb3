"""Answer a row's calls of nextval() in the session, since the mirror would only pass each of them back."""

from __future__ import annotations

from collections.abc import Sequence
from operator import itemgetter
from typing import NamedTuple

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.query.runner import use_mirror
from aurora_mysql.postgresql.rows.expressions import Expressions, QueryScope, Readers, Texts
from aurora_mysql.postgresql.tree import CLIENT_PARAM, Node, walk
from aurora_mysql.postgresql.write.row_expressions import Execution, RowExpressions, make_column
from aurora_mysql.postgresql.write.row_order import REGCLASS, find_calls, read_relation_oid
from aurora_mysql.redo.record import Row

#: The column that stands for the result of a call. No range table entry or other input has its index.
_RESULT = -3, 1
#: The OID of the cast that an integer operand gets beside the call's bigint.
_INT4_TO_INT8 = 481


class _Call(NamedTuple):
    """`argument` is a constant or a parameter. `outer` is the expression around the call, if there is one."""

    argument: Node
    outer: Expressions | None


def _split_call(scope: QueryScope, node: Node) -> tuple[Node, Node] | None:
    """Return the argument of nextval(), and the expression with a column in place of that call.

    Returns None unless the call is always made, and before anything that could fail.
    """
    if node["node"] in ("RELABELTYPE", "COERCEVIAIO"):
        inner = _split_call(scope, node["arg"])
        return inner and (inner[0], {**node, "arg": inner[1]})
    function = scope.builtins.functions.get(node.get("funcid") or node.get("opfuncid") or 0)
    # PostgreSQL may inline a user's function, and drop its argument.
    if node["node"] not in ("FUNCEXPR", "OPEXPR") or function is None or "." in function.name:
        return None
    arguments = list(node["args"] or ())
    if function.name == "nextval":
        (argument,) = arguments
        is_parameter = argument.get("paramkind") == CLIENT_PARAM and argument["paramtype"] == REGCLASS
        return (argument, make_column(*_RESULT, types.INT8)) if is_parameter or read_relation_oid(argument) else None
    places = [at for at, argument in enumerate(arguments) if not _is_plain(argument)]
    if len(places) != 1 or (inner := _split_call(scope, arguments[places[0]])) is None:
        return None
    argument, arguments[places[0]] = inner
    return argument, {**node, "args": arguments}


def _is_plain(node: Node) -> bool:
    """Return True for an operand that can't fail. Beside a constant NULL, PostgreSQL may drop the call."""
    if node["node"] == "FUNCEXPR" and node["funcid"] == _INT4_TO_INT8:
        return _is_plain(node["args"][0])
    if node["node"] == "RELABELTYPE":
        return _is_plain(node["arg"])
    if node["node"] == "CONST":
        return not node["constisnull"]
    return bool(node["node"] == "VAR" or node.get("paramkind") == CLIENT_PARAM)


class NextValues:
    """A list of expressions that each begin with a call of nextval(), and have no other call that counts."""

    def __init__(self, calls: Sequence[_Call], param_indexes: Sequence[int], whole: RowExpressions) -> None:
        """If one of the parameters at `param_indexes` is NULL, the mirror evaluates the `whole` expressions."""
        self._calls, self._param_indexes, self._whole = calls, param_indexes, whole
        self.needs_mirror = any(call.outer is not None and call.outer.needs_mirror for call in calls)

    @classmethod
    def try_build(cls, scope: QueryScope, nodes: Sequence[Node], readers: Readers | None) -> NextValues | None:
        """Return None if there is any other expression, because a constant that fails must do so before the calls."""
        parts = [part for node in nodes if (part := _split_call(scope, node)) and not find_calls(scope, part[1])]
        if len(parts) < len(nodes):
            return None
        readers = {**(readers or {}), _RESULT: itemgetter(-1)}
        calls = [
            _Call(argument, None if outer["node"] == "VAR" else Expressions(scope, [outer], readers))
            for argument, outer in parts
        ]
        params = [one for one in walk([outer for _, outer in parts]) if one.get("paramkind") == CLIENT_PARAM]
        return cls(calls, [one["paramid"] - 1 for one in params], RowExpressions(scope, nodes, readers))

    async def evaluate(self, execution: Execution, row: Row) -> Texts:
        if any(execution.params[at] is None for at in self._param_indexes):
            return await self._whole.evaluate(execution, row)
        if execution.time_slice.is_over():
            await execution.time_slice.yield_now()
        oids = [await _find_oid(execution, call.argument) for call in self._calls]
        caller, texts = execution.session.mirror.caller, Texts()
        assert caller is not None
        for call, oid in zip(self._calls, oids, strict=True):
            text = None if oid is None else await caller.answer("nextval", [oid])
            if call.outer is not None:
                ((text,),) = await call.outer.evaluate(execution.session, execution.params, [(*row, text)])
            texts.append(text)
        return texts

    async def evaluate_all(self, execution: Execution, rows: Sequence[Row]) -> list[Texts] | None:
        """Make the calls of all rows first, so that each expression takes one request. A NULL input gives None."""
        oids = [await _find_oid(execution, call.argument) for call in self._calls]
        if None in oids or any(execution.params[at] is None for at in self._param_indexes):
            return None
        caller, results = execution.session.mirror.caller, list[Texts]()
        assert caller is not None
        for _ in rows:
            if execution.time_slice.is_over():
                await execution.time_slice.yield_now()
            results.append([await caller.answer("nextval", [oid]) for oid in oids])
        for at, call in enumerate(self._calls):
            if call.outer is not None:
                inputs = [(*row, texts[at]) for row, texts in zip(rows, results, strict=True)]
                values = await call.outer.evaluate(execution.session, execution.params, inputs)
                for texts, (value,) in zip(results, values, strict=True):
                    texts[at] = value
        return results


async def _find_oid(execution: Execution, argument: Node) -> str | None:
    """Return the text of a sequence's OID. The mirror looks up a name once for each execution."""
    if oid := read_relation_oid(argument):
        return str(oid)
    session, value = execution.session, execution.params[argument["paramid"] - 1]
    if (key := (REGCLASS, value)) not in execution.constants:
        with use_mirror(session):
            response = await session.mirror.query("SELECT $1::pg_catalog.oid", [value], [REGCLASS])
        ((execution.constants[key],),) = response.decode_rows()
    return execution.constants[key]
