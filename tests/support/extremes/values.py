"""Extreme values as SQL, by the kind of argument that they suit, and the columns that hold them."""

from __future__ import annotations

from dataclasses import dataclass


def _quote(*texts: str) -> list[str]:
    return ["'" + text.replace("\\", "\\\\").replace("'", "''") + "'" for text in texts]


#: For the places at which the grammar allows only digits.
COUNTS = [
    str(count)
    for count in (0, 1, 2, 6, 7, 30, 31, 53, 65, 66, 256, 65536, 70_000_000, 2**31 - 1, 2**31, 2**32 - 1, 2**32,
                  2**63 - 1, 2**63, 2**64 - 1, 2**64, 10**40)
]  # fmt: skip
_LIMITS = (0, 1, 2, 3, 19, 38, 39, 64, 309, 4326, 65536, 3_652_425, 70_000_000, 2**31 - 1, 2**31, 2**32, 2**63 - 1)
INTEGERS = [
    *map(str, _LIMITS), *(f"-{limit}" for limit in _LIMITS[1:]), "-10000000", "-9223372036854775808",
    "9223372036854775808", "18446744073709551615", "99991231235959", "99991231", "8385959", "32536771199", "TRUE",
]  # fmt: skip
DECIMALS = [
    "0.0", "0.5", "-2.25", "1.5", "0.999999999999999999999999999999", "-0.000000000000000000000000000001",
    "9223372036854775807.5", "-9223372036854775808.5", "18446744073709551615.5", "99991231235959.9999999",
    "8385959.9999999", "59.9999999", "9" * 38, f"-{'9' * 38}", "9" * 8 + "." + "9" * 30, "9" * 65, f"-{'9' * 65}",
    "9" * 35 + "." + "9" * 30, "9" * 81, "9" * 400, "0." + "0" * 80 + "1", "(1 / 3)",
]  # fmt: skip
DOUBLES = [
    "0e0", "-0e0", "0.5e0", "1e0", "-1e0", "2.5e0", "90e0", "-180e0", "1e15", "1e19", "-1e19", "3.4e38", "1e39", "1e65",
    "1e155", "1.7976931348623157e308", "-1.7976931348623157e308", "5e-324", "1e-300", "9.223372036854775807e18",
]  # fmt: skip
DATE_TEXTS = _quote(
    "0000-00-00", "0000-00-00 00:00:00", "0000-01-01", "0000-12-31 23:59:59.999999", "0001-01-01", "2024-00-00",
    "2024-02-31 10:00:00", "9999-12-31", "9999-12-31 23:59:59.999999", "9999-12-31 23:59:59.9999999", "9999-00-00",
    "1970-01-01 00:00:01", "2038-01-19 03:14:07.999999", "2024-03-31 02:30:00", "2024-02-29 12:00:00",
    "0001-01-01 00:00:00+14:00", "9999-12-31 23:59:59-13:59",
)  # fmt: skip
DATES = [
    *DATE_TEXTS, "DATE'0001-01-01'", "DATE'9999-12-31'", "TIMESTAMP'9999-12-31 23:59:59.999999'",
    "TIMESTAMP'0001-01-01 00:00:00'", "CAST('0000-00-00' AS DATE)", "CAST('2024-00-00' AS DATETIME)",
]  # fmt: skip
TIMES = [
    *_quote("838:59:59", "-838:59:59", "838:59:59.9999999", "00:00:00", "-00:00:00.000001", "23:59:59.999999",
            "99999999999999999999:00:00", "4294967296 23:59:59"),
    "TIME'838:59:59'", "TIME'-838:59:59'", "TIME'23:59:59.999999'",
]  # fmt: skip
TEXTS = [
    *_quote(
        "", " ", "a", "a,b", "%", "\\", "'", "\0", "\1\2", "😀", "ßİ\u0301", "\U0010ffff", "٣²", "nan", "inf", "-", ".",
        "1e308", "1e309", "-1e999999999", "1e-999999999", "1e99999999999999999999", "18446744073709551616",
        "9" * 5000, "0" * 5000 + "1", "0." + "9" * 5000, "1:" + "9" * 5000, "%_" * 500, "{0}{}",
    ),
    "REPEAT('a', 60000)", "REPEAT('1', 60000)", "REPEAT(' ', 60000)", "REPEAT('é,', 20000)", "_latin1 X'E9FF81'",
    "_utf16 X'D83DDE00'", "'a' COLLATE utf8mb4_bin",
]  # fmt: skip
BYTES = [
    "X''", "X'00'", "X'FF'", "X'C3'", "X'EDA080'", "X'FFFFFFFFFFFFFFFF'", "X'FFFFFFFFFFFFFFFFFF'", "b'1'",
    "X'FFFFFF3F789C030000000001'", f"X'{'FF' * 16}'", "REPEAT(X'FF', 60000)", "_binary'1e400'",
]  # fmt: skip
VALID_DOCUMENTS = _quote(
    "null", "true", "1", '"a"', "[]", "{}", "[1, 2]", '{"a": [1, {"b": null}], "": 2}', "1e308", "-1e308",
    "18446744073709551615", "-9223372036854775809", '"\\u0000"', '"1e999"', '"1e999999999"', '"0000-00-00"',
    "[" * 99 + "]" * 99, "[" * 100 + "]" * 100, "[" + "0, " * 3000 + "0]",
)  # fmt: skip
DOCUMENTS = [*VALID_DOCUMENTS, *_quote("1e999", "9" * 5000, '"\\ud800"', "[NaN]", "[" * 5000 + "]" * 5000)]
PATHS = _quote(
    "$", "$.a", "$[0]", "$[*]", "$**.b", "$.*", "$[last]", "$[4294967295]", "$[4294967296]", "$[last-4294967295]",
    "$[0 to 4294967295]", f"$[{'9' * 5000}]", '$."\\ud800"', '$.""', "$" + "[0]" * 2000, "$" + "**[0]" * 20, "$.a[1].b",
    "$[" + " " * 3000 + "x", '$."\\x"',
)  # fmt: skip
SCHEMAS = _quote(
    "{}", '{"$ref": "#"}', '{"multipleOf": 1e-308}', '{"multipleOf": 0}', '{"maxLength": 1e308, "minItems": -1}',
    '{"pattern": "(a*)*b{99999999999}"}', '{"type": [[]], "enum": 1, "required": 1}', '{"items": {"$ref": "#"}}',
    '{"not": ' * 90 + "{}" + "}" * 90, '{"maximum": 18446744073709551615, "uniqueItems": true}',
)  # fmt: skip
PATTERNS = _quote(
    "", "a", ".*", "((a{99}){99}){99}", "a{4294967296}", "a{16777215}", "(((a{200}){200}){200})",
    "(" * 30 + "a" + ")+" * 30,
    "\\x{110000}", "\\x{D800}", "\\99999999999", "[z-a]", "(?<=a*)b", "\\p{", "$99999999999", "$0$0", "\\N{x}",
    "(a*)*b", "a{" + "9" * 5000 + "}", "(" * 2000 + ")" * 2000, "\\uD800",
)  # fmt: skip
FORMATS = _quote(
    "", "%", "%Y-%m-%d", "%H:%i:%s.%f", "%a%b%c%D%d%e%f%H%h%I%i%j%k%l%M%m%p%r%S%s%T%U%u%V%v%W%w%X%x%Y%y", "%Y%j",
    "%X%V%w", "%x-%v-%w", "%Y-%u-%w", "%f", "%j", "%M" * 3000, "%#%.%@",
)  # fmt: skip
#: Words that some function takes as an option, and texts in the formats of single functions.
OPTIONS = _quote(
    "one", "all", "c", "imnu", "+14:00", "-13:59", "+99:99", "UTC", "Europe/Berlin", "de_DE", "foot", "ISO",
    "axis-order=long-lat", "point_circle", "join_round", "255.255.255.255", "::ffff:1.2.3.4", "zzzzzzzzzzzz",
    "ffffffff-ffff-ffff-ffff-ffffffffffff", "ffffffff-ffff-ffff-ffff-ffffffffffff:1-9223372036854775806",
    f"ffffffff-ffff-ffff-ffff-ffffffffffff:{'9' * 5000}", "1." + "9" * 5000, "SELECT 1e999", "SELECT " + "(" * 3000,
    "a/" * 3000,
)  # fmt: skip
XML = _quote("<a>1</a>", "<a b='1e999'><a>9</a></a>", "<a>" * 1100 + "</a>" * 1100, "<a", f"<a>{'9' * 5000}</a>")
XPATHS = _quote(
    "/a", "//a//a//a", "/a[1 div 0]", f"/a[{'9' * 5000}]", "sum(//a)", "round(1 div 0)", "5 mod 0", "//@b", "/",
    f"substring(/a, {'9' * 400}, -1)", f"floor({'9' * 400}.5)", "(" * 2000 + "1" + ")" * 2000, "/a" * 2000,
)  # fmt: skip
_PLANE = (
    "POINT(0 0)", "POINT(1 1)", "POINT(1.7e308 -1.7e308)", "POINT(5e-324 0)", "LINESTRING(0 0, 0 0)",
    "LINESTRING(0 0, 1 1, 2 0)", "LINESTRING(-1.7e308 0, 1.7e308 1e308)", "POLYGON((0 0, 4 0, 4 4, 0 4, 0 0))",
    "POLYGON((0 0, 0 0, 0 0, 0 0))", "POLYGON((0 0, 2 2, 2 0, 0 2, 0 0))", "MULTIPOINT(0 0, 1e308 1e308)",
    "POLYGON((-1e308 -1e308, 1e308 -1e308, 1e308 1e308, -1e308 -1e308))", "MULTILINESTRING((0 0, 1e-320 0))",
    "MULTIPOLYGON(((0 0, 1 0, 1 1, 0 0)), ((0 0, 1 0, 1 1, 0 0)))", "GEOMETRYCOLLECTION EMPTY",
    "GEOMETRYCOLLECTION(GEOMETRYCOLLECTION(), POINT(1 1))",
)  # fmt: skip
_GLOBE = ("POINT(90 180)", "POINT(-90 0)", "LINESTRING(0 0, 0 180)", "POLYGON((-90 0, 0 180, 90 0, -90 0))")
GEOMETRIES = [
    *(f"ST_GeomFromText('{text}')" for text in _PLANE),
    *(f"ST_GeomFromText('{text}', 4326)" for text in _GLOBE),
    "ST_GeomFromText('POINT(1e300 1e300)', 3857)",
]
GEOMETRY_TEXTS = [
    *_quote(
        *_PLANE, *_GLOBE, "POINT(1e999 nan)", "GEOMETRYCOLLECTION(" * 2000 + ")" * 2000,
        '{"type": "Point", "coordinates": [1e308, 18446744073709551615]}', '{"type": "Polygon", "coordinates": [[]]}',
        '{"type": "Point", "coordinates": [1, 2]}', '{"type": "Feature", "geometry": [], "crs": 1}',
    ),
    "X'0102000000FFFFFFFF'", "X'0101000000000000000000F87F000000000000F07F'", f"X'0101000000{'00' * 16}'",
]  # fmt: skip

#: The literals and constant expressions of each kind.
LITERALS = {
    "int": INTEGERS, "decimal": DECIMALS, "double": DOUBLES, "date": DATES, "time": TIMES, "text": TEXTS,
    "bytes": BYTES, "json": DOCUMENTS, "path": PATHS, "schema": SCHEMAS, "pattern": PATTERNS, "format": FORMATS,
    "option": OPTIONS, "xml": XML, "xpath": XPATHS, "geometry": GEOMETRIES, "wkt": GEOMETRY_TEXTS, "null": ["NULL"],
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class Column:
    """A column that holds the values of a kind, as far as they fit its type."""

    name: str
    definition: str
    kind: str


def _list_columns(kind: str, **definitions: str) -> list[Column]:
    return [Column(f"c_{name}", definition, kind) for name, definition in definitions.items()]


_SET_MEMBERS = ", ".join(["'a'", "'b'", *(f"'m{number}'" for number in range(62))])
#: Every column type, and the variants of a type that are stored or computed differently.
COLUMNS = [
    *_list_columns(
        "int", tinyint="TINYINT", smallint="SMALLINT UNSIGNED", mediumint="MEDIUMINT(12) ZEROFILL", int="INT",
        bigint="BIGINT", unsigned="BIGINT UNSIGNED", bit="BIT(64)", flag="BIT(1)", year="YEAR",
        enum="ENUM('a', '1', '')", set=f"SET({_SET_MEMBERS})",
    ),
    *_list_columns(
        "decimal", decimal="DECIMAL(18,2)", whole="DECIMAL(38,0)", fraction="DECIMAL(30,30)", mixed="DECIMAL(38,30)",
        wide="DECIMAL(65,30)", wide_whole="DECIMAL(65,0) UNSIGNED",
    ),
    *_list_columns("double", float="FLOAT", double="DOUBLE", fixed="DOUBLE(255,30)", fixed_float="FLOAT(7,2)"),
    *_list_columns(
        "date", date="DATE", datetime="DATETIME", micro="DATETIME(6)", timestamp="TIMESTAMP NULL",
        micro_timestamp="TIMESTAMP(6) NULL", date_text="VARCHAR(40)",
    ),
    *_list_columns("time", time="TIME", micro_time="TIME(6)"),
    *_list_columns(
        "text", char="CHAR(3)", varchar="VARCHAR(300)", bin="VARCHAR(30) COLLATE utf8mb4_bin", tinytext="TINYTEXT",
        text="TEXT CHARACTER SET latin1", mediumtext="MEDIUMTEXT CHARACTER SET utf16", longtext="LONGTEXT",
    ),
    *_list_columns(
        "bytes", binary="BINARY(16)", varbinary="VARBINARY(300)", tinyblob="TINYBLOB", blob="BLOB",
        mediumblob="MEDIUMBLOB", longblob="LONGBLOB",
    ),
    *_list_columns("json", json="JSON"),
    *_list_columns(
        "geometry", geometry="GEOMETRY", point="POINT", linestring="LINESTRING", polygon="POLYGON",
        multipoint="MULTIPOINT", multilinestring="MULTILINESTRING", multipolygon="MULTIPOLYGON",
        geomcollection="GEOMCOLLECTION",
    ),
    *(Column(f"c_{kind}", "TEXT", kind) for kind in ("path", "schema", "pattern", "format", "option", "xml", "xpath")),
]  # fmt: skip
