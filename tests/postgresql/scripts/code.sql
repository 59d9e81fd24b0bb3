--- functions read and write tables
CREATE TABLE account (id serial PRIMARY KEY, name text UNIQUE, balance numeric(10,2) NOT NULL DEFAULT 0 CHECK (balance >= 0), tags text[], made timestamptz DEFAULT '2020-01-01 10:00+02');
CREATE FUNCTION open_account(wanted text, amount numeric DEFAULT 0) RETURNS int LANGUAGE plpgsql AS $$
DECLARE result account.id%TYPE;
BEGIN
    INSERT INTO account (name, balance, tags) VALUES (wanted, amount, ARRAY[wanted, 'it''s']) RETURNING id INTO result;
    RETURN result;
END $$;
SELECT open_account('ann', 10), open_account('bob'), open_account(amount => 3, wanted => 'cy "x"');
SELECT open_account('ann');
CREATE FUNCTION transfer(source int, target int, amount numeric) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE n int;
BEGIN
    UPDATE account SET balance = balance - amount WHERE id = source;
    IF NOT FOUND THEN RETURN false; END IF;
    UPDATE account a SET balance = a.balance + transfer.amount WHERE a.id = target;
    GET DIAGNOSTICS n = ROW_COUNT;
    IF n = 0 THEN RAISE 'no account %', target USING ERRCODE = 'P0002'; END IF;
    RETURN (SELECT sum(balance) = 13 FROM account);
END $$;
SELECT transfer(1, 2, 4); SELECT transfer(9, 2, 4); SELECT transfer(1, 9, 4); SELECT transfer(1, 2, 40);
SELECT * FROM account ORDER BY id;
CREATE FUNCTION rich(least numeric) RETURNS SETOF account LANGUAGE sql STABLE AS 'SELECT * FROM account WHERE balance >= $1 ORDER BY id';
CREATE FUNCTION rich(low numeric) RETURNS SETOF account LANGUAGE sql STABLE AS 'SELECT * FROM account WHERE balance >= low ORDER BY id';
SELECT * FROM rich(4); SELECT name FROM rich(0) WHERE id > 1; SELECT count(*) FROM rich(100);
CREATE FUNCTION name_of(int) RETURNS text LANGUAGE sql STABLE AS 'SELECT name FROM account WHERE id = $1';
SELECT name_of(1), name_of(7); SELECT id, name_of(id + 1) FROM account ORDER BY id; SELECT id FROM account WHERE id = 1 AND name_of(id) = 'ann';
SELECT name_of(max(id)), count(*) FROM account;
UPDATE account SET tags = ARRAY[name_of(1)] WHERE id = 2 RETURNING tags, name_of(3);
CREATE FUNCTION summary(OUT total numeric, OUT names text) LANGUAGE plpgsql AS $$
DECLARE r record; a account; b account%ROWTYPE;
BEGIN
    total := 0; names := '';
    FOR r IN SELECT * FROM account ORDER BY id LOOP total := total + r.balance; names := names || r.name || r.tags[1]; END LOOP;
    SELECT * INTO STRICT a FROM account WHERE id = 1;
    FOR b IN EXECUTE 'SELECT * FROM account WHERE id > $1 ORDER BY id' USING a.id LOOP names := names || b.made; END LOOP;
END $$;
SELECT * FROM summary(); SELECT summary();
CREATE FUNCTION pairs() RETURNS TABLE (id int, label text) LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY SELECT a.id, upper(a.name) FROM account a ORDER BY 1;
    RETURN QUERY EXECUTE format('SELECT id + 10, name FROM %I ORDER BY 1', 'account');
END $$;
SELECT * FROM pairs();
CREATE FUNCTION ambiguous(id int) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT name FROM account WHERE id = id); END $$;
SELECT ambiguous(1);
CREATE FUNCTION strictly(n int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE result text;
BEGIN
    SELECT name INTO STRICT result FROM account WHERE id <= n; RETURN result;
EXCEPTION WHEN no_data_found THEN RETURN 'none'; WHEN too_many_rows THEN RETURN 'many';
END $$;
SELECT strictly(0), strictly(1), strictly(2);
CREATE FUNCTION walk() RETURNS text LANGUAGE plpgsql AS $$
DECLARE c CURSOR (low int) FOR SELECT name FROM account WHERE id >= low ORDER BY id; n text; result text := (SELECT min(name) FROM account);
BEGIN
    OPEN c(2);
    LOOP FETCH c INTO n; EXIT WHEN NOT FOUND; result := result || n; END LOOP;
    CLOSE c;
    WHILE EXISTS (SELECT FROM account WHERE balance > 0) LOOP UPDATE account SET balance = greatest(balance - 2, 0); result := result || '.'; END LOOP;
    RETURN result;
END $$;
BEGIN; SELECT walk(); SELECT sum(balance) FROM account; ROLLBACK; SELECT sum(balance) FROM account;
CREATE FUNCTION frozen() RETURNS void LANGUAGE plpgsql STABLE AS $$ BEGIN DELETE FROM account; END $$;
SELECT frozen();
BEGIN READ ONLY; SELECT open_account('late'); ROLLBACK;
CREATE FUNCTION depth(n int) RETURNS int LANGUAGE plpgsql AS $$
BEGIN IF n = 0 THEN RETURN 0; END IF; RETURN (SELECT depth(n - 1) + id FROM account WHERE id = 1); END $$;
SELECT depth(5);
CREATE PROCEDURE pay(who text, INOUT amount numeric) LANGUAGE plpgsql AS $$
BEGIN UPDATE account SET balance = balance + amount WHERE name = who RETURNING balance INTO amount; END $$;
CALL pay('bob', 1.5);
DO $$ DECLARE x numeric := 1; BEGIN CALL pay('bob', x); INSERT INTO account (name, balance) VALUES ('new', x); END $$;
SELECT name, balance FROM account ORDER BY id;
SELECT prosrc, pg_get_functiondef(oid) FROM pg_proc WHERE proname IN ('transfer', 'name_of', 'pay') ORDER BY proname;
SELECT routine_definition FROM information_schema.routines WHERE routine_name = 'name_of';
CREATE FUNCTION shout(a account) RETURNS text LANGUAGE sql AS 'SELECT upper(a.name)';
SELECT shout(a), a.shout FROM account a ORDER BY id;
ALTER TABLE account ADD note text DEFAULT 'n';
SELECT * FROM rich(5); SELECT shout(a) FROM account a ORDER BY id;
ALTER TABLE account DROP tags;
SELECT * FROM rich(5);
--- calls in queries
CREATE TABLE n (id int PRIMARY KEY, up int); INSERT INTO n SELECT i, i / 2 FROM generate_series(1, 300) i;
CREATE TABLE log (id int); CREATE SEQUENCE s;
CREATE FUNCTION children(int) RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT count(*) FROM n WHERE up = $1); END $$;
CREATE FUNCTION below(int) RETURNS SETOF int LANGUAGE sql STABLE AS 'SELECT id FROM n WHERE up = $1';
CREATE FUNCTION remember(int) RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES ($1) RETURNING id';
SELECT count(*), sum(children(id)) FROM n WHERE children(id) < 2; SELECT id FROM n WHERE id > 148 ORDER BY children(id) DESC, id LIMIT 3;
SELECT n.* FROM below(3) b JOIN n ON n.id = b ORDER BY 1; SELECT id FROM n WHERE id IN (SELECT below(4)) ORDER BY 1;
SELECT remember(id), rank() OVER (ORDER BY up) FROM n WHERE id < 5 ORDER BY id LIMIT 3;
WITH done AS (SELECT remember(id) AS r, pg_notify('c', 'x') FROM n WHERE id > 298) DELETE FROM n USING done WHERE id = r;
INSERT INTO log SELECT children(id) FROM n WHERE id BETWEEN 148 AND 150; UPDATE log SET id = children(id) WHERE id > 200;
UPDATE log SET id = (SELECT * FROM children(1)) WHERE id = 1;
DELETE FROM n WHERE children(id) = 0 AND id > 200; TABLE log ORDER BY 1;
SELECT setval('s', (SELECT max(id) FROM n)); SELECT nextval('s'); SELECT pg_try_advisory_xact_lock(id) FROM n WHERE id < 3;
--- handlers undo their blocks
CREATE TABLE t (a int PRIMARY KEY, b text);
CREATE TABLE child (a int REFERENCES t);
INSERT INTO t VALUES (1, 'one');
CREATE FUNCTION attempt(n int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE state text; name text;
BEGIN
    INSERT INTO t VALUES (n + 100, 'before');
    BEGIN
        INSERT INTO t VALUES (n + 200, 'inner');
        BEGIN INSERT INTO t VALUES (n + 300, 'innermost'); PERFORM 1 / (n - 2); EXCEPTION WHEN division_by_zero THEN UPDATE t SET b = 'caught' WHERE a = n + 200; END;
        INSERT INTO t VALUES (n, 'maybe');
        INSERT INTO child VALUES (n * n);
    EXCEPTION WHEN integrity_constraint_violation THEN
        GET STACKED DIAGNOSTICS state = RETURNED_SQLSTATE, name = CONSTRAINT_NAME;
        RETURN state || name || SQLERRM || (SELECT count(*) FROM t);
    END;
    RETURN 'done';
END $$;
SELECT attempt(1); SELECT attempt(0); SELECT attempt(2); SELECT * FROM t ORDER BY a; SELECT * FROM child;
SELECT attempt(5), attempt(1); SELECT count(*) FROM t;
DO $$ BEGIN FOR i IN 1..5 LOOP BEGIN INSERT INTO t VALUES (i + 1000); IF i % 2 = 0 THEN RAISE 'even'; END IF; EXCEPTION WHEN raise_exception THEN NULL; END; END LOOP; END $$;
DO $$ BEGIN DELETE FROM child; RAISE 'stop'; EXCEPTION WHEN OTHERS THEN NULL; END $$;
DO $$ BEGIN DELETE FROM child; RAISE 'stop'; END $$;
SELECT a FROM t WHERE a > 1000 ORDER BY a; SELECT * FROM child;
DO $$ BEGIN ALTER TABLE t ADD c int; UPDATE t SET c = a; CREATE TABLE u AS SELECT c FROM t; ALTER TABLE t ALTER b SET NOT NULL;
EXCEPTION WHEN not_null_violation THEN CREATE TABLE v (x int); INSERT INTO v VALUES (7); END $$;
SELECT * FROM u; SELECT * FROM v; SELECT * FROM t WHERE a = 1;
BEGIN; SAVEPOINT s; SELECT attempt(7); ROLLBACK TO s; SELECT attempt(8); COMMIT; SELECT a FROM t WHERE a BETWEEN 105 AND 110;
--- blocks change the schema
DO $$ BEGIN CREATE TYPE mood AS ENUM ('a', 'b'); EXCEPTION WHEN duplicate_object THEN NULL; END $$;
DO $$ BEGIN CREATE TYPE mood AS ENUM ('c'); EXCEPTION WHEN duplicate_object THEN NULL; END $$;
DO $$
DECLARE r record;
BEGIN
    CREATE TABLE one (id serial PRIMARY KEY, m mood); CREATE TABLE two (id int);
    IF NOT EXISTS (SELECT FROM information_schema.columns WHERE table_name = 'one' AND column_name = 'm') THEN RAISE 'missing'; END IF;
    FOR r IN SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1 LOOP
        EXECUTE format('ALTER TABLE %I ADD extra text DEFAULT %L', r.tablename, r.tablename);
        EXECUTE format('INSERT INTO %I (id) VALUES ($1)', r.tablename) USING 5;
    END LOOP;
    PERFORM setval(pg_get_serial_sequence('one', 'id'), (SELECT max(id) FROM one));
    INSERT INTO one (m) VALUES ('b');
    CREATE TEMP TABLE scratch ON COMMIT DROP AS SELECT * FROM one;
    INSERT INTO two SELECT id FROM scratch;
END $$;
SELECT * FROM one ORDER BY id; SELECT * FROM two ORDER BY 1, 2; SELECT * FROM scratch;
CREATE SCHEMA app; CREATE TABLE app.one (id int); INSERT INTO app.one VALUES (42);
CREATE FUNCTION pinned() RETURNS text LANGUAGE plpgsql SET search_path = app AS $$
BEGIN SET LOCAL app.who = 'me'; RETURN (SELECT max(id) || current_setting('app.who') FROM one); END $$;
SELECT pinned(); SELECT max(id) FROM one;
SET app.user_id = '7';
DO $$ BEGIN INSERT INTO two VALUES (current_setting('app.user_id')::int); PERFORM set_config('app.user_id', '8', false); END $$;
SELECT current_setting('app.user_id'), max(id) FROM two;
SELECT id, extra INTO TEMP three FROM two WHERE id = 7; TABLE three;
CREATE TYPE pair AS (n int, label text); CREATE TABLE holder (p pair, ps pair[]);
INSERT INTO holder VALUES (ROW(1, 'a "b"'), ARRAY[ROW(2, NULL)::pair]); SELECT p, (p).label, ps[1].n FROM holder;
ALTER TYPE pair RENAME ATTRIBUTE label TO title; SELECT (p).title FROM holder;
CREATE FUNCTION plus(text, int) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT $1 || $2';
CREATE OPERATOR +++ (FUNCTION = plus, LEFTARG = text, RIGHTARG = int); SELECT extra +++ id FROM one ORDER BY id;
CREATE AGGREGATE joined (int) (SFUNC = plus, STYPE = text, INITCOND = '>'); SELECT joined(id ORDER BY id) FROM one;
DROP FUNCTION plus; DROP FUNCTION plus CASCADE; SELECT joined(1);
