"""Write version 2 of EXPLAIN FORMAT=JSON, which has one object for each line of FORMAT=TREE."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from typing import Any

_INDEX = r" on (?P<table_name>.+?) using (?P<index_name>.+?)(?: \(|$)"
#: Each entry has the start of an operation and its attributes. The named groups are attributes too.
_OPERATIONS = (
    ("Table scan on (?P<table_name>.+)", {"access_type": "table"}),
    (f"[a-z -]*index lookup{_INDEX}", {"access_type": "index", "index_access_type": "index_lookup"}),
    (f"[a-z ]*index range scan{_INDEX}", {"access_type": "index", "index_access_type": "index_range_scan"}),
    (f"[a-z ]*index scan{_INDEX}", {"access_type": "index", "index_access_type": "index_scan"}),
    (f"[a-z ]*for grouping{_INDEX}", {"access_type": "index", "index_access_type": "group_index_skip_scan"}),
    (f"Full-text index search{_INDEX}", {"access_type": "index", "index_access_type": "full_text_search"}),
    ("Index merge", {"access_type": "index_merge"}),
    ("Filter: (?P<condition>.+)", {"access_type": "filter"}),
    (r"Nested loop (?P<join_type>\w+ join)", {"access_type": "join", "join_algorithm": "nested_loop"}),
    (r"(?:\w+ )?hash \w*join", {"access_type": "join", "join_algorithm": "hash"}),
    ("(?:Group )?aggregate", {"access_type": "aggregate"}),
    ("Window", {"access_type": "window"}),
    ("Sort", {"access_type": "sort"}),
    ("Limit", {"access_type": "limit"}),
    ("Materialize", {"access_type": "materialize"}),
    ("Append|Union all", {"access_type": "append"}),
    ("Zero rows", {"access_type": "zero_rows"}),
    ("Rows fetched before execution", {"access_type": "rows_fetched_before_execution"}),
)
_NUMBER = r"\d+(?:\.\d+)?(?:e\+\d+)?"
#: Matches the last measurement of a line.
_MEASUREMENT = re.compile(
    rf" \((?:rows>?=(?P<estimated_rows>{_NUMBER})|rows read=\d+|never executed"
    rf"|actual (?:time=(?P<actual_last_row_ms>{_NUMBER}) )?rows=(?P<actual_rows>{_NUMBER}) loops=(?P<actual_loops>\d+)"
    r")\)\Z"
)


def format_json_tree(lines: Sequence[str], sql: str, query_type: str) -> str:
    """Return the document for the lines of a tree. Any further top-level line becomes an input of the first."""
    root = {"query": sql, "query_type": query_type, **_describe_operation(lines[0].removeprefix("-> "))}
    ancestors = [(-1, root)]
    for line in lines[1:]:
        indent, _, text = line.partition("-> ")
        while ancestors[-1][0] >= len(indent):
            ancestors.pop()
        node = _describe_operation(text)
        ancestors[-1][1].setdefault("inputs", []).append(node)
        ancestors.append((len(indent), node))
    return json.dumps(root, indent=2)


def _describe_operation(text: str) -> dict[str, Any]:
    numbers: dict[str, float] = {}
    while found := _MEASUREMENT.search(text):
        numbers |= {name: float(value) for name, value in found.groupdict().items() if value}
        text = text[: found.start()].rstrip()
    for pattern, attributes in _OPERATIONS:
        if found := re.match(pattern, text, re.IGNORECASE | re.DOTALL):
            return {"operation": text, **attributes, **found.groupdict(), **numbers}
    return {"operation": text, **numbers}
