"""Queries read MySQL's column types and views, with MySQL's privileges."""

import psycopg
import pytest

from tests.postgresql.fuzz.comparison import Case, observe

#: A MySQL type, a literal, and the text that PostgreSQL clients receive.
COLUMNS = [
    ("tinyint unsigned", "255", "255"),
    ("int unsigned", "4294967295", "4294967295"),
    ("bigint unsigned", "18446744073709551615", "18446744073709551615"),
    ("int(5) zerofill", "7", "7"),
    ("boolean", "1", "t"),
    ("year", "2024", "2024"),
    ("bit(3)", "5", "5"),
    ("bit(64)", "18446744073709551615", "18446744073709551615"),
    ("decimal(2,2)", "-0.5", "-0.50"),
    ("decimal(65,2)", "9" * 63, "9" * 63 + ".00"),
    ("float", "1.2345678", "1.2345678"),
    ("char(3)", "'a '", "a  "),
    ("varchar(3) character set latin1", "'é'", "é"),
    ("enum('z','a')", "2", "a"),
    ("set('z','a')", "3", "z,a"),
    ("binary(2)", "'a'", "\\x6100"),
    ("point", "point(0, 0)", "\\x000000000101000000" + "00" * 16),
    ("time(1)", "'-838:00:00.5'", "-838:00:00.5"),
    ("datetime(3)", "'2024-01-01 10:00:00.120'", "2024-01-01 10:00:00.12"),
    ("timestamp", "from_unixtime(1)", "1970-01-01 00:00:01+00"),
    ("json", "json_array(2.50, 1e20, date '2024-01-01')", '[2.50, 100000000000000000000, "2024-01-01"]'),
]


def run(mysql, *statements):
    for sql in statements:
        mysql.cursor().execute(sql)


def test_every_column_type_in_tables_and_views(pg, mysql):
    kinds, literals, texts = zip(*COLUMNS, strict=True)
    run(
        mysql,
        f"CREATE TABLE t ({', '.join(f'c{at} {kind}' for at, kind in enumerate(kinds))})",
        f"INSERT INTO t VALUES ({', '.join(literals)}), ({', '.join(['NULL'] * len(kinds))})",
        "CREATE VIEW v AS SELECT * FROM t",
    )
    for name in "tv":
        answer = observe(pg, Case(f"TABLE {name} ORDER BY 1"))
        assert answer.rows == [[text.encode() for text in texts], [None] * len(texts)], answer.message


@pytest.mark.parametrize(
    ("kind", "literal", "sqlstate"),
    [
        ("date", "'0000-00-00'", "22008"),
        ("datetime", "'2024-00-15'", "22008"),
        ("timestamp", "0", "22008"),
        ("boolean", "2", "22003"),
        ("text", r"'a\0'", "22021"),
        ("json", r"json_array('\0')", "22P05"),
    ],
)
def test_a_value_that_postgresql_lacks_fails_only_its_row(pg, mysql, kind, literal, sqlstate):
    run(
        mysql,
        "SET sql_mode = ''",
        f"CREATE TABLE t (id int, a {kind})",
        f"INSERT INTO t VALUES (1, {literal}), (2, NULL)",
    )
    for is_binary in (False, True):
        assert observe(pg, Case("TABLE t", is_binary=is_binary)).sqlstate == sqlstate
    assert pg.execute("SELECT a FROM t WHERE id > 1").fetchall() == [(None,)]


def test_a_view_has_mysqls_meaning_and_its_result_postgresqls(pg, mysql):
    run(
        mysql,
        "CREATE TABLE t (id int, name varchar(9))",
        "INSERT INTO t VALUES (1, 'Ann'), (2, 'ann'), (3, 'Bob')",
        "CREATE VIEW v AS SELECT name, id / 3 AS third, id > 1 AS later, now() AS seen FROM t WHERE name = 'ANN'",
        "CREATE VIEW w AS SELECT sum(id) total, avg(id) mean, curdate() today, '$1' label, NULL nothing FROM t",
    )
    assert pg.execute("SELECT count(*) FROM v").fetchall() == [(2,)]
    sql = "SELECT third, later, total, mean, label, nothing FROM v, w WHERE name = 'ann' AND seen::date = today"
    assert observe(pg, Case(sql)).rows == [[b"0.6667", b"1", b"6", b"2.0000", b"$1", None]]


def test_column_privileges_and_definers(endpoint, database, mysql):
    user = f"reader_{database}"
    run(
        mysql,
        "CREATE TABLE t (id int, secret int)",
        "INSERT INTO t VALUES (1, 2)",
        "CREATE VIEW definers AS SELECT secret FROM t",
        "CREATE SQL SECURITY INVOKER VIEW invokers AS SELECT secret FROM t",
        f"CREATE USER {user} IDENTIFIED BY 'secret'",
        f"GRANT SELECT (id), INSERT (secret) ON t TO {user}",
        *(f"GRANT SELECT ON {view} TO {user}" for view in ("definers", "invokers")),
    )
    with endpoint.connect(database, user=user, password="secret") as pg:
        allowed = "SELECT id, (TABLE definers), (SELECT count(*) FROM t) FROM t"
        assert pg.execute(allowed).fetchall() == [(1, 2, 1)]
        for sql in (
            "TABLE t",
            "TABLE invokers",
            "SELECT id FROM t ORDER BY secret",
            "SELECT 1 FROM t JOIN definers USING (secret)",
            "SELECT (SELECT secret) FROM t",
        ):
            assert observe(pg, Case(sql)).sqlstate == "42501", sql
        run(mysql, f"REVOKE SELECT (id) ON t FROM {user}", f"GRANT INSERT (id) ON t TO {user}")
        assert observe(pg, Case(allowed)).sqlstate == "42501"


def test_a_timeout_interrupts_the_mirror(pg, mysql):
    run(mysql, "CREATE TABLE t (id int)", "INSERT INTO t VALUES (20000)")
    with pytest.raises(psycopg.errors.QueryCanceled):
        pg.execute(
            "SET LOCAL statement_timeout = 200; SELECT max(scale(factorial(id + k))) FROM t, generate_series(1, 9999) k"
        )
    assert pg.execute("SELECT to_hex(id) FROM t").fetchall() == [("4e20",)]
