"""Decide whether a write must handle its rows one by one, because a call could tell that from a batch."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.mirror.builtins import Function
from aurora_mysql.postgresql.rows.expressions import QueryScope
from aurora_mysql.postgresql.sequences import get_name
from aurora_mysql.postgresql.translate.call_counts import has_effects, list_functions
from aurora_mysql.postgresql.translate.subqueries import find_outer_nodes
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.postgresql.write.events import Event
from aurora_mysql.postgresql.write.self_contained import is_self_contained

#: Stands for a sequence that is known only when the statement runs.
ANY_SEQUENCE = ""
REGCLASS = 2205
_SEQUENCE_READERS = ("currval", "lastval")
#: A stored expression has only the names of its functions.
_STATEFUL_NAMES = frozenset([*_SEQUENCE_READERS, "setval", "set_config"])
_NEXT_VALUE = re.compile(r"nextval\((?:'((?:[^']|'')*)'::regclass\))?")


class Calls(NamedTuple):
    """One step of a write has these effects for each row, apart from computing a value.

    Attributes:
        is_volatile: it may change or read anything, including the statement's earlier rows.
        reads_settings: it reads no rows but those of the statement's read view, yet sees a changed setting.
        sequences: the names of the sequences that it advances.
    """

    is_volatile: bool = False
    reads_settings: bool = False
    sequences: frozenset[str] = frozenset()

    def __bool__(self) -> bool:
        return any(self)


def needs_row_order(steps: Iterable[Calls]) -> bool:
    """Return True unless each step can handle all rows before the next one begins."""
    advanced: set[str] = set()
    for step in steps:
        is_unknown = advanced and step.sequences and ANY_SEQUENCE in advanced | step.sequences
        if step.is_volatile or is_unknown or not advanced.isdisjoint(step.sequences):
            return True
        advanced |= step.sequences
    return False


def find_calls(scope: QueryScope, root: object) -> Calls:
    is_volatile, reads_settings, sequences = False, False, set()
    for node in walk(root):
        oid = node.get("funcid") or node.get("opfuncid")
        if not oid or (function := scope.builtins.functions.get(oid)) is None:
            continue
        if function.name == "nextval":
            sequences.add(_name_sequence(scope, node["args"][0]))
        elif function.may_use_tables:
            is_volatile, reads_settings = is_volatile or _is_volatile_code(scope, function), True
        else:
            is_volatile |= function.name in _SEQUENCE_READERS or has_effects(function)
            reads_settings |= function.name == "current_setting"
    return Calls(is_volatile, reads_settings, frozenset(sequences))


def _is_volatile_code(scope: QueryScope, function: Function) -> bool:
    name = function.name.partition(".")[2]
    return function.is_volatile and not is_self_contained(scope.statement.schema, scope.builtins, name)


def find_stored_calls(scope: QueryScope, expression: str, code: Sequence[Function]) -> Calls:
    """Return the calls of a stored expression, which may call the users' functions `code`."""
    names = {token.name for token in tokenize(expression)}
    sequences = frozenset(name.replace("''", "'") for name in _NEXT_VALUE.findall(expression))
    is_volatile = not names.isdisjoint(_STATEFUL_NAMES) or any(_is_volatile_code(scope, one) for one in code)
    return Calls(is_volatile, bool(code) or "current_setting" in names, frozenset(map(shorten_name, sequences)))


def find_trigger_calls(scope: QueryScope, event: Event) -> Calls:
    """Return what happens while a row is written: BEFORE triggers fire, and AFTER triggers evaluate their WHEN."""
    triggers = [one for one in event.triggers if one.is_row]
    names = [one.function_name for one in triggers if one.timing == "BEFORE"]
    has_effect = not all(is_self_contained(scope.statement.schema, scope.builtins, name) for name in names)
    return Calls(has_effect or any(one.condition_has_calls for one in triggers))


def shorten_name(name: str) -> str:
    """Return a sequence's name without schema and quotes. Taking two sequences for one only costs time."""
    return name.rpartition(".")[2].replace('"', "")


def read_relation_oid(node: Node) -> int:
    """Return the value of a regclass constant, or 0 for any other node."""
    if node["node"] != "CONST" or node["consttype"] != REGCLASS or node["constisnull"]:
        return 0
    return int.from_bytes(node["constvalue"][:4], "little")


def _name_sequence(scope: QueryScope, node: Node) -> str:
    sequence = scope.statement.schema.sequences.get(read_relation_oid(node))
    return ANY_SEQUENCE if sequence is None else shorten_name(get_name(sequence))


def split_condition(scope: QueryScope, query: Node) -> tuple[Node, list[Node]]:
    """Return a query without the terms of WHERE whose calls count, and those terms in the order of their evaluation.

    PostgreSQL evaluates the cheapest terms first, and takes the users' functions to be expensive.
    """

    def count_code(term: Node) -> int:
        return sum(one.may_use_tables for one in list_functions(term, scope.builtins))

    kept: list[Node] = []
    late: list[Node] = []
    for term in sorted(_split_conjunction(query["jointree"]["quals"]), key=count_code):
        calls = find_calls(scope, remove_constant_queries(term))
        is_late = calls.is_volatile or calls.sequences or (late and count_code(term))
        (late if is_late and can_pass_inputs(term) else kept).append(term)
    if not late:
        return query, []
    quals = {"node": "BOOLEXPR", "boolop": "and", "args": kept} if len(kept) > 1 else next(iter(kept), None)
    return {**query, "jointree": {**query["jointree"], "quals": quals}}, late


def can_pass_inputs(node: Node) -> bool:
    """Return False for an expression with a whole-row value that has no named type, or that a subquery reads."""
    whole_rows = (one for one in find_outer_nodes(node) if one.get("varattno") == 0)
    return not any(one["varlevelsup"] or one["vartype"] == types.RECORD for one in whole_rows)


def remove_constant_queries(item: Any) -> Any:
    """Return a copy of an expression without the subqueries that run once, since they don't depend on the row."""
    if isinstance(item, list):
        return list(map(remove_constant_queries, item))
    if not isinstance(item, dict):
        return item
    if item["node"] == "QUERY":
        return item if any(find_outer_nodes(item)) else None
    return {name: remove_constant_queries(value) for name, value in item.items()}


def _split_conjunction(node: Node | None) -> Iterator[Node]:
    if node is not None and node.get("boolop") == "and":
        for operand in node["args"]:
            yield from _split_conjunction(operand)
    elif node is not None:
        yield node
