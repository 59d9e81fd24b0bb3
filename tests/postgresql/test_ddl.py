"""Schema statements have the results, errors and notices that they have in PostgreSQL, or are refused."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from tests.support.postgresql_tools import dump, run_psql

SCRIPTS = {
    "create": r"""
        CREATE TABLE a (id serial PRIMARY KEY, b boolean DEFAULT true, s smallint DEFAULT -1, r real DEFAULT 0.1,
            d float8 DEFAULT 0, n numeric(10,2) NOT NULL DEFAULT 0, c char(3) DEFAULT 'x', v varchar(20) UNIQUE,
            u varchar DEFAULT '', t text DEFAULT 'it''s \ é`', y bytea DEFAULT '\x00ff', j jsonb DEFAULT '{"a": 1}',
            day date DEFAULT '2020-01-02', z timestamptz DEFAULT '2020-01-02 03:04:05+02', p timestamp(6));
        INSERT INTO a DEFAULT VALUES;
        CREATE TABLE "B `b" (id bigint GENERATED ALWAYS AS IDENTITY, a int REFERENCES a ON DELETE CASCADE, "q ""q" int,
            g int GENERATED ALWAYS AS ("q ""q" * 2) STORED, at timestamptz DEFAULT now(), day date DEFAULT CURRENT_DATE,
            m timestamp(3) DEFAULT CURRENT_TIMESTAMP, u timestamp DEFAULT timezone('utc', now()),
            CONSTRAINT named PRIMARY KEY (a, id));
        CREATE TABLE a (x int); CREATE TABLE IF NOT EXISTS a (x int); CREATE TABLE e (x int, x int);
        CREATE TABLE e (x nothing); DROP TABLE e; DROP TABLE IF EXISTS e; DROP TABLE a;
        CREATE INDEX ON a (t, s DESC); CREATE UNIQUE INDEX CONCURRENTLY one ON a (s); CREATE INDEX one ON a (s);
        CREATE INDEX pattern ON a (v varchar_pattern_ops); ALTER INDEX one RENAME TO two;
        COMMENT ON TABLE a IS 'it''s \'; COMMENT ON COLUMN a.t IS 'text'; COMMENT ON COLUMN a.r IS 'real';
        COMMENT ON INDEX two IS 'index'; INSERT INTO a (s) VALUES (2)""",
    "alter": """
        CREATE TABLE p (id serial PRIMARY KEY, v varchar(5), n int, z timestamptz);
        INSERT INTO p (v, n) VALUES ('12', 70000), ('345', NULL);
        ALTER TABLE p ADD x int NOT NULL; ALTER TABLE p ALTER z SET NOT NULL; ALTER TABLE p ALTER n TYPE smallint;
        ALTER TABLE p ADD x int NOT NULL DEFAULT 5, ADD t text DEFAULT 'a', ADD e bytea DEFAULT '',
            ADD j jsonb NOT NULL DEFAULT '[1]'; ALTER TABLE p ALTER x DROP DEFAULT;
        ALTER TABLE p ADD UNIQUE (x); ALTER TABLE p ADD CHECK (x > 5); ALTER TABLE p ALTER v TYPE varchar(2);
        ALTER TABLE p ADD UNIQUE (v, n); ALTER TABLE p ALTER v TYPE varchar(9), ALTER id TYPE bigint;
        ALTER SEQUENCE p_id_seq AS bigint;
        ALTER TABLE p ALTER v TYPE int USING v::int; ALTER TABLE p DROP n; ALTER TABLE p ALTER t DROP DEFAULT;
        CREATE TABLE c (p bigint, k int CONSTRAINT positive CHECK (k > 0)); INSERT INTO c VALUES (9, 1);
        ALTER TABLE p ADD CONSTRAINT positive CHECK (x > 0); ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p;
        UPDATE c SET p = 1; ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p; CREATE INDEX i ON c (p); DROP INDEX i;
        ALTER TABLE c RENAME p TO parent; ALTER TABLE p RENAME id TO key; ALTER TABLE p RENAME x TO y;
        ALTER TABLE p RENAME TO q; ALTER TABLE c RENAME CONSTRAINT c_p_fkey TO link; ALTER TABLE c ADD n serial;
        ALTER TABLE c ADD PRIMARY KEY (k); ALTER TABLE c DROP CONSTRAINT c_pkey, DROP CONSTRAINT positive;
        ALTER SEQUENCE p_id_seq RESTART WITH 50; INSERT INTO q (y) VALUES (1); ALTER TABLE q DROP IF EXISTS nothing;
        CREATE TABLE gone (k int PRIMARY KEY, up int REFERENCES gone); ALTER TABLE c ADD g int REFERENCES gone;
        ALTER TABLE gone DROP up; DROP TABLE gone CASCADE""",
    "types": """
        CREATE TABLE t (n numeric(5,2), r real, c char(4), v varchar(9), i int, d date, b boolean, m numeric(5,2));
        INSERT INTO t VALUES (2.5, 0.1, 'a', 'b   ', 1, '2020-01-02', true, 1.5); CREATE INDEX ON t (c);
        ALTER TABLE t ALTER n TYPE int, ALTER r TYPE float8, ALTER c TYPE text, ALTER i TYPE boolean USING i::boolean,
            ALTER d TYPE timestamptz, ALTER b TYPE int USING b::int, ALTER m TYPE text;
        ALTER TABLE t ALTER v TYPE char(6); ALTER TABLE t ALTER v TYPE text""",
    "checks": r"""
        CREATE TABLE t (a int CHECK (a % 2 <> 1 AND a BETWEEN -5 AND 5), n numeric(5,2) CHECK (n * 2 >= a + 0.5),
            v varchar(9) CHECK (v IN ('a', 'b\')), w text CHECK (length(trim(w)) = 1 OR w LIKE 'x\_%'),
            c char(2) CHECK (c NOT IN ('n', 'm')), d date CHECK (d > '2000-01-01'), f float8 CHECK (f > 0),
            b boolean, z timestamp CHECK (z < '2030-01-01'), CHECK (NOT b OR a IS NOT NULL),
            CHECK ((d IS NULL) = (z IS NULL)), g text GENERATED ALWAYS AS (v || '-' || coalesce(w, '')) STORED);
        INSERT INTO t (a) VALUES (3); INSERT INTO t (a, n) VALUES (2, 1.24); INSERT INTO t (a, n) VALUES (-3, 1.25);
        INSERT INTO t (v) VALUES ('A'); INSERT INTO t (v) VALUES ('a '); INSERT INTO t (v, w) VALUES ('b\', ' é');
        INSERT INTO t (w) VALUES ('X_'); INSERT INTO t (w) VALUES ('xy'); INSERT INTO t (w) VALUES ('x_');
        INSERT INTO t (c) VALUES ('n '); INSERT INTO t (c) VALUES ('N'); INSERT INTO t (f) VALUES (0);
        INSERT INTO t (b) VALUES (true); INSERT INTO t (d) VALUES ('2001-01-01');
        INSERT INTO t (d, z) VALUES ('2001-01-01', '2029-12-31 23:59:59.9')""",
}

REFUSED = """
    CREATE TABLE x (a money); CREATE TABLE x (a t); CREATE TABLE x (a numrange UNIQUE); CREATE TYPE x;
    CREATE TABLE x (a int, "A" int); CREATE TABLE x (); CREATE TEMP TABLE x (a int) ON COMMIT DELETE ROWS;
    CREATE TABLE x () INHERITS (t); CREATE POLICY x ON t USING (true); ALTER TABLE t FORCE ROW LEVEL SECURITY;
    CREATE TABLE x (a float8 DEFAULT 'NaN'); CREATE TABLE x (a jsonb DEFAULT '2.50'); CREATE EXTENSION tablefunc;
    CREATE TABLE x (a int UNIQUE DEFERRABLE); CREATE SCHEMA x CREATE TABLE y (a int); DROP SCHEMA public CASCADE;
    CREATE DATABASE x ENCODING 'LATIN1'"""


def run_script(connection, script):
    results = []
    connection.add_notice_handler(lambda notice: results.append(notice.message_primary))
    for sql in map(str.strip, script.split(";")):
        try:
            results.append((sql, connection.execute(sql).statusmessage))
        except psycopg.Error as error:
            results.append((sql, error.sqlstate))
    return results


@pytest.mark.parametrize("name", SCRIPTS)
def test_script_matches_postgresql(pg, oracle, name):
    assert run_script(pg, SCRIPTS[name]) == run_script(oracle, SCRIPTS[name])
    assert dump(pg).splitlines() == dump(oracle).splitlines()
    commands = r"\d \dt \di \ds \dv \dn \df \dp \d+ public.?"
    assert run_psql(pg, commands) == run_psql(oracle, commands)


def test_refused_statements_change_nothing(pg):
    run_script(pg, "CREATE TABLE t (id int PRIMARY KEY, v varchar(9)); INSERT INTO t VALUES (1, '1.5')")
    before = dump(pg)
    assert [result for result in run_script(pg, REFUSED) if result[1] != "0A000"] == []
    assert dump(pg) == before


def test_databases(pg, database):
    script = f"""CREATE DATABASE made ENCODING = 'UTF8'; CREATE DATABASE made; DROP DATABASE made; DROP DATABASE made;
        DROP DATABASE {database}"""
    assert [tag for _, tag in run_script(pg, script)] == ["CREATE DATABASE", "42P04", "DROP DATABASE", "3D000", "55006"]


def test_alter_keeps_what_only_mysql_shows(pg, mysql):
    cursor = mysql.cursor()
    cursor.execute("CREATE TABLE t (e enum('a'), u int unsigned, v varchar(9), FULLTEXT (v), CHECK (u DIV 2 < 9))")
    cursor.execute("ALTER TABLE t ADD r double DEFAULT (rand())")
    pg.execute("ALTER TABLE t ALTER r DROP DEFAULT")
    pg.execute("ALTER TABLE t ALTER e SET NOT NULL, ALTER u SET DEFAULT 1, ADD CHECK (v <> 'a')")
    cursor.execute("INSERT INTO t (e, v) VALUES ('a', 'A')")
    cursor.execute("SHOW CREATE TABLE t")
    text = cursor.fetchone()[1]
    assert all(part in text for part in ("enum('a') NOT NULL", "int unsigned DEFAULT '1'", "FULLTEXT", "t_chk_1"))
    assert "rand" not in text and "t_v_check" in run_psql(pg, r"\d t")


def test_concurrent_changes_of_one_column_all_apply(endpoint, database, pg):
    def alter(action):
        with endpoint.connect(database) as connection:
            connection.execute(f"ALTER TABLE t ALTER a {action}")

    pg.execute("CREATE TABLE t (a int)")
    with ThreadPoolExecutor() as pool:
        list(pool.map(alter, ["SET NOT NULL", "SET DEFAULT 1", "TYPE bigint"]))
    assert "a|bigint||not null|1" in run_psql(pg, r"\d t")


def test_partial_unique_index_with_the_longest_name(pg):
    name = "i" * 63
    pg.execute(f"CREATE TABLE t (a int, b int); CREATE UNIQUE INDEX {name} ON t (a) WHERE b IS NULL")
    pg.execute("INSERT INTO t VALUES (1, 1), (1, 1), (1, NULL)")
    with pytest.raises(psycopg.errors.UniqueViolation, match=name):
        pg.execute("INSERT INTO t VALUES (1, NULL)")
