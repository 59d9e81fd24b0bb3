"""Tests that repeated statements follow changes of objects that they don't name."""

from __future__ import annotations

import psycopg
import pytest


def test_a_new_table_shadows_one_later_in_the_search_path(pg):
    pg.execute("CREATE SCHEMA s; CREATE TABLE s.t (v int); INSERT INTO s.t VALUES (0); SET search_path = public, s")
    for number, create in enumerate(("CREATE TABLE public.t", "CREATE TEMPORARY TABLE t")):
        for _ in range(3):
            assert pg.execute("SELECT v FROM t").fetchall() == [(number,)]
        pg.execute(f"{create} AS SELECT {number + 1} AS v")
    assert pg.execute("SELECT v FROM t").fetchall() == [(2,)]


def test_a_new_table_shadows_a_view_with_a_quoted_name(pg):
    pg.execute('CREATE SCHEMA s; CREATE TABLE t AS SELECT 0 AS v; CREATE VIEW s."Recent" AS SELECT v FROM t')
    pg.execute("SET search_path = public, s")
    for _ in range(3):
        assert pg.execute('SELECT v FROM "Recent"').fetchall() == [(0,)]
    pg.execute('CREATE TABLE public."Recent" AS SELECT 1 AS v')
    assert pg.execute('SELECT v FROM "Recent"').fetchall() == [(1,)]


def test_a_cascade_meets_a_new_foreign_key(pg):
    pg.execute("CREATE TABLE a (id int PRIMARY KEY)")
    pg.execute("CREATE TABLE b (id int PRIMARY KEY REFERENCES a ON DELETE CASCADE)")
    for _ in range(4):
        pg.execute("DELETE FROM a WHERE id = 1")
        pg.execute("INSERT INTO a VALUES (1); INSERT INTO b VALUES (1)")
    pg.execute("CREATE TABLE c (id int REFERENCES b); INSERT INTO c VALUES (1)")
    with pytest.raises(psycopg.errors.ForeignKeyViolation):
        pg.execute("DELETE FROM a WHERE id = 1")
