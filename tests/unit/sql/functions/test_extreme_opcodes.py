"""Every opcode, PostgreSQL's too, returns a value or declines for any arguments. A panic fails or aborts the test."""

from __future__ import annotations

import datetime as dt
import struct
import sys
from contextlib import nullcontext, suppress
from decimal import Decimal
from random import Random

import pytest

from aurora_mysql.catalog.values.zero_date import ZERO_DATE, ZERO_DATETIME, ZeroDate
from tests.support.exhaustive import mark_seeds
from tests.support.extremes.opcodes import compile_call, list_opcodes, run_call

CALLS_PER_OPCODE = 1000
SIGNS, FLAGS = ["signed", "unsigned"], [True, False]
ROUNDINGS = ["nearest", "truncate", "floor", "ceiling"]
DIGITS = [0, 1, 6]
RELATIONS = [["contains", "within", "covers", "coveredby", "intersects"], [0, 4326], FLAGS]
POSTGRESQL_TYPES = [
    "bool", "int2", "int4", "int8", "numeric", "float4", "float8", "text", {"char": 3}, "bytea", "uuid", "date",
    "timestamp", "timestamptz", "json", "jsonb",
]  # fmt: skip
#: The choices for each option of an opcode.
OPTIONS = {
    **{f"arithmetic.{name}": [SIGNS] for name in ("add", "subtract", "multiply", "integer_divide", "abs")},
    "arithmetic.divide": [[0, 4, 30, 38], ROUNDINGS],
    "arithmetic.round": [ROUNDINGS, SIGNS],
    "convert.decimal": [[1, 38, 99], [0, 2, 30]],
    **{name: [DIGITS] for name in ("convert.text", "convert.digits", "date.to_epoch", "postgresql.fit_timestamp")},
    "convert.bit_bytes": [[1, 8]],
    "convert.check_range": [[False, True]],
    "convert.fraction": [DIGITS, ROUNDINGS],
    "string.trim": [FLAGS, FLAGS],
    **{name: [FLAGS] for name in ("string.like", "string.locate", "string.find_in_set", "postgresql.member")},
    "date.add_months": [[1, -12]],
    "date.add_microseconds": [[1, -604_800_000_000]],
    "date.count_months": [[1, 12]],
    "date.count_microseconds": [[1, 604_800_000_000]],
    "json.scalar": [FLAGS],
    "json.returned": [["int", "uint", {"number": 3}, "date", "datetime", "time"]],
    "json.elements": [["signed", "unsigned", {"char": 3}]],
    "spatial.relate": RELATIONS,
    "spatial.relate_boxes": RELATIONS,
    "postgresql.integer": [["int2", "int4", "int8"]],
    "postgresql.recast": [POSTGRESQL_TYPES, POSTGRESQL_TYPES],
    "postgresql.fit_text": [[0, 1, 10_485_760], FLAGS],
}
#: These have a value only within a session.
SESSION_OPCODES = {"session.found_rows", "session.last_insert_id", "session.row_count"}
SESSION_OPCODES |= {
    f"session.{name}" for name in ("connection_id", "current_user", "database", "user", "user_variable")
}


def make_point(x, y, srid=0):
    return struct.pack("<IBIdd", srid, 1, 1, x, y)


def make_square(size, srid=0):
    corners = (-size, -size, size, -size, size, size, -size, size, -size, -size)
    return struct.pack("<IBIII10d", srid, 1, 3, 1, 5, *corners)


MAX = sys.float_info.max
EXTREMES = {
    int: [0, 1, -1, 2, 22, -22, 38, -38, -39, 64, 4326, 2**20, 2**31, -(2**31), 2**32, 2**63 - 1, -(2**63), 2**64 - 1],
    float: [0.0, -0.0, 0.5, -1.0, 5e-324, 1e15, 2.0**63, -(2.0**64), 3.5e38, 1e155, MAX, -MAX],
    Decimal: [
        Decimal(text)
        for text in ("0", "0.0", "-0.5", "9" * 38, "-" + "9" * 38, "9" * 65, "0." + "9" * 30, "1e-30", "1e-37", "1e19")
    ],
    str: [
        "", " ", "a", "😀", "é,", "%", "\\", "%_" * 50, "a" * 5000, "-", ".", "-0", "1e999", "nan", "9" * 38, "9" * 39,
        "0000-00-00", "0001-01-01", "9999-12-31 23:59:59.999999", "2024-02-30", "2024-01-0é", "838:59:59", "-00:00:01",
        "%a%b%c%D%j%U%v%x%r%f", "[]", "{}", '"', '"\\ud800"', '{"a": [1]}', "{:}", "[,]", "[" * 100 + "]" * 100,
        "9223372036854775808", "$", "$[65535]", '$."', "$.a[0][0]", "POINT(1e308 nan)", "POLYGON((0 0, 0 0))", ")(",
    ],
    bytes: [
        b"", b"\0", b"\xff", b"\xff" * 25, make_point(MAX, -MAX), make_point(180, 90, 4326), make_square(MAX),
        make_square(0), make_square(1, 4326), make_square(1)[:-1],
    ],
    dt.date: [dt.date.min, dt.date.max, dt.date(2024, 2, 29), ZERO_DATE, ZeroDate(9999, 0, 0)],
    dt.datetime: [dt.datetime.min, dt.datetime.max, dt.datetime(2024, 3, 31, 2, 30), ZERO_DATETIME],
    dt.timedelta: [dt.timedelta(hours=hours, microseconds=-1) for hours in (0, 24, 839, -838)],
}  # fmt: skip
ALL_EXTREMES = [None, *(value for values in EXTREMES.values() for value in values)]
NOON = dt.datetime(2024, 6, 1, 12)
#: Ordinary arguments. Each opcode takes some of them, and the test then replaces values with extreme ones.
EXAMPLES = [
    (), (1,), (1, 1), (0.5,), (0.5, 0.5), (0.5, 1), (Decimal("1.5"),), (Decimal("1.5"), Decimal("2.5")),
    (Decimal("1.5"), 1), ("11",), ("a", "a"), ("a", 1), ("a", 1, 1), ("a", 3, "b"), ("a", "a", 1), ("a", "a", "b"),
    (b"a",), (b"a", b"a"), (NOON,), (NOON.date(),), (NOON, 1), (NOON, NOON), (NOON, "%Y"), (dt.timedelta(hours=1),),
    ("2024-06-01",), ("[1]",), ("[1]", "1"), ("1", "1"), ('{"a": 1}', "a"), ("[1]", "$[0]"), ("[1]", "$[0]", "2"),
    ('"a"', "1"), ("POINT(1 1)",), ("POINT(1 1)", 4326), (make_square(2), make_point(1, 1)),
    (make_square(2, 4326), make_point(1, 1, 4326)), (b"a", 256),
]  # fmt: skip


def choose_opcode(name, random):
    family, operation = name.split(".")
    options = [random.choice(choices) for choices in OPTIONS.get(name, ())]
    return {family: {operation: options if len(options) > 1 else options[0]} if options else operation}


def mutate(arguments, random):
    def replace(value):
        return random.choice(EXTREMES[type(value)] if random.random() < 0.8 else ALL_EXTREMES)

    return tuple(replace(value) if random.random() < 0.7 else value for value in arguments)


@pytest.mark.parametrize("seed", mark_seeds(range(1, 11), default=[1]))
def test_every_opcode_takes_extreme_values(seed):
    random, without_result = Random(seed), set(list_opcodes())
    for name in sorted(without_result):
        variants = [choose_opcode(name, random) for _ in range(40 if name in OPTIONS else 1)]
        for opcode in variants:
            programs = [compile_call(opcode, count) for count in range(4)]
            accepted = [example for example in EXAMPLES if run_call(programs[len(example)], example) is not None]
            if accepted:
                without_result.discard(name)
            for _ in range(CALLS_PER_OPCODE // len(variants)):
                arguments = mutate(random.choice(accepted or EXAMPLES), random)
                # The prefix of a binary pattern is the bound of a search, and no value for Python.
                with suppress(UnicodeDecodeError) if name == "string.like_prefix" else nullcontext():
                    run_call(programs[len(arguments)], arguments)
    assert without_result == SESSION_OPCODES
