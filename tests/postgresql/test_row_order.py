"""Writes whose rows go one by one. `scripts/row_order.sql` has the cases of a single session."""

from tests.support.postgresql_scenarios import run_scenario
from tests.support.postgresql_scripts import assert_same_results, run_statement

SETUP = """
    CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0);
    CREATE SEQUENCE s;
    CREATE FUNCTION following() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN nextval('s'); END $$;
    CREATE FUNCTION counted() RETURNS int LANGUAGE sql AS 'SELECT count(*) FROM t';
    CREATE FUNCTION is_odd(int) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN RETURN $1 % 2 = 1 AND counted() > 0; END $$"""
WAITS = """
    A BEGIN; UPDATE t SET v = 10 WHERE id = 2
    B BEGIN; UPDATE t SET v = following() WHERE is_odd(id)
    B ROLLBACK
    B UPDATE t SET v = v + following() RETURNING *...
    A SELECT nextval('s')
    A DELETE FROM t WHERE id = 3
    A COMMIT
    B
    A SELECT nextval('s')
    A BEGIN; UPDATE t SET v = v + 1 WHERE id = 2
    B DELETE FROM t WHERE NOT is_odd(v) RETURNING *...
    A COMMIT
    B
    A BEGIN; UPDATE t SET v = 0 WHERE id = 2
    B UPDATE t SET v = nextval('s') WHERE id > 0 RETURNING *...
    A COMMIT
    B
    A INSERT INTO t VALUES (3, 0), (4, 0)
    A BEGIN; UPDATE t SET v = 5 WHERE id = 3
    B UPDATE t SET v = CASE WHEN id > 1 THEN nextval('s') END WHERE id > 0 RETURNING *...
    A SELECT nextval('s') FROM t WHERE id = 4 FOR UPDATE NOWAIT
    A COMMIT
    B
"""


def test_a_row_is_locked_after_its_calls_and_evaluated_again(endpoint, reference):
    assert run_scenario(endpoint, SETUP, WAITS) == run_scenario(reference, SETUP, WAITS)


def test_a_plain_nextval_has_the_values_and_errors_of_postgresql(pg, oracle):
    script = """
        CREATE TABLE t (id serial PRIMARY KEY, a smallint, b int, c bigint, d text); CREATE SEQUENCE s;
        CREATE SEQUENCE down INCREMENT -1 START -32767 MINVALUE -32770; INSERT INTO t (a) VALUES (0), (0), (0);
        UPDATE t SET c = nextval('s'), a = nextval('s'), b = nextval('t_id_seq') WHERE id > 1 RETURNING *, lastval();
        UPDATE t SET d = nextval('s') WHERE id > 1 RETURNING *; UPDATE t SET c = nextval(NULL) WHERE id = 1;
        UPDATE t SET c = nextval('t') WHERE id = 1; UPDATE t SET c = nextval('s') WHERE id = 9;
        UPDATE t SET a = nextval('down') WHERE id > 0; SELECT currval('down');
        UPDATE t SET c = nextval('down') WHERE id > 0; SELECT currval('down'), setval('s', 2147483646);
        UPDATE t SET b = nextval('s') WHERE id > 0; SELECT currval('s');
        UPDATE t SET b = nextval('t_id_seq'), c = nextval('missing') WHERE id > 0; SELECT currval('t_id_seq');
        UPDATE t SET c = id + nextval('s') * 2, d = 'n' || lpad(nextval('s')::text, 12, '0') WHERE id > 0 RETURNING *;
        UPDATE t SET c = nextval('s') + 1, b = nextval('s') / (id - 2) / 2 WHERE id > 0; SELECT currval('s');
        UPDATE t SET c = nextval('s') + NULL::bigint WHERE id > 1; UPDATE t SET c = nextval('s') + 1 / 0 WHERE id > 0;
        UPDATE t SET c = coalesce(c, nextval('s')) WHERE id > 0 RETURNING *; SELECT currval('s');
        DO $$ DECLARE name regclass := 's'; BEGIN UPDATE t SET c = nextval(name) WHERE id > 0; END $$;
        BEGIN READ ONLY; UPDATE t SET c = nextval('s') WHERE id > 0; END;
        INSERT INTO t (id) VALUES (1), (2) ON CONFLICT (id) DO UPDATE SET c = nextval('s') RETURNING *, currval('s');
        INSERT INTO t (c) VALUES (nextval('s')) RETURNING *, lastval(); TABLE t ORDER BY id"""
    assert_same_results(pg, oracle, script)
    sql = "UPDATE t SET c = nextval(%s::regclass) WHERE id > 0 RETURNING c"
    for name in ("s", "t_id_seq", None):
        assert pg.execute(sql, [name]).fetchall() == oracle.execute(sql, [name]).fetchall()
    sql = "UPDATE t SET c = nextval('s') %% 7 + %s::int WHERE id > 0 RETURNING c"
    for step in (1, None, 2):
        assert pg.execute(sql, [step]).fetchall() == oracle.execute(sql, [step]).fetchall()


def test_a_trigger_of_copy_sees_the_id_of_its_row(pg):
    pg.execute("""CREATE TABLE t (id serial, seen int);
        CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.seen := lastval(); RETURN NEW; END $$;
        CREATE TRIGGER see BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION see()""")
    with pg.cursor().copy("COPY t (seen) FROM STDIN") as copy:
        copy.write("0\n0\n")
    assert pg.execute("SELECT * FROM t ORDER BY id").fetchall() == [(1, 1), (2, 2)]


def test_what_would_give_other_values_is_refused(pg):
    pg.execute(SETUP)
    pg.execute("""CREATE FUNCTION place() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE '%', OLD.ctid; END $$;
        CREATE TRIGGER place AFTER DELETE ON t FOR EACH ROW EXECUTE FUNCTION place()""")
    for sql in ("INSERT INTO t SELECT id + 4, counted() FROM t OFFSET 1", "DELETE FROM t"):
        assert run_statement(pg, sql) == "0A000", sql
    assert pg.execute("SELECT count(*) FROM t").fetchall() == [(3,)]


def test_xmax_of_an_upsert_identifies_the_transaction(pg):
    pg.execute("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)")
    sql = "INSERT INTO t VALUES (1), (2) ON CONFLICT (id) DO UPDATE SET id = t.id RETURNING xmax"
    first, second = ({xmax for (xmax,) in pg.execute(sql)} for _ in range(2))
    assert len(first) == len(second) == 1
    assert first != second


def test_subqueries_of_a_mysql_view_see_no_row_of_their_write(pg, mysql):
    pg.execute("CREATE TABLE t (id int PRIMARY KEY, v bigint); INSERT INTO t VALUES (1, 0)")
    mysql.cursor().execute("CREATE VIEW counted AS SELECT count(*) n FROM t")
    sql = """INSERT INTO t VALUES (2, 0), (1, 0) ON CONFLICT (id) DO UPDATE SET v = (SELECT n FROM counted)
        RETURNING v, (SELECT n FROM counted), (SELECT sum(v) FROM t)"""
    assert pg.execute(sql).fetchall() == [(0, 1, 0), (1, 1, 0)]


def test_batch_is_refused_if_its_functions_could_see_its_triggers(pg):
    pg.execute("""CREATE TABLE few (id int); INSERT INTO few VALUES (1), (2);
        CREATE TABLE t (id int, v bigint); CREATE TABLE log (id int);
        CREATE FUNCTION logged() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM log';
        CREATE FUNCTION unrelated() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM few';
        CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO log VALUES (1); RETURN NEW; END $$;
        CREATE TRIGGER keep BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION keep()""")
    assert run_statement(pg, "INSERT INTO t SELECT * FROM (SELECT id, logged() FROM few) q") == "0A000"
    pg.execute("INSERT INTO t SELECT id, logged() FROM few ORDER BY 2")
    pg.execute("INSERT INTO t SELECT * FROM (SELECT id, unrelated() FROM few) q")
    assert pg.execute("SELECT v FROM t ORDER BY v").fetchall() == [(0,), (0,), (2,), (2,)]
