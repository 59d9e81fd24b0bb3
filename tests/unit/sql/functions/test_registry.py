"""Every form of every built-in function gives the same result on edge values.

The forms are the row executor, the SQL that the lowering writes, and the plain call of the function's UDF.
"""

from __future__ import annotations

import datetime as dt
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import fields
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError, StalePlanError
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.functions.registry import FUNCTIONS, Function, Volatility
from aurora_mysql.sql.lower.duckdb.calls import lowers_call
from aurora_mysql.sql.run.row_query import through_duckdb
from aurora_mysql.sql.statements.row_expressions.compiled_expression import try_compile_expression
from aurora_mysql.sql.statements.select.planner import plan_select
from tests.support.exhaustive import mark_variants
from tests.support.query_session import QuerySession, parse, rows_in
from tests.support.result_encoding import column_encoder
from tests.support.schema_session import SchemaSession, with_session

_STRINGS = [
    "", "a", "A", "abcabc", " a,B,ä ", ",", "aa", "aaa", "ÄßẞİǆΣ", "e\u0301😀x", "-12", "4f", "1.2.3.4", "::1", "YQ==",
    "6ccd780c-baba-1026-9564-5b8c656024db", "%Y-%m-%d %T", "%W %e %j %f %%", "+02:00", "2024-02-29", '"q\\n"', "a\0'",
]  # fmt: skip
_INTEGERS = [0, 1, -1, 2, -2, 3, 10, 16, 256, 200801, 2**31, -(2**31) - 1, 2**63 - 1, -(2**63) + 1]
_DATETIMES = [
    dt.datetime(1, 1, 1), dt.datetime(1970, 1, 1), dt.datetime(2021, 1, 3, 4, 5, 6), dt.datetime(2024, 2, 29, 12),
    dt.datetime(2024, 12, 30, 23, 59, 59), dt.datetime(9999, 12, 31, 23, 59, 59),
]  # fmt: skip
#: The type and the values of each column. Every column also has NULLs.
COLUMNS: dict[str, tuple[str, list[Any]]] = {
    "s": ("VARCHAR(40)", _STRINGS),
    "s2": ("VARCHAR(40)", _STRINGS[:9]),
    "cs": ("VARCHAR(40) COLLATE utf8mb4_bin", _STRINGS[1:11]),
    "x": ("VARBINARY(20)", [b"", b"a", b"\xff\x00", bytes(range(4)), bytes(range(16))]),
    "n": ("BIGINT", _INTEGERS),
    "n2": ("INT", _INTEGERS[:8]),
    "u": ("BIGINT UNSIGNED", [0, 1, 2**64 - 1]),
    "c": ("DECIMAL(20,3)", [Decimal(value) for value in ("0.000", "-0.500", "2.500", "99999999999999999.999")]),
    "f": ("DOUBLE", [0.0, -0.25, 0.5, 2.5, -1.0, 710.0, 1e15, 1e300, -1e-300]),
    "d": ("DATE", [value.date() for value in _DATETIMES]),
    "dt": ("DATETIME(3)", [*_DATETIMES, dt.datetime(2000, 6, 1, 1, 2, 3, 456000)]),
    "tm": ("TIME(1)", [dt.timedelta(seconds=seconds) for seconds in (0, -1.5, 3661, 3_020_399)]),
    "j": ("JSON", ["null", "1", '"ä"', "[]", '[1, [2.5, "a"]]', '{"a": {"b": 1}, "bb": [true]}']),
    "p": ("VARCHAR(20)", ["$", "$.a", "$[0]", "$.bb[last]", "$.*", "$[1][5]", "bad"]),
}
ROWS = [
    (
        row,
        *([*values, None][(row + row // 23 * n) % (len(values) + 1)] for n, (_, values) in enumerate(COLUMNS.values())),
    )
    for row in range(69)
]
CREATE = f"CREATE TABLE t (id INT PRIMARY KEY, {', '.join(f'{name} {t}' for name, (t, _) in COLUMNS.items())})"

#: The columns of a parameter's own type, and literals, for which many functions have a native form.
_COLUMNS_OF = {
    "VARCHAR": ("s", "s2"), "BLOB": ("x", "s"), "BIGINT": ("n", "n2"), "UBIGINT": ("u", "n"), "DOUBLE": ("f", "n2"),
    "TIMESTAMP": ("dt", "d"), "DATE": ("d", "dt"), "INTERVAL": ("tm", "tm"), "ANY": ("s", "n"),
}  # fmt: skip
_LITERALS_OF = {"VARCHAR": ("'a'", "'aa'", "'%Y-%m-%d'"), "BIGINT": ("2", "-1", "0")}
#: Calls of the functions whose arguments are not all expressions.
_SPECIAL_CALLS = {
    "member of": ("n2 MEMBER OF (j)", "s2 MEMBER OF (j)", "j MEMBER OF (j)"),
    "str_to_date": ("str_to_date(s, '%Y-%m-%d')", "str_to_date(dt, '%Y-%m-%d %T')"),
    "timestampadd": ("timestampadd(DAY, n2, d)", "timestampadd(HOUR, n, d)", "timestampadd(MONTH, n2, dt)"),
    "trim": ("trim(s)", "trim(c)", "trim(LEADING s2 FROM s)", "trim(TRAILING 'a' FROM cs)", "trim(s2 FROM s)"),
}


def argument_counts(function: Function) -> list[int]:
    last = min(function.max_args, max(function.min_args + 2, len(function.args)))
    return [count for count in range(max(function.min_args, 1), last + 1) if function.accepts(count)]


def has_parameters(function: Function) -> bool:
    """Return True if the function declares the types of all its arguments."""
    return bool(function.evaluate) or len(function.args) >= function.max_args


def well_typed_calls(function: Function) -> Iterator[str]:
    """Yield calls whose arguments have the types of the parameters."""
    name = function.names[0]
    for count in argument_counts(function) if name.isidentifier() else ():
        kinds = [parameter.duckdb_type for parameter in function.parameters(count)]
        if name.startswith("json_"):
            variants = [["j", *(["p", "j"] * 3)[: count - 1]], ["j", *(["'$.a'", "s"] * 3)[: count - 1]], ["j"] * count]
        else:
            columns = [_COLUMNS_OF[kind][min(n, 1)] for n, kind in enumerate(kinds)]
            variants = [columns] + [
                columns[:1] + [_LITERALS_OF.get(kind, [columns[1]] * 3)[n] for kind in kinds[1:]] for n in range(3)
            ]
        yield from (f"{name}({', '.join(arguments)})" for arguments in variants if len(arguments) == count)


def mixed_calls(function: Function) -> Iterator[str]:
    """Yield calls with a value of every type as the first argument."""
    if function.names[0] in _SPECIAL_CALLS:
        yield from _SPECIAL_CALLS[function.names[0]]
        return
    for count in argument_counts(function)[: 1 if function.evaluate else 2]:
        typed = [_COLUMNS_OF[parameter.duckdb_type][1] for parameter in function.parameters(count)[1:]]
        for first in ("cs", "x", "n", "u", "c", "f", "d", "dt", "tm", "j", "NULL"):
            for rest in [typed] if function.evaluate else [[other] * (count - 1) for other in (first, "s2", "2")]:
                yield f"{function.names[0]}({', '.join([first, *rest])})"


def functions() -> list[Function]:
    """Return the deterministic functions that have a second form."""
    return [
        function
        for name, function in FUNCTIONS.items()
        if name == function.names[0] and name != "interval"
        if function.volatility_with(1) is Volatility.IMMUTABLE and not function.is_special
    ]


def in_row_executor(session: QuerySession, call: str) -> dict[int, Any] | None:
    """Return the values by row, without the rows that are left to DuckDB; None if the whole call is."""
    plan_ctx = session.context(call)
    table = session.engine.catalog.tables[session.ctx.database, "t"]
    compiled = try_compile_expression(parse(f"SELECT {call}").expressions[0], table, plan_ctx)
    if compiled is None or compiled.may_wait:
        return None
    values = {}
    for row in ROWS:
        try:
            values[row[0]] = compiled.compute(row, (), session.ctx)
        except RestartInDuckDB:
            continue
    return values


async def in_duckdb(session: QuerySession, calls: Sequence[str], ids: Sequence[int]) -> tuple[list[Any], list[Any]]:
    """Return an encoder for each call's result column, and the rows."""
    items = ", ".join(f"{call} AS v{n}" for n, call in enumerate(calls))
    sql = f"SELECT {items} FROM t WHERE id + 0 IN ({', '.join(map(str, ids))}) ORDER BY id"
    while True:
        plan: Any = through_duckdb(plan_select(parse(sql), session.context(sql)))
        tx = session.engine.begin(session.ctx, autocommit=True)
        try:
            rows = await rows_in(await plan.run(session.ctx, tx, ()))
            return [column_encoder(column) for column in plan.columns], rows
        except StalePlanError:  # The column statistics were not known yet.
            continue
        finally:
            await tx.rollback()


async def disagreements(session: QuerySession, expected: dict[str, dict[int, Any]], form: str) -> list[str]:
    """Compare DuckDB's results with the `expected` ones, and describe the first difference of each call."""
    by_rows = defaultdict(list)
    for call, values in expected.items():
        if values:
            by_rows[tuple(values)].append(call)
    problems = []
    for ids, calls in by_rows.items():
        try:
            encoders, rows = await in_duckdb(session, calls, ids)
        except MySQLError as error:
            problems.append(f"{calls}: {form} raises {error}")
            continue
        for n, (call, encode) in enumerate(zip(calls, encoders, strict=True)):
            for row_id, row in zip(ids, rows, strict=True):
                if encode(row[n]) != encode(expected[call][row_id]):
                    arguments = {c: v for c, v in zip(COLUMNS, ROWS[row_id][1:], strict=True) if c in _words(call)}
                    problems.append(f"{call} of {arguments}: {form} gives {row[n]!r}, not {expected[call][row_id]!r}")
                    break
    return problems


def _words(call: str) -> list[str]:
    return call.partition("(")[2].rstrip(")").split(", ")


@pytest.mark.parametrize("step", mark_variants((4, 1), default=[4]))
def test_all_forms_agree(tmp_path: Path, step: int) -> None:
    """Every function gets all of its well-typed and special calls, and one in `step` of its mixed calls."""

    async def main(schema: SchemaSession) -> None:
        await schema.run(CREATE)
        await schema.rows("t", ROWS)
        session, problems, never_compared = QuerySession(schema), [], []
        for number, function in enumerate(functions()):
            well_typed = list(dict.fromkeys(well_typed_calls(function))) if has_parameters(function) else []
            mixed = list(mixed_calls(function))
            if function.names[0] not in _SPECIAL_CALLS:
                mixed = mixed[number % step :: step]
            calls = dict.fromkeys([*well_typed, *mixed])
            expected = {call: values for call in calls if (values := in_row_executor(session, call))}
            problems += await disagreements(session, expected, "DuckDB")
            if (
                function.implicit
                and function.names[0] in lowers_call
                and not function.names[0].startswith(("aes_", "regexp_"))
            ):
                ids = [row[0] for row in ROWS if abs(row[5] or 0) < 1000]
                rows = (await in_duckdb(session, well_typed, ids))[1]
                expected = {
                    call: dict(zip(ids, column, strict=True))
                    for call, column in zip(well_typed, zip(*rows, strict=True), strict=True)
                }
                with pytest.MonkeyPatch.context() as patch:
                    patch.delitem(lowers_call, function.names[0])
                    problems += await disagreements(session, expected, "the UDF")
            if not expected and function.evaluate and function.max_args and not (function.slow or function.implicit):
                never_compared.append(function.names[0])

        assert problems == [], "\n".join(problems)
        assert never_compared == [], ", ".join(never_compared)

    with_session(tmp_path, main)


def test_property_limited_to_some_names_lists_only_names_of_its_function() -> None:
    limited = [field.name for field in fields(Function) if field.type == "ByName"]
    assert limited
    for function in FUNCTIONS.values():
        for name in limited:
            if isinstance(selected := getattr(function, name), tuple):
                assert set(selected) < set(function.names), (function.names, name)
