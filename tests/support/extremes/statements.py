"""Generate statements that compute with extreme values, store them and search for them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from random import Random

from tests.support.extremes.templates import (
    GROUP_CALLS,
    GROUPS,
    TYPED_CALLS,
    WINDOW_CALLS,
    WORDS,
    list_scalar_templates,
)
from tests.support.extremes.values import COLUMNS, LITERALS, VALID_DOCUMENTS, Column

#: The table `extremes` has enough rows for all values of each kind.
ROW_COUNT = 1 + max(map(len, LITERALS.values()))
#: The shares of the arguments that are of any kind instead of the expected one, and that are calls themselves.
_UNEXPECTED_SHARE, _NESTED_SHARE = 0.25, 0.08
_PLACE = re.compile(r"\{(\w+)\}")
#: These functions are meant to wait for as long as an argument says.
_WAITS = re.compile(r"\b(SLEEP|GET_LOCK|WAIT_FOR_\w+|\w+_POS_WAIT)\(")
_UNINDEXED = re.compile("JSON|GEOM|POINT|LINE|POLYGON")
_JSON_TABLE_TYPES = ("BIGINT", "DECIMAL(18,2)", "DECIMAL(65,30)", "FLOAT", "DOUBLE", "DATETIME", "TIME", "TEXT", "JSON")


@dataclass(frozen=True, slots=True)
class Case:
    """Statements that share a plan. `template` identifies the case in reports."""

    template: str
    statements: list[str]


def list_setup() -> list[str]:
    """Return the statements that create `extremes`, and a table to store into for each of its columns."""
    definitions = ", ".join(f"{column.name} {column.definition}" for column in COLUMNS)
    keys = "KEY (c_timestamp), KEY (c_varchar), FULLTEXT (c_varchar)"
    return [
        f"CREATE TABLE extremes (id INT PRIMARY KEY, {definitions}, {keys})",
        "CREATE TABLE tags (id INT PRIMARY KEY, list JSON, KEY ((CAST(list AS SIGNED ARRAY))))",
        "INSERT INTO tags VALUES (1, '[1, 9223372036854775807]')",
        *(f"CREATE TABLE of_{c.name} (id INT PRIMARY KEY, v {c.definition}{_describe_key(c)})" for c in COLUMNS),
    ]


def _describe_key(column: Column) -> str:
    if _UNINDEXED.search(column.definition):
        return ""
    return ", KEY (v(20))" if re.search("TEXT|BLOB", column.definition) else ", KEY (v)"


def list_fillings(random: Random) -> Iterator[str]:
    """Yield the statements that fill `extremes`. Each column has another order, so that rows combine other values."""
    cells = {c.name: random.sample((_list_storable(c) * ROW_COUNT)[:ROW_COUNT], ROW_COUNT) for c in COLUMNS}
    for row in range(ROW_COUNT):
        yield f"INSERT IGNORE INTO extremes VALUES ({row}, {', '.join(values[row] for values in cells.values())})"


def _list_storable(column: Column) -> list[str]:
    """Even with IGNORE, a column refuses an invalid document, and another kind of geometry."""
    if column.kind == "json":
        return ["NULL", *VALID_DOCUMENTS]
    is_restricted = column.kind == "geometry" and column.definition != "GEOMETRY"
    part = "'" + column.definition.replace("GEOMC", "GEOMETRYC") if is_restricted else ""
    return ["NULL", *(value for value in LITERALS[column.kind] if part in value)]


class Generator:
    def __init__(self, random: Random) -> None:
        self._random, self._scalars = random, list_scalar_templates()

    def make_round(self, only: str = "") -> Iterator[Case]:
        """Yield cases for each template that matches the regular expression `only`, with new values in each round."""
        cases = [
            *(self._call(template, self._random.choice((0, 0.8))) for template in self._scalars),
            *(self._call(template, 1) for template in TYPED_CALLS),
            *(self._aggregate(template) for template in (*GROUP_CALLS, *WINDOW_CALLS)),
            *(case for column in COLUMNS for case in self._store(column)),
            *self._search(),
        ]
        return (case for case in cases if re.search(only, case.template))

    def _fill(self, template: str, column_share: float) -> str:
        return _PLACE.sub(lambda place: self._choose(place[1], column_share), template)

    def _choose(self, kind: str, column_share: float) -> str:
        random = self._random
        if kind in WORDS:
            return random.choice(WORDS[kind])
        if kind == "column":
            return random.choice(COLUMNS).name
        if random.random() < _NESTED_SHARE:
            return f"({self._fill(random.choice(self._scalars), column_share)})"
        kind = "any" if random.random() < _UNEXPECTED_SHARE else kind
        kind = random.choice(GROUPS.get(kind, [kind]))
        columns = [column.name for column in COLUMNS if column.kind == kind]
        return random.choice(columns if columns and random.random() < column_share else LITERALS[kind])

    def _choose_rows(self, count: int) -> list[int]:
        return self._random.sample(range(ROW_COUNT), count)

    def _call(self, template: str, column_share: float) -> Case:
        call = self._fill(template, column_share)
        if not re.search(r"\bc_", call):
            return _make_case(template, [f"SELECT {call}"])
        return _make_case(template, [f"SELECT {call} FROM extremes WHERE id = {row}" for row in self._choose_rows(3)])

    def _aggregate(self, template: str) -> Case:
        call, (row,) = self._fill(template, 0.8), self._choose_rows(1)
        return _make_case(template, [f"SELECT {call} FROM extremes WHERE id >= {first}" for first in (0, row)])

    def _store(self, column: Column) -> Iterator[Case]:
        table, place = f"of_{column.name}", f"{{{column.kind}}}"
        for template in (
            f"REPLACE INTO {table} VALUES (1, {place})",
            f"UPDATE IGNORE {table} SET v = {{any}} WHERE id = 1",
            f"REPLACE INTO {table} SELECT id, {{column}} FROM extremes WHERE id = {self._choose_rows(1)[0]}",
            f"SELECT v FROM {table} WHERE v {{comparison}} {place} OR id = 1 ORDER BY v",
            f"SELECT id FROM {table} WHERE v {{comparison}} {{any}}",
        ):
            yield _make_case(template.partition(" WHERE id = ")[0], [self._fill(template, 0)])

    def _search(self) -> Iterator[Case]:
        """Yield queries with extreme values in other clauses. The bounds of a search have opcodes of their own."""
        for template in (
            "SELECT id FROM extremes WHERE c_timestamp BETWEEN '0001-01-01' AND '9999-12-31 23:59:59'",
            "SELECT id FROM extremes WHERE c_timestamp BETWEEN {date} AND {date}",
            "SELECT a.id FROM of_c_char b, extremes a WHERE a.c_varchar LIKE 'a%' AND b.id = 1",
            "SELECT id FROM extremes WHERE c_varchar LIKE {text}",
            "SELECT id FROM tags WHERE JSON_OVERLAPS(list, '[-9223372036854775808]')",
            "SELECT id FROM tags WHERE JSON_CONTAINS(list, {json})",
            *(f"SELECT v FROM JSON_TABLE({{json}}, '$' COLUMNS (v {t} PATH '$')) AS t" for t in _JSON_TABLE_TYPES),
            "SELECT id FROM extremes ORDER BY {column} LIMIT {count}, {count}",
            "SELECT {column} AS g, GROUPING(g) FROM extremes GROUP BY g WITH ROLLUP",
        ):
            yield _make_case(template, [self._fill(template, 0)])


def _make_case(template: str, statements: list[str]) -> Case:
    if _WAITS.search(statements[0]):
        if not statements[0].startswith("SELECT"):
            return Case(template, [])
        statements = [sql.replace("SELECT", "SELECT /*+ MAX_EXECUTION_TIME(10) */", 1) for sql in statements]
    return Case(template, statements)
