"""MySQL's answers to the recorded queries, and our known differences from them."""

from __future__ import annotations

import json
import tempfile
from contextlib import closing
from pathlib import Path
from typing import Any

from tests.golden.select.runner import Golden
from tests.rig import known_differences
from tests.rig.differences import Difference

RECORDED = Path(__file__).with_name("expected.jsonl")
KNOWN = RECORDED.with_suffix(".known")
#: The rows of each query, or its error number.
EXPECTED: dict[str, Any] = dict(json.loads(line) for line in RECORDED.read_text().splitlines())


def compare(sql: str, answer: Any) -> list[Difference]:
    expected = EXPECTED[sql]
    if answer == expected:
        return []
    if isinstance(answer, int) or isinstance(expected, int):
        return [Difference("error", *(x if isinstance(x, int) else 0 for x in (answer, expected)))]
    return [Difference("order" if sorted(answer, key=repr) == sorted(expected, key=repr) else "rows", answer, expected)]


def refresh() -> int:
    """Rewrite the known differences, and return how many need a name."""
    with tempfile.TemporaryDirectory(prefix="select-") as directory, closing(Golden(Path(directory))) as engine:
        found = {n: (sql, compare(sql, engine.answer(sql, lifted=False))) for n, sql in enumerate(EXPECTED, 1)}
    return known_differences.refresh(KNOWN, found)
