"""A statement is refused if its functions have had effects earlier than in PostgreSQL, and only then."""

from aurora_mysql.postgresql.session.mirrors import MAX_PAUSED_QUERIES
from tests.support.postgresql_scripts import run_statement

SCHEMA = """CREATE TABLE job (id int PRIMARY KEY); INSERT INTO job SELECT generate_series(1, 4);
    CREATE TABLE log (n int); CREATE TABLE done (n int);
    CREATE FUNCTION note(int) RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES ($1) RETURNING n';
    CREATE FUNCTION count_done() RETURNS int LANGUAGE sql AS 'SELECT count(*)::int FROM done'"""


def test_function_that_reads_tables_takes_no_lock_for_an_unread_row(pg):
    pg.execute(SCHEMA)
    pg.execute("""CREATE FUNCTION claim(int) RETURNS bool LANGUAGE sql
        AS 'SELECT pg_try_advisory_xact_lock(id) FROM job WHERE id = $1'""")
    for query in (
        "SELECT claim(id) FROM job UNION ALL SELECT claim(-id) FROM job",
        "SELECT * FROM (SELECT claim(id) AS is_mine FROM job) q WHERE is_mine",
    ):
        assert run_statement(pg, f"{query} LIMIT 2") == "0A000"
        assert len(pg.execute(f"{query} LIMIT 4").fetchall()) == 4
    pg.execute("""CREATE FUNCTION take(int) RETURNS bool LANGUAGE sql
        AS 'SELECT true FROM (SELECT FROM job WHERE id = $1 FOR UPDATE) q';
        CREATE FUNCTION estimate(int) RETURNS bool LANGUAGE plpgsql
        AS 'DECLARE line text; BEGIN EXPLAIN TABLE job INTO line; RETURN true; END'""")
    cursor = "DECLARE c CURSOR FOR WITH w AS (SELECT {}(id) FROM job) SELECT * FROM w LIMIT 3".format
    for function, expected in (("take", "0A000"), ("estimate", ("FETCH 1", [[b"t"]]))):
        pg.execute(f"BEGIN; {cursor(function)}")
        assert run_statement(pg, "FETCH c") == expected
        pg.execute("ROLLBACK")


def test_cursor_does_not_pause_after_the_effects_of_later_rows(pg):
    pg.execute(SCHEMA)
    for function, rest, count, is_refused in (
        ("note(id)", "LIMIT 3", "2", True),
        ("note(id)", "JOIN job ON id = n", "2", True),
        ("note(id)", "JOIN job ON id = n", "ALL", False),
        ("note(id)", "JOIN job ON id = n", "5", False),
        ("note(id)", "ORDER BY n", "2", False),
        ("count_done() + id", "JOIN job ON id = n", "2", False),
    ):
        pg.execute(f"BEGIN; DECLARE c CURSOR FOR WITH w AS (SELECT {function} n FROM job) SELECT n FROM w {rest}")
        result = run_statement(pg, f"FETCH {count} c")
        assert result == "0A000" if is_refused else not isinstance(result, str), (function, rest, count)
        pg.execute("ROLLBACK")


def test_with_query_shares_no_table_with_the_rows_of_insert(pg):
    pg.execute(SCHEMA)
    insert = "WITH w AS (SELECT {} n FROM job) INSERT INTO done SELECT n FROM w {}".format
    assert run_statement(pg, insert("count_done()", "")) == "0A000"
    assert pg.execute(insert("count_done()", "ORDER BY n RETURNING n")).fetchall() == [(0,)] * 4
    assert pg.execute(insert("note(id)", "")).rowcount == 4
    pg.execute("""CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN NEW.n := (SELECT count(*) FROM log); RETURN NEW; END';
        CREATE TRIGGER fill AFTER INSERT ON done FOR EACH ROW EXECUTE FUNCTION fill()""")
    assert pg.execute(insert("note(id)", "")).rowcount == 4
    pg.execute("CREATE TRIGGER early BEFORE INSERT ON done FOR EACH ROW EXECUTE FUNCTION fill()")
    assert run_statement(pg, insert("note(id)", "")) == "0A000"


def test_code_does_not_return_the_result_of_an_old_body(pg):
    pg.execute("""CREATE TABLE log (n int);
        CREATE FUNCTION inlined() RETURNS int LANGUAGE sql AS 'SELECT 1';
        CREATE FUNCTION called() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';
        CREATE FUNCTION upgrade(name text) RETURNS void LANGUAGE plpgsql
            AS $$ BEGIN EXECUTE replace(pg_get_functiondef(name::regproc), ' 1', ' 2'); END $$""")
    for name in ("inlined", "called"):
        loop = f"FOR i IN 1..2 LOOP n := {name}(); PERFORM upgrade('{name}'); END LOOP"
        assert run_statement(pg, f"DO $$ DECLARE n int; BEGIN {loop}; END $$") == "0A000"
        pg.execute(f"DO $$ DECLARE n int; BEGIN n := {name}();\nPERFORM upgrade('{name}'); END $$")
        assert pg.execute(f"SELECT {name}()").fetchall() == [(2,)]


def test_set_seed_makes_the_statements_of_functions_repeatable(pg):
    pg.execute(SCHEMA)
    pg.execute(
        "CREATE FUNCTION draw() RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES (random() * 1e9) RETURNING n'"
    )

    def draw():
        pg.execute("SET seed = 0.5")
        return pg.execute("SELECT draw()").fetchall()

    assert draw() == draw()


def test_later_statement_calls_the_body_that_another_session_has_stored(endpoint, pg):
    replace = "CREATE OR REPLACE FUNCTION inner_value() RETURNS int LANGUAGE sql AS 'SELECT {}'".format
    pg.execute(replace(1))
    pg.execute("CREATE FUNCTION outer_value() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN inner_value(); END'")
    with endpoint.connect(pg.info.dbname) as other:
        for value in (2, 3):
            assert pg.execute("SELECT outer_value()", prepare=True).fetchall() == [(value - 1,)]
            other.execute(replace(value))
        assert pg.execute("SELECT outer_value()", prepare=True).fetchall() == [(3,)]


def test_cursor_may_pause_after_a_function_in_from(pg):
    pg.execute(SCHEMA)
    pg.execute("""CREATE FUNCTION claim() RETURNS SETOF int LANGUAGE sql
        AS 'INSERT INTO log VALUES (0); INSERT INTO done SELECT id FROM job RETURNING n'""")
    for query in (
        "SELECT n FROM claim() n JOIN job ON id = n",
        "SELECT n FROM (SELECT n FROM claim() n) q JOIN job ON id = n",
        "WITH w AS (SELECT n FROM claim() n) SELECT n FROM w JOIN job ON id = n",
    ):
        pg.execute(f"DO $$ DECLARE r record; BEGIN FOR r IN {query} LOOP EXIT; END LOOP; END $$")
    assert pg.execute("SELECT count(*) FROM done").fetchall() == [(12,)]


def test_loop_over_catalogs_has_no_effects_ahead_of_a_schema_change(pg):
    pg.execute(f"""{SCHEMA}; CREATE INDEX i1 ON done (n); CREATE INDEX i2 ON done (n); CREATE TEMP TABLE seen (t text);
        CREATE FUNCTION run(sql text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE sql; END'""")
    block = """DO $$ DECLARE r record; BEGIN
        FOR r IN SELECT oid::regclass::text AS name, {} FROM pg_class WHERE relname IN ('i1', 'i2') ORDER BY relname
        LOOP INSERT INTO seen VALUES (r.name); {}; END LOOP; ALTER TABLE done ALTER n TYPE numeric; END $$""".format
    change = "PERFORM run('DROP INDEX ' || r.name); ALTER TABLE done ALTER n TYPE int8"
    assert run_statement(pg, block("note(1)", change)) == "0A000"
    pg.execute(block("note(2)", "EXIT"))
    pg.execute(block("count_done()", change))
    assert pg.execute("TABLE log").fetchall() == [(2,)]
    assert pg.execute("SELECT t FROM seen ORDER BY t").fetchall() == [("i1",), ("i1",), ("i2",)]
    pg.execute("""DO $$ DECLARE r record; BEGIN CREATE VIEW jobs AS TABLE job;
        FOR r IN SELECT definition, pg_sleep(0) FROM pg_views WHERE viewname = 'jobs'
        LOOP COMMENT ON VIEW jobs IS 'all'; END LOOP; END $$""")


def test_code_pauses_a_limited_number_of_queries(pg):
    block = """DO $$ DECLARE c refcursor; BEGIN FOR i IN 0..{} LOOP
        c := NULL; OPEN c FOR SELECT pg_sleep(0) FROM pg_am; {} END LOOP; END $$""".format
    assert run_statement(pg, block(MAX_PAUSED_QUERIES, "")) == "54000"
    pg.execute(block(MAX_PAUSED_QUERIES, "CLOSE c;"))
    pg.execute("CREATE FUNCTION twice(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 2 * $1; END'")
    pg.execute(block(MAX_PAUSED_QUERIES, "").replace("pg_sleep", "twice"))


def test_query_with_one_group_and_no_aggregate_has_no_effects(pg):
    pg.execute(f"{SCHEMA}; CREATE SEQUENCE s")
    for sql in (
        "WITH w AS (SELECT note(id) FROM job) SELECT 1 FROM w HAVING true",
        "WITH w AS (SELECT note(id) FROM job), v AS (TABLE w) SELECT (SELECT 1 FROM v GROUP BY ())",
        "SELECT 1 FROM job, note(1) GROUP BY ()",
        "SELECT 1 FROM job WHERE nextval('s') > 0 HAVING true",
    ):
        assert run_statement(pg, sql) == "0A000", sql
    for sql in (
        "WITH w AS (SELECT note(id) FROM job) SELECT 1 FROM w HAVING count(*) = 4",
        "WITH w AS (SELECT count_done() FROM job) SELECT 1 FROM w HAVING true",
        "WITH w AS (INSERT INTO done VALUES (note(1)) RETURNING n) SELECT 1 FROM w HAVING true",
    ):
        assert pg.execute(sql).fetchall() == [(1,)]
    assert pg.execute("SELECT count(*) FROM log").fetchall() == [(5,)]


def test_failed_block_closes_its_paused_queries(pg):
    pg.execute(SCHEMA)
    pg.execute("""DO $$ DECLARE r record; c refcursor; BEGIN
        OPEN c FOR SELECT count_done() FROM pg_am;
        BEGIN
            CREATE VIEW methods AS SELECT amname::text FROM pg_am;
            FOR r IN SELECT pg_sleep(0) FROM methods LOOP RAISE 'stop'; END LOOP;
        EXCEPTION WHEN raise_exception THEN INSERT INTO done VALUES (1); END;
        FETCH c INTO r; INSERT INTO log VALUES (FOUND::int); END $$""")
    assert pg.execute("SELECT * FROM done, log").fetchall() == [(1, 1)]


def test_write_of_a_cursor_keeps_the_meaning_that_it_had_at_open(pg):
    pg.execute("CREATE SCHEMA other; CREATE TABLE t (at timestamptz); CREATE TABLE other.t (at timestamptz)")
    block = """DO $$ DECLARE c refcursor; BEGIN
        OPEN c FOR INSERT INTO t VALUES ('2020-01-01') RETURNING 1; {}; MOVE c; END $$""".format
    for change in (
        "SET LOCAL search_path = other",
        "SET LOCAL timezone = 'Asia/Tokyo'",
        "ALTER TABLE t RENAME TO old; CREATE TABLE t (at timestamptz)",
    ):
        assert run_statement(pg, block(change)) == "0A000", change
    for change in ("SET LOCAL search_path = public, other", "CREATE TABLE unrelated (n int)"):
        pg.execute(block(change))
    assert pg.execute("SELECT count(*) FROM t").fetchall() == [(2,)]
