"""Test that JSON sort keys agree with JSON comparison."""

from __future__ import annotations

import itertools

from aurora_mysql.sql.udf.json import compare, json_order, loads

DOCUMENTS = [
    "null", "-1e300", "-2.5", "-1", "0", "0.5", "1", "1.50", "2", "10", "1e300", '""', '"a"', '"a\\u0000"', '"ab"',
    '"b"',
    "{}", '{"a": 1}', '{"a": 2}', '{"a": 1, "b": 1}', "[]", "[1]", "[1, 2]", "[1, 10]", "[2]", '["a"]', "[[]]", "false",
    "true",
]  # fmt: skip


def test_sort_keys_agree_with_comparison() -> None:
    for a, c in itertools.product(DOCUMENTS, repeat=2):
        found = compare(loads(a), loads(c))
        first, second = json_order(a), json_order(c)
        assert ((first > second) - (first < second)) == found, (a, c)
