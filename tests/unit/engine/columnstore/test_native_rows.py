"""Compare the core's conversions of committed rows with plain Python."""

import random
from datetime import date, datetime, timedelta
from decimal import Decimal

import pytest

from aurora_mysql.catalog.duckdb_schema import with_current_keys
from aurora_mysql.catalog.model import Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.core._native import NetChange
from aurora_mysql.engine.keys import TableKeys, project_normalized
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout, arrow_array, arrow_type
from aurora_mysql.engine.rows.irregular_values import Irregular, IrregularValues
from aurora_mysql.redo.record import RowsBefore, TableChange, diff_rows

TEXTS = ["a", "A", "á", "a ", "ß", "ss", "", "й", "😀"]
KEYS = [
    (ColumnType("int"), list(range(6))),
    (ColumnType("double"), [0.0, -0.0, 1.5]),
    (ColumnType("decimal", 5, 2), [Decimal("1.0"), Decimal("1.00"), Decimal("-2")]),
    (ColumnType("decimal", 65, 2), [Decimal("1.0"), Decimal("1.00"), Decimal("-2")]),
    *(
        (ColumnType("varchar", 9, charset=name.partition("_")[0], collation=name), TEXTS)
        for name in ("utf8mb4_0900_ai_ci", "utf8mb4_general_ci", "utf8mb4_bin", "latin1_swedish_ci", "utf8mb3_bin")
    ),
]


def define(*types):
    columns = tuple(Column(f"c{number}", kind) for number, kind in enumerate(types))
    return Table(1, "d", "t", columns, (Index("PRIMARY", (IndexPart("c0"),), True),))


@pytest.mark.parametrize("has_old_keys", [False, True])
@pytest.mark.parametrize(("kind", "values"), KEYS)
def test_a_merged_batch_has_the_effect_of_its_changes(kind, values, has_old_keys):
    table = define(kind, ColumnType("int"))
    table = table if has_old_keys else with_current_keys(table)
    generator, key_of, rows = random.Random(1), TableKeys(table).row_key, {}
    for _ in range(40):
        stored = list(rows.values())
        net = NetChange(*(project_normalized(table, (0,), is_whole_row=whole) for whole in (True, False)))
        for number in range(generator.randrange(1, 9)):
            row = generator.choice(values), number
            old = rows.pop(key_of(row), None)
            if old is not None and generator.random() < 0.4:
                net.add(TableChange(1, (), [old[:1]], RowsBefore(None, [old])))
                continue
            rows[key_of(row)] = row
            before = RowsBefore(old and [diff_rows(old, row)])
            net.add(TableChange(1, [row], (), generator.choice((before, before, None))))
        replaced, inserted = net.merge()
        kept = [row for row in stored if key_of(row) not in set(replaced)]
        assert sorted(map(repr, [*kept, *inserted])) == sorted(map(repr, rows.values()))


@pytest.mark.parametrize(
    ("kind", "values"),
    [
        (ColumnType("bigint"), [-(2**63), 2**63 - 1]),
        (ColumnType("bigint", unsigned=True), [0, 2**64 - 1]),
        (ColumnType("float"), [0.1, -0.0, 3]),
        (ColumnType("decimal", 38, 10), [Decimal("-0E-10"), Decimal("1E-7"), Decimal("9" * 28), Decimal("-1.50"), 7]),
        (ColumnType("decimal", 65, 30), [Decimal("-" + "9" * 35), Decimal("1E-30"), Decimal(0)]),
        (ColumnType("blob"), [b"", b"\xff\0"]),
        (ColumnType("text"), TEXTS),
        (ColumnType("date"), [date.min, date.max, ZeroDate(0, 0, 0), ZeroDate(2024, 2, 31)]),
        (ColumnType("datetime"), [datetime.min, datetime.max, ZeroDate(0, 0, 0, 5), ZeroDate(2024, 0, 1, 0)]),
        (ColumnType("time"), [timedelta(hours=-838, microseconds=1), timedelta(0)]),
    ],
)
def test_arrays_equal_those_of_pyarrow(kind, values):
    values, irregular = [*values, None] * 5, IrregularValues(None)
    built = ArrowLayout(define(ColumnType("int"), kind), irregular).rows(list(enumerate(values)))
    built.validate(full=True)
    assert built.column(1).combine_chunks().equals(arrow_array(values, arrow_type(kind)))
    assert bool(irregular.get(1) & Irregular.DATES) == kind.name.startswith("date")


@pytest.mark.parametrize("row", [(1,), (1, 2, 3), ("x", 1), (2**63, 1), (1, Decimal("0.001")), (1, Decimal(1000))])
def test_a_row_that_does_not_fit_is_refused(row):
    with pytest.raises(ValueError, match="does not fit"):
        ArrowLayout(define(ColumnType("bigint"), ColumnType("decimal", 5, 2))).rows([row])
