"""Identifies the variables that SELECT ... INTO both assigns and reads.

A stored program replaces the names of its variables before a statement is planned. It therefore puts a call around each
read of a target, whose name has the position of that target. The planner turns these calls into marks.
"""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.sql.parse.meta_keys import INTO_NAMES, MetaKey

_TARGETS = MetaKey[list[str]]("program_targets")
_TARGET_NAME = MetaKey[str]("target_name")
#: A key in the meta of a variable in a select item: the positions of the items that INTO assigns to that variable.
ASSIGNED_ITEMS = MetaKey[list[int]]("assigned_items")


def name_target_call(position: int) -> str:
    return f"_INTO_TARGET_{position}"


def mark_program_targets(query: exp.Expression, targets: Sequence[str]) -> None:
    """Record the `targets` of a stored program's query, and remove the calls around their reads."""
    _TARGETS.set(query, [f"@{name[1:].strip('`')}" if name[0] == "@" else name for name in targets])
    names = {name_target_call(position): name for position, name in enumerate(targets)}
    for call in list(query.find_all(exp.Anonymous)):
        if call.name in names and call.expressions:
            _TARGET_NAME.set(call.replace(call.expressions[0]), names[call.name])


def list_targets(query: exp.Expression) -> list[str]:
    """Return the lower-case names of the variables of INTO. That of a user variable starts with @."""
    return _TARGETS.get(query) or [f"@{name}" for name in INTO_NAMES.get(query) or ()]


def find_target_name(node: exp.Expression) -> str | None:
    """Return the name that `node` would have in :func:`list_targets`, if it reads a variable."""
    if not isinstance(node, exp.Parameter):
        return _TARGET_NAME.get(node)
    is_assigned = isinstance(node.parent, exp.PropertyEQ) and node.arg_key == "this"
    return None if is_assigned else f"@{node.name.lower()}"
