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
