"""Test that stored programs run in the core, and that undoing, waiting and invalidation leave no trace."""

import logging
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from itertools import count

import pytest
from pymysql.constants.SERVER_STATUS import SERVER_STATUS_IN_TRANS

from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.planning import statement_plans as planning
from tests.support.cluster import wait_for
from tests.support.local_server import query, run_local_server
from tests.support.native_server import Client, count_native, list_waiters, use_core_at_once

AUDIT = "CREATE TRIGGER audit AFTER UPDATE ON items FOR EACH ROW INSERT INTO log (n) VALUES (NEW.n)"
NOTE = "CREATE FUNCTION note(a INT) RETURNS INT BEGIN INSERT INTO log (n) VALUES (a); RETURN a + 1; END"
TOUCH = "UPDATE items SET n = n + 1 WHERE id = 1"
_databases = count()


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("programs")) as running:
        yield running


@pytest.fixture
def run(server, monkeypatch, caplog):
    use_core_at_once(monkeypatch, "worker")
    with server.connect() as admin:
        query(admin, f"CREATE DATABASE {(database := f'p{next(_databases)}')}")
    client = Client(server, database)
    client("CREATE TABLE items (id INT PRIMARY KEY, n INT)", "INSERT INTO items VALUES (1, 10), (2, 20), (3, 30)")
    client("CREATE TABLE log (id INT AUTO_INCREMENT PRIMARY KEY, n TINYINT)")
    with client.connection:
        yield client
    assert not [record for record in caplog.get_records("call") if record.levelno >= logging.ERROR]


@pytest.fixture
def other(run):
    client = Client(run.server, run.database)
    with client.connection:
        yield client


@pytest.fixture
def plain_statements(monkeypatch):
    """The texts of the programs' statements that Python has run."""
    texts, run_inner = [], Executor.__call__
    monkeypatch.setattr(Executor, "__call__", lambda *given: texts.append(given[2].text) or run_inner(*given))
    return texts


def test_cursors_handlers_calls_and_result_sets_run_in_the_core(run):
    run("CREATE PROCEDURE add_to(INOUT total DECIMAL(6,1), amount INT) SET total = total + amount")
    run("""CREATE PROCEDURE report(total DECIMAL(6,1), wanted INT, label TEXT) BEGIN
        DECLARE done, amount INT DEFAULT 0;
        DECLARE amounts CURSOR FOR SELECT n FROM items ORDER BY id LIMIT wanted;
        DECLARE CONTINUE HANDLER FOR NOT FOUND SET done = done + 1;
        START TRANSACTION; OPEN amounts;
        reading: LOOP
            FETCH amounts INTO amount;
            IF done THEN LEAVE reading; END IF;
            CALL add_to(total, amount); INSERT INTO log (n) VALUES (amount);
        END LOOP;
        SELECT ROW_COUNT(), n FROM log WHERE id = LAST_INSERT_ID();
        SELECT n INTO amount FROM items WHERE id = 99;
        CLOSE amounts; COMMIT;
        SELECT total, done, CONCAT(label, '!'); END""")
    assert run.run_natively("CALL report(-0.5, 2, 'a')") == [[(-1, 20)], [(Decimal("29.5"), 2, "a!")], []]
    assert run.run_natively("CALL report(NULL, 3, NULL)") == [[(-1, 30)], [(None, 2, None)], []]
    assert run("SELECT MAX(id) = LAST_INSERT_ID(), MAX(id) = COUNT(*) FROM log") == [(1, 1)]


def test_a_declined_call_has_its_effects_once(run):
    run("""CREATE PROCEDURE store(a INT, b INT) BEGIN
        INSERT INTO log (n) VALUES (a); IF b THEN INSERT INTO log (n) VALUES (b); END IF; END""")
    run("CALL store(1, 2)")
    run.run_natively("CALL store(1, 0)")
    assert run.fail("CALL store(7, 1000)") == 1264
    assert run("SELECT SUM(n = 7), MAX(id) = COUNT(*) FROM log") == [(1, 1)]
    run("BEGIN", "CALL store(8, 8)", "ROLLBACK")
    assert run("SELECT COUNT(*) FROM log WHERE n = 8") == [(0,)]


def test_a_missing_row_without_a_handler_is_a_warning(run):
    run("CREATE PROCEDURE find(wanted INT) SELECT n INTO wanted FROM items WHERE id = wanted")
    run.run_natively("CALL find(TRUE)")
    run.run_natively("CALL find(1)")
    assert [row[1] for row in run("CALL find(9)", "SHOW WARNINGS")] == [1329]


def test_a_default_sees_only_earlier_declarations(run):
    run("""CREATE PROCEDURE shadow(b INT) BEGIN
        DECLARE a INT DEFAULT b; DECLARE b INT DEFAULT a + 1; SELECT a, b; END""")
    assert run.run_natively("CALL shadow(1)") == [[(1, 2)], []]


def test_row_count_after_a_handled_condition(run):
    run("""CREATE PROCEDURE counts() BEGIN DECLARE a, b INT; DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
        INSERT INTO items VALUES (1, 1); SET a = ROW_COUNT(); SIGNAL SQLSTATE '01000'; SET b = ROW_COUNT();
        SIGNAL SQLSTATE '45000'; SELECT a, b, ROW_COUNT(); END""")
    assert run("CALL counts()") == [(-1, 0, -1)]


def test_rounding_stays_in_the_core_unless_its_note_is_seen(run):
    run("CREATE FUNCTION third(a DECIMAL(5,2)) RETURNS DECIMAL(5,1) NO SQL BEGIN SET a = a / 3; RETURN a; END")
    run("CREATE PROCEDURE divide(a DECIMAL(5,2)) SET a = a / 3")
    assert run.run_natively("SELECT third(n) FROM items WHERE id = 2") == [[(Decimal("6.7"),)]]
    run.run_natively("CALL divide(3)")
    assert run("CALL divide(1)", "SHOW WARNINGS") == [("Note", 1265, "Data truncated for column 'a' at row 1")]


def test_a_loop_over_a_user_variable_plans_no_statement(run, plain_statements):
    run("CREATE PROCEDURE count_up() WHILE @stop IS NULL AND @K < 50 AND @mode = 'ON' DO SET @k = @k + 1; END WHILE")
    run("SET @k = 0, @mode = 'on'")
    plain_statements.clear()
    assert (run("CALL count_up()", "SELECT @k"), plain_statements) == ([(50,)], [])


def test_a_call_without_tables_begins_no_transaction(run):
    run("CREATE PROCEDURE add_one(a INT) SET a = a + 1", "SET autocommit = 0", *["CALL add_one(1)"] * 4)
    assert not run.connection.server_status & SERVER_STATUS_IN_TRANS


def test_statements_before_a_lock_wait_are_committed(run, other):
    run(f"CREATE PROCEDURE touch(a INT) BEGIN INSERT INTO log (n) VALUES (a); IF a THEN {TOUCH}; END IF; END")
    run("CALL touch(1)")
    run.run_natively("CALL touch(0)")
    other("BEGIN", TOUCH)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(run.fail, "CALL touch(7)")
        wait_for(lambda: list_waiters(run.server), 30, "the lock wait")
        other(f"KILL QUERY {run.connection.thread_id()}")
        assert waiting.result() == 1317
    assert other("COMMIT", "SELECT COUNT(*) FROM log WHERE n = 7") == [(1,)]


def test_triggers_share_the_time_and_keep_the_results_of_their_statement(run):
    run("CREATE TABLE times (id INT AUTO_INCREMENT PRIMARY KEY, a TIMESTAMP(6), b TIMESTAMP(6), c DATETIME(6))")
    run("""CREATE TRIGGER stamp BEFORE INSERT ON times FOR EACH ROW BEGIN
        SET NEW.b = NOW(6), NEW.c = NEW.a; INSERT INTO log (n) VALUES (1), (2); END""")
    run("SET time_zone = '+05:00'")
    run.run_natively("INSERT INTO times (a) VALUES (NOW(6))")
    assert run("SELECT MIN(a = b AND a = c), MAX(id) = LAST_INSERT_ID() FROM times") == [(1, 1)]


def test_a_failing_trigger_undoes_its_statement(run):
    run(AUDIT)
    run.run_natively("UPDATE items SET n = id * 2 WHERE id > 0")
    logged = run("BEGIN", "SELECT * FROM log")
    assert run.fail("UPDATE items SET n = id * 50 WHERE id > 0") == 1264
    assert (run("SELECT * FROM log"), run("SELECT n FROM items")) == (logged, [(2,), (4,), (6,)])


def test_long_programs_and_statements_keep_their_steps_in_the_core(run, plain_statements):
    run("""CREATE PROCEDURE fill(k INT, last INT) WHILE k <= last DO
        INSERT INTO items VALUES (k, DAYOFMONTH('2025-01-01' + INTERVAL k DAY)); SET k = k + 1; END WHILE""")
    run(AUDIT, "CALL fill(4, 30)", "BEGIN", "CALL fill(31, 4000)", "COMMIT", "UPDATE items SET n = n + 1")
    assert run("SELECT COUNT(*), SUM(n) FROM log") == run("SELECT 4000, SUM(n) FROM items")
    assert len(plain_statements) < 10


def test_functions_run_in_the_row_executor(run):
    run("CREATE FUNCTION amount(wanted INT) RETURNS INT READS SQL DATA RETURN (SELECT n FROM items WHERE id = wanted)")
    run(NOTE)
    assert run.run_natively("SELECT amount(id + 1) FROM items WHERE id >= amount(2) DIV 10") == [[(30,), (None,)]]
    assert run("EXPLAIN SELECT note(1)", "SELECT COUNT(*) FROM log") == [(0,)]
    in_duckdb = run("SHOW GLOBAL STATUS LIKE 'Aurora_duckdb%query_form'")
    assert run("SELECT note(n) FROM items WHERE id < 3 ORDER BY id DESC") == [(21,), (11,)]
    assert [run("SELECT note(5)") for _ in range(3)] == [[(6,)]] * 3
    assert run("SHOW GLOBAL STATUS LIKE 'Aurora_duckdb%query_form'") == in_duckdb != []
    assert run("SELECT n FROM log") == [(20,), (10,), (5,), (5,), (5,)]
    run.run_natively("REPLACE INTO items VALUES (9, note(1))")
    assert run.fail("INSERT INTO log (n) VALUES (note(1))") == 1442


def test_changed_privileges_and_definitions_reach_compiled_programs(run, other):
    run(
        "CREATE USER owner",
        f"GRANT ALL ON {run.database}.* TO owner",
        AUDIT.replace("TRIGGER", "DEFINER = owner TRIGGER"),
    )
    run.run_natively(TOUCH)
    other("ALTER TABLE log ADD m INT DEFAULT 7 FIRST")
    assert run(TOUCH, "SELECT m, n FROM log ORDER BY id DESC LIMIT 1") == run("SELECT 7, n FROM items WHERE id = 1")
    run.run_natively(TOUCH)
    assert other("CREATE TEMPORARY TABLE log (n INT)", TOUCH, TOUCH, "SELECT COUNT(*) FROM log") == [(2,)]
    other(f"REVOKE INSERT ON {run.database}.* FROM owner")
    assert run.fail(TOUCH) == 1142


def test_the_deepest_chain_of_triggers_fits_the_stack_of_a_worker(run):
    run(*[f"CREATE TABLE t{level} (n INT)" for level in range(17)])
    for level in range(16):
        run(
            f"CREATE TRIGGER g{level} AFTER INSERT ON t{level} FOR EACH ROW INSERT INTO t{level + 1} VALUES (NEW.n + 1)"
        )
    for _ in range(2):
        run.run_natively("INSERT INTO t0 VALUES (0)")
    assert run("SELECT DISTINCT n FROM t16") == [(16,)]


@pytest.mark.parametrize("is_warm", [False, True])
@pytest.mark.parametrize("sql", ["CALL spin({})", "SELECT spun({}) FROM items", "INSERT INTO log (n) VALUES ({})"])
def test_an_endless_loop_lets_others_run_and_can_be_killed(run, other, sql, is_warm):
    loop = "DECLARE k INT DEFAULT 0; DECLARE CONTINUE HANDLER FOR SQLEXCEPTION SET k = 0;"
    loop += " WHILE k < 2 DO SET k = k + {}; END WHILE;"
    run(f"CREATE PROCEDURE spin(step INT) BEGIN {loop.format('step')} END")
    run(f"CREATE FUNCTION spun(step INT) RETURNS INT NO SQL BEGIN {loop.format('step')} RETURN k; END")
    run(f"CREATE TRIGGER spins AFTER INSERT ON log FOR EACH ROW BEGIN {loop.format('NEW.n')} END")
    if is_warm:
        run.run_natively(sql.format(1))
    with ThreadPoolExecutor(1) as pool:
        spinning = pool.submit(run.fail, sql.format(0))
        try:
            wait_for(lambda: any(row[7] == sql.format(0) for row in other("SHOW PROCESSLIST")), 30, "the loop")
            other.run_natively(TOUCH)
        finally:
            other(f"KILL QUERY {run.connection.thread_id()}")
        assert spinning.result() == 1317
    assert run("SELECT COUNT(*) FROM log WHERE n = 0") == [(0,)]


@pytest.mark.parametrize("start", [(), ("SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "BEGIN")])
def test_the_reads_of_a_function_share_one_view(run, other, start):
    run("""CREATE FUNCTION total() RETURNS INT READS SQL DATA BEGIN DECLARE a, b, c INT;
        SELECT n INTO a FROM items WHERE id = 1; SELECT n INTO c FROM log WHERE id = 1 FOR UPDATE;
        SELECT n INTO b FROM items WHERE id = 2; SET @calls = 1; RETURN a + b; END""")
    run("INSERT INTO log VALUES (1, 1)", *["SELECT total()"] * 3)
    other("BEGIN", "UPDATE log SET n = 2", "UPDATE items SET n = 15 WHERE id < 3")
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(run, *start, "SELECT total()")
        wait_for(lambda: list_waiters(run.server), 30, "the lock wait")
        other("COMMIT")
        assert waiting.result() == [(30,)]
    assert other(TOUCH) == [] and run("SELECT total()") == [(31,)]


@pytest.mark.parametrize(
    "body",
    [
        f"DECLARE CONTINUE HANDLER FOR NOT FOUND {TOUCH}; SELECT n INTO k FROM log WHERE id = k",
        f"WITH unused AS (SELECT 1) {TOUCH}",
        "SELECT one INTO k FROM touching",
    ],
)
def test_an_indirect_write_of_a_function_happens_once_for_each_call(run, body):
    run(f"CREATE FUNCTION touch() RETURNS INT BEGIN {TOUCH}; RETURN 1; END")
    run("CREATE VIEW touching AS SELECT touch() AS one", "CREATE TABLE prices (price DECIMAL(9,2))")
    run(f"CREATE FUNCTION price(k INT) RETURNS DECIMAL(9,3) BEGIN {body}; RETURN 1.234; END")
    run("INSERT INTO prices VALUES (price(1)), (price(2)), (price(3))", "SELECT SUM(price(1)) FROM prices")
    run("SET aurora_memory_plans = OFF", "SELECT price(1) FROM prices")
    assert run("SELECT n FROM items WHERE id = 1") == [(19,)]


def test_the_expressions_of_writes_count_as_work_of_their_program(run):
    run("""CREATE PROCEDURE churn(k INT) WHILE k > 0 DO
        UPDATE items SET n = LENGTH(REPLACE(REPEAT(id, 50000), '1', 'bb')) WHERE id = 1; SET k = k - 1; END WHILE""")
    run.run_natively("CALL churn(1)")
    before = count_native(run.server)
    run("CALL churn(200)")
    assert count_native(run.server) == before


def test_the_condition_of_show_needs_privileges(run):
    run("CREATE FUNCTION one() RETURNS INT NO SQL RETURN 1", "CREATE USER viewer", "GRANT SELECT ON log TO viewer")
    for condition, errno in ("one() = 1", 1370), ("(SELECT COUNT(*) FROM items) > 0", 1142):
        run(f"CREATE DEFINER = viewer PROCEDURE show{errno}() SHOW TABLES WHERE {condition}")
        run(f"GRANT EXECUTE ON PROCEDURE show{errno} TO viewer")
        assert run.fail(f"CALL show{errno}()") == errno
        assert len(run(f"SHOW TABLES WHERE {condition}")) == 2


@pytest.mark.parametrize(
    ("sql", "results", "remaining"),
    [
        ("UPDATE items SET n = note(n) WHERE id = {}", [], [11, 21, 31]),
        ("UPDATE items SET n = {0} WHERE id = {0} AND note(n) > 11", [], [10, 2, 3]),
        ("DELETE FROM items WHERE note(n) <> 21 AND id = {}", [], [20]),
        ("SELECT id FROM items WHERE id >= {0} AND note(n) > {0} ORDER BY id LIMIT 1", [1, 2, 3], [10, 20, 30]),
        ("SELECT COUNT(*) FROM items WHERE id = {} AND note(n) > 11", [0, 1, 1], [10, 20, 30]),
        ("SELECT note(n) FROM items WHERE id = {} FOR UPDATE", [11, 21, 31], [10, 20, 30]),
        ("SELECT ROUND(note(n) / 10, 0) r FROM items WHERE id IN ({}, 9) ORDER BY r", [1, 2, 3], [10, 20, 30]),
        ("SELECT FLOOR(note(n) / 10) FROM items WHERE id = {}", [1, 2, 3], [10, 20, 30]),
        ("SELECT SUM(note(n)) FROM items WHERE id IN ({}, 9)", [11, 21, 31], [10, 20, 30]),
        ("SELECT note(MAX(n)) FROM items WHERE id IN ({}, 9) GROUP BY n", [11, 21, 31], [10, 20, 30]),
    ],
)
def test_a_function_with_effects_keeps_the_index_and_runs_once_for_each_row(run, sql, results, remaining):
    run(NOTE, "SELECT n FROM items WHERE id = 1", "SELECT note(0)", "DELETE FROM log")
    in_duckdb = run("SHOW GLOBAL STATUS LIKE 'Aurora_duckdb_%'")
    assert [value for key in (1, 2, 3) for (value,) in run(sql.format(key))] == results
    assert run("SHOW GLOBAL STATUS LIKE 'Aurora_duckdb_%'") == in_duckdb
    assert run("SELECT n FROM log") == [(10,), (20,), (30,)]
    assert [n for (n,) in run("SELECT n FROM items")] == remaining


def test_a_lock_wait_repeats_no_effect(run, other):
    run(NOTE)
    other("BEGIN", "UPDATE items SET n = 50 WHERE id = 2")
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(run, "UPDATE items SET n = note(n) WHERE id < 3 AND note(id)")
        wait_for(lambda: list_waiters(run.server), 30, "the lock wait")
        other("COMMIT")
        waiting.result()
    assert run("SELECT n FROM log") == [(1,), (10,), (2,), (50,)]


def test_a_query_that_starts_again_undoes_its_effects(run, other):
    run(NOTE, "SET @calls = 0")
    run("""CREATE FUNCTION claim(a INT) RETURNS INT BEGIN
        IF @calls = 0 THEN CREATE TEMPORARY TABLE seen (n INT); END IF; INSERT INTO seen VALUES (a);
        SET @calls = @calls + 1; DO GET_LOCK('claim', 0); RETURN note(a); END""")
    other("BEGIN", "UPDATE items SET n = 50 WHERE id = 2")
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(run, "DELETE FROM items WHERE claim(n) > 40")
        wait_for(lambda: list_waiters(run.server), 30, "the lock wait")
        other("COMMIT")
        waiting.result()
    assert run("SELECT n FROM log") == run("SELECT n FROM seen") == [(10,), (50,), (30,)]
    assert run("SELECT @calls, RELEASE_ALL_LOCKS(), SUM(n) FROM items") == [(3, 3, 40)]


def test_duckdb_takes_a_query_over_without_its_effects(run, monkeypatch):
    run(NOTE, "INSERT INTO items VALUES " + ", ".join(f"({key}, 1)" for key in range(4, 101)))
    monkeypatch.setattr("aurora_mysql.sql.run.row_runner._MAX_TERM_WORK", 3000)
    assert run("SELECT COUNT(*) FROM items WHERE note(id)") == [(100,)]
    assert run("SELECT COUNT(*), SUM(n), MIN(id) > 1 FROM log") == [(100, 5050, 1)]


def test_the_search_for_rows_to_lock_leaves_no_effect(run):
    run(NOTE, "SET aurora_memory_plans = OFF, transaction_isolation = 'READ-COMMITTED'")
    assert run("SELECT id FROM items WHERE note(n) = 21 FOR UPDATE") == [(2,)]
    assert run("SELECT n FROM log") == [(10,), (20,), (30,)]


def test_a_subquery_with_effects_reads_outer_aliases_and_has_correlated_ctes(run):
    run(NOTE, "SET @r = 1")
    for item in "@r", "id", "id + 0":
        sql = f"SELECT {item} AS x, (SELECT @r := id + 1 FROM items WHERE id = x) FROM items"
        assert run(sql) == [(1, 2), (2, 3), (3, 4)]
    sql = "SELECT (WITH c AS (SELECT n FROM items WHERE id = o.id AND note(n)) SELECT MAX(n) FROM c) FROM items AS o"
    assert run(sql) == run("SELECT n FROM log") == [(10,), (20,), (30,)]


def test_a_named_window_has_effects_with_duckdb_too(run):
    run(NOTE, "SET aurora_memory_plans = OFF")
    assert run("SELECT RANK() OVER w FROM items WINDOW w AS (ORDER BY note(n))") == [(1,), (2,), (3,)]


def test_a_statement_with_hints_runs_in_the_core(run):
    run("CREATE INDEX by_n ON items (n)", "UPDATE items SET n = 40 WHERE id = 1")
    for hint, first in ("INDEX", 2), ("NO_INDEX", 1):
        run(f"CREATE PROCEDURE p{first}(a INT) SELECT /*+ {hint}(items by_n) */ id FROM items WHERE n > a LIMIT 1")
        assert run.run_natively(f"CALL p{first}(5)") == [[(first,)], []]


def test_a_query_of_user_variables_is_planned_once_for_each_type(run, other, monkeypatch):
    texts, build = [], planning._build_plan
    monkeypatch.setattr(planning, "_build_plan", lambda *given: texts.append(given[1].text) or build(*given))
    run("CREATE PROCEDURE show_out() SELECT @out AS shown")
    values = [None] * 4 + [1, 2, "a", "long", Decimal("1.5"), Decimal("2.5"), Decimal("1.25"), None, 3]
    for value in *values, Decimal("1" * 50), Decimal("2" * 50):
        run(f"SET @out = {run.connection.escape(value)}")
        assert run("SELECT @out") == run("CALL show_out()") == [(value,)]
        assert other("SELECT @out") == [(None,)]
    assert texts.count("SELECT @out") == 8  # an unset variable differs from NULL


def test_a_deterministic_function_with_effects_locks_only_the_row_that_it_names(run, other):
    run(NOTE.replace("INT BEGIN", "INT DETERMINISTIC BEGIN"), "BEGIN", "DELETE FROM items WHERE id = note(0 + 1)")
    assert other("SELECT n FROM items WHERE id IN (1, 3) FOR UPDATE NOWAIT") == [(10,), (30,)]
    assert (run("SELECT id FROM items"), run("SELECT n FROM log")) == ([(1,), (3,)], [(1,)])


def test_the_core_computes_the_arguments_of_a_call(run):
    run("CREATE PROCEDURE span(a DATETIME, k INT, b DATETIME, j JSON) SELECT DATEDIFF(a, b), k, j")
    call = "CALL span(NOW(), {}, NOW() - INTERVAL {} DAY, JSON_ARRAY(1))"
    assert run.run_natively(call.format(5, 2)) == [[(2, 5, "[1]")], []]
    assert run.run_natively(call.format(6, 2)) == [[(2, 6, "[1]")], []]
    assert run(call.format(6, 3)) == [(3, 6, "[1]")]
    run("CREATE PROCEDURE echo(a DATETIME) SELECT YEAR(a)")
    run.run_natively("CALL echo(NOW())")
    assert run("SET timestamp = 1000000000", "CALL echo(NOW())") == [(2001,)]


def test_compiled_steps_have_the_current_user_of_their_invocation(run):
    run("CREATE TABLE edits (author TEXT)", "CREATE TABLE authors (name TEXT)")
    run("CREATE PROCEDURE sign_name() SQL SECURITY INVOKER INSERT INTO authors VALUES (CURRENT_USER())")
    for name in "ann", "bob":
        run(f"CREATE USER {name}", f"GRANT ALL ON {run.database}.* TO {name}")
        run(f"""CREATE DEFINER = {name} TRIGGER {name} BEFORE INSERT ON edits FOR EACH ROW BEGIN
            SET NEW.author = CURRENT_USER; CALL sign_name(); END""")
    run.run_natively("INSERT INTO edits VALUES ('')")
    assert run("SELECT DISTINCT author FROM edits") == [("bob@%",)]
    assert run("SELECT AVG(name = 'ann@%'), AVG(name = 'bob@%') FROM authors") == [(0.5, 0.5)]


def test_an_invoker_function_in_a_view_runs_as_its_definer_in_every_executor(run):
    run("CREATE FUNCTION who() RETURNS VARCHAR(40) READS SQL DATA SQL SECURITY INVOKER RETURN CURRENT_USER()")
    run("CREATE USER viewer2", f"GRANT ALL ON {run.database}.* TO viewer2")
    run("CREATE DEFINER = viewer2 VIEW v AS SELECT id, n, who() AS w FROM items")
    run("CREATE DEFINER = viewer2 VIEW own AS SELECT id, n FROM items WHERE who() = 'viewer2@%' WITH CHECK OPTION")
    both = [("viewer2@%", run("SELECT CURRENT_USER()")[0][0])]
    assert run.run_natively("SELECT w, who() FROM v WHERE id = 1") == [both]
    run.run_natively("UPDATE own SET n = 5 WHERE id = 1")
    assert run("SELECT n FROM items WHERE id = 1") == [(5,)]
    in_duckdb = run("SHOW GLOBAL STATUS LIKE 'Aurora_duckdb_%'")
    assert run("SELECT MAX(w), MAX(who()) FROM v HAVING ST_Collect(POINT(id, n)) IS NOT NULL") == both
    assert run("SHOW GLOBAL STATUS LIKE 'Aurora_duckdb_%'") != in_duckdb


def test_a_statement_in_the_core_loses_its_privilege_to_lock(run):
    run("CREATE USER locker", f"GRANT SELECT, EXECUTE, DELETE ON {run.database}.* TO locker")
    run("CREATE DEFINER = locker PROCEDURE lock_item() SELECT n FROM items WHERE id = 1 FOR UPDATE")
    assert run.run_natively("CALL lock_item()")[0] == [(10,)]
    run(f"REVOKE DELETE ON {run.database}.* FROM locker")
    assert run.fail("CALL lock_item()") == 1142
