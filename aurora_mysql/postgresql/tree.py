"""Read the analysed query tree that PostgreSQL prints when debug_print_parse is on."""

from __future__ import annotations

import re
from collections.abc import Iterator
from operator import itemgetter
from typing import Any

#: A node has its type, such as "VAR", under "node", and its fields under their names. Fields are nodes, lists,
#: integers, booleans, strings or None. A constant's "constvalue" is the datum's bytes.
Node = dict[str, Any]

SELECT, UPDATE, INSERT, DELETE, MERGE, UTILITY = 1, 2, 3, 4, 5, 6
#: RTEKind.
RTE_RELATION, RTE_SUBQUERY, RTE_FUNCTION, RTE_VALUES, RTE_CTE = 0, 1, 3, 5, 6
#: SubLinkType.
EXISTS, ALL, ANY, ROW_COMPARISON, SCALAR, ARRAY = 0, 1, 2, 3, 4, 6
#: ParamKind.
CLIENT_PARAM, COLUMN_PARAM, ASSIGNMENT_PARAM = 0, 2, 3
#: Two bits of AclMode.
ACL_INSERT, ACL_SELECT = 1, 2
#: LimitOption.
WITH_TIES = 1
#: LockWaitPolicy.
SKIP_LOCKED, NOWAIT = 1, 2

_TOKEN = re.compile(r"[{}()]|(?:[^ \n\t{}()\\]++|\\.)+", re.DOTALL)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_WORDS = {"<>": None, "true": True, "false": False}
#: These start a list of integers, a list of object ids, and a bit set.
_LIST_MARKERS = ("i", "o", "b")
_TYPE_FIELDS = (
    "vartype", "consttype", "paramtype", "funcresulttype", "opresulttype", "resulttype", "casetype", "coalescetype",
    "minmaxtype", "array_typeid", "refrestype",
)  # fmt: skip
_CONDITIONS = ("BOOLEXPR", "NULLTEST", "BOOLEANTEST", "SCALARARRAYOPEXPR", "ROWCOMPAREEXPR")
_BOOL = 16


def parse_tree(text: str) -> Node:
    """Return the tree's root. PostgreSQL wraps lines inside names, so they are reliable only up to white space."""
    tokens = map(itemgetter(0), _TOKEN.finditer(text))
    next(tokens)
    return _read_node(tokens)


def _read_node(tokens: Iterator[str]) -> Node:
    node: Node = {"node": next(tokens)}
    name = ""
    while (token := next(tokens)) != "}":
        if token == "[" and name == "constvalue":
            node[name] = bytes([int(byte) & 0xFF for byte in iter(tokens.__next__, "]")])
        elif token[0] == ":":
            name = token[1:]
            node[name] = _read_value(next(tokens), tokens)
        else:
            node[name] = f"{node[name]}{_read_value(token, tokens)}"
    return node


def _read_value(token: str, tokens: Iterator[str]) -> object:
    if token.isascii() and token.removeprefix("-").isdigit():
        return int(token)
    if token in _WORDS:
        return _WORDS[token]
    if token == "{":
        return _read_node(tokens)
    if token == "(":
        items = [_read_value(item, tokens) for item in iter(tokens.__next__, ")")]
        return items[1:] if items and items[0] in _LIST_MARKERS else items
    return _ESCAPE.sub(r"\1", token.replace("\n", " ")) if "\\" in token else token


def get_type(node: Node) -> int:
    """Return the type of an expression, or 0 for a rare kind of node."""
    fields = ("type",) if node["node"] == "SQLVALUEFUNCTION" else _TYPE_FIELDS
    return _BOOL if node["node"] in _CONDITIONS else next((node[name] for name in fields if name in node), 0)


def is_row_independent(root: object) -> bool:
    return not any(node["node"] in ("VAR", "SUBLINK") or node.get("paramkind") for node in walk(root))


def walk(root: object) -> Iterator[Node]:
    """Yield every node in a node or list, parents first."""
    pending = [root]
    while pending:
        item = pending.pop()
        if isinstance(item, dict):
            yield item
            pending.extend(item.values())
        elif isinstance(item, list):
            pending.extend(item)
