"""Define tables with the edge values of every column type, for the tests of the binary log."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.catalog.collations.charsets import CHARSETS
from aurora_mysql.catalog.values.converters import INTEGER_RANGES

#: Zero dates and the invalid ENUM value need these settings.
SESSION_SETUP = "SET sql_mode = 'ALLOW_INVALID_DATES', time_zone = '+00:00'"


@dataclass(frozen=True)
class Samples:
    """A table has `id`, and a column `c<n>` for each type in `literals`. Each column also gets NULL."""

    name: str
    literals: dict[str, list[str]]

    @property
    def row_count(self) -> int:
        return max(map(len, self.literals.values())) + 1

    @property
    def columns(self) -> list[str]:
        return [f"c{number}" for number in range(len(self.literals))]

    def build_create(self, table: str, key: str = "PRIMARY KEY") -> str:
        columns = ", ".join(f"{name} {kind} NULL" for name, kind in zip(self.columns, self.literals, strict=True))
        return f"CREATE TABLE {table} (id INT {key}, {columns}) COLLATE utf8mb4_general_ci"

    def build_row(self, number: int) -> list[str]:
        return [[*values, "NULL"][number % (len(values) + 1)] for values in self.literals.values()]

    def build_insert(self, table: str) -> str:
        rows = (f"({number}, {', '.join(self.build_row(number))})" for number in range(self.row_count))
        return f"INSERT INTO {table} VALUES {', '.join(rows)}"

    def build_update(self, table: str, number: int) -> str:
        """Return a statement that gives a row the values that the next one started with."""
        assignments = map("{} = {}".format, self.columns, self.build_row(number + 1), strict=False)
        return f"UPDATE {table} SET {', '.join(assignments)} WHERE id = {number}"


def _quote(*texts: str) -> list[str]:
    return ["'" + text.replace("\\", "\\\\").replace("'", "''") + "'" for text in texts]


def _list_members(count: int) -> str:
    return ",".join(f"'m{number}'" for number in range(count))


def _build_numbers() -> dict[str, list[str]]:
    literals = {
        name.upper() + " UNSIGNED" * unsigned: [str(number) for number in (low, high, 0, 1, (low + high) // 2)]
        for (name, unsigned), (low, high) in INTEGER_RANGES.items()
    }
    for precision, scale in ((1, 0), (5, 5), (9, 0), (10, 2), (18, 9), (20, 7), (38, 10), (39, 3), (65, 0), (65, 30)):
        largest = f"0{'9' * (precision - scale)}.{'9' * scale}"
        smallest = "0." + "1".rjust(scale, "0") if scale else "1"
        mixed = f"-0{('1234567890' * 7)[: precision - scale]}.{('9876543210' * 3)[:scale]}"
        literals[f"DECIMAL({precision},{scale})"] = _quote(largest, "-" + largest, "0", smallest, "-" + smallest, mixed)
    return literals | {
        "FLOAT": ["0", "0.1", "3.402823466e38", "-1.17549435e-38", "16777217", "1e-45"],
        "DOUBLE": ["0", "0.1", "1.7976931348623157e308", "-2.2250738585072014e-308", "5e-324"],
        "FLOAT(7,3) UNSIGNED": ["0", "9999.999"],
        "YEAR": ["0", "1901", "2000", "2155"],
        "INT(5) ZEROFILL": ["7", "4294967295"],
        **{f"BIT({bits})": ["0", "1", str(2**bits - 1), str(2 ** (bits - 1))] for bits in (1, 8, 9, 63, 64)},
    }


def _build_times() -> dict[str, list[str]]:
    dates = ("0000-00-00", "2024-00-15", "2023-02-31", "0000-01-01", "0001-01-01", "1582-10-10", "9999-12-31")
    literals = {"DATE": _quote(*dates)}
    for digits in range(7):
        high, low = ("." + "9" * digits, "." + "1".rjust(digits, "0")) if digits else ("", "")
        zero = "0000-00-00 00:00:00"
        literals[f"DATETIME({digits})"] = _quote(zero, *(f"{day} 23:59:59{high}" for day in dates[1:]))
        literals[f"TIMESTAMP({digits})"] = _quote(zero, f"1970-01-01 00:00:01{low}", f"2038-01-19 03:14:07{high}")
        times = ("838:59:59", "-838:59:59", "00:00:00", f"-00:00:00{low}", f"-01:02:03{high}", f"24:00:00{low}")
        literals[f"TIME({digits})"] = _quote(*times)
    return literals


def _build_strings() -> dict[str, list[str]]:
    texts, binaries = _quote("", " a ", "é😀", "\0'\\\n"), ["''", "X'00'", "X'FF2000'", "X'0020'"]
    literals = {"CHAR(0)": ["''"], "VARCHAR(0)": ["''"], "CHAR": _quote(" ", "😀"), "BINARY": binaries[:2]}
    for kind in ("CHAR", "VARCHAR"):
        literals |= {f"{kind}({size})": [*texts, f"REPEAT('😀', {size})"] for size in (63, 64, 128, 255)}
    for kind, size in (("BINARY", 4), ("BINARY", 255), ("VARBINARY", 255), ("VARBINARY", 256)):
        literals[f"{kind}({size})"] = [*binaries, f"REPEAT(X'FE', {size})"]
    for prefix, size in (("TINY", 255), ("", 65535), ("MEDIUM", 65536), ("LONG", 70000)):
        literals[f"{prefix}TEXT"] = [*texts, f"REPEAT('x', {size})"]
        literals[f"{prefix}BLOB"] = [*binaries, f"REPEAT(X'80', {size})"]
    return literals


def _build_members() -> dict[str, list[str]]:
    return {
        "ENUM('a','é','2','it''s')": _quote("a", "é", "2", "it's", "invalid"),
        "ENUM('a','')": _quote("", "a"),
        "ENUM('é','ü') CHARACTER SET latin1": _quote("ü"),
        "SET('a','é') CHARACTER SET utf16": _quote("é,a", ""),
        **{f"ENUM({_list_members(count)})": ["1", str(count)] for count in (255, 256)},
        **{f"SET({_list_members(n)})": ["''", f"'m{n - 1}'", str(2**n - 1)] for n in (8, 9, 17, 32, 33, 64)},
    }


def _build_charsets(kind: str) -> dict[str, list[str]]:
    literals = {}
    for name in CHARSETS:
        if name != "binary" and (name, kind) != ("gb18030", "mariadb"):
            # Each character set keeps the characters that it has, and replaces the others with question marks.
            texts = _quote("", "a ", "éäłЖΩאشกაԱ", "表ソ中한€😀†")
            literals |= {f"{base} CHARACTER SET {name}": texts for base in ("CHAR(10)", "VARCHAR(70)")}
    return literals | {"TEXT CHARACTER SET latin1": ["X'80818D9DFF'"], "TEXT CHARACTER SET utf16": ["'a😀 '"]}


def _build_documents(kind: str) -> dict[str, list[str]]:
    integers = [sign * 2**bits + step for bits in (15, 16, 31, 32) for sign in (1, -1) for step in (0, -1)]
    numbers = str([*integers, 2**63 - 1, -(2**63), 2**64 - 1, 1.0, -0.5])
    documents = _quote(
        "null", "true", "-1", '""', "[[], {}, false, null, 1e300]", numbers, "[" * 30 + "]" * 30,
        '{"": 0, "b": "é😀\\u0000\\n\\"\\\\", "aa": {"é": [1.5]}}',
        f'{{"a": -1, "b": 70000, "c": true, "d": [-70000, "{"x" * 70000}"]}}',
    )  # fmt: skip
    if kind != "mariadb":
        documents += [
            "JSON_ARRAY(1.50, -12345678901234567890123456789012345678901234567890.123)",
            # MySQL 8.0 itself stores other hours for a TIME of many days.
            "JSON_ARRAY(DATE'2024-02-29', TIME'-23:59:58.000001', TIMESTAMP'9999-12-31 23:59:59.999999')",
            f"JSON_OBJECT('bytes', X'{'00FF' * 50}')",
        ]
    return {"JSON": documents}


def _build_geometries() -> dict[str, list[str]]:
    shapes = (
        "POINT(1.5 -1e300)", "LINESTRING(0 0,1 1)", "POLYGON((0 0,4 0,4 4,0 0))", "MULTIPOINT(0 0,1 2)",
        "MULTILINESTRING((0 0,1 1))", "MULTIPOLYGON(((0 0,4 0,4 4,0 0)))", "GEOMETRYCOLLECTION(POINT(1 1))",
    )  # fmt: skip
    literals = {shape.partition("(")[0]: [f"ST_GeomFromText('{shape}')"] for shape in shapes}
    others = ["ST_GeomFromText('POINT(5 5)', 4326)", "ST_GeomFromText('GEOMETRYCOLLECTION EMPTY')"]
    # MariaDB logs a collation for geometries and MySQL does not, which shifts that of a later column.
    return literals | {"GEOMETRY": others, "CHAR(1) CHARACTER SET latin1": ["'é'"]}


def build_samples(kind: str) -> list[Samples]:
    """Return the tables that a "mysql", "newest" or "mariadb" server supports."""
    return [
        Samples("numbers", _build_numbers()),
        Samples("times", _build_times()),
        Samples("strings", _build_strings()),
        Samples("members", _build_members()),
        Samples("charsets", _build_charsets(kind)),
        Samples("documents", _build_documents(kind)),
        Samples("geometries", _build_geometries()),
    ]
