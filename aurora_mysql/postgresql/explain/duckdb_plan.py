"""Describe DuckDB's plan. Its expressions are left out, because they refer to the columns of the generated SQL."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import NotRequired, TypedDict

from aurora_mysql.postgresql.explain.nodes import PlanNode, make_node
from aurora_mysql.sql.statements.select.explain.tree import table_name

_OMITTED = ("PROJECTION", "RESULT_COLLECTOR", "EXPLAIN_ANALYZE")
_NODE_TYPES = {
    **dict.fromkeys(("SEQ_SCAN", "TABLE_SCAN"), "Seq Scan"),
    **dict.fromkeys(("HASH_GROUP_BY", "PERFECT_HASH_GROUP_BY", "UNGROUPED_AGGREGATE"), "Aggregate"),
    **dict.fromkeys(("NESTED_LOOP_JOIN", "BLOCKWISE_NL_JOIN", "CROSS_PRODUCT"), "Nested Loop"),
    **dict.fromkeys(("WINDOW", "STREAMING_WINDOW"), "WindowAgg"),
    **dict.fromkeys(("DUMMY_SCAN", "EMPTY_RESULT"), "Result"),
    **dict.fromkeys(("COLUMN_DATA_SCAN", "PYTHON_ARROW_SCAN"), "Values Scan"),
    **dict.fromkeys(("TOP_N", "STREAMING_LIMIT"), "Limit"),
    "ORDER_BY": "Sort",
    "UNION": "Append",
    "CTE": "CTE",
    "CTE_SCAN": "CTE Scan",
    "REC_CTE": "Recursive Union",
    "REC_CTE_SCAN": "WorkTable Scan",
}

_Details = TypedDict(
    "_Details", {"Table": str, "Join Type": str, "Top": str, "Estimated Cardinality": str}, total=False
)


class _Operator(TypedDict):
    """A node of DuckDB's plan."""

    name: str
    children: NotRequired[list[_Operator]]
    extra_info: NotRequired[_Details]
    intermediate_rows: NotRequired[int]


def describe_duckdb_plan(plan: str, tables: Mapping[str, str]) -> PlanNode:
    """Convert the output of DuckDB's EXPLAIN (FORMAT JSON). `tables` has the client's names by DuckDB's."""
    document = json.loads(plan)
    roots = document["operator"] if isinstance(document, dict) else document
    return next(_describe(roots[0], tables))


def _describe(operator: _Operator, tables: Mapping[str, str]) -> Iterator[PlanNode]:
    children = [node for child in operator.get("children", ()) for node in _describe(child, tables)]
    name = operator["name"].strip()
    info: _Details = operator.get("extra_info") or {}
    if name in _OMITTED:
        yield from children
        return
    children = [make_node("Sort", *children)] if name == "TOP_N" else children
    node = make_node(_NODE_TYPES.get(name, name.replace("_", " ").title()), *children)
    if "Table" in info:
        node["Relation Name"] = table_name(info["Table"], tables)
    if "Join Type" in info:
        node["Join Type"] = info["Join Type"].replace("_", " ").title()
    if estimate := int(name == "UNGROUPED_AGGREGATE" or info.get("Top") or info.get("Estimated Cardinality", 0)):
        node["Plan Rows"] = estimate
    if "intermediate_rows" in operator:
        # These two operators only pass on the rows of their children, and don't count them.
        passed = {"CTE": children[-1:], "UNION": children}.get(name)
        row_count = sum(child["Actual Rows"] for child in passed) if passed else operator["intermediate_rows"]
        node |= {"Actual Rows": row_count, "Actual Loops": 1}
    yield node
