"""Have the mirror compute the expressions for which the row executor has no opcode, from values that it has found."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from aurora_mysql.postgresql.bind.scope import RowScope
from aurora_mysql.postgresql.bind.value_types import Bound, NoOpcode, make_codec
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.evaluator import Evaluator, TextRows, make_input
from aurora_mysql.postgresql.query.late_calls import may_use_tables
from aurora_mysql.postgresql.statement import Session, change_write_context
from aurora_mysql.postgresql.translate.varying_code import may_vary
from aurora_mysql.postgresql.tree import Node, get_type, walk
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.calls import PythonCall
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.result import Value

_INPUT_NODES = ("VAR", "AGGREF", "SUBLINK")
#: These nodes define the CASETESTEXPR in one of their fields.
_OWN_OPERANDS = {"CASEEXPR": "args", "ARRAYCOERCEEXPR": "elemexpr"}


class Inputs(list[Value]):
    """The inputs of one execution of a program, together with what the mirror needs."""

    def __init__(self, values: Sequence[Value], session: Session, params: Parameters) -> None:
        super().__init__(values)
        self.session, self.params = session, params
        #: The number of the calls of functions that may use tables, and that of the last one with an effect.
        self.call_count = self.last_effect_call = 0


class MirrorValues:
    """Expressions over `inputs`, which are the parts of them that read rows. Raises NeedsDuckDB."""

    def __init__(self, scope: RowScope, nodes: Sequence[Node]) -> None:
        self._scope = scope
        self.inputs: list[Bound] = []
        self.nodes: list[Node] = [self._replace_inputs(node, has_operand=False) for node in nodes]
        self.evaluator = Evaluator(scope.binding.statement, self.nodes)
        self._codec = make_codec(outputs=[one.type.describe() for one in self.inputs])

    def _replace_inputs(self, item: Any, *, has_operand: bool) -> Any:
        if isinstance(item, list):
            return [self._replace_inputs(member, has_operand=has_operand) for member in item]
        if not isinstance(item, dict):
            return item
        kind = item["node"]
        if kind in _INPUT_NODES or item.get("paramkind") or (kind == "CASETESTEXPR" and not has_operand):
            self.inputs.append(value := self._bind_input(item))
            return make_input(len(self.inputs), value.type.oid)
        if item.get("funcretset") or kind in ("GROUPINGFUNC", "WINDOWFUNC"):
            raise NeedsDuckDB
        own = _OWN_OPERANDS.get(kind) if item.get("arg") else None
        return {name: self._replace_inputs(one, has_operand=has_operand or name == own) for name, one in item.items()}

    def _bind_input(self, node: Node) -> Bound:
        """Bind a node unless that would come back here."""
        try:
            return (
                self._scope.bind(node)
                if node["node"] != "VAR"
                else self._scope.binding.handlers["VAR"](self._scope, node)
            )
        except NoOpcode:
            raise NeedsDuckDB from None

    def format(self, rows: Sequence[Row]) -> TextRows | None:
        """Return the evaluator's input, or None if a value is not valid in PostgreSQL."""
        texts = [text for row in rows if (text := self._codec.format(row)) is not None]
        return texts if len(texts) == len(rows) else None


def ask_mirror(scope: RowScope, node: Node) -> Bound:
    """Bind an expression whose value the program requests for each row. Its functions may only read tables."""
    if node["node"] in _INPUT_NODES or node.get("paramkind"):
        raise NeedsDuckDB
    binding = scope.binding
    own, values = binding.find_type(get_type(node)), MirrorValues(scope, [node])
    functions = [binding.builtins.functions.get(one["funcid"]) for one in walk(values.nodes) if "funcid" in one]
    if any(function is None or (function.is_volatile and not function.may_use_tables) for function in functions):
        raise NeedsDuckDB
    uses_tables = may_use_tables(values.nodes, binding.builtins)
    codec = make_codec([{"one": own.describe(is_printed=False)}])

    async def compute(run: Run, *arguments: Value) -> Value:
        inputs = run.params
        assert isinstance(inputs, Inputs)
        if (rows := values.format([arguments])) is not None:
            effect_count = inputs.session.effect_count
            with change_write_context(inputs.session, is_in_query=True):
                (texts,) = await values.evaluator.evaluate(inputs.session, inputs.params, rows)
            inputs.call_count += uses_tables and is_volatile
            if inputs.session.effect_count > effect_count:
                inputs.last_effect_call = inputs.call_count
            if (result := codec.decode(texts)) is not None:
                return result[0]
        raise RestartInDuckDB

    operands = tuple(one.expr for one in values.inputs)
    function = PythonFunction(compute, may_wait=True, runs_query=uses_tables, is_required=uses_tables)
    is_volatile = may_vary(values.nodes, binding.builtins, binding.statement.schema.catalog)
    return Bound(PythonCall(own.sql_type, operands, function=function, is_volatile=is_volatile), own)
