"""Build the nodes of a plan with the keys of PostgreSQL's JSON format, and print them in its text format."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

PlanNode = dict[str, Any]

_DETAILS = (
    "Sort Key", "Group Key", "Index Cond", "Hash Cond", "Join Filter", "One-Time Filter", "Filter",
    "Rows Removed by Filter", "Estimate", "Executor", "Rows Read",
)  # fmt: skip


def make_node(kind: str, *children: PlanNode) -> PlanNode:
    """Return a node that is expected to return as many rows as its first child."""
    node: PlanNode = {"Node Type": kind}
    if children and "Plan Rows" in children[0]:
        node["Plan Rows"] = children[0]["Plan Rows"]
    return node | {"Plans": list(children)} if children else node


def add_subplan(parent: PlanNode, child: PlanNode, kind: str) -> None:
    children = parent.setdefault("Plans", [])
    number = 1 + sum("Subplan Name" in one for one in children)
    children.append(child | {"Parent Relationship": kind, "Subplan Name": f"{kind} {number}"})


def remove_keys(node: PlanNode, *keys: str) -> None:
    for key in keys:
        node.pop(key, None)
    for child in node.get("Plans", ()):
        remove_keys(child, *keys)


def format_lines(node: PlanNode, indent: str = "") -> Iterator[str]:
    if "Subplan Name" in node:
        yield indent + node["Subplan Name"]
        indent += "  "
    prefix = f"{indent}->  " if indent else ""
    yield prefix + _format_title(node) + _format_counts(node)
    indent = " " * (len(prefix) + 2)
    for key in filter(node.get, _DETAILS):
        yield f"{indent}{key}: {', '.join(node[key]) if isinstance(node[key], list) else node[key]}"
    for child in node.get("Plans", ()):
        yield from format_lines(child, indent)


def _format_title(node: PlanNode) -> str:
    title: str = node.get("Operation") or node["Node Type"]
    if node.get("Join Type", "Inner") != "Inner":
        title = f"{title.removesuffix(' Join')} {node['Join Type']} Join"
    if node.get("Scan Direction") == "Backward":
        title += " Backward"
    if "Index Name" in node:
        title += f" {'using' if 'Relation Name' in node else 'on'} {node['Index Name']}"
    names = dict.fromkeys(filter(None, (node.get("Relation Name"), node.get("Alias"))))
    return f"{title} on {' '.join(names)}" if names else title


def _format_counts(node: PlanNode) -> str:
    estimate = f"  (rows={node['Plan Rows']})" if "Plan Rows" in node else ""
    if not node.get("Actual Loops"):
        return estimate + " (never executed)" * ("Actual Loops" in node)
    time = f"time={node['Actual Total Time']:.3f} " if "Actual Total Time" in node else ""
    return f"{estimate} (actual {time}rows={node['Actual Rows']} loops={node['Actual Loops']})"
