"""Templates of every function, operator, cast, aggregate and window function.

A place such as `{int}` names the kind of value that the argument expects, or one of `WORDS`. The templates of functions
come from the registry, so a new function is called without a change here.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.aggregates import AGGREGATES
from aurora_mysql.sql.functions.registry import FUNCTIONS, Function
from aurora_mysql.sql.parse.tokens.keywords import INTERVAL_UNITS
from tests.support.extremes.values import COUNTS

_SIMPLE_UNITS = sorted(unit for unit in INTERVAL_UNITS if "_" not in unit)
#: The places that take syntax instead of an expression.
WORDS = {
    "count": COUNTS,
    "unit": sorted(INTERVAL_UNITS),
    "simple_unit": _SIMPLE_UNITS,
    "charset": ["utf8mb4", "utf8mb3", "latin1", "ascii", "binary", "utf16", "utf32", "ucs2", "gbk", "sjis"],
    "side": ["LEADING", "TRAILING", "BOTH"],
    "direction": ["PRECEDING", "FOLLOWING"],
    "comparison": ["=", "<>", "<", "<=", ">", ">=", "<=>"],
}
#: The kinds that stand for several others.
GROUPS = {
    "number": ["int", "decimal", "double"],
    "moment": ["date", "date", "time"],
    "any": ["int", "int", "decimal", "double", "date", "time", "text", "text", "bytes", "json", "geometry", "null"],
}

_CASTS = (
    "SIGNED", "UNSIGNED", "DECIMAL", "DECIMAL(65,30)", "DECIMAL(38,0)", "DECIMAL(30,30)", "DECIMAL({count},{count})",
    "DECIMAL({count})", "DOUBLE", "FLOAT", "FLOAT({count})", "CHAR", "CHAR({count})", "BINARY", "BINARY({count})",
    "CHAR({count}) CHARACTER SET {charset}", "DATE", "DATETIME", "DATETIME({count})", "TIME", "TIME({count})", "YEAR",
    "JSON",
)  # fmt: skip
_CONVERSIONS = [
    *(f"CAST({{any}} AS {target})" for target in _CASTS),
    *(f"CAST({{geometry}} AS {target})" for target in ("POINT", "POLYGON", "MULTILINESTRING", "GEOMETRYCOLLECTION")),
    "CONVERT({any} USING {charset})",
]
_OPERATORS = [
    *(f"{{number}} {operator} {{number}}" for operator in ("+", "-", "*", "/", "DIV", "%", "&", "|", "^", "<<", ">>")),
    *(f"{{any}} {operator} {{any}}" for operator in ("+", "*", "/", "&", "<<", "AND", "OR", "XOR", "{comparison}")),
    "-{number}", "~{any}", "NOT {any}", "{any} IS TRUE", "{any} IS NULL", "{any} IN ({any}, {any})",
    "{any} BETWEEN {any} AND {any}", "({any}, {any}) {comparison} ({any}, {any})", "{json} {comparison} {any}",
    "{moment} {comparison} {any}", "IF({any}, {any}, {any})", "CASE {any} WHEN {any} THEN {any} ELSE {any} END",
    "{text} LIKE {text}", "{text} LIKE {text} ESCAPE '|'", "{bytes} LIKE {bytes}", "{text} REGEXP {pattern}",
    "{text} SOUNDS LIKE {text}", "{moment} + INTERVAL {any} {unit}", "{moment} - INTERVAL {number} {unit}",
    "(SELECT {any} UNION SELECT {any} LIMIT {count}, 1)", "@v := {any}",
]  # fmt: skip
#: Calls with a syntax of their own, by the function's name in the registry.
_SYNTAX = {
    "adddate": ["DATE_ADD({date}, INTERVAL {any} {unit})", "ADDDATE({date}, {number})"],
    "subdate": ["DATE_SUB({moment}, INTERVAL {text} {unit})"],
    "timestampadd": ["TIMESTAMPADD({simple_unit}, {number}, {date})"],
    "timestampdiff": ["TIMESTAMPDIFF({simple_unit}, {date}, {date})"],
    "extract": ["EXTRACT({unit} FROM {moment})"],
    "get_format": ["GET_FORMAT(DATE, {option})"],
    "at time zone": ["CAST(c_timestamp AT TIME ZONE 'UTC' AS DATETIME({count}))"],
    "trim": ["TRIM({text})", "TRIM({side} {text} FROM {text})"],
    "char": ["CHAR({int}, {number})", "CHAR({int} USING {charset})"],
    "weight_string": [f"WEIGHT_STRING({{text}}{t})" for t in ("", " AS CHAR({count})", " AS BINARY({count})")],
    "any_value": ["ANY_VALUE({any})"],
    "default": ["DEFAULT(c_timestamp)"],
    "match": ["MATCH (c_varchar) AGAINST ({text})", "MATCH (c_varchar) AGAINST ({pattern} IN BOOLEAN MODE)"],
    "member of": ["{any} MEMBER OF ({json})"],
    "_json_value": [
        f"JSON_VALUE({{json}}, '$' RETURNING {target})" for target in _CASTS if "BINARY" not in target
    ],
    "zero date": ["DATE'0000-00-00' + INTERVAL {int} {unit}"],
}  # fmt: skip
#: The kinds of the arguments that the registry declares only as strings, or not at all. The last kind repeats.
_EXPECTED_KINDS = {
    "json_(set|insert|replace|array_append|array_insert)": "json path any path any",
    "json_(extract|length|keys|remove|value)": "json path",
    "json_contains": "json json path",
    "json_contains_path": "json option path",
    "json_search": "json option text text path",
    "json_schema.*": "schema json",
    "json_(array|object|quote)": "any",
    "json_.*": "json",
    "regexp_like": "text pattern option",
    "regexp_replace": "text pattern pattern int int option",
    "regexp_.*": "text pattern int",
    "extractvalue|updatexml": "xml xpath xml",
    "date_format|time_format|str_to_date": "moment format",
    "from_unixtime": "number format",
    "convert_tz": "date option",
    "format": "number int option",
    "round|truncate": "number int",
    "abs|ceiling|floor|mod|ln|log.*|atan|sec_to_time|from_days|bin|oct|rand": "number",
    "repeat": "text int",
    "replace|locate|instr|find_in_set|strcmp|quote": "text text any",
    "space|period_.*": "int",
    "date|time|timestamp|.*diff|addtime|subtime|unix_timestamp|hour|minute|second|microsecond": "moment",
    "year|quarter|month.*|day.*|week.*|yearweek|to_days|to_seconds|last_day": "date int",
    "st_.*from(te?xt|wkb|geojson)": "wkt int option",
    "st_.*fromgeohash|st_buffer_strategy": "option number",
    "st_srid|st_geohash": "geometry int",
    "linestring|polygon|multi.*|geom.*collection": "geometry",
    "inet.*|is_ip.*|is_uuid|uuid_to_bin|gtid_.*|statement_digest.*": "option",
}
_PARAMETER_KINDS = {
    parameters.STRING: "text", parameters.BYTES: "bytes", parameters.SHAPE: "geometry", parameters.INT: "int",
    parameters.UNSIGNED: "int", parameters.DOUBLE: "number", parameters.DATETIME: "date", parameters.DATE: "date",
    parameters.DATETIME_OR_ZERO: "date", parameters.TIME: "time", parameters.DOCUMENT: "json",
}  # fmt: skip
#: A variadic function gets up to this many optional arguments.
_MAX_OPTIONAL_ARGUMENTS = 4

AGGREGATE_CALLS = [
    *(f"{name.upper()}({{any}})" for name in sorted(AGGREGATES - {"grouping", "json_objectagg", "st_collect"})),
    *(f"{name}({{number}})" for name in ("SUM", "AVG", "STD")),
    "JSON_OBJECTAGG({text}, {any})",
    "ST_COLLECT({geometry})",
]
GROUP_CALLS = [
    *AGGREGATE_CALLS,
    *(f"{name}(DISTINCT {{any}})" for name in ("COUNT", "SUM", "AVG", "GROUP_CONCAT")),
    "GROUP_CONCAT({any}, {any} ORDER BY {any})",
]
WINDOW_CALLS = [
    *(f"{call} OVER (ORDER BY id ROWS {{count}} PRECEDING)" for call in AGGREGATE_CALLS),
    *(
        f"{name}() OVER (PARTITION BY {{any}} ORDER BY {{any}})"
        for name in ("ROW_NUMBER", "RANK", "DENSE_RANK", "PERCENT_RANK", "CUME_DIST")
    ),
    *(
        f"{call} OVER (ORDER BY id)"
        for call in (
            "NTILE({count})", "LAG({any}, {count}, {any})", "LEAD({any}, {count})", "NTH_VALUE({any}, {count})",
            "FIRST_VALUE({any})", "LAST_VALUE({any})",
        )
    ),
    "COUNT(*) OVER (ORDER BY id ROWS BETWEEN {count} {direction} AND {count} FOLLOWING)",
    "COUNT(*) OVER (ORDER BY {column} RANGE BETWEEN {count} {direction} AND {count} FOLLOWING)",
    "ROW_NUMBER() OVER (ORDER BY {column} RANGE {count} PRECEDING)",
    "COUNT(*) OVER (ORDER BY c_micro RANGE INTERVAL {count} {unit} PRECEDING)",
    "COUNT(*) OVER (ORDER BY c_date DESC RANGE INTERVAL {count} {unit} PRECEDING)",
]  # fmt: skip
#: Calls whose argument types select an opcode that random types seldom reach. Their places get no other kind.
TYPED_CALLS = [
    "c_bigint & c_unsigned", "c_bigint | c_unsigned", "c_bigint ^ c_unsigned", "c_bigint << c_int", "c_bigint >> c_int",
    "c_bigint DIV c_int", "c_whole % c_decimal", "c_whole / c_decimal", "-c_bigint", "ABS(c_bigint)", "SIGN(c_whole)",
    "c_int XOR c_double", "c_int OR c_double", "c_enum + 0", "CONCAT(c_float)", "HEX(c_blob)", "LENGTH(c_bit)",
    "c_micro + 0", "CAST(c_unsigned AS SIGNED)", "CAST(c_double AS FLOAT)", "CAST(c_micro AS TIME(2))",
    "CAST(c_varchar AS CHAR(2))", "c_micro + INTERVAL c_bigint MONTH", "c_micro - INTERVAL c_bigint SECOND",
    "TIMESTAMPDIFF(YEAR, c_date, c_micro)", "TIMESTAMPDIFF(WEEK, c_date, c_micro)", "UNIX_TIMESTAMP(c_micro)",
    "FROM_UNIXTIME(c_bigint)", "c_varchar LIKE c_char ESCAPE '|'", "c_blob LIKE c_varbinary", "c_json < c_bigint",
    "JSON_SET(c_json, c_path, c_int)", "JSON_OBJECT('a', c_json)", "JSON_ARRAY(c_varchar)", "JSON_UNQUOTE(c_json)",
    "JSON_EXTRACT(c_json, c_path)", "JSON_LENGTH(c_json)", "JSON_CONTAINS(c_json, '1')", "JSON_OVERLAPS(c_json, '1')",
    "c_int MEMBER OF (c_json)", "ST_CONTAINS(c_geometry, POINT(c_double, c_float))", "MBRCOVERS(c_geometry, c_point)",
    "ST_GEOMFROMTEXT(c_varchar)", "c_bigint = c_varchar", "FIND_IN_SET(c_char, c_varchar)", "REPEAT(c_char, c_int)",
    "REPLACE(c_varchar, c_char, c_char)", "LOCATE(c_char, c_varchar, c_bigint)", "TRIM(c_char FROM c_varchar)",
    "DATE_FORMAT(c_micro, c_format)", "SUBSTRING_INDEX(c_varchar, c_char, c_bigint)", "UNHEX(c_varchar)",
    "SHA2(c_varchar, 256)",
    *(f"{name}(c_varchar)" for name in ("LOWER", "UPPER", "REVERSE", "CHAR_LENGTH", "ASCII")),
    *(f"{name}(c_varchar, c_bigint)" for name in ("LEFT", "RIGHT", "SUBSTR", "CONCAT_WS")),
    *(f"{name}(c_varchar, c_bigint, c_char)" for name in ("LPAD", "RPAD")),
    *(f"{name}(c_micro)" for name in ("YEAR", "QUARTER", "MONTH", "DAY", "DAYOFYEAR", "DAYOFWEEK", "WEEKDAY")),
    *(f"{name}(c_micro)" for name in ("TO_DAYS", "LAST_DAY", "HOUR", "MINUTE", "SECOND", "MICROSECOND")),
    *(f"{name}(c_double)" for name in ("SQRT", "EXP", "LN", "LOG2", "LOG10", "SIN", "COS", "TAN", "ASIN", "ACOS")),
    *(f"{name}(c_double)" for name in ("ATAN", "DEGREES", "RADIANS")),
    "CAST(c_varchar AS JSON)", "c_json + 0", "c_json = c_bigint", "JSON_VALUE(c_json, c_path RETURNING SIGNED)",
    "POW(c_double, c_float)", "ROUND(c_whole, c_bigint)",
]  # fmt: skip


def list_scalar_templates() -> list[str]:
    functions = sorted(set(FUNCTIONS.values()), key=lambda function: function.names)
    return [*_OPERATORS, *_CONVERSIONS, *(template for function in functions for template in _list_calls(function))]


def _list_calls(function: Function) -> Iterator[str]:
    """Yield a call for each number of arguments. Raises KeyError for a function whose syntax is unknown."""
    name = function.names[0]
    if function.is_special or not name.isidentifier():
        yield from _SYNTAX[name]
        return
    expected = next((kinds.split() for names, kinds in _EXPECTED_KINDS.items() if re.fullmatch(names, name)), None)
    optional = 2 if function.rest and expected is None else _MAX_OPTIONAL_ARGUMENTS
    for count in filter(function.accepts, range(function.min_args, function.min_args + optional + 1)):
        kinds = expected or [_PARAMETER_KINDS.get(one, "any") for one in function.parameters(count)] or ["any"]
        yield f"{name.upper()}({', '.join(f'{{{kinds[min(at, len(kinds) - 1)]}}}' for at in range(count))})"
