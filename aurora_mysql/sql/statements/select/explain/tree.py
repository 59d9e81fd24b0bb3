"""EXPLAIN FORMAT=TREE and EXPLAIN ANALYZE for a query that DuckDB runs, with MySQL's operator names."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NotRequired, TypedDict

_JOINS = {
    "INNER": "Inner hash join", "LEFT": "Left hash join", "RIGHT": "Right hash join", "OUTER": "Full hash join",
    "SEMI": "Hash semijoin", "RIGHT_SEMI": "Hash semijoin", "MARK": "Hash semijoin", "ANTI": "Hash antijoin",
    "RIGHT_ANTI": "Hash antijoin", "SINGLE": "Left hash join",
}  # fmt: skip
#: Wrappers that DuckDB puts around a column, in the optimizer or for a collation.
_WRAPPERS = re.compile(r"__internal_\w+\(|lower\(strip_accents\(")
#: The aggregate that selects a functionally dependent column.
_FIRST_OF_GROUP = re.compile(r"\"?first\"?\(")
_RESULT_COLUMN = re.compile(r"\bc(\d+)\b")
#: Operators that are omitted because they don't affect how rows are found.
_OMITTED = frozenset(("PROJECTION", "RESULT_COLLECTOR", "EXPLAIN_ANALYZE"))


def was_measured(plan: str) -> bool:
    """Return True if `plan` has timings. DuckDB profiles nothing if statistics answered the query."""
    return '"operator"' in plan


def plan_tree(plan: str, tables: Mapping[str, str], result: Sequence[str] = ()) -> list[str]:
    """Render the output of DuckDB's EXPLAIN (FORMAT JSON) or EXPLAIN (ANALYZE, FORMAT JSON) as the lines of a tree.

    `tables` has the user-visible table names by DuckDB name. `result` has the names of the result columns, which
    sorts refer to as c1, c2, ...
    """
    document = json.loads(plan)
    roots = document["operator"] if isinstance(document, dict) else document
    return [line for root in roots for line in _render(root, tables, result)[0]]


def nest_lines(title: str, lines: Iterable[str]) -> list[str]:
    return [f"-> {title}", *(f"    {line}" for line in lines)]


def table_name(physical: str, tables: Mapping[str, str]) -> str:
    """Return the user-visible name for DuckDB's ``catalog.schema.table``."""
    name = physical.rpartition(".")[2]
    return tables.get(name, name)


class _PlanNode(TypedDict):
    """An operator in DuckDB's JSON plan. Only a plan that has run has a time and a number of rows."""

    name: str
    children: NotRequired[list[_PlanNode]]
    extra_info: NotRequired[dict[str, str | list[str]]]
    timing: NotRequired[float]
    intermediate_rows: NotRequired[int]


def _render(node: _PlanNode, tables: Mapping[str, str], result: Sequence[str]) -> tuple[list[str], list[str] | None]:
    """Return the lines of an operator and its inputs, and the operator's columns if they are known."""
    children = [_render(child, tables, result) for child in node.get("children", ())]
    lines = [line for child_lines, _ in children for line in child_lines]
    name, info = str(node["name"]).strip(), node.get("extra_info") or {}
    below = children[0][1] if len(children) == 1 else None

    def name_result(number: re.Match[str]) -> str:
        return result[int(number[1]) - 1] if 0 < int(number[1]) <= len(result) else number[0]

    def items(key: str) -> list[str]:
        raw = info.get(key, [])
        cleaned = [_clean_expression(str(item), below) for item in ([raw] if isinstance(raw, str) else raw) if item]
        return [_RESULT_COLUMN.sub(name_result, item) for item in cleaned] if key == "Order By" else cleaned

    if name not in _OMITTED:
        titles = _describe(name, items, info, tables)
        if "Estimated Cardinality" in info:
            titles[0] += f"  (rows={info['Estimated Cardinality']})"
        if "intermediate_rows" in node:
            titles[0] += f" (actual time={float(node['timing']) * 1000:.3f} rows={node['intermediate_rows']} loops=1)"
        for title in reversed(titles):
            lines = nest_lines(title, lines)
    if name in ("SEQ_SCAN", "TABLE_SCAN") or (name == "PROJECTION" and len(children) == 1):
        return lines, items("Projections")
    if name.endswith("GROUP_BY"):
        return lines, [*items("Groups"), *items("Aggregates")]
    return lines, below


def _describe(
    name: str, items: Callable[[str], list[str]], info: Mapping[str, str | list[str]], tables: Mapping[str, str]
) -> list[str]:
    """Return the tree lines for one operator, outermost first."""
    conditions = " and ".join(items("Conditions"))
    if name in ("SEQ_SCAN", "TABLE_SCAN"):
        access = f"Table scan on {table_name(str(info.get('Table', '')), tables) or '<temporary>'}"
        filters = items("Filters")
        condition = filters[0] if len(filters) == 1 else f"({' and '.join(filters)})"
        return ([f"Filter: {condition}"] if filters else []) + [access]
    if name == "HASH_JOIN":
        return [f"{_JOINS.get(str(info.get('Join Type')), 'Hash join')} ({conditions})"]
    if name.endswith("_JOIN"):
        kind = str(info.get("Join Type", "inner")).lower()
        return [f"Nested loop {kind} join ({conditions})" if conditions else f"Nested loop {kind} join"]
    if name.endswith("GROUP_BY"):
        computed = _join_resolved([item for item in items("Aggregates") if not _FIRST_OF_GROUP.match(item)])
        groups = _join_resolved(items("Groups"))
        return [f"Group aggregate{': ' + computed if computed else ''}{' by ' + groups if groups else ''}"]
    if name.endswith("AGGREGATE"):
        return [f"Aggregate: {_join_resolved(items('Aggregates'))}"]
    if name == "TOP_N":
        return [f"Limit: {info.get('Top')} row(s)", f"Sort: {', '.join(items('Order By'))}"]
    title, key = _SIMPLE.get(name, (name.replace("_", " ").capitalize(), ""))
    details = ", ".join(items(key)) if key else ""
    return [f"{title}: {details}" if details else title]


#: For each simple operator, its title and the key of the detail that follows the title.
_SIMPLE = {
    "FILTER": ("Filter", "Expression"),
    "ORDER_BY": ("Sort", "Order By"),
    "LIMIT": ("Limit", ""),
    "STREAMING_LIMIT": ("Limit", ""),
    "WINDOW": ("Window aggregate", "Projections"),
    "STREAMING_WINDOW": ("Window aggregate", "Projections"),
    "UNION": ("Append", ""),
    "CROSS_PRODUCT": ("Nested loop inner join", ""),
    "EMPTY_RESULT": ("Zero rows", ""),
    "DUMMY_SCAN": ("Rows fetched before execution", ""),
    "COLUMN_DATA_SCAN": ("Table scan on <temporary>", ""),
    "PYTHON_ARROW_SCAN": ("Table scan on <rows in memory>", ""),
    "REC_CTE": ("Repeat until convergence", ""),
    "REC_CTE_SCAN": ("Scan new records on <recursive>", ""),
    "CTE_SCAN": ("Table scan on <common table>", ""),
    "CTE": ("Materialize CTE", ""),
}


def _join_resolved(items: Sequence[str]) -> str:
    """Join the items that have no unresolved column references."""
    return ", ".join(item for item in items if "#" not in item)


def _clean_expression(text: str, below: Sequence[str] | None) -> str:
    """Strip planner wrappers from an expression, and replace ``#n`` by the nth column of the child, `below`."""
    if below is not None:
        text = re.sub(r"#(\d+)", lambda m: below[int(m[1])] if int(m[1]) < len(below) else m[0], text)
    while (wrapper := _WRAPPERS.search(text)) is not None:
        brackets = wrapper[0].count("(")
        end = _closing_bracket(text, wrapper.end(), brackets)
        if end is None:
            break
        text = text[: wrapper.start()] + text[wrapper.end() : end - brackets + 1] + text[end + 1 :]
    return text.replace("count_star()", "count(*)").strip()


def _closing_bracket(text: str, at: int, depth: int) -> int | None:
    """Return the index at which the `depth` brackets that are open at `at` have all been closed."""
    for index in range(at, len(text)):
        depth += {"(": 1, ")": -1}.get(text[index], 0)
        if depth == 0:
            return index
    return None
