"""Test that the core computes Python's collation keys, and that its index ranges follow the order of the values."""

from __future__ import annotations

import datetime as dt
import random
from collections.abc import Sequence
from decimal import Decimal
from functools import cache
from itertools import combinations_with_replacement, product
from typing import Any

import pytest

import aurora_mysql.engine.rowstore.layout  # noqa: F401  # It registers zero dates with the core.
from aurora_mysql.catalog.collations.charsets import CHARSETS, COLLATIONS
from aurora_mysql.catalog.collations.keys import collation_key, find_collator, pads_space
from aurora_mysql.catalog.collations.legacy.definitions import LEGACY_COLLATIONS
from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.catalog.collations.unicode.names import TABLE_NAMES
from aurora_mysql.catalog.model import Column, ColumnType, Table
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.engine.locks.gaps import KeyRange, Leading
from aurora_mysql.engine.ordering import load_collation

#: The first and last code points of scripts, and of blocks that collations treat specially.
BLOCKS = (
    (0x00, 0x7F), (0x20, 0x7E), (0x80, 0xFF), (0x100, 0x24F), (0x300, 0x36F), (0x370, 0x3FF), (0x400, 0x4FF),
    (0x5D0, 0x5EA), (0x600, 0x6FF), (0x900, 0xDFF), (0xE01, 0xE5B), (0x10A0, 0x11FF), (0x1E00, 0x1FFF),
    (0x2000, 0x33FF), (0x3041, 0x30FF), (0x3400, 0x9FFF), (0xAC00, 0xD7FF), (0xE000, 0xFFFF), (0xFB00, 0xFFFF),
    (0x10000, 0x1FAFF), (0x20000, 0x2FA1F), (0x30000, 0x10FFFF),
)  # fmt: skip
#: Padding, ignorable characters, and letters with expansions or irregular cases.
SPECIAL = (*"   \0\t\n\x01\x7f\xa0\xad\u200b\u0301\u3000\ufeff\ufffdaAzZßẞæÆœıİiIйǆﬃ㍿", "ch", "ll", "aa", "เก่")


def list_distinct_collations() -> list[str]:
    """Return one name for all collations that have the same table and padding."""
    return list({(TABLE_NAMES.get(name, name), pads_space(name)): name for name in COLLATIONS}.values())


def mix(rng: random.Random, pieces: Sequence[str], count: int) -> list[str]:
    return ["".join(rng.choices(pieces, k=rng.randint(1, 5))) + " " * rng.choice((0, 0, 2)) for _ in range(count)]


@cache
def list_common_texts() -> list[str]:
    rng = random.Random(1)
    scripts = [[chr(rng.randint(first, last)) for _ in range(12)] for first, last in BLOCKS]
    texts = ["", "  ", *SPECIAL, *map(chr, range(128)), *mix(rng, SPECIAL, 60)]
    texts += [text for script in scripts for text in mix(rng, [*script, " ", "a"], 8)]
    return texts + mix(rng, [*SPECIAL, *(character for script in scripts for character in script)], 60)


def list_texts(name: str) -> list[str]:
    """Return strings of many scripts, and strings of the collation's contractions or its character set."""
    rng, charset = random.Random(name), CHARSETS[COLLATIONS[name].charset]
    if (collator := find_collator(name)) is not None:
        # The root tables' many contractions must not crowd out the few of a language.
        contractions, base = collator.table.contractions, collator.table.base
        own = [text for text in contractions if base is None or base.contractions.get(text) != contractions[text]]
        pieces = [text for group in (own, list(contractions)) for text in rng.sample(group, min(len(group), 30))]
        pieces += [*(text[:-1] for text in pieces), *map(chr, range(0xC0, 0x180))]
        return [*list_common_texts(), *pieces, *mix(rng, [*pieces[:90], *SPECIAL], 80)]
    if charset.name not in ("latin1", "ascii") and name not in LEGACY_COLLATIONS:
        return list_common_texts()
    codes = [bytes([byte]) for byte in range(256)] + [rng.randbytes(2) for _ in range(200 * (charset.max_bytes > 1))]
    pieces = [code.decode(charset.codec, "ignore") for code in codes]
    return [*list_common_texts(), *pieces, *mix(rng, pieces, 150)]


def has_equality_key(text: str, name: str) -> bool:
    """Return False for a string outside latin1 or ascii, which no column of that collation can store."""
    charset = CHARSETS[COLLATIONS[name].charset]
    if charset.name not in ("latin1", "ascii") or name in LEGACY_COLLATIONS:
        return True
    return text.encode(charset.codec, "ignore").decode(charset.codec) == text


@pytest.mark.parametrize("name", list_distinct_collations())
def test_the_core_computes_the_keys_of_python(name: str) -> None:
    collation = load_collation(name)
    for text in list_texts(name):
        is_storable = has_equality_key(text, name)
        if is_storable:
            assert collation.compute_equality_key(text) == collation_key(text, name), ascii(text)
        # The core has only the characters of latin1 for this collation.
        if is_storable or name != "latin1_swedish_ci":
            key = text_sort_key(text, name)
            assert collation.compute_sort_key(text) == (key.encode() if isinstance(key, str) else key), ascii(text)


def make_leading(*types: ColumnType) -> Leading:
    columns = tuple(Column(f"c{at}", column_type) for at, column_type in enumerate(types))
    return Leading(Table(1, "db", "t", columns), [column.name for column in columns])


def make_text_type(collation: str) -> ColumnType:
    return ColumnType("varchar", 20, charset=COLLATIONS[collation].charset, collation=collation)


def contains(leading: Leading, key_range: KeyRange, *values: Any) -> bool:
    return key_range.start <= leading.between(values, values).start < key_range.end


def parse_decimals(text: str) -> list[Decimal]:
    return [Decimal(word) for word in text.split()]


NINES = "9" * 64
ASCENDING: dict[str, tuple[ColumnType, Sequence[Any]]] = {
    "decimal": (ColumnType("decimal", 12, 8), parse_decimals("-100 -99.9 -1 -0.11 -0.1 0 1E-8 0.1 0.11 9.9 10 1E+2")),
    "65 digits": (
        ColumnType("decimal", 65, 0),
        parse_decimals(f"-{NINES}9 -{NINES}8 -{NINES} -1 0 9 10 {2**127 - 1} {2**127} {NINES} {NINES}8 {NINES}9"),
    ),
    "30 decimals": (
        ColumnType("decimal", 65, 30),
        parse_decimals(f"-2E-30 -1E-30 0 1E-30 1 1.{'0' * 29}1 {NINES[:35]}.{NINES[:29]}8 {NINES[:35]}.{NINES[:30]}"),
    ),
    "double": (ColumnType("double"), [-1.7e308, -1.5, -1.0, -5e-324, 0.0, 5e-324, 0.1, 1.0, 1.0 + 2**-52, 1.7e308]),
    "date": (
        ColumnType("date"),
        [
            ZeroDate(0, 0, 0), ZeroDate(0, 12, 31), ZeroDate(1, 0, 0), dt.date.min, dt.date(1969, 12, 31),
            dt.date(2023, 12, 31), ZeroDate(2024, 0, 0), ZeroDate(2024, 0, 15), ZeroDate(2024, 1, 0),
            dt.date(2024, 1, 1), dt.date(2024, 2, 29), ZeroDate(2024, 2, 31), dt.date(2024, 3, 1), dt.date.max,
        ],
    ),
    "datetime": (
        ColumnType("datetime", scale=6),
        [
            ZeroDate(0, 0, 0, 0), ZeroDate(0, 0, 0, 1), dt.datetime.min, dt.datetime(1969, 12, 31, 23, 59, 59, 999999),
            dt.datetime(1970, 1, 1), dt.datetime(2023, 12, 31, 23), ZeroDate(2024, 0, 15, 0), ZeroDate(2024, 0, 15, 1),
            dt.datetime(2024, 1, 1), dt.datetime.max,
        ],
    ),
    "time": (
        ColumnType("time", scale=6),
        [dt.timedelta(seconds=seconds) for seconds in (-3020399, -86400, -1, -1e-6, 0, 1e-6, 1, 86400, 3020399)],
    ),
    "scripts": (
        make_text_type("utf8mb4_0900_ai_ci"),
        ["", "_", "😀", "9", "a", "a ", "Éa", "eb", "z", "α", "Ω", "е", "Я", "א", "ก", "가", "あ", "カ", "中", "文"],
    ),
    "czech": (make_text_type("utf8mb4_cs_0900_ai_ci"), ["c", "cz", "č", "d", "hz", "ch", "i"]),
    "swedish": (make_text_type("latin1_swedish_ci"), ["a", "Éa", "eb", "Z", "å", "Ä", "ö"]),
    "koi8r": (make_text_type("koi8r_general_ci"), ["z", "а", "Б", "в", "Ю", "я"]),
    "bytes": (ColumnType("varbinary", 20), [b"", b"\0", b"\0\0", b"\x01", b"a", b"a\0", b"\xff", b"\xff\xff"]),
}  # fmt: skip


@pytest.mark.parametrize("case", ASCENDING)
def test_a_range_has_exactly_the_values_between_its_bounds(case: str) -> None:
    column_type, ascending = ASCENDING[case]
    leading, values = make_leading(column_type, ColumnType("int")), [None, *ascending]
    keys = [leading.between((value, -1), None).start for value in values]
    bounds = combinations_with_replacement(range(len(values)), 2)
    for (low, high), low_open, high_open in product(bounds, (False, True), (False, True)):
        found = leading.between([values[low]], [values[high]], low_open=low_open, high_open=high_open)
        inside = [at for at, key in enumerate(keys) if found.start <= key < found.end]
        assert inside == list(range(low + low_open, high + 1 - high_open)), (values[low], values[high])
    for at, value in enumerate(values):
        assert [key < leading.between(None, [value]).end for key in keys].count(True) == at + 1
    rows = [(value, 0) for value in values]
    assert leading.sorted(rows[::-1], descending=False) == rows


@pytest.mark.parametrize(
    ("column_type", "one", "other"),
    [
        (ColumnType("decimal", 10, 2), Decimal("10.00"), Decimal("1E+1")),
        (ColumnType("decimal", 10, 2), Decimal("-0.00"), 0),
        (ColumnType("decimal", 65, 0), Decimal(NINES), int(NINES)),
        (ColumnType("double"), -0.0, 0.0),
        (ColumnType("datetime"), dt.datetime(2024, 1, 1), dt.date(2024, 1, 1)),
        (make_text_type("utf8mb4_0900_ai_ci"), "Straße Ёж", "STRASSE еж"),
        (make_text_type("utf8mb4_general_ci"), "Ωμέγα  ", "ωμεγα"),
    ],
)
def test_equal_values_have_one_point(column_type: ColumnType, one: Any, other: Any) -> None:
    leading = make_leading(column_type)
    assert leading.between([one], [other]) == leading.between([other], [one])
    assert leading.between([one], [other]).is_point


@pytest.mark.parametrize("bound", [5, "2024-01-01", 1.5])
def test_a_value_of_another_type_is_no_bound(bound: Any) -> None:
    leading = make_leading(ColumnType("int"), ColumnType("date"))
    found = leading.between([1, bound], [1, bound], low_open=True, high_open=True)
    assert [contains(leading, found, number, dt.date.min) for number in range(3)] == [False, True, False]
    assert contains(leading, found, 1, dt.date.max)
