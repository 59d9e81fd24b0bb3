--- code reads the clock of its transaction
CREATE TABLE t (id int PRIMARY KEY, at timestamptz, local timestamp, said timestamptz DEFAULT statement_timestamp(), old timestamptz DEFAULT ('now'::text)::timestamptz);
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.at := CURRENT_TIMESTAMP; NEW.local := localtimestamp; RETURN NEW; END $$;
CREATE TRIGGER stamp BEFORE INSERT ON t FOR EACH ROW WHEN (CURRENT_TIMESTAMP = now()) EXECUTE FUNCTION stamp();
CREATE FUNCTION in_sql() RETURNS timestamptz LANGUAGE sql AS 'SELECT CURRENT_TIMESTAMP(3)';
CREATE FUNCTION parsed() RETURNS timetz LANGUAGE sql RETURN CURRENT_TIME;
CREATE FUNCTION by_default(at timestamptz DEFAULT CURRENT_TIMESTAMP) RETURNS timestamptz LANGUAGE plpgsql AS 'BEGIN RETURN at; END';
CREATE FUNCTION nested() RETURNS bool LANGUAGE plpgsql AS $$
DECLARE r record; at timestamptz; started timestamptz := statement_timestamp();
BEGIN
    SELECT current_date, localtime INTO r;
    EXECUTE 'SELECT CURRENT_TIMESTAMP' INTO at;
    RETURN r.current_date = now()::date AND r.localtime = now()::time AND at = now()
        AND (SELECT bool_and(by_default() = now() AND statement_timestamp() = started) FROM t);
END $$;
SET TimeZone = 'Asia/Tokyo';
INSERT INTO t (id) VALUES (0) RETURNING said = now();
BEGIN; INSERT INTO t (id) VALUES (1), (2) RETURNING said = statement_timestamp(), said > now();
SELECT id FROM t WHERE at = now() AND local = now()::timestamp AND old = now() ORDER BY id;
SELECT in_sql() = now()::timestamptz(3), parsed() = now()::timetz, by_default() = now(), nested();
DO $$ BEGIN ASSERT CURRENT_TIMESTAMP = now(); END $$;
SELECT 'now'::timestamptz = now(), timestamp 'NOW' = localtimestamp, 'now'::time = localtime, 'today 10:00'::timestamp = current_date + time '10:00', 'now';
SELECT count(*) FROM t WHERE at = 'now'; SELECT count(*) FROM t WHERE at = 'now'::text::timestamptz AND at < 'tomorrow';
COMMIT;
SELECT pg_get_function_arguments('by_default'::regproc), pg_get_functiondef('parsed'::regproc), prosrc FROM pg_proc WHERE proname = 'in_sql';
SELECT parameter_default FROM information_schema.parameters WHERE parameter_name = 'at';
--- views and domains read the clock of their transaction
CREATE VIEW v AS SELECT CURRENT_TIMESTAMP AS at, localtimestamp, current_time(2) AS t, current_timestamp::timestamptz(1) AS c, current_date + 1 AS d;
CREATE DOMAIN present AS timestamptz DEFAULT CURRENT_TIMESTAMP CHECK (VALUE >= CURRENT_TIMESTAMP AND VALUE::timestamp(3) = localtimestamp(3));
CREATE TABLE t (id int, at present);
BEGIN; INSERT INTO t (id) VALUES (1); INSERT INTO t VALUES (2, now());
SELECT at = now(), v.localtimestamp = now()::timestamp, t = now()::timetz(2), now()::present = now() FROM v;
SELECT count(*) FROM t JOIN v USING (at); COMMIT;
ALTER VIEW v RENAME TO w; ALTER DOMAIN present RENAME TO current;
SELECT definition, pg_get_viewdef('w', true) FROM pg_views WHERE viewname = 'w'; SELECT view_definition FROM information_schema.views WHERE table_name = 'w';
SELECT check_clause, domain_default FROM information_schema.check_constraints, information_schema.domains WHERE (constraint_name, domain_name) = ('present_check', 'current');
SELECT pg_get_constraintdef(oid, true), pg_get_expr(conbin, 0) FROM pg_constraint WHERE conname = 'present_check';
--- checks and generated columns overflow and change case as in PostgreSQL
CREATE TABLE n (a int, b int, s smallint, CONSTRAINT product CHECK (a * b <> 7), CONSTRAINT small CHECK (s + s <> 7), wide bigint GENERATED ALWAYS AS (a + b) STORED);
INSERT INTO n VALUES (65536, 32767, 16383), (-65536, 32768, -16384) RETURNING *;
INSERT INTO n VALUES (65536, 32768, 1); INSERT INTO n VALUES (1, 1, 16384); INSERT INTO n VALUES (2147483647, 1, 1);
UPDATE n SET b = b + 1; ALTER TABLE n ADD CHECK (a * a > 0); ALTER TABLE n ADD CHECK (a::bigint * a > 0);
CREATE TABLE w (a int CHECK (abs(a) > 0), b bigint, c int GENERATED ALWAYS AS (a - 1) STORED, d bigint GENERATED ALWAYS AS (a::bigint * a) STORED);
INSERT INTO w VALUES (-2147483648); INSERT INTO w VALUES (2147483647) RETURNING *;
CREATE TABLE c (v text, l text GENERATED ALWAYS AS (lower(v)) STORED, u text GENERATED ALWAYS AS (upper(v)) STORED);
INSERT INTO c SELECT chr(i) FROM generate_series(1, 8600) i WHERE lower(chr(i)) <> upper(chr(i));
INSERT INTO c VALUES ('STRAẞE İ ᾳ ß') RETURNING *;
SELECT v FROM c WHERE l <> lower(v) OR u <> upper(v);
--- a string that resembles the clock's functions stays as it is
CREATE TABLE quoted (id int, "it's" text DEFAULT '"current_date"()' CHECK ("it's" <> '"localtime"()'));
INSERT INTO quoted (id) VALUES (1) RETURNING *;
INSERT INTO quoted VALUES (2, '"localtime"()');
CREATE VIEW quoting AS SELECT "it's", CURRENT_DATE > '2001-01-01' AS later, 'a''"current_date"()' AS t, LOCALTIMESTAMP(0) = now()::timestamp(0) AS same, CURRENT_TIMESTAMP = now() AS exact FROM quoted;
SELECT * FROM quoting;
SELECT pg_get_viewdef('quoting'), pg_get_viewdef('quoting', true);
