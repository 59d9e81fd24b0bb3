"""Equal values that are written or bound differently keep their own names and meanings, also with cached plans."""

from __future__ import annotations

import pytest

from tests.support.native_twins import run_twins


@pytest.fixture(scope="module")
def twins(tmp_path_factory):
    with run_twins(tmp_path_factory.mktemp("forms")) as running:
        running.set_up(
            "CREATE TABLE owner (id INT PRIMARY KEY, u INT, name VARCHAR(9), KEY (u))",
            "INSERT INTO owner VALUES (1, 65, 'a'), (2, 66, 'b')",
        )
        yield running


@pytest.mark.parametrize("shape", ["SELECT * FROM (SELECT {} FROM owner) d", "SELECT {} FROM owner UNION SELECT 5"])
def test_inner_item_is_named_as_it_is_written(twins, shape):
    for item in ("u=-1", "u=-1", "u=-1", "u=-01", "u=-1"):
        is_native = twins.compare(shape.format(item))
        assert item.encode() in twins.native.run(shape.format(item))[1]
    assert is_native


@pytest.mark.parametrize("condition", ["u = ?", "u IN (?, 7)", "u = 0 + ?"])
def test_bound_bytes_are_a_string_beside_a_number(twins, condition):
    sql = f"SELECT name FROM owner WHERE {condition}"
    for client in (twins.native, twins.python) * 3:
        assert client.run(sql, [b"65"], is_binary=True)[3:-1] == [b"\0\0\1a"]
        assert client.run(sql.replace("?", "x'3635'"))[3:-1] == []


def test_bound_bytes_find_a_bit_value(twins):
    twins.set_up("CREATE TABLE flag (b BIT(8) PRIMARY KEY)", "INSERT INTO flag VALUES (0), (1)")
    for condition in ("b = ?", "b IN (?, 7)", "b BETWEEN ? AND 7", "(b, 1) IN ((?, 1), (7, 1))") * 3:
        packets = twins.native.run(f"SELECT b FROM flag WHERE {condition}", [b"\1"], is_binary=True)
        assert packets[3:-1] == [b"\0\0\1\1"]


def test_integer_column_stores_bound_bytes_as_text_and_a_hexadecimal_literal_as_a_number(twins):
    twins.set_up("CREATE TABLE amount (n INT)")
    for source in ("VALUES (?)", "VALUES (?), (?)", "VALUES (?)" + ", (?)" * 2100, "SELECT ?", "SELECT 0x31") * 3:
        reply = twins.native.run(f"INSERT INTO amount {source}", [b"49"] * source.count("?"), is_binary=True)
        assert reply[0][0] == 0
    assert twins.native.run("SELECT DISTINCT n FROM amount")[3:-1] == [b"\x0249"]
