"""Test that no function, cast or operator in a write needs a query for each row, for columns of each type."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import permutations
from pathlib import Path

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.builtins.scalar.information import with_defaults
from aurora_mysql.sql.compiler.queries import bind_statement
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.lower.rows import single_node
from aurora_mysql.sql.statements.row_expressions.compiled_expression import try_compile_expression
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression
from aurora_mysql.sql.udf import json as json_udfs
from tests.support.extremes.templates import WORDS, list_scalar_templates
from tests.support.local_server import query, run_local_server
from tests.support.query_session import QuerySession, parse
from tests.support.schema_session import SchemaSession, with_session

#: The type and a value of each column.
COLUMNS = {
    "i": ("INT", "3"), "d": ("DECIMAL(10,2)", "12.50"), "f": ("DOUBLE", "2.5"), "s": ("VARCHAR(20)", "'12'"),
    "b": ("VARBINARY(20)", "'34'"), "j": ("JSON", "'7'"), "dy": ("DATE", "'2024-02-29'"),
    "dt": ("DATETIME(3)", "'2024-03-04 05:06:07.089'"), "tm": ("TIME", "'01:02:03'"), "g": ("GEOMETRY", "POINT(1, 2)"),
    "w": ("DECIMAL(65,30)", "1.5"), "e": ("ENUM('a', 'b')", "'b'"), "bt": ("BIT(8)", "49"), "y": ("YEAR", "2024"),
    "z": ("INT(4) ZEROFILL", "5"), "fl": ("FLOAT(6,2)", "1.25"), "l": ("VARCHAR(20) CHARSET latin1", "'56'"),
    "ds": ("VARCHAR(30)", "'2024-1-2T03:04:05'"), "c_timestamp": ("TIMESTAMP NULL", "'2024-03-04 05:06:07'"),
}  # fmt: skip
TABLE = f"CREATE TABLE t ({', '.join(f'{name} {kind}' for name, (kind, _) in COLUMNS.items())})"
#: Each further row differs in these values: zeros, invalid values, and the greatest ones.
_UNUSUAL = (
    {**dict.fromkeys(("dy", "dt", "c_timestamp", "i", "d", "f", "w"), "0"), "ds": "'0000-00-00'", "s": "''"},
    {"dy": "'2024-00-15'", "dt": "'2024-02-00 01:02:03.456'", "ds": "'2024-00-15'", "s": "'x'", "b": "x'ff'",
     "j": "'[1]'", "i": "-1", "tm": "'-838:59:59'"},
    {"dy": "'9999-12-31'", "dt": "'9999-12-31 23:59:59.999'", "ds": "'junk'", "f": "1e308", "w": "9" * 35,
     "d": "99999999.99", "s": "'1e999'"},
)  # fmt: skip
INSERT = "INSERT INTO t VALUES " + ", ".join(
    f"({', '.join(row.get(name, value) for name, (_, value) in COLUMNS.items())})" for row in ({}, *_UNUSUAL)
)
_ARGUMENTS = {
    **WORDS, "count": ["3"], "comparison": ["=", "<=>"], "charset": ["utf8mb4", "utf8mb3", "latin1", "binary"],
    "int": ["i"], "number": ["i", "d", "f", "w", "j", "s"], "text": ["s", "j", "b", "l"],
    "bytes": ["b", "s"], "json": ["j", "s"],
    "date": ["dt", "dy", "ds", "'2024-01-02'"], "time": ["tm"], "moment": ["dt", "dy", "tm", "'2024-01-02 03:04:05'"],
    "any": ["i", "d", "f", "s", "b", "j", "dy", "dt", "tm", "w", "e", "bt", "y", "z", "fl"],
    "geometry": ["g"], "path": ["'$'"], "pattern": ["'1'"],
    "option": ["'+01:00'"], "format": ["'%Y-%m-%d'", "'%H'"], "schema": ["'{}'"], "xml": ["'<a/>'"], "xpath": ["'a'"],
    "wkt": ["'POINT(1 2)'"],
}  # fmt: skip
#: These are compiled for each execution of a write, which test_queries_per_row.py covers.
_PER_EXECUTION = r"\(SELECT .*|@v := .*|(SLEEP|RAND|\w+_LOCKS?|\w*WAIT\w*)\(.*|b REGEXP .*|REGEXP_\w+\(b,.*"
_PLACE = re.compile(r"\{(\w+)\}")


def list_expressions(template: str) -> Iterator[str]:
    """Yield the template with each argument for one kind of place, and with the first ones for the other kinds."""
    first = {kind: _ARGUMENTS[kind][0] for kind in _PLACE.findall(template)}
    yield template.format_map(first)
    yield from (template.format_map(first | {kind: other}) for kind in first for other in _ARGUMENTS[kind][1:])
    places = _PLACE.findall(template)
    for kind in ("any", "moment"):
        if places.count(kind) > 1 and len(places) <= 3:  # mix the types too
            for one, other in permutations(("i", "w", "s", "b", "j", "dt", "tm"), 2):
                yield template.replace(f"{{{kind}}}", one, 1).format_map(first | {kind: other})


async def find_queried(q: QuerySession) -> list[str]:
    """Return the valid expressions that DuckDB computes for a row of the table `TABLE`."""
    table, found = q.engine.catalog.table(q.ctx.database, "t"), []
    rows = await q.select("SELECT * FROM t")
    for template in list_scalar_templates():
        for sql in list_expressions(template):
            try:
                select = parse(f"SELECT {sql} FROM t")
                if (
                    compiled := try_compile_expression(
                        with_defaults(select.expressions[0].copy(), table), table, q.context(sql)
                    )
                ) is None:
                    bind_statement(select, q.context(sql))
                    raise RestartInDuckDB
                for row in rows:
                    with suppress(MySQLError):
                        await compiled.evaluate(row, (), q.ctx, None)  # without a transaction, a query can't run
            except RestartInDuckDB:
                found.append(sql)
            except MySQLError:
                continue  # the arguments don't suit the function
    return found


def test_no_expression_needs_a_query(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> list[str]:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        await schema.run(TABLE)
        for sql in ("SET sql_mode = ''", INSERT):
            assert [result async for result in Executor(schema.services).execute(schema.ctx, sql)]
        return await find_queried(QuerySession(schema))

    found = with_session(tmp_path, work)
    assert [sql for sql in found if not re.fullmatch(_PER_EXECUTION, sql)] == []


def test_json_in_writes_and_joins_has_no_slow_step(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(single_node._Query, "__call__")
    monkeypatch.delattr(RowExpression, "_evaluate_in_duckdb")
    compare, comparisons = json_udfs.compare, []
    monkeypatch.setattr(json_udfs, "compare", lambda *pair: comparisons.append(pair) or compare(*pair))
    rows = ",".join(f"""({n}, {n}, '2024-01-02', '{{"v": {n}{".0" * (n % 2)}}}')""" for n in range(200))
    with run_local_server(tmp_path) as server, server.connect() as connection:
        for sql in (
            "CREATE TABLE p (id INT PRIMARY KEY, d DECIMAL(9,2), at DATETIME, j JSON, v TEXT AS (JSON_VALUE(j, '$.t')),"
            " KEY ((JSON_VALUE(j, '$.v' RETURNING UNSIGNED ERROR ON EMPTY))), CHECK (j->'$.v' + 1 > 0))",
            f"INSERT INTO p (id, d, at, j) VALUES {rows}",
            "UPDATE p SET d = d * 1.1, j = JSON_SET(j, '$.d', d, '$.t', at)",
            f"INSERT INTO p (id, d, at, j) VALUES {rows} ON DUPLICATE KEY UPDATE j = JSON_SET(j, '$.f', d / 2e0)",
        ):
            query(connection, sql)
        at = "2024-01-02 00:00:00.000000"
        document = f'{{"d": 2.20, "f": 1.1, "t": "{at}", "v": 2}}'
        assert query(connection, "SELECT j, v FROM p WHERE id = 2") == [(document, at)]
        for uses_row_executor in (1, 0):
            query(connection, f"SET aurora_memory_plans = {uses_row_executor}")
            assert query(connection, "SELECT COUNT(*) FROM p JOIN p n ON n.id = p.j->'$.v'") == [(200,)]
            assert query(connection, "SELECT COUNT(*) FROM p JOIN p n ON n.id = p.j->'$.t'") == [(0,)]
    assert len(comparisons) <= 400
