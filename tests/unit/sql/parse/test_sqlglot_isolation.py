"""Test that importing and using the package leaves sqlglot as it is, since an application's tests may use both."""

from __future__ import annotations

import importlib
import os
import pkgutil
import subprocess
import sys
from pathlib import Path

import sqlglot
from sqlglot.dialects.dialect import Dialect

_ROOT = Path(__file__).parents[4]
_DIALECTS = ("", "mysql", "postgres", "duckdb")
#: Each query has syntax that the parser of stored text reads differently from sqlglot.
_QUERIES = (
    "SELECT LOWER(a), CURRENT_DATE, DATE(b), JSON_OBJECT('a', 1)",
    "SELECT a = b < c, a BETWEEN b AND c IN (1)",
    "SELECT DATE '2020-01-01'",
    "SELECT j -> '$.a', j ->> '$.a'",
    "SELECT f(a, x -> x + 1)",
)


def _describe_sqlglot() -> dict[str, object]:
    """Return copies of the tables of each dialect's classes, and the trees and text that it makes of the queries."""
    dialects = {name: Dialect.get_or_raise(name) for name in _DIALECTS}
    described: dict[str, object] = {}
    for name, dialect in dialects.items():
        for kind in (type(dialect), dialect.tokenizer_class, dialect.parser_class, dialect.generator_class):
            for attribute in filter(str.isupper, dir(kind)):
                table = getattr(kind, attribute)
                is_mutable = isinstance(table, dict | set | list)
                described[f"{kind.__name__}.{attribute}"] = table.copy() if is_mutable else table
        for query in _QUERIES:
            tree = sqlglot.parse_one(query, dialect=dialect)
            described[f"{name}: {query}"] = (tree, [node.meta for node in tree.walk()], tree.sql(dialect))
    return described


def _print_changes() -> None:
    """Import every module, parse text that the grammar rejects, and print what has changed in sqlglot."""
    assert "aurora_mysql" not in sys.modules
    before = _describe_sqlglot()
    modules = {name: module for name, module in sys.modules.items() if name.startswith("sqlglot")}

    import aurora_mysql
    from aurora_mysql.sql.parse.parser import parse_one_mysql

    for module in pkgutil.walk_packages(aurora_mysql.__path__, "aurora_mysql."):
        importlib.import_module(module.name)
    assert parse_one_mysql("SELECT LOWER(a) == b") == parse_one_mysql("SELECT LOWER(a) = b")
    after = _describe_sqlglot()
    print(*(key for key in before | after if before.get(key) != after.get(key)), sep="\n")
    print(*(name for name, module in modules.items() if sys.modules[name] is not module), sep="\n")


def _run_python(*arguments: str) -> str:
    """Return the output of a fresh process, since this one has imported the package already."""
    environment = {**os.environ, "PYTHONPATH": str(_ROOT)}
    command = [sys.executable, *arguments]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, env=environment).stdout.strip()


def test_the_tables_and_dialects_of_sqlglot_stay_as_they_are() -> None:
    assert _run_python(__file__).splitlines() == []


def test_valid_text_does_not_load_the_lenient_parser() -> None:
    code = (
        "import sys, aurora_mysql.sql.executor.executor\n"
        "from aurora_mysql.sql.parse.parser import parse_one_mysql\n"
        "parse_one_mysql('SELECT a = b')\n"
        "print('aurora_mysql.sql.parse.lenient_parser' in sys.modules)"
    )
    assert _run_python("-c", code) == "False"


if __name__ == "__main__":
    _print_changes()
