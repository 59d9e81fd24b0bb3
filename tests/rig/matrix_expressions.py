"""Generate a call of every built-in function and operator for every pair of argument types.

A template is an expression with the places `{a}` and, for a pair, `{b}`. The templates of functions come from the
registry, so a new function is compared without a change here.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator
from dataclasses import dataclass

from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.registry import FUNCTIONS, Function, Volatility


@dataclass(frozen=True, slots=True)
class Operand:
    """A type, with its column's definition and values. `literal` is empty if the type has no literals."""

    name: str
    definition: str
    values: tuple[str, str]
    literal: str


OPERANDS = (
    Operand("int", "INT", ("2", "-17"), "3"),
    Operand("uint", "BIGINT UNSIGNED", ("2", "103005"), "CAST(12 AS UNSIGNED)"),
    Operand("decimal", "DECIMAL(8,2)", ("2.50", "-17.25"), "12.50"),
    Operand("double", "DOUBLE", ("2.5", "-0.125"), "2.5e0"),
    Operand("float", "FLOAT", ("2.5", "10.1"), "CAST(1.1 AS FLOAT)"),
    Operand("bit", "BIT(8)", ("2", "65"), "b'110001'"),
    Operand("year", "YEAR", ("2024", "1999"), "CAST(2024 AS YEAR)"),
    Operand("varchar", "VARCHAR(30)", ("'2'", "'2024-03-01 10:30:05'"), "'12.5'"),
    Operand("varbinary", "VARBINARY(30)", ("'2'", "'b'"), "_binary'3'"),
    Operand("enum", "ENUM('b','a','7')", ("'a'", "'7'"), ""),
    Operand("set", "SET('b','a','c')", ("'a'", "'b,c'"), ""),
    Operand("date", "DATE", ("'2024-03-01'", "'1999-12-31'"), "DATE'2024-03-01'"),
    Operand(
        "datetime",
        "DATETIME(3)",
        ("'2024-03-01 00:00:00'", "'2024-03-01 10:30:05.678'"),
        "TIMESTAMP'2024-03-01 10:30:05'",
    ),
    Operand("time", "TIME", ("'00:00:02'", "'10:30:05'"), "TIME'10:30:05'"),
    Operand("json", "JSON", ("'2'", "'\"2024-03-01\"'"), "CAST('2.5' AS JSON)"),
    Operand("null", "", ("", ""), "NULL"),
)
_COLUMNS = [operand for operand in OPERANDS if operand.definition]
TABLE = "operands"
SETUP = (
    f"CREATE TABLE {TABLE} (id INT PRIMARY KEY, {', '.join(f'c_{c.name} {c.definition}' for c in _COLUMNS)})",
    *(f"INSERT INTO {TABLE} VALUES ({row}, {', '.join(c.values[row] for c in _COLUMNS)})" for row in (0, 1)),
    f"INSERT INTO {TABLE} (id) VALUES (2)",
)

_INFIX = ["+", "-", "*", "/", "DIV", "%", "=", "<", "<=>", "&", "|", "^", "<<", ">>", "AND", "OR", "XOR", "LIKE"]
_CASTS = "SIGNED UNSIGNED DECIMAL(20,3) DOUBLE FLOAT CHAR CHAR(3) BINARY DATE DATETIME DATETIME(2) TIME YEAR JSON"
_UNITS = "YEAR QUARTER WEEK DAY HOUR MICROSECOND YEAR_MONTH DAY_MINUTE HOUR_SECOND"
#: The operators, and the functions whose arguments are not all expressions.
_SYNTAX = (
    *(f"{{a}} {operator} {{b}}" for operator in _INFIX),
    *(f"CAST({{a}} AS {target})" for target in _CASTS.split()),
    *(f"EXTRACT({unit} FROM {{a}})" for unit in _UNITS.split()),
    *(f"{{a}} + INTERVAL {{b}} {unit}" for unit in ("DAY", "SECOND")),
    *(f"{{a}} - INTERVAL 1 {unit}" for unit in _UNITS.split()),
    "-{a}", "~{a}", "NOT {a}", "{a} IS TRUE", "{a} IS NULL", "IF({a}, 1, 0)", "IF(1, {a}, {b})",
    "{a} IN ({b}, {b})", "{a} BETWEEN {b} AND {b}", "CASE {a} WHEN {b} THEN 1 ELSE 0 END",
    "TIMESTAMPDIFF(HOUR, {a}, {b})", "TRIM({a} FROM {b})", "CHAR({a})", "CONVERT({a} USING utf8mb4)",
)  # fmt: skip
_AGGREGATES = [
    "SUM",
    "AVG",
    "MIN",
    "MAX",
    "BIT_AND",
    "BIT_OR",
    "BIT_XOR",
    "STD",
    "VAR_SAMP",
    "GROUP_CONCAT",
    "JSON_ARRAYAGG",
]
#: These need particular constants or a file, or give bytes that depend on a library's version.
_LEFT_OUT = frozenset(("name_const", "load_file", "values", "compress", "statement_digest", "statement_digest_text"))
#: No operand is a geometry, so the spatial functions would only fail.
_SPATIAL = re.compile("st_|mbr|geom|point|linestring|polygon|multi")
#: The position of an argument that is the size of the result. A DATE there would make strings of 20 MB.
_SIZE_POSITIONS = {"REPEAT": 1, "SPACE": 0, "LPAD": 1, "RPAD": 1}
#: Later arguments repeat the earlier ones, or are options.
_MAX_ARGUMENTS = 4
_TYPICAL = {
    parameters.STRING: "'a2b'",
    parameters.BYTES: "'a2b'",
    parameters.DATETIME: "'2024-03-01 10:30:05'",
}


@dataclass(frozen=True, slots=True)
class Expression:
    """A template with arguments of the `types`, which are columns of `TABLE` or else literals."""

    template: str
    types: tuple[str, ...]
    sql: str
    reads_table: bool

    @property
    def signature(self) -> str:
        """The template with the names of the types, such as `ROUND(<double>, <int>)`."""
        return _fill(self.template, [f"<{name}>" for name in self.types])


def templates() -> list[str]:
    functions = {function.names[0]: function for function in FUNCTIONS.values()}
    calls = [template for _, function in sorted(functions.items()) for template in _call_templates(function)]
    return [*_SYNTAX, *calls, *(f"{name}({{a}})" for name in _AGGREGATES)]


def _call_templates(function: Function) -> Iterator[str]:
    """Yield calls that vary the first two arguments together, and each later argument alone."""
    name = function.names[0]
    if function.is_special or name in _LEFT_OUT or _SPATIAL.match(name) or not name.isidentifier():
        return
    most = min(function.max_args, _MAX_ARGUMENTS if function.args and not function.rest else max(function.min_args, 2))
    for count in range(max(function.min_args, 1), most + 1):
        if not function.accepts(count) or function.volatility_with(count) is not Volatility.IMMUTABLE:
            continue
        declared = function.parameters(count)
        typical = [_TYPICAL.get(parameter, "2") for parameter in declared] + ["2"] * (count - len(declared))
        variants = [["{a}", "{b}", *typical[2:]][:count]] if count <= max(function.min_args, 2) else []
        first = 2 if count == function.min_args else max(count - 1, 2)
        variants += [[*typical[:position], "{a}", *typical[position + 1 :]] for position in range(first, count)]
        yield from (f"{name.upper()}({', '.join(arguments)})" for arguments in variants)


def is_aggregate(template: str) -> bool:
    return template.partition("(")[0] in _AGGREGATES


def expressions(template: str, *, reads_table: bool) -> list[Expression]:
    """Return `template` for all types of its arguments."""
    operands = OPERANDS if reads_table else [operand for operand in OPERANDS if operand.literal]
    size_position = _SIZE_POSITIONS.get(template.partition("(")[0], -1)
    found = []
    for chosen in itertools.product(operands, repeat=1 + ("{b}" in template)):
        types = tuple(operand.name for operand in chosen)
        if (size_position, "date") not in enumerate(types):
            arguments = [f"c_{o.name}" if reads_table and o.definition else o.literal for o in chosen]
            found.append(Expression(template, types, _fill(template, arguments), reads_table))
    return found


def _fill(template: str, arguments: list[str]) -> str:
    return template.format(a=arguments[0], b=arguments[-1])
