"""Test the encoding of values in the text and binary protocols."""

from __future__ import annotations

import random
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Any

import pytest

from aurora_mysql.catalog.values.text_format import format_digits, format_double, format_fixed
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.session.mysql.protocol import binary_encoding, charsets
from aurora_mysql.session.mysql.protocol import constants as c
from aurora_mysql.session.mysql.protocol.results import ResultEncoder
from aurora_mysql.session.mysql.protocol.server_packets import column_definition
from aurora_mysql.session.mysql.protocol.wire import Reader, frame_all, frames, lenenc_bytes
from aurora_mysql.sql.result import ResultColumn
from tests.support.result_encoding import UTF8, column_encoder


def text(value: Any, type_code: int = c.TYPE_VAR_STRING, collation: str = UTF8, **more: Any) -> bytes:
    column = ResultColumn("c", type_code, **more)
    encoded = column_encoder(column, collation)(value)
    if encoded == b"\xfb":
        return b"NULL"
    return Reader(encoded).lenenc_bytes()


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (0.0, "0"),
        (-0.5, "-0.5"),
        (1.0, "1"),
        (0.1, "0.1"),
        (1e14, "100000000000000"),
        (1e15, "1e15"),
        (123456789012345680.0, "1.2345678901234568e17"),
        (1e20, "1e20"),
        (-1.5e300, "-1.5e300"),
        (0.00001, "0.00001"),
        (1e-15, "0.000000000000001"),
        (1e-16, "1e-16"),
        (1.25e-20, "1.25e-20"),
        (3.141592653589793, "3.141592653589793"),
    ],
)
def test_double_is_formatted_like_mysql(value: float, expected: str) -> None:
    assert text(value, c.TYPE_DOUBLE, decimals=31).decode() == expected


@pytest.mark.parametrize(
    ("value", "expected"),
    [(1.5, "1.5"), (0.1, "0.1"), (16777216.0, "16777200"), (123456.789, "123457"), (1e20, "1e20"), (1e-7, "0.0000001")],
)
def test_float_is_formatted_like_mysql(value: float, expected: str) -> None:
    assert text(value, c.TYPE_FLOAT, decimals=31).decode() == expected


def test_random_numbers_are_formatted_as_string_conversions_do() -> None:
    rng = random.Random(1)
    for _ in range(2000):
        value = rng.choice((1, -1)) * rng.getrandbits(rng.choice((8, 24, 53))) * 2.0 ** rng.randint(-70, 20)
        assert text(value, c.TYPE_DOUBLE, decimals=31).decode() == format_double(value)
        assert text(value, c.TYPE_FLOAT, decimals=31).decode() == format_digits(f"{value:.5e}")
        assert text(value, c.TYPE_DOUBLE, decimals=3).decode() == format_fixed(value, 3)
        assert text(value // 1, c.TYPE_DOUBLE, decimals=0).decode() == format_fixed(value // 1, 0)


@pytest.mark.parametrize(
    ("value", "type_code", "more", "expected"),
    [
        (None, c.TYPE_LONG, {}, b"NULL"),
        (42, c.TYPE_LONG, {}, b"42"),
        (-1, c.TYPE_LONGLONG, {}, b"-1"),
        (2**64 - 1, c.TYPE_LONGLONG, {}, b"18446744073709551615"),
        (True, c.TYPE_TINY, {}, b"1"),
        (7, c.TYPE_LONG, {"flags": c.FLAG_ZEROFILL, "length_bytes": 5}, b"00007"),
        (99, c.TYPE_YEAR, {}, b"0099"),
        (5, c.TYPE_BIT, {"length_bytes": 10}, b"\0\5"),
        (b"\xff\0", c.TYPE_BIT, {}, b"\xff\0"),
        (2.5, c.TYPE_DOUBLE, {"decimals": 2}, b"2.50"),
        (2.5, c.TYPE_DOUBLE, {"decimals": 31}, b"2.5"),
        (Decimal("0.00"), c.TYPE_NEWDECIMAL, {}, b"0.00"),
        (Decimal("0E-10"), c.TYPE_NEWDECIMAL, {}, b"0.0000000000"),
        (date(2024, 2, 29), c.TYPE_DATE, {}, b"2024-02-29"),
        (date(2024, 2, 29), c.TYPE_DATETIME, {}, b"2024-02-29 00:00:00"),
        (datetime(2024, 1, 2, 3, 4, 5, 6), c.TYPE_DATETIME, {}, b"2024-01-02 03:04:05"),
        (datetime(2024, 1, 2, 3, 4, 5, 60000), c.TYPE_DATETIME, {"decimals": 3}, b"2024-01-02 03:04:05.060"),
        (timedelta(hours=838, minutes=59, seconds=59), c.TYPE_TIME, {}, b"838:59:59"),
        (timedelta(seconds=-1, microseconds=-500000), c.TYPE_TIME, {"decimals": 6}, b"-00:00:01.500000"),
        ("héllo", c.TYPE_VAR_STRING, {}, "héllo".encode()),
        ("x" * 300, c.TYPE_VAR_STRING, {}, b"x" * 300),
        ("raw\udcff", c.TYPE_VAR_STRING, {}, b"raw\xff"),
        (Decimal("-99.995" + "0" * 27), c.TYPE_NEWDECIMAL, {"decimals": 2}, b"-100.00"),
        (Decimal("1.4" + "9" * 29), c.TYPE_NEWDECIMAL, {}, b"1"),
        (Decimal("1.5"), c.TYPE_NEWDECIMAL, {"flags": c.FLAG_ZEROFILL, "length_bytes": 5}, b"001.5"),
        (ZeroDate(2024, 0, 15, 1000), c.TYPE_DATETIME, {"decimals": 3}, b"2024-00-15 00:00:00.001"),
        (datetime(2024, 1, 2, tzinfo=UTC), c.TYPE_DATETIME, {}, b"2024-01-02 00:00:00"),
        ("[\r\t\r1.50]", c.TYPE_JSON, {}, b"[1.50]"),
        (b"bin", c.TYPE_BLOB, {}, b"bin"),
        ("0000-00-00", c.TYPE_DATE, {}, b"0000-00-00"),
    ],
)
def test_text_protocol_encodes_each_type(value: Any, type_code: int, more: dict[str, Any], expected: bytes) -> None:
    assert text(value, type_code, **more) == expected


def test_result_charset_replaces_unrepresentable_characters() -> None:
    assert text("é€漢", collation="latin1_swedish_ci") == "é€".encode("cp1252") + b"?"


@pytest.mark.parametrize(
    ("value", "type_code", "flags", "expected"),
    [
        (-1, c.TYPE_TINY, 0, b"\xff"),
        (255, c.TYPE_TINY, 32, b"\xff"),
        (1, c.TYPE_LONGLONG, 0, b"\1" + bytes(7)),
        (2**64 - 1, c.TYPE_LONGLONG, 32, b"\xff" * 8),
        (2024, c.TYPE_YEAR, 0, b"\xe8\7"),
        (1.5, c.TYPE_FLOAT, 0, b"\0\0\xc0?"),
        (Decimal("1.50"), c.TYPE_NEWDECIMAL, 0, b"\x041.50"),
        (date(2024, 2, 29), c.TYPE_DATE, 0, b"\4\xe8\7\2\x1d"),
        (datetime(2024, 2, 29), c.TYPE_DATETIME, 0, b"\4\xe8\7\2\x1d"),
        (datetime(2024, 2, 29, 1, 2, 3), c.TYPE_DATETIME, 0, b"\7\xe8\7\2\x1d\1\2\3"),
        ("0000-00-00 00:00:00", c.TYPE_DATETIME, 0, b"\0"),
        (ZeroDate(0, 0, 0), c.TYPE_DATE, 0, b"\0"),
        (ZeroDate(2024, 0, 3, 5), c.TYPE_DATETIME, 0, b"\x0b\xe8\7\0\3\0\0\0\5\0\0\0"),
        ("-25:02:03.000004", c.TYPE_TIME, 0, b"\x0c\1\1\0\0\0\1\2\3\4\0\0\0"),
        ("12", c.TYPE_TINY, 0, b"\x0c"),
        (Decimal("-1.0"), c.TYPE_TINY, 0, b"\xff"),
        (Decimal("1.5"), c.TYPE_FLOAT, 0, b"\0\0\xc0?"),
        (timedelta(0), c.TYPE_TIME, 0, b"\0"),
        (timedelta(days=-1, seconds=3661), c.TYPE_TIME, 0, b"\x08\1" + bytes(4) + b"\x16\x3a\x3b"),
        ("ab", c.TYPE_VAR_STRING, 0, b"\2ab"),
    ],
)
def test_binary_protocol_encodes_each_type(value: Any, type_code: int, flags: int, expected: bytes) -> None:
    column = ResultColumn("c", type_code, flags=flags)
    encoded = column_encoder(column, binary=True)(value)
    if isinstance(value, timedelta) and value:
        assert encoded == b"\x08\1" + bytes(4) + bytes((22, 58, 59))
    else:
        assert encoded == expected


def test_binary_row_null_bitmap_has_an_offset_of_two() -> None:
    columns = [ResultColumn(f"c{i}", c.TYPE_TINY) for i in range(8)]
    row = [None, 1, 1, 1, 1, 1, 1, None]
    packet, _ = ResultEncoder(columns, UTF8).encode_rows([row], 0, binary=True)
    assert packet[4:] == b"\0" + bytes((0b100, 0b10)) + b"\1" * 6


def test_parameter_types_are_remembered() -> None:
    first = b"\0\1" + b"\x03\0" + (7).to_bytes(4, "little")
    values, types = binary_encoding.read_parameters(Reader(first), 1, None, {}, "utf-8")
    assert values == [7]
    second = b"\0\0" + (8).to_bytes(4, "little")
    assert binary_encoding.read_parameters(Reader(second), 1, types, {}, "utf-8")[0] == [8]


def test_a_float_parameter_keeps_its_exact_value() -> None:
    payload = b"\0\0" + bytes.fromhex("cdcccc3d")
    assert binary_encoding.read_parameters(Reader(payload), 1, (c.TYPE_FLOAT,), {}, "utf-8")[0] == [0.10000000149011612]


def test_string_parameter_with_invalid_utf8_stays_bytes() -> None:
    types = (c.TYPE_VAR_STRING, c.TYPE_STRING)
    payload = b"\0\0" + lenenc_bytes("é".encode()) + lenenc_bytes(b"\xfe\1")
    assert binary_encoding.read_parameters(Reader(payload), 2, types, {}, "utf-8")[0] == ["é", b"\xfe\1"]


def test_payload_of_exactly_one_frame_ends_with_an_empty_frame() -> None:
    data, following = frames(b"x" * c.MAX_FRAME, 3)
    assert data[:4] == b"\xff\xff\xff\3"
    assert data[-4:] == b"\0\0\0\4"
    assert following == 5


def test_length_encoded_strings_round_trip() -> None:
    for size in (0, 250, 251, 65535, 65536, 1 << 24):
        assert Reader(lenenc_bytes(b"a" * size)).lenenc_bytes() == b"a" * size


def test_long_statements_are_decoded_in_chunks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Decoding skips the command byte and the trailing NUL bytes that some clients send."""
    monkeypatch.setattr(charsets, "THREAD_DECODE_THRESHOLD_BYTES", 3)
    for text in (b"", b"SELECT 1", "SELECT 'é\0ü'".encode(), b"\xff\xfe '\xc3"):
        for end in (b"", b"\0", b"\0\0\0\0"):
            assert charsets.decode_long(b"\x03" + text + end, "utf-8", 1) == text.decode("utf-8", "surrogateescape")


def test_long_and_unencodable_names_keep_their_length_prefixes() -> None:
    column = ResultColumn("b" * 251, 253, schema="a", org_table="\u4e2d")
    names = b"\1a\0\1?\xfc\xfb\0" + b"b" * 251 + b"\0"
    assert column_definition(column, "latin1_swedish_ci").startswith(b"\3def" + names + b"\x0c")


def test_the_numbers_of_consecutive_frames_wrap_around() -> None:
    assert frame_all([b"a", b"bc"], 255) == b"\1\0\0\xffa\2\0\0\0bc"
