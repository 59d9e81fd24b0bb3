--- a stable function doesn't see the writes of its own expression
CREATE TABLE log (n int);
CREATE FUNCTION seen() RETURNS int STABLE LANGUAGE sql AS 'SELECT count(*)::int FROM log';
CREATE FUNCTION put() RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES (0) RETURNING n';
CREATE FUNCTION put_and_look() RETURNS int LANGUAGE plpgsql AS $$
DECLARE a int := seen(); BEGIN a := put() + seen(); RETURN a * 100 + seen() * 10000; END $$;
CREATE FUNCTION deep(n int) RETURNS int LANGUAGE plpgsql AS $$
BEGIN IF n = 0 THEN RETURN put(); END IF; PERFORM put(); RETURN deep(n - 1) * 100 + seen(); END $$;
CREATE FUNCTION forms() RETURNS int[] LANGUAGE plpgsql AS $$
DECLARE
    a int := put() + seen();
    b int := seen();
    r int[] := ARRAY[a, b];
BEGIN
    a := put() + seen(); b := seen(); r := r || a || b;
    r := r || (seen() + put_and_look() + seen());
    SELECT put(), seen() INTO a, b;
    r[put() + 7] := seen() + b;
    IF put() + seen() = b + 2 THEN r := r || -1;
    ELSIF put() + seen() = b + 3 THEN r := r || -2;
    ELSIF seen() = b + 4 THEN r := r || -3;
    END IF;
    FOR i IN put() + seen()..seen() LOOP r := r || i; END LOOP;
    CASE put() + seen() - seen() WHEN seen() THEN r := r || -4; ELSE r := r || -5; END CASE;
    EXECUTE 'SELECT $1, $2' INTO a, b USING put(), seen();
    IF count(*) > abs(5) FROM unnest(r) THEN r := r || -6; ELSIF abs(generate_series(1, 1)) = 2 THEN r := NULL; END IF;
    RAISE DEBUG '% % %', abs(generate_series(1, 1)), pg_sleep(abs(0)), ROW(abs(1), 'a');
    WHILE put() + seen() < b + 2 LOOP r := r || seen(); END LOOP;
    BEGIN
        a := put() + 1 / (seen() - seen());
    EXCEPTION WHEN division_by_zero THEN r := r || (put() + seen());
    END;
    RETURN r || a || b || put() || seen();
END $$;
SELECT put_and_look();
SELECT deep(3);
SELECT forms();
SELECT forms();
DO $$ BEGIN PERFORM put() + seen(); END $$;
DO $$ DECLARE a int; BEGIN a := seen(); INSERT INTO log VALUES (a); END $$;
DO $$ DECLARE r record; total int := 0; BEGIN
    FOR r IN SELECT seen() n FROM generate_series(1, 12) LOOP total := total + r.n + put() + seen(); END LOOP;
    INSERT INTO log VALUES (total);
END $$;
CREATE TABLE t (v int);
CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.v := put() + seen(); RETURN NEW; END $$;
CREATE TRIGGER fill BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION fill();
INSERT INTO t VALUES (0), (0) RETURNING v;
SELECT max(n), count(*) FROM log;
--- a row that the statement and then its function have changed is skipped
CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0);
CREATE FUNCTION bump(int) RETURNS int LANGUAGE sql AS 'UPDATE t SET v = v + 10 WHERE id = $1 RETURNING v';
CREATE FUNCTION restore(int) RETURNS int LANGUAGE sql AS 'INSERT INTO t VALUES ($1, 7) RETURNING v';
UPDATE t SET v = v + 1 FROM (VALUES (1), (1)) s (n) WHERE id = n RETURNING bump(id);
WITH a AS (UPDATE t SET v = 5 WHERE id = 2), b AS (UPDATE t SET v = 6 WHERE id = 2 RETURNING bump(id)) SELECT * FROM b;
DELETE FROM t USING (VALUES (1), (1)) s (n) WHERE id = n RETURNING restore(id);
UPDATE t SET v = bump(id) FROM (VALUES (1), (1)) s (n) WHERE id = n;
SELECT * FROM t ORDER BY id;
--- transition tables in EXPLAIN and CREATE TABLE AS
CREATE TABLE t (id int, name text); CREATE TABLE log (n int);
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE line text; step int := 10;
BEGIN
    FOR line IN EXECUTE 'EXPLAIN (COSTS OFF) SELECT * FROM added' LOOP END LOOP;
    FOR line IN EXPLAIN ANALYZE INSERT INTO log SELECT id + step FROM added LOOP END LOOP;
    EXECUTE 'EXPLAIN (ANALYZE) WITH a AS (TABLE added) INSERT INTO log SELECT id + $1 FROM a' USING 20;
    EXECUTE 'INSERT INTO log SELECT id + $1 FROM added' USING 30;
    CREATE TABLE first AS SELECT id + step AS id, name FROM added;
    EXECUTE 'CREATE TEMP TABLE second AS TABLE added';
    RETURN NULL;
END $$;
CREATE TRIGGER keep AFTER INSERT ON t REFERENCING NEW TABLE added EXECUTE FUNCTION keep();
INSERT INTO t VALUES (1, 'it''s $1'), (2, E'a\\b');
SELECT * FROM log ORDER BY n;
SELECT * FROM first UNION ALL SELECT * FROM second ORDER BY id;
DROP TABLE second;
--- only the rows that are needed call the functions of a WITH query or a loop
CREATE TABLE few (id int PRIMARY KEY, g int); INSERT INTO few SELECT i, i % 2 FROM generate_series(1, 12) i;
CREATE TABLE u (id int PRIMARY KEY, v int); CREATE TABLE log (at serial, n int);
CREATE FUNCTION note(int) RETURNS int LANGUAGE sql AS 'INSERT INTO log (n) VALUES ($1) RETURNING n';
WITH w AS (SELECT note(1) n) INSERT INTO u VALUES (1, 1), (2, 2) ON CONFLICT (id) DO UPDATE SET v = (SELECT n FROM w);
WITH w AS (SELECT note(2) n) INSERT INTO u VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET v = (SELECT n FROM w) WHERE u.v > 5;
WITH w AS (SELECT note(3) n), x AS (TABLE w) INSERT INTO u VALUES (3, 0), (1, 0), (2, 0)
    ON CONFLICT (id) DO UPDATE SET v = (SELECT n + u.id FROM x) WHERE u.v < (SELECT n FROM w) RETURNING *;
WITH w AS (SELECT note(30) n) INSERT INTO u VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET (id, v) = (SELECT 1, n FROM w) RETURNING *;
WITH w AS (SELECT note(4) n) SELECT * FROM few LEFT JOIN w ON n = id WHERE id = 99;
WITH w AS (SELECT note(5) n) SELECT * FROM few LEFT JOIN w ON n = id LEFT JOIN u USING (id) WHERE few.id = 5 AND n > 0;
SELECT array_agg(n ORDER BY at) FROM log;
TRUNCATE log;
BEGIN;
DECLARE a CURSOR FOR WITH w AS (SELECT note(id) n FROM few ORDER BY id) SELECT n * 2 FROM w WHERE n % 2 = 0;
DECLARE b CURSOR FOR WITH w AS (SELECT note(-id) n FROM few ORDER BY id) SELECT note(n * 100) FROM w;
DECLARE c CURSOR FOR WITH w AS (SELECT note(id + 20) n FROM few) SELECT count(*) FROM w;
DECLARE d CURSOR WITH HOLD FOR WITH w AS (SELECT note(id + 40) n FROM few WHERE id < 4 ORDER BY id) TABLE w;
DECLARE e CURSOR FOR SELECT id FROM (SELECT * FROM few ORDER BY id FOR UPDATE) q WHERE g = 1;
DELETE FROM few WHERE id = 3;
FETCH 2 a; FETCH 2 b; FETCH d; FETCH 2 e; FETCH a; FETCH ALL e;
COMMIT;
FETCH ALL d; CLOSE d;
SELECT array_agg(n ORDER BY at) FROM log;
TRUNCATE log;
CREATE PROCEDURE walk(last int) LANGUAGE plpgsql AS $$
DECLARE n int;
BEGIN
    FOR n IN SELECT note(id)
        FROM few ORDER BY id LOOP
        CONTINUE WHEN n = 1;
        n := note(-n);
        EXIT WHEN n = -last;
    END LOOP;
    PERFORM note(n * 100 + FOUND::int);
END $$;
CREATE FUNCTION walk_cursor() RETURNS int LANGUAGE plpgsql AS $$
DECLARE c CURSOR (least_id int) FOR SELECT note(id + 20) n FROM few WHERE id >= least_id ORDER BY id;
BEGIN FOR r IN c(2) LOOP IF r.n > 22 THEN RETURN r.n; END IF; END LOOP; END $$;
CALL walk(4);
CALL walk(99);
BEGIN; CALL walk(2); COMMIT;
SELECT walk_cursor();
DO $$ DECLARE r record; BEGIN <<l>> FOR r IN EXECUTE 'SELECT note(id + $1) FROM few ORDER BY id' USING 40 LOOP
    FOR r IN SELECT id FROM few WHERE id < 3 LOOP PERFORM note(0); END LOOP; EXIT l; END LOOP; END $$;
SELECT array_agg(n ORDER BY at) FROM log;
--- the branches of UNION ALL see the rows that INSERT has stored
CREATE TABLE few (id int PRIMARY KEY); INSERT INTO few VALUES (3), (4); CREATE TABLE log (n int); CREATE SEQUENCE s;
CREATE TABLE u (id bigint PRIMARY KEY, v numeric, name text, z bigint DEFAULT nextval('s'));
CREATE FUNCTION seen() RETURNS bigint LANGUAGE sql AS 'SELECT (SELECT count(*) FROM u) + 100 * count(*) FROM log';
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (NEW.id); RETURN NEW; END $$;
INSERT INTO u SELECT 10, nextval('s') UNION ALL SELECT 11, nextval('s');
CREATE TRIGGER keep BEFORE INSERT ON u FOR EACH ROW EXECUTE FUNCTION keep();
INSERT INTO u SELECT 1, seen(), 'a' UNION ALL SELECT 2, 1.50, NULL UNION ALL (SELECT id, seen(), 'b' FROM few ORDER BY id);
SELECT * FROM u ORDER BY id;
--- code calls the function that it has replaced
CREATE TABLE log (n int);
CREATE FUNCTION version_number() RETURNS int LANGUAGE sql AS 'SELECT 1';
DO $$ DECLARE n int := version_number();
BEGIN
    EXECUTE format('CREATE OR REPLACE FUNCTION version_number() RETURNS int LANGUAGE sql AS %L', 'SELECT 2');
    n := n * 10 + version_number();
    INSERT INTO log VALUES (n);
END $$;
SELECT * FROM log;
--- the arguments of EXECUTE and the queries of functions in SQL have views too
CREATE TABLE log (n int);
CREATE FUNCTION seen() RETURNS int STABLE LANGUAGE sql AS 'SELECT count(*)::int FROM log';
CREATE FUNCTION put() RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES (0) RETURNING n';
CREATE FUNCTION log(text) RETURNS int LANGUAGE sql AS 'SELECT put()';
CREATE FUNCTION once() RETURNS int LANGUAGE sql AS $$ SELECT log(''::text) + seen() $$;
CREATE FUNCTION twice() RETURNS int[] LANGUAGE sql AS $$
    SELECT put() + seen(); INSERT INTO log VALUES (1); SELECT ARRAY[seen(), put(), seen()] $$;
CREATE FUNCTION dynamic() RETURNS int[] LANGUAGE plpgsql AS $$
DECLARE a int; b int; c int; r int[];
BEGIN
    EXECUTE 'SELECT $1' INTO a USING put() + seen(); r := r || a;
    EXECUTE 'SELECT put() + seen()' INTO a; r := r || a;
    EXECUTE format('SELECT $1, $2, %s', put() + seen())
        INTO a, b, c USING put() + seen(), seen();
    r := r || a || b || c;
    FOR a, b IN EXECUTE 'SELECT $1, $2' USING seen() + put(), put() + seen() LOOP r := r || a || b || seen(); END LOOP;
    RETURN r || once() || twice();
END $$;
SELECT once();
SELECT once();
SELECT twice() FROM generate_series(1, 2);
SELECT dynamic();
SELECT dynamic();
--- an expression may have a label or the clauses of a query
CREATE TABLE log (n int);
CREATE FUNCTION seen() RETURNS int STABLE LANGUAGE sql AS 'SELECT count(*)::int FROM log';
CREATE FUNCTION put() RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES (0) RETURNING n';
CREATE FUNCTION labelled() RETURNS text LANGUAGE plpgsql AS $$
DECLARE a int := (SELECT count(*) FROM log) + 1 y; b int; c text;
BEGIN
    EXECUTE 'SELECT $1, $2' y INTO b, c USING put() + seen() + 1 y, 'x' "z";
    RAISE '% % % % % % % % % % %', a, b, c, put() + seen() + 1 y, put() + seen() || 'x' y, (ARRAY[put() + seen()])[1] y,
        put() + seen() + a y, put() + seen() AS y, CASE WHEN put() = 0 THEN seen() END, put() + seen() WHERE true,
        put() + seen() IS DISTINCT FROM 8;
EXCEPTION WHEN raise_exception THEN RETURN SQLERRM;
END $$;
SELECT labelled();
SELECT labelled();
--- FOR reads a query without tables ahead only where its code could not commit
CREATE TABLE log (id serial, n int);
CREATE FUNCTION put(int) RETURNS int LANGUAGE sql AS 'INSERT INTO log (n) VALUES ($1) RETURNING n';
CREATE PROCEDURE visit(last int) LANGUAGE plpgsql AS $$
DECLARE r record; a int; b text;
BEGIN
    <<numbers>> FOR r IN SELECT put(g) AS n, g FROM generate_series(1, 12) g LOOP
        CONTINUE WHEN r.g = 1;
        FOR a, b IN VALUES (put(100), 'a'), (put(200), NULL) LOOP
            PERFORM put(-a);
            EXIT numbers WHEN r.n = last;
        END LOOP;
    END LOOP;
    FOR a IN EXECUTE 'SELECT g FROM generate_series(1, 12) g WHERE put(g) > $1; -- all' USING 1 LOOP
        EXIT WHEN a = last;
        a := -a;
    END LOOP;
    PERFORM put(a);
END $$;
CALL visit(3);
SELECT array_agg(n ORDER BY id) FROM log;
BEGIN;
CALL visit(2);
COMMIT;
DO $$ DECLARE a int; BEGIN
    FOR a IN WITH w AS (SELECT generate_series(1, 3) g) SELECT put(g) FROM w LOOP a := put(-a); END LOOP;
    PERFORM put(a);
    FOR a IN SELECT put(1) WHERE false LOOP END LOOP;
    PERFORM put(FOUND::int);
    FOR a IN SELECT abs(g) FROM generate_series(1, 2) g LOOP PERFORM put(a); END LOOP;
    FOR a IN SELECT nextval('log_id_seq') FROM generate_series(1, 20) LOOP EXIT; END LOOP;
    PERFORM put(0);
END $$;
SELECT array_agg((id, n) ORDER BY id) FROM log;
TRUNCATE log;
CREATE SEQUENCE s;
CREATE FUNCTION peek() RETURNS int LANGUAGE sql AS 'SELECT count(*)::int FROM log';
CREATE PROCEDURE pause() LANGUAGE plpgsql AS $$
DECLARE a int; b int; c refcursor;
BEGIN
    FOR a IN EXECUTE 'SELECT put(g) FROM generate_series(1, $1) g' USING abs(12) LOOP EXIT WHEN put(-a) = -2; END LOOP;
    FOR a IN SELECT peek() FROM pg_class WHERE relname IN ('log', 's') LOOP PERFORM put(a); END LOOP;
    FOR a IN SELECT nextval('s') FROM pg_class LOOP EXIT WHEN put(currval('s')::int) > a; EXIT WHEN a % 2 = 0; END LOOP;
    FOR a IN SELECT setval(pg_get_serial_sequence(table_name, column_name), 900) FROM information_schema.columns
        WHERE table_name = 'log' LOOP END LOOP;
    OPEN c FOR EXECUTE 'SELECT put(peek()), set_config($1, current_setting($1) || g, true) FROM generate_series(1, 3) g'
        USING lower('app.n');
    FOR b IN 1..2 LOOP
        SET LOCAL app.n = 7;
        FETCH c INTO a;
        PERFORM put(current_setting('app.n')::int);
    END LOOP;
END $$;
CALL pause();
BEGIN;
CALL pause();
COMMIT;
DO $$ DECLARE a int; BEGIN
    CREATE DOMAIN d AS int;
    FOR a IN SELECT put(g::d) FROM generate_series(1, 3) g LOOP EXIT WHEN a = 2; END LOOP;
END $$;
SELECT array_agg(n ORDER BY id), nextval('s') FROM log;
TRUNCATE log;
DO $$ DECLARE a int := 1; c refcursor; BEGIN
    OPEN c FOR INSERT INTO log (n) VALUES (-1) RETURNING n; CLOSE c;
    OPEN c FOR WITH w AS (INSERT INTO log (n) VALUES (-2) RETURNING n) SELECT n FROM w; CLOSE c;
    OPEN c FOR EXPLAIN ANALYZE INSERT INTO log (n) VALUES (-3); CLOSE c;
    OPEN c FOR EXECUTE 'UPDATE log SET n = n + $1 RETURNING n / n' USING a;
    INSERT INTO log (n) VALUES (10), (20);
    a := 5;
    FETCH c INTO a;
    PERFORM put(a);
    FOR a IN INSERT INTO log (n) VALUES (30), (40) RETURNING n LOOP EXIT; END LOOP;
END $$;
SELECT array_agg((id, n) ORDER BY id) FROM log;
TRUNCATE log;
-- A fetch that reads no row runs the write too.
CREATE FUNCTION stay(name refcursor, statement int) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
    MOVE RELATIVE statement FROM name; RETURN FOUND;
END $$;
DO $$ DECLARE a int; c refcursor; BEGIN
    OPEN c FOR INSERT INTO log (n) VALUES (1), (2) RETURNING n; MOVE 0 FROM c; PERFORM put(FOUND::int);
    FETCH c INTO a; MOVE FORWARD 0 IN c; PERFORM put(a); MOVE FORWARD 5 IN c; MOVE 0 FROM c; CLOSE c;
    OPEN c SCROLL FOR INSERT INTO log (n) VALUES (3) RETURNING n; FETCH PRIOR FROM c INTO a; CLOSE c;
    OPEN c FOR DELETE FROM log WHERE n = 0 RETURNING n; FETCH ABSOLUTE 0 FROM c INTO a; CLOSE c;
    OPEN c FOR INSERT INTO log (n) VALUES (4) RETURNING n; PERFORM put(stay(c, 0)::int); CLOSE c;
    OPEN c FOR SELECT put(5) FROM log; MOVE 0 FROM c; CLOSE c;
    OPEN c FOR SELECT 1; MOVE 0 FROM c; CLOSE c;
END $$;
DO $$ DECLARE a int; "desc" CURSOR FOR SELECT 6; BEGIN
    OPEN desc; FETCH ABSOLUTE 1 FROM desc INTO a; PERFORM put(a);
END $$;
-- A statement sets the built-in FOUND, not a variable that hides it.
DO $$ DECLARE a int; BEGIN
    DECLARE found bool := false; BEGIN
        UPDATE log SET n = n; GET DIAGNOSTICS a = ROW_COUNT; INSERT INTO log (n) VALUES (a), (found::int);
    END;
    INSERT INTO log (n) VALUES (found::int);
END $$;
SELECT array_agg((id, n) ORDER BY id) FROM log;
TRUNCATE log;
CREATE OPERATOR ### (RIGHTARG = int, FUNCTION = put);
DO $$ DECLARE r record; BEGIN
    FOR r IN SELECT ### 1 UNION ALL SELECT ### 2 LOOP EXIT; END LOOP;
    FOR r IN EXECUTE 'SELECT 1 + ### g FROM generate_series(3, 4) g' LOOP EXIT; END LOOP;
    FOR r IN EXECUTE 'SELECT pg_try_advisory_lock(g) FROM generate_series(1, 2) g' LOOP EXIT; END LOOP;
END $$;
SELECT array_agg(n ORDER BY id), pg_advisory_unlock(1), pg_advisory_unlock(2) FROM log;
