"""Test that every raised error is named and registered, and gets one argument for each placeholder in its message."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

from aurora_mysql.errors import ER, ERRORS
from tests.support.cluster import ROOT
from tests.support.prepare import CRATE


def find_error_calls() -> Iterator[tuple[str, int, int | None]]:
    """Yield each call's location, error number and argument count (None if the arguments are unpacked)."""
    for path in (*(ROOT / "aurora_mysql").rglob("*.py"), *(ROOT / "replicas").rglob("*.py")):
        if path.is_relative_to(ROOT / CRATE):  # the upgrade tests install earlier releases there
            continue
        source = path.read_text()
        for node in ast.walk(ast.parse(source)) if "mysql_error" in source else ():
            if not isinstance(node, ast.Call) or getattr(node.func, "id", "") != "mysql_error" or not node.args:
                continue
            given = None if any(isinstance(a, ast.Starred) for a in node.args) else len(node.args) - 1
            for choice in ast.walk(node.args[0]):
                place = f"{path.relative_to(ROOT)}:{node.lineno}"
                if isinstance(choice, ast.Attribute) and getattr(choice.value, "id", "") == "ER":
                    yield place, getattr(ER, choice.attr), given
                is_number = isinstance(choice, ast.Constant) and isinstance(choice.value, int) and choice.value >= 1000
                assert not is_number, f"{place} must use the error's name"


def test_errors_are_registered_with_their_arguments() -> None:
    found = list(find_error_calls())
    assert len(found) > 500
    wrong = []
    for place, errno, given in found:
        places = len(re.findall("%(?!%)", ERRORS[errno][1].replace("%%", ""))) if errno in ERRORS else -1
        if places < 0 or given not in (None, places):
            wrong.append((place, errno))
    assert wrong == []
