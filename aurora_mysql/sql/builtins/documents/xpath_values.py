"""The values, axes, operators and functions of XPath, with MySQL's meaning."""

from __future__ import annotations

import math
import operator
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.errors import unsupported
from aurora_mysql.sql.builtins.documents.xml_tree import Node
from aurora_mysql.sql.udf.diagnostics import end_if_killed
from aurora_mysql.sql.udf.numeric import leading_number

#: A list is a node set: the numbers of its nodes in document order.
XPathValue = bool | int | float | str | list[int] | None


@dataclass(frozen=True, slots=True)
class Document:
    nodes: list[Node]
    is_case_sensitive: bool
    #: The token of the session, through which KILL QUERY ends a long evaluation.
    session: int


@dataclass(frozen=True, slots=True)
class Context:
    """The node for which an expression is evaluated, and its position among `size` candidates."""

    document: Document
    node: int = 0
    position: int = 1
    size: int = 1


Expression = Callable[[Context], XPathValue]


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a path. A `name` of None matches every node."""

    axis: str
    name: str | None
    predicates: tuple[Expression, ...] = ()


def _ancestors(nodes: list[Node], number: int) -> Iterator[int]:
    while (parent := nodes[number].parent) is not None:
        yield (number := parent)


AXES: dict[str, Callable[[list[Node], int], Iterable[int]]] = {
    "self": lambda nodes, n: [n],
    "child": lambda nodes, n: nodes[n].children,
    "attribute": lambda nodes, n: nodes[n].children,
    "parent": lambda nodes, n: [] if (parent := nodes[n].parent) is None else [parent],
    "ancestor": _ancestors,
    "ancestor-or-self": lambda nodes, n: [n, *_ancestors(nodes, n)],
    "descendant": lambda nodes, n: range(n + 1, nodes[n].subtree_end),
    "descendant-or-self": lambda nodes, n: range(n, nodes[n].subtree_end),
}


def apply_steps(start: Expression, steps: list[Step], context: Context) -> list[int]:
    selected = _require_nodes(start(context))
    for step in steps:
        selected = sorted({found for number in selected for found in _select(step, number, context.document)})
    return selected


def _select(step: Step, origin: int, document: Document) -> list[int]:
    end_if_killed(document.session)
    nodes = document.nodes
    wants_attributes = step.axis == "attribute"
    found = [
        number
        for number in AXES[step.axis](nodes, origin)
        if (nodes[number].is_attribute is wants_attributes or number == origin)
        and step.name in (None, nodes[number].name)
    ]
    for predicate in step.predicates:
        found = [n for at, n in enumerate(found, 1) if _is_selected(predicate, Context(document, n, at, len(found)))]
    return found


def _is_selected(predicate: Expression, context: Context) -> bool:
    value = predicate(context)
    return value == context.position if type(value) in (int, float) else to_boolean(value)


def _require_nodes(value: XPathValue) -> list[int]:
    if not isinstance(value, list):
        raise unsupported("an XPath value that is not a node set in this place")
    return value


def _texts(value: XPathValue, context: Context) -> list[str]:
    """Return the pieces of text directly inside the nodes of a node set, in document order."""
    pieces = (piece for number in _require_nodes(value) for piece in context.document.nodes[number].texts)
    return [text for _, text in sorted(pieces)]


def to_string(value: XPathValue, context: Context) -> str:
    return " ".join(_texts(value, context)) if isinstance(value, list) else "" if value is None else to_text(value)


def to_boolean(value: XPathValue) -> bool:
    return bool(leading_number(value)[0] if isinstance(value, str) else value)


def _to_number(value: XPathValue, context: Context) -> float:
    return float(value if isinstance(value, int | float) else leading_number(to_string(value, context))[0])


def _to_key(value: XPathValue, context: Context) -> str:
    text = to_string(value, context)
    return text if context.document.is_case_sensitive else text.casefold()


_COMPARISONS = {
    "=": operator.eq, "!=": operator.ne, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge,
}  # fmt: skip
_ARITHMETIC = {"+": operator.add, "-": operator.sub, "*": operator.mul, "div": operator.floordiv, "mod": math.fmod}


def apply_operator(name: str, left: XPathValue, right: XPathValue, context: Context) -> XPathValue:
    if name == "|":
        return sorted({*_require_nodes(left), *_require_nodes(right)})
    if name in ("and", "or"):
        return (all if name == "and" else any)(map(to_boolean, (left, right)))
    if name in _COMPARISONS:
        lefts, rights = (_texts(side, context) if isinstance(side, list) else [side] for side in (left, right))
        return any(_compare(name, a, b, context) for a in lefts for b in rights)
    a, b = _to_number(left, context), _to_number(right, context)
    if (name in ("div", "mod") and not b) or not math.isfinite(a):
        return None
    # MySQL's div is the integer division.
    result = _ARITHMETIC[name](abs(a), abs(b)) * (-1 if a * b < 0 else 1) if name == "div" else _ARITHMETIC[name](a, b)
    return result if math.isfinite(result) else None


def _compare(name: str, left: XPathValue, right: XPathValue, context: Context) -> bool:
    end_if_killed(context.document.session)
    convert = _to_key if isinstance(left, str) and isinstance(right, str) else _to_number
    return bool(_COMPARISONS[name](convert(left, context), convert(right, context)))


def _substring(context: Context, value: XPathValue, start: XPathValue, length: XPathValue = None) -> str:
    text = to_string(value, context)

    def to_index(number: XPathValue) -> int:
        return round(max(-len(text) - 1, min(_to_number(number, context), len(text) + 1)))

    first = to_index(start)
    rest = text[first - (first > 0) :] if first and first >= -len(text) else ""
    return rest if length is None else rest[: max(to_index(length), 0)]


def _rounding(function: Callable[[float], int]) -> Callable[[Context, XPathValue], float | None]:
    return lambda context, value: float(function(n)) if math.isfinite(n := _to_number(value, context)) else None


#: name -> (the allowed numbers of arguments, the function of the context and the arguments)
FUNCTIONS: dict[str, tuple[tuple[int, ...], Callable[..., XPathValue]]] = {
    "true": ((0,), lambda _: True),
    "false": ((0,), lambda _: False),
    "position": ((0,), lambda context: context.position),
    "last": ((0,), lambda context: context.size),
    "boolean": ((1,), lambda _, value: to_boolean(value)),
    "not": ((1,), lambda _, value: not to_boolean(value)),
    "count": ((1,), lambda _, value: len(_require_nodes(value))),
    "sum": ((1,), lambda context, value: sum(_to_number(text, context) for text in _texts(value, context))),
    "number": ((1,), lambda context, value: _to_number(value, context)),
    "round": ((1,), _rounding(round)),
    "floor": ((1,), _rounding(math.floor)),
    "ceiling": ((1,), _rounding(math.ceil)),
    "string-length": ((1,), lambda context, value: len(to_string(value, context))),
    "substring": ((2, 3), _substring),
    "contains": ((2,), lambda context, text, part: _to_key(part, context) in _to_key(text, context)),
    # MySQL accepts more arguments, but joins only the first two.
    "concat": (tuple(range(2, 256)), lambda context, a, b, *_: to_string(a, context) + to_string(b, context)),
}
