"""Test JSON, XML and ngrams with limits, documents of earlier releases and concurrent writers."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pymysql
import pytest

from aurora_mysql.catalog.values.json_format import normalise_json
from aurora_mysql.catalog.values.json_tags import JsonTag
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.builtins.documents.json_schema import json_schema_valid
from aurora_mysql.sql.builtins.documents.xml import extractvalue
from aurora_mysql.sql.builtins.scalar.json import json_type
from tests.support.local_server import LocalServer, query, run_local_server

DOUBLING = {f"d{n}": {"allOf": [{"$ref": f"#/d{n + 1}"}] * 2} for n in range(40)}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("documents")) as running:
        yield running


@pytest.mark.parametrize(
    ("schema", "errno"),
    [
        ({"$ref": "other.json#/a"}, 1235),
        ({"$ref": "#"}, 1235),
        ({"$ref": "#/d0", **DOUBLING}, 1235),
        ({"pattern": "^(a|aa)+$"}, 3699),
        ({"pattern": "((a{1000}){1000}){1000}"}, 3698),
    ],
)
def test_a_schema_cannot_reach_outside_or_run_without_end(schema: dict[str, object], errno: int) -> None:
    with pytest.raises(MySQLError) as caught:
        json_schema_valid(json.dumps(schema), json.dumps("a" * 60 + "b"), 0)
    assert caught.value.errno == errno


def test_entities_are_not_expanded() -> None:
    assert extractvalue("<a>&e;&amp;</a>", "/a", True, 0) == "&e;&amp;"
    assert extractvalue('<!DOCTYPE a [<!ENTITY e "v">]><a>&e;</a>', "/a", True, 0) is None


def test_untagged_values_keep_their_types_and_misplaced_tags_are_white_space() -> None:
    assert [json_type(text) for text in ("10.5", '"2020-01-02"')] == ["DOUBLE", "STRING"]
    tag = JsonTag.DATE.text
    assert normalise_json(f'{{{tag}"2020-01-02": {tag}"x", "b": {tag * 9}1}}') == '{"b": 1, "2020-01-02": "x"}'


def test_a_unique_multi_valued_index_makes_writers_of_one_element_wait(server: LocalServer) -> None:
    with server.connect() as first, server.connect() as second:
        query(first, "CREATE TABLE tagged (id INT PRIMARY KEY, j JSON, UNIQUE ((CAST(j AS SIGNED ARRAY))))")
        query(second, "SET innodb_lock_wait_timeout = 1")
        query(first, "BEGIN")
        query(first, "INSERT INTO tagged VALUES (1, '[1, 2]')")
        query(second, "INSERT INTO tagged VALUES (2, '[3]')")
        with pytest.raises(pymysql.MySQLError, match="1205"):
            query(second, "INSERT INTO tagged VALUES (3, '[2]')")
        query(first, "COMMIT")
        with pytest.raises(pymysql.MySQLError, match="1062"):
            query(second, "INSERT INTO tagged VALUES (3, '[2]')")


def test_searches_follow_ngram_token_size(server: LocalServer) -> None:
    search = "SELECT COUNT(*) FROM headline WHERE MATCH (t) AGAINST ('数')"
    with server.connect() as client:
        query(client, "CREATE TABLE headline (t TEXT, FULLTEXT (t) WITH PARSER ngram)")
        query(client, "INSERT INTO headline VALUES ('数据库'), ('管理')")
        assert query(client, search) == [(0,)]
        query(client, "SET GLOBAL ngram_token_size = 1")
        assert query(client, search) == [(1,)]


def test_user_variables_get_documents_without_type_tags(server: LocalServer) -> None:
    with server.connect() as client:
        query(client, "SELECT JSON_ARRAY(1.10) INTO @a")
        query(client, "SELECT @b := JSON_ARRAY(1.10)")
        query(client, "SET @c = JSON_ARRAY(1.10)")
        assert query(client, "SELECT @a, @b, @c") == [("[1.10]",) * 3]
