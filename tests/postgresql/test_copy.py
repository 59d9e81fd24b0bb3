"""COPY reads and writes the same bytes as PostgreSQL."""

import psycopg
import pytest

OPTIONS = [
    "",
    "(FORMAT binary)",
    "WITH CSV HEADER",
    "WITH DELIMITER AS '|' NULL AS 'nil'",
    "(FORMAT 'csv', DELIMITER E'\\t', QUOTE '''', ESCAPE '\\', NULL 'a', HEADER off, ENCODING 'utf-8')",
]
INPUTS = [
    ("", b"1\t\\x41\\101\\q\\\t\n\\N\t\\\\N\n 3 \ta\\\nb"),
    ("", b"1\ta\r\n2\tb\r\n\\.\r\n"),
    ("", b"1\ta\n2\tb\r\n"),
    ("", b"1\n"),
    ("", b"1\ta\tb\n"),
    ("", b"1\t\xff\n"),
    ("", b"1\t\\0\n"),
    ("", b"1\ttoo long\n"),
    ("", b"1.5\ta\n"),
    ("", b""),
    ("CSV", b'"1",a"b,"c\n,""\n3,\n4,"""\r\n"\n'),
    ("CSV", b'1,"open\n'),
    ("CSV FORCE NOT NULL s", b",\n"),
    ("(FORMAT csv, FORCE_NULL (n, s))", b'"",""\n'),
    ("(FORMAT csv, HEADER match)", b"n,s\n1,a\n"),
    ("(FORMAT csv, HEADER match)", b"s,n\n1,a\n"),
    ("BINARY", b"nonsense"),
    ("(QUOTE 'x')", b""),
    ("(FORMAT xml)", b""),
    ("(colour)", b""),
    ("CSV CSV", b""),
]


def export(connection, source, options=""):
    with connection.cursor().copy(f"COPY {source} TO STDOUT {options}") as copy:
        return [bytes(message) for message in copy]


def load(connection, target, options, data):
    with connection.cursor() as cursor:
        with cursor.copy(f"COPY {target} FROM STDIN {options}") as copy:
            copy.write(data)
        return cursor.rowcount


def test_every_format_round_trips(pg, oracle):
    for connection in (pg, oracle):
        connection.execute("SET TimeZone = 'Asia/Kolkata'")
        connection.execute(
            "CREATE TABLE t (id int PRIMARY KEY, s text, c char(2), b bytea, f bool, d numeric(5,2), r real,"
            " day date, at timestamptz, doc jsonb)"
        )
    oracle.execute(
        r"""INSERT INTO t SELECT n, s, 'é', '\x005c', n > 2, n / 3.0, 10 ^ n, '2020-02-29', now(),
        '{"a": "\n", "b": 1.50}'
        FROM unnest(ARRAY['', 'a', NULL, '\N', '\.', E'\t\r\n\b', ',|"''']) WITH ORDINALITY u (s, n)"""
    )
    for options in OPTIONS:
        pg.execute("TRUNCATE t")
        expected = export(oracle, "t", options)
        assert load(pg, "public.t", options, b"".join(expected)) == 7
        assert export(pg, "(TABLE t ORDER BY id)", options) == expected
    for source, options in [("t (s)", "CSV"), ("t", "CSV HEADER FORCE QUOTE *"), ("(DELETE FROM t RETURNING s)", "")]:
        assert sorted(export(pg, source, options)) == sorted(export(oracle, source, options))


def test_relative_times_are_those_of_the_transaction(pg):
    pg.execute("CREATE TABLE t (at timestamptz, local timestamp(3), day date); BEGIN")
    load(pg, "t", "CSV", b"now,NOW,tomorrow\n2020-01-01,,today\n")
    sql = "SELECT at = now(), local = localtimestamp(3), day - current_date FROM t ORDER BY at"
    assert pg.execute(sql).fetchall() == [(False, None, 0), (True, True, 1)]


def test_the_end_marker_is_data_in_csv(pg, oracle):
    def load_texts(data):
        pg.execute("DELETE FROM one")
        load(pg, "one", "CSV", data)
        return sorted(text for (text,) in pg.execute("TABLE one"))

    warnings = []
    pg.add_notice_handler(lambda notice: warnings.append(notice.sqlstate))
    pg.execute("CREATE TABLE one (s text); CREATE TABLE two (n int, s text)")
    assert load_texts(b"x\n\\.\ny\n") == ["\\.", "x", "y"]
    assert load_texts(b"x\n\\.\ny\n\\.\n") == ["\\.", "\\.", "x", "y"]
    with pytest.raises(psycopg.errors.BadCopyFileFormat):
        load(pg, "two", "CSV", b"1,x\n\\.\n2,y\n")
    assert load(pg, "two", "CSV", b"1,x\n\\.\n") == 1
    assert warnings == []
    oracle.execute("CREATE TABLE one (s text)")
    assert len(load_texts(b"x\n\\.\n")) == load(oracle, "one", "CSV", b"x\n\\.\n")
    # Before version 18, psql sends the line that ends its input.
    pg.execute("SET application_name = psql")
    warnings.clear()
    if oracle.info.server_version < 180000:
        assert (load_texts(b"x\n\\.\n"), warnings) == (["x"], ["01000"])
    else:
        with pytest.raises(psycopg.errors.FeatureNotSupported):
            load_texts(b"x\n\\.\n")
    assert load_texts(b'x\n"\\."\n') == load_texts(b"x\n\\.") == ["\\.", "x"]


def test_unusual_and_invalid_input(pg, oracle):
    def observe(connection, options, data):
        try:
            load(connection, "t", options, data)
        except psycopg.Error as error:
            return error.sqlstate
        return sorted(export(connection, "(DELETE FROM t RETURNING *)"))

    for connection in (pg, oracle):
        connection.execute("CREATE TABLE t (n int, s varchar(5))")
    for case in INPUTS:
        assert observe(pg, *case) == observe(oracle, *case), case
    with pytest.raises(psycopg.NotSupportedError):
        pg.execute("COPY t FROM 'rows.txt'")


def test_a_large_load_is_atomic(pg):
    count, text = 12_000, "é\n" * 10
    data = "".join(f'{n},"{text}"\n' for n in range(count))
    pg.execute(
        "CREATE TABLE t (id serial PRIMARY KEY, n int UNIQUE, s text, at timestamp DEFAULT now(), k int DEFAULT 4)"
    )
    with pytest.raises(psycopg.errors.InvalidTextRepresentation, match=f"line {count + 1}, column n"):
        load(pg, "t (n, s)", "CSV", data + "x,\n")
    with pytest.raises(psycopg.errors.UniqueViolation):
        load(pg, "t (n, s)", "CSV", data + "5,\n")
    assert load(pg, "t (n, s)", "CSV", data) == count
    summary = pg.execute("SELECT s, k, count(*), max(id) - min(id) FROM t GROUP BY s, k, at")
    assert summary.fetchall() == [(text, 4, count, count - 1)]
    with pg.transaction():
        pg.execute("TRUNCATE t")
        assert load(pg, "t (n, s)", "CSV", data) == count
    assert len(export(pg, "t")) == count


def test_invalid_utf8_is_reported_with_its_line(pg):
    pg.execute("CREATE TABLE words (word text)")
    with pytest.raises(psycopg.DataError, match="line 2"), pg.cursor().copy("COPY words FROM STDIN") as copy:
        copy.write(b"a\n\xe9\n")
