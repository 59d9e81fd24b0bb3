"""Definitions that MySQL can't express work as in PostgreSQL, survive a dump, and stay safe from MySQL's clients."""

import psycopg
import pymysql
import pytest

from tests.support.exhaustive import mark_variants
from tests.support.postgresql_scripts import assert_same_results, run_statement
from tests.support.postgresql_tools import dump, run_psql

SCRIPTS = {
    "text keys": r"""
        CREATE TABLE p (id text PRIMARY KEY DEFAULT 'none', mail varchar UNIQUE, b bytea UNIQUE, long varchar(5000));
        CREATE TABLE c (p text REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE, k text, v text, PRIMARY KEY (p, k));
        INSERT INTO p VALUES ('a', 'x', '\x00', 'l'), ('A', 'x ', '\x0000', 'm'), ('a ', NULL, NULL, NULL);
        INSERT INTO p (id) VALUES ('a'); INSERT INTO p (mail) VALUES ('x'); INSERT INTO p DEFAULT VALUES;
        INSERT INTO c VALUES ('a', '1', 'one'), ('A', '1', 'two'); INSERT INTO c VALUES ('b', '1');
        UPDATE p SET id = 'z' WHERE id = 'a'; DELETE FROM p WHERE id = 'A'; SELECT * FROM c WHERE p = 'z';
        ALTER TABLE p ADD UNIQUE (long); CREATE INDEX ON c (v); CREATE UNIQUE INDEX ON c (v, k);
        CREATE TABLE d (p text REFERENCES p, n text COLLATE "C");
        CREATE UNIQUE INDEX ON d (p, n); INSERT INTO d VALUES ('z', '');
        INSERT INTO c VALUES ('z', '1', 'new') ON CONFLICT (p, k) DO UPDATE SET v = excluded.v RETURNING *;
        CREATE TABLE wide (a varchar(8000), b varchar(8000), c varchar(8000), d varchar(20000));
        INSERT INTO wide (a) VALUES (repeat('a', 8001)); INSERT INTO wide (d) VALUES (repeat('d', 20000));
        SELECT * FROM p ORDER BY id""",
    "types": r"""
        CREATE TABLE t (id uuid PRIMARY KEY, j json DEFAULT '{"b": 1,  "a": 2}', a int[] DEFAULT '{}', s varchar(3)[],
            i interval DEFAULT '1 day', n numeric DEFAULT 0, h time, ip inet UNIQUE, v tsvector, z timestamptz,
            r int4range, x numeric(70, 2));
        INSERT INTO t VALUES ('A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', '[1, 2.50]', '{1,NULL}', '{a,"b c"}', '1 mon 2s',
            1.500, '01:02:03.5', '10.0.0.1/8', 'a:1 b', '9999-12-31 23:00+00', '[1,5]', 1.005);
        INSERT INTO t (id, z) VALUES ('00000000-0000-0000-0000-000000000002', '1800-01-01 00:00+00');
        INSERT INTO t (id) VALUES ('nonsense'); INSERT INTO t (id, s) VALUES (gen_random_uuid(), '{long}');
        SELECT * FROM t ORDER BY id; SELECT * FROM t WHERE id = 'a0eebc999c0b4ef8bb6d6bb9bd380a11';
        SELECT sum(n), max(i), min(h), count(DISTINCT ip), array_agg(id ORDER BY id DESC) FROM t;
        SELECT n FROM t WHERE n = 1.5; SELECT n FROM t ORDER BY n DESC; SELECT j->>1, a[1] FROM t ORDER BY i;
        SELECT id FROM t WHERE 1 = ANY (a) AND v @@ 'a' AND r @> 3 AND ip << '10.0.0.0/7' AND i > '1 day';
        SELECT a.id FROM t a JOIN t b USING (id) WHERE a.id > '10000000-0000-0000-0000-000000000000';
        SELECT id FROM t WHERE id IN ('00000000-0000-0000-0000-000000000002', '00000000-0000-0000-0000-000000000003');
        UPDATE t SET n = n * 2.0, a = a || 7,
        i = i + '1h' WHERE id = 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11' RETURNING *;
        SET TIME ZONE 'Asia/Tokyo'; SET IntervalStyle = iso_8601; SELECT z, i FROM t ORDER BY 1; RESET ALL;
        CREATE INDEX ON t (n); CREATE INDEX ON t (h, a); ALTER TABLE t ALTER j TYPE text;
        ALTER TABLE t ADD k text[] NOT NULL DEFAULT '{x}'; SELECT j, k FROM t ORDER BY id""",
    "defaults": """
        CREATE EXTENSION IF NOT EXISTS "uuid-ossp";
        CREATE TABLE t (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), u uuid DEFAULT uuid_generate_v4(), n int,
            f float8 DEFAULT random(), e timestamptz DEFAULT now() + '1 day', at timestamptz DEFAULT now(),
            r real DEFAULT 1.2345678, k int GENERATED ALWAYS AS IDENTITY (START WITH 100));
        ALTER TABLE t ALTER r SET NOT NULL; INSERT INTO t (n) SELECT generate_series(1, 3);
        ALTER TABLE t ADD w uuid DEFAULT gen_random_uuid();
        SELECT count(DISTINCT id), count(DISTINCT u), count(DISTINCT f), count(DISTINCT w), max(e - at), max(r), min(k),
            max(substr(w::text, 15, 1)) FROM t;
        TRUNCATE t RESTART IDENTITY; INSERT INTO t (n) VALUES (1) RETURNING k; TRUNCATE t RESTART IDENTITY""",
    "enums": """
        CREATE TYPE mood AS ENUM ('sad', 'ok', 'it''s fine'); CREATE TYPE mood AS ENUM ();
        CREATE TABLE t (id int PRIMARY KEY, m mood NOT NULL DEFAULT 'ok', ms mood[], CHECK (m <> 'sad' OR id < 5));
        INSERT INTO t VALUES (1, 'sad', '{ok}'), (2, DEFAULT, NULL), (3, 'it''s fine', '{}');
        INSERT INTO t VALUES (4, 'glad'); INSERT INTO t VALUES (6, 'sad');
        SELECT * FROM t ORDER BY m DESC; SELECT id FROM t WHERE m > 'sad' ORDER BY 1; SELECT max(m), min(m) FROM t;
        ALTER TYPE mood ADD VALUE 'meh' BEFORE 'ok'; UPDATE t SET m = 'meh' WHERE m = 'ok' RETURNING m::text;
        SELECT m, count(*) FROM t WHERE m IN ('meh', 'sad') GROUP BY m ORDER BY m; SELECT enum_range(NULL::mood);
        CREATE UNIQUE INDEX ON t (m); SELECT id FROM t WHERE m = 'meh'; DROP TYPE mood;
        CREATE TYPE size AS ENUM ('s'); CREATE TABLE u (s size); INSERT INTO u VALUES ('s');
        ALTER TYPE size RENAME TO old; CREATE TYPE size AS ENUM ('xs', 's');
        ALTER TABLE u ALTER s TYPE size USING (s::text::size); DROP TYPE old; COMMENT ON TYPE size IS 'sizes';
        SELECT s, pg_typeof(NULL::size) FROM u""",
    "domains": """
        CREATE DOMAIN year AS int CHECK (VALUE > 1900); CREATE DOMAIN code AS varchar(3) NOT NULL DEFAULT 'abc';
        CREATE DOMAIN needed AS text NOT NULL; CREATE TABLE t (id int PRIMARY KEY, y year, c code);
        INSERT INTO t VALUES (1, 2000); INSERT INTO t VALUES (2, 1800); INSERT INTO t VALUES (3, NULL, NULL);
        INSERT INTO t VALUES (4, NULL, 'long'); UPDATE t SET y = y - 500; UPDATE t SET y = y + 1 WHERE id = 1;
        INSERT INTO t SELECT id + 10, y - 500 FROM t; SELECT y + 1, c || 'd', * FROM t WHERE y > 5 ORDER BY y;
        CREATE TABLE u (a int, n needed); INSERT INTO u (a) VALUES (1)""",
    "indexes": """
        CREATE TABLE t (id int PRIMARY KEY, mail text, gone boolean NOT NULL DEFAULT false, n int, j jsonb, a int[]);
        CREATE UNIQUE INDEX live ON t (n) WHERE NOT gone; CREATE UNIQUE INDEX mail ON t (lower(mail));
        CREATE INDEX ON t (n DESC NULLS LAST) INCLUDE (id) WHERE n > 0; CREATE INDEX ON t USING gin (j);
        CREATE INDEX ON t USING gin (a); CREATE INDEX e ON t ((j->>'k')); CREATE INDEX ON t USING hash (mail);
        ALTER TABLE t ADD UNIQUE (id, n) INCLUDE (gone); CREATE INDEX ON t (j);
        INSERT INTO t VALUES (1, 'Ann', false, 1), (2, 'Bob', true, 1); INSERT INTO t VALUES (3, 'ANN');
        INSERT INTO t VALUES (3, 'c', false, 1); UPDATE t SET gone = false WHERE id = 2;
        INSERT INTO t VALUES (3, 'c', false, 1) ON CONFLICT (n) WHERE NOT gone DO UPDATE SET mail = 'd' RETURNING id;
        INSERT INTO t VALUES (3, 'c', false, 1) ON CONFLICT (n) DO NOTHING;
        INSERT INTO t VALUES (3, 'BOB') ON CONFLICT (lower(mail)) DO NOTHING;
        ALTER INDEX e RENAME TO f; ALTER TABLE t RENAME n TO m; ALTER TABLE t DROP a; DROP INDEX t_j_idx;
        INSERT INTO t VALUES (4, 'e', false, 1); DROP INDEX live; INSERT INTO t VALUES (4, 'e', false, 1);
        SELECT * FROM t ORDER BY id""",
    "schemas": """
        CREATE SCHEMA "a b"; CREATE SCHEMA IF NOT EXISTS "a b"; CREATE SCHEMA s; CREATE TYPE s.e AS ENUM ('x');
        CREATE TABLE t (id serial PRIMARY KEY); CREATE TABLE s.t (id serial PRIMARY KEY, up int REFERENCES t, e s.e);
        CREATE TABLE "a b".t (id int CHECK (id > 0)); CREATE INDEX i ON s.t (up); CREATE INDEX i ON t (id);
        INSERT INTO t DEFAULT VALUES; INSERT INTO s.t (up, e) VALUES (1, 'x'); INSERT INTO s.t (up) VALUES (2);
        SET search_path = s, public; SELECT * FROM t; CREATE TABLE u (a int); RESET search_path; SELECT * FROM u;
        ALTER TABLE s.u SET SCHEMA public; DROP SCHEMA "a b"; DROP SCHEMA "a b" CASCADE; ALTER SCHEMA s RENAME TO r;
        SELECT * FROM r.t JOIN t ON up = public.t.id; SELECT * FROM r.t a, u;
        SELECT (current_database() || '.r.t')::regclass, pg_get_serial_sequence(current_database() || '.r.t', 'id')""",
    "sequences": """
        CREATE SEQUENCE s START 10 INCREMENT 5; SELECT currval('s'); SELECT nextval('s'), nextval('s'), lastval();
        SELECT setval('s', 3); SELECT nextval('s'); SELECT setval('s', 0); SELECT last_value, is_called FROM s;
        CREATE TABLE t (id int PRIMARY KEY DEFAULT nextval('s'), a serial, b bigserial,
        c text DEFAULT 'n' || nextval('s'));
        INSERT INTO t DEFAULT VALUES RETURNING a, b; SELECT currval('t_a_seq'), currval('t_b_seq'); DELETE FROM t;
        BEGIN; SELECT nextval('s'); ROLLBACK; SELECT nextval('s'); ALTER SEQUENCE s RESTART WITH 100;
        INSERT INTO t (id, c) VALUES (nextval('s'), ''), (nextval('s'), '') RETURNING *;
        ALTER SEQUENCE s INCREMENT 1; SELECT nextval('s'); ALTER SEQUENCE s RENAME TO r; SELECT nextval('r');
        SELECT nextval('t_a_seq'); SELECT setval('t_a_seq', 50); INSERT INTO t (c) VALUES ('') RETURNING id, a;
        SELECT setval(pg_get_serial_sequence('t', 'a'), coalesce(max(a), 1) - 40, max(a) IS NOT NULL) FROM t;
        INSERT INTO t (c) VALUES ('') RETURNING a; DELETE FROM t WHERE a > 12;
        CREATE SEQUENCE c MAXVALUE 2 CYCLE; CREATE SEQUENCE d INCREMENT -1 MINVALUE -2;
        SELECT nextval('c') FROM generate_series(1, 5); SELECT nextval('d') FROM generate_series(1, 2);
        SELECT nextval('d'); DROP SEQUENCE d; DROP SEQUENCE r; DROP SEQUENCE c""",
    "views": """
        CREATE TABLE t (id int PRIMARY KEY, v text, d date);
        INSERT INTO t VALUES (1, 'a', '2020-01-01'), (2, 'b', NULL);
        CREATE VIEW a (k, v) AS SELECT id, v || '!' FROM t WHERE d > '2019-01-01' OR d IS NULL;
        CREATE VIEW b AS SELECT count(*) AS n, max(v) FROM a; CREATE VIEW c AS SELECT 1 AS one;
        SELECT * FROM b, c; SELECT * FROM c; SELECT t.v, a.v FROM t JOIN a ON k = id WHERE d < '2021-01-01';
        ALTER TABLE t RENAME v TO w; ALTER TABLE t ADD x int; SELECT * FROM b; DROP TABLE t; ALTER TABLE t DROP w;
        CREATE OR REPLACE VIEW c AS SELECT k AS one FROM a; ALTER TABLE b RENAME TO e; COMMENT ON VIEW e IS 'e';
        CREATE TABLE u AS SELECT k, v, k / 3.0 AS third FROM a; CREATE TABLE IF NOT EXISTS u AS SELECT 1;
        CREATE TABLE n (p, q) AS TABLE a WITH NO DATA; INSERT INTO n SELECT * FROM e; SELECT * FROM u, n ORDER BY 1;
        DELETE FROM u WHERE k IN (SELECT one FROM c WHERE one > 1); DROP VIEW e""",
    "functions": """
        CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT n * 2';
        CREATE TABLE t (id serial PRIMARY KEY, v text NOT NULL CHECK (v <> 'keep'), n int DEFAULT twice(2),
            changes int);
        CREATE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            IF TG_OP = 'DELETE' AND OLD.v = 'KEEP' THEN RAISE EXCEPTION 'no deletes in %', TG_TABLE_NAME; END IF;
            IF TG_OP = 'DELETE' THEN RETURN OLD; ELSIF NEW.v = 'skip' THEN RETURN NULL; END IF;
            NEW.v := coalesce(upper(NEW.v), 'row ' || NEW.id); NEW.changes := coalesce(OLD.changes, 0) + 1; RETURN NEW;
        END $$;
        CREATE TRIGGER tidy BEFORE INSERT OR UPDATE OF v OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION tidy();
        INSERT INTO t (v) VALUES ('keep'), ('skip'), (NULL) RETURNING *; UPDATE t SET n = twice(n) RETURNING *;
        UPDATE t SET v = 'x' WHERE id = 3 RETURNING *; UPDATE t SET v = 'skip'; DELETE FROM t;
        DELETE FROM t WHERE id = 3;
        CREATE OR REPLACE FUNCTION twice(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT n + n + 1';
        SELECT twice(n), twice(1) FROM t; DROP FUNCTION tidy;
        DO $$ BEGIN CREATE TYPE e AS ENUM ('a'); EXCEPTION WHEN duplicate_object THEN NULL; END $$;
        DO $$ BEGIN CREATE TYPE e AS ENUM ('a'); EXCEPTION WHEN duplicate_object THEN NULL; END $$;
        DO $$ BEGIN IF NOT EXISTS (SELECT FROM pg_class WHERE relname = 'u') THEN
            CREATE TABLE u (e e, t int); EXECUTE format('ALTER TABLE %I ADD FOREIGN KEY (t) REFERENCES t', 'u'); END IF;
        END $$;
        DO $$ BEGIN CREATE TABLE undone (a int); RAISE EXCEPTION 'stop'; END $$; INSERT INTO u VALUES ('a', 1)""",
    "rows as values": """
        CREATE TABLE t (id int PRIMARY KEY, "V v" text, a int[], j jsonb); CREATE TABLE u (t int, n int);
        INSERT INTO t VALUES (1, 'a', '{1,2}', '{"x": 1, "y": [2]}'), (2, NULL, NULL, '{}');
        INSERT INTO u VALUES (1, NULL);
        SELECT row_to_json(t), to_jsonb(t.*), t FROM t ORDER BY id; SELECT json_agg(t ORDER BY id) FROM t;
        SELECT to_json(u), u IS NULL FROM t LEFT JOIN u ON u.t = id ORDER BY id;
        SELECT to_json(s) FROM t LEFT JOIN (SELECT u.t AS "T t" FROM u) s ON "T t" = id ORDER BY id;
        SELECT id, count(u), to_json(t) FROM t LEFT JOIN u ON u.t = id GROUP BY id ORDER BY id;
        SELECT id, unnest(a) FROM t ORDER BY 1, 2; SELECT id, e.* FROM t, jsonb_each(j) e ORDER BY 1, 2;
        SELECT id, x, n FROM t LEFT JOIN LATERAL unnest(a) WITH ORDINALITY e (x, n) ON true ORDER BY 1, 2;
        SELECT (SELECT array_agg(key ORDER BY key) FROM jsonb_each_text(j)) FROM t ORDER BY id;
        SELECT id, g FROM t, generate_series(1, id) g ORDER BY 1, 2;
        SELECT count(*) FROM (TABLE t ORDER BY random()) s""",
    "writes in WITH": """
        CREATE TABLE a (id serial PRIMARY KEY, v int); CREATE TABLE b (id int REFERENCES a, v int);
        CREATE TABLE c (v int);
        WITH new AS (INSERT INTO a (v) VALUES (1), (2), (3) RETURNING *) INSERT INTO b SELECT id, v * 2 FROM new;
        WITH k AS (SELECT 2 AS v), gone AS (DELETE FROM b WHERE v > (SELECT v FROM k) RETURNING v),
            kept AS (INSERT INTO c SELECT v FROM gone) SELECT sum(v) FROM gone; SELECT * FROM c ORDER BY 1;
        WITH child AS (INSERT INTO b VALUES (9, 9)) INSERT INTO a VALUES (9, 9);
        WITH x AS (INSERT INTO b VALUES (8)) SELECT;
        WITH next AS (SELECT id FROM a ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED)
            UPDATE a SET v = 0 FROM next WHERE a.id = next.id;
        DELETE FROM a WHERE id = (SELECT id FROM a WHERE v = 3 FOR UPDATE) RETURNING *; SELECT * FROM a ORDER BY id;
        WITH u AS (UPDATE a SET v = v + 1 RETURNING id) SELECT * FROM a ORDER BY id;
        WITH r AS (TABLE a), u AS (UPDATE a SET v = r.id FROM r WHERE a.id = r.id) SELECT * FROM r ORDER BY id;
        SELECT setval('a_id_seq', max(id)), sum(v) FROM a""",
    "changed serial columns": """
        CREATE TABLE a (id serial PRIMARY KEY, n serial); CREATE TABLE c (a int REFERENCES a);
        INSERT INTO a DEFAULT VALUES; ALTER SEQUENCE a_id_seq OWNED BY NONE; INSERT INTO a DEFAULT VALUES;
        ALTER SEQUENCE a_n_seq INCREMENT BY 10; INSERT INTO a DEFAULT VALUES; ALTER SEQUENCE a_n_seq OWNED BY NONE;
        ALTER SEQUENCE a_id_seq OWNED BY a.id; INSERT INTO a DEFAULT VALUES;
        CREATE TABLE b (id int PRIMARY KEY DEFAULT nextval('a_id_seq')); ALTER SEQUENCE a_id_seq OWNED BY b.id;
        INSERT INTO b DEFAULT VALUES RETURNING id; INSERT INTO a DEFAULT VALUES;
        CREATE SEQUENCE s OWNED BY c.a; DROP SEQUENCE s; TABLE c;
        CREATE TABLE d (id serial); INSERT INTO d DEFAULT VALUES; ALTER SEQUENCE d_id_seq MAXVALUE 99 RESTART 50;
        INSERT INTO d DEFAULT VALUES RETURNING id; ALTER SEQUENCE d_id_seq NO MAXVALUE;
        INSERT INTO d DEFAULT VALUES RETURNING id; SELECT * FROM a ORDER BY id""",
    "deferred keys": """
        CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (p int REFERENCES p DEFERRABLE INITIALLY DEFERRED);
        CREATE TABLE i (p int CONSTRAINT later REFERENCES p DEFERRABLE); CREATE TABLE n (p int REFERENCES p);
        BEGIN; INSERT INTO c VALUES (1); INSERT INTO p VALUES (1), (2); COMMIT;
        BEGIN; INSERT INTO c VALUES (3); COMMIT; INSERT INTO c VALUES (3); BEGIN; DELETE FROM p; COMMIT;
        BEGIN; DELETE FROM p WHERE id = 1; UPDATE c SET p = 2; COMMIT; BEGIN; INSERT INTO i VALUES (7); ROLLBACK;
        BEGIN; SET CONSTRAINTS later DEFERRED; INSERT INTO i VALUES (7); SET CONSTRAINTS ALL IMMEDIATE; ROLLBACK;
        BEGIN; SET CONSTRAINTS ALL DEFERRED; INSERT INTO i VALUES (7); SAVEPOINT s; INSERT INTO n VALUES (7);
            ROLLBACK TO s; SAVEPOINT s; DELETE FROM i; SET CONSTRAINTS ALL IMMEDIATE; ROLLBACK TO s; COMMIT;
        BEGIN; INSERT INTO c VALUES (8); ALTER TABLE c ADD x int; ROLLBACK;
        ALTER TABLE n ALTER CONSTRAINT n_p_fkey DEFERRABLE;
        CREATE TABLE x (id int PRIMARY KEY); CREATE TABLE y (id int PRIMARY KEY REFERENCES x ON DELETE CASCADE);
        CREATE TABLE z (x int REFERENCES x ON DELETE CASCADE, y int REFERENCES y);
        INSERT INTO x VALUES (1); INSERT INTO y VALUES (1); INSERT INTO z VALUES (1, 1); DELETE FROM x; TABLE z""",
}


#: The dumps of the other scripts are compared by default, but restored only with ``--exhaustive``.
RESTORED = ("sequences",)


def compare_script_and_dump(pg, oracle, name):
    """Run a script on both servers, and return the dump on which they agree."""
    assert_same_results(pg, oracle, SCRIPTS[name])
    dumped = dump(pg)
    assert sorted(dumped.splitlines()) == sorted(dump(oracle).splitlines())
    return dumped


@pytest.mark.parametrize("name", [name for name in SCRIPTS if name not in RESTORED])
def test_script_matches_postgresql(pg, oracle, name):
    compare_script_and_dump(pg, oracle, name)


@pytest.mark.parametrize("name", mark_variants(SCRIPTS, default=RESTORED))
def test_script_matches_postgresql_and_its_dump_restores(endpoint, pg, oracle, name):
    dumped = compare_script_and_dump(pg, oracle, name)
    with endpoint.use_new_database() as database, endpoint.connect(database) as restored:
        run_psql(restored, dumped)
        assert sorted(dump(restored).splitlines()) == sorted(dumped.splitlines())


def test_catalog_views_of_the_standard_can_be_read(pg):
    pg.execute("CREATE TABLE t (id int PRIMARY KEY, v varchar(3)); INSERT INTO t VALUES (1), (2); ANALYZE t")
    views = pg.execute("SELECT table_name FROM information_schema.views WHERE table_schema = 'information_schema'")
    for (view,) in views.fetchall():
        assert view.startswith("_") or pg.execute(f"SELECT * FROM information_schema.{view}").description
    assert pg.execute(
        f"SELECT reltuples FROM pg_class WHERE oid = '{pg.info.dbname}.public.t'::regclass"
    ).fetchone() == (2,)


def test_types_keep_their_ids_in_every_mirror_database(pg):
    ids = "SELECT 'e'::regtype::oid, 'e[]'::regtype::oid"
    with pg.transaction():
        pg.execute("CREATE TYPE e AS ENUM ('a')")
        first = pg.execute(ids).fetchone()
    pg.execute("ALTER TYPE e ADD VALUE 'b'")
    assert pg.execute(ids).fetchone() == first


@pytest.mark.parametrize(
    "change",
    [
        "TABLE s.c RENAME TO d",
        pytest.param("TABLE s.c SET SCHEMA public", marks=pytest.mark.exhaustive),
        "SCHEMA s RENAME TO u",
    ],
)
def test_a_new_name_does_not_skip_a_deferred_check(pg, change):
    pg.execute("CREATE SCHEMA s; CREATE TABLE p (id int PRIMARY KEY)")
    pg.execute("CREATE TABLE s.c (p int REFERENCES p DEFERRABLE INITIALLY DEFERRED)")
    pg.execute("INSERT INTO p VALUES (1); INSERT INTO s.c VALUES (1)")
    assert run_statement(pg, f"DELETE FROM p; ALTER {change}") == "55006"
    assert pg.execute("TABLE p").fetchall() == [(1,)]


def test_a_primary_key_limits_each_value(pg):
    pg.execute("CREATE TABLE t (k text PRIMARY KEY, v text)")
    pg.execute("INSERT INTO t VALUES (repeat('é', 768), repeat('v', 769))")
    assert run_statement(pg, "INSERT INTO t VALUES (repeat('a', 768) || ' ')") == "54000"
    assert run_statement(pg, "ALTER TABLE t DROP k, ADD PRIMARY KEY (v)") == "54000"


def test_mysql_reads_all_types_and_writes_only_valid_values(pg, mysql):
    pg.execute("CREATE SCHEMA s; CREATE TYPE e AS ENUM ('a'); CREATE DOMAIN d AS int CHECK (coalesce(VALUE, 0) > 0)")
    pg.execute("CREATE TABLE s.t (n int, u uuid DEFAULT gen_random_uuid(), e e, j json, a int[], z timestamptz)")
    cursor = mysql.cursor()
    cursor.execute("INSERT INTO `s.t` (n, e, j, z) VALUES (1, 'a', '[ 1]', '2100-01-01')")
    for column, value, errno in [
        ("u", "'x'", 3819),
        ("e", "'b'", 3819),
        ("j", "'{'", 3819),
        ("a", "1", 1235),
    ]:
        for sql in (f"INSERT INTO `s.t` ({column}) VALUES ({value})", f"UPDATE `s.t` SET {column} = {value}"):
            with pytest.raises(pymysql.Error) as raised:
                cursor.execute(sql)
            assert raised.value.args[0] == errno
    pg.execute("CREATE TABLE w (n int, d d); INSERT INTO w VALUES (1, 1)")
    for sql in ("INSERT INTO w (n) VALUES (2)", "INSERT INTO w () VALUES ()", "UPDATE w SET d = 0"):
        with pytest.raises(pymysql.Error, match="1235"):
            cursor.execute(sql)
    assert cursor.execute("UPDATE w SET n = 2") == 1
    pg.execute("ALTER TABLE w ADD empty int")
    assert run_statement(pg, "ALTER TABLE w ALTER empty TYPE d") == "23514"
    row = pg.execute("UPDATE s.t SET a = '{1}' RETURNING u, e::text, j::text, z::text").fetchone()
    assert (row[0].version, *row[1:]) == (4, "a", "[ 1]", "2100-01-01 00:00:00+00")
    cursor.execute("ALTER TABLE `s.t` RENAME COLUMN a TO b, MODIFY e varchar(9)")
    cursor.execute("SELECT b FROM `s.t`")
    assert cursor.fetchall() == (("{1}",),)
    assert pg.execute("SELECT b, e FROM s.t").fetchall() == [([1], "a")]


def test_objects_follow_the_accounts_privileges(endpoint, database, pg, mysql):
    pg.execute("""
        CREATE TABLE secret (a int); CREATE TABLE open (id serial, a int); INSERT INTO secret VALUES (1);
        CREATE VIEW peek AS TABLE secret; CREATE VIEW mine AS SELECT id FROM open; CREATE SEQUENCE s;
        CREATE TYPE e AS ENUM (); CREATE SCHEMA x; CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN END';
        CREATE FUNCTION who() RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
            IF current_user = 'rdsadmin' THEN RAISE insufficient_resources; END IF; RETURN ''; END $$;
        CREATE INDEX ON open (id) WHERE who() = ''""")
    user, cursor = f"user_{database}", mysql.cursor()
    cursor.execute(f"CREATE USER {user} IDENTIFIED BY 'password'")
    cursor.execute(f"GRANT SELECT (id), INDEX ON open TO {user}")
    with psycopg.connect(endpoint.dsn(database, user, "password"), autocommit=True) as limited:
        assert limited.execute("TABLE mine").fetchall() == []
        assert run_statement(limited, "TABLE peek") == "42P01"
        for sql in [
            "SELECT nextval('s')", "SELECT setval('open_id_seq', 5)", "DROP SEQUENCE s", "DROP VIEW mine",
            "DROP TYPE e",
            "DROP SCHEMA x", "CREATE SCHEMA y", "CREATE VIEW v AS SELECT", "ALTER TYPE e ADD VALUE 'a'",
            "DROP FUNCTION f",
            "CREATE TRIGGER t BEFORE INSERT ON open FOR EACH ROW EXECUTE FUNCTION f()",
            "SELECT to_json(open) FROM open",
            "DO $$ BEGIN CREATE TABLE made (a int); END $$", "SELECT id FROM open FOR UPDATE", "COPY open TO STDOUT",
        ]:  # fmt: skip
            assert run_statement(limited, sql) == "42501", sql
