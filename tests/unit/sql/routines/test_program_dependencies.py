"""Tests that compiled stored programs follow the changes that none of their plans has recorded."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.local_server import run_local_server
from tests.support.native_server import Client


@pytest.fixture(scope="module")
def client(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Client]:
    with run_local_server(tmp_path_factory.mktemp("server")) as server:
        client = Client(server, "d")
        with client.connection:
            yield client


def test_search_follows_the_size_of_ngrams(client: Client) -> None:
    search = "SELECT id FROM doc WHERE MATCH (body) AGAINST ('xyz') ORDER BY id"
    client(
        "CREATE TABLE doc (id INT PRIMARY KEY, body TEXT, FULLTEXT (body) WITH PARSER ngram)",
        "INSERT INTO doc VALUES (1, 'xyz'), (2, 'xyw'), (3, 'qrs')",
        f"CREATE PROCEDURE search() {search}",
    )
    assert client.run_natively("CALL search()")[0] == [(1,), (2,)]
    client("SET GLOBAL ngram_token_size = 3")
    assert [client("CALL search()") for _ in range(3)] == [client(search)] * 3 == [[(1,)]] * 3


@pytest.mark.parametrize("kind", ["", "TEMPORARY"])
def test_fetch_follows_the_columns_of_a_cursor_that_python_opens(client: Client, kind: str) -> None:
    client(
        "CREATE TEMPORARY TABLE IF NOT EXISTS one AS SELECT 1 AS n",
        "CREATE PROCEDURE IF NOT EXISTS read_first() BEGIN DECLARE x VARCHAR(30); DECLARE i INT; "
        "DECLARE c CURSOR FOR SELECT v, e FROM source, one; OPEN c; FETCH c INTO x, i; SELECT x, i; END",
    )
    for columns, expected in (
        ("v INT, e INT", ("7", 20)),
        ("v INT(3) ZEROFILL, e ENUM('10', '20')", ("7", 2)),
    ):
        client(f"CREATE {kind} TABLE source ({columns})", "INSERT INTO source VALUES (7, '20')")
        results = [client("CALL read_first()") for _ in range(2)]
        client("DROP TABLE source")
        assert results == [[expected]] * 2
