"""Test the parsing of functions that share a name with a type: DATE(), TIME(), YEAR() and TIMESTAMP()."""

from __future__ import annotations

import pytest
from sqlglot import exp

from tests.support.query_session import parse


@pytest.mark.parametrize("name", ["DATE", "TIME", "YEAR", "TIMESTAMP", "BINARY", "ENUM"])
def test_nested_calls_are_parsed_once(name: str) -> None:
    """Trying each level as a type first would take exponential time."""
    depth = 30
    tree = parse(f"SELECT {f'{name}(' * depth}d{')' * depth}")
    assert len(list(tree.find_all(exp.Cast if name == "BINARY" else exp.Anonymous))) == depth


def test_string_after_call_is_its_alias() -> None:
    (item,) = parse("SELECT DATE(d) 'day'").expressions
    assert isinstance(item, exp.Alias)
    assert item.alias == "day"


def test_type_name_before_literal_is_a_cast() -> None:
    items = parse("SELECT DATE'2020-01-01', TIMESTAMP '2020-01-01 10:11:12' + 1, BINARY 'a' = 'b'").expressions
    assert [item.find(exp.Cast) is not None for item in items] == [True, True, True]
