--- a volatile function sees the earlier rows of a write
CREATE TABLE invoice (id int PRIMARY KEY, number int);
CREATE FUNCTION next_number() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT coalesce(max(number), 0) + 1 FROM invoice); END $$;
INSERT INTO invoice VALUES (1, next_number()), (2, next_number()), (3, 10), (4, next_number()) RETURNING *;
ALTER TABLE invoice ALTER number SET DEFAULT next_number();
INSERT INTO invoice (id) VALUES (5), (6) RETURNING *;
INSERT INTO invoice (id) SELECT generate_series(7, 9) RETURNING *;
INSERT INTO invoice SELECT 10, next_number() RETURNING *;
UPDATE invoice SET number = next_number() WHERE id < 4;
SELECT count(DISTINCT number), max(number) FROM invoice;
CREATE FUNCTION touch(int) RETURNS int LANGUAGE sql AS 'UPDATE invoice SET number = -1 WHERE id = $1 RETURNING 0';
UPDATE invoice SET number = touch(id) WHERE id = 1;
--- a query ends after the rows that code needs
CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 5);
CREATE TABLE calls (n int); INSERT INTO calls VALUES (0);
CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS 'UPDATE calls SET n = n + 1 RETURNING n';
CREATE FUNCTION first_only() RETURNS int LANGUAGE sql AS 'SELECT bump() FROM t';
CREATE FUNCTION counted() RETURNS int LANGUAGE plpgsql AS $$ DECLARE x int; BEGIN SELECT bump() INTO x FROM t; GET DIAGNOSTICS x = ROW_COUNT; RETURN x; END $$;
SELECT first_only(); TABLE calls; SELECT counted(); TABLE calls;
DO $$ DECLARE x int; BEGIN SELECT id INTO STRICT x FROM t; END $$;
--- values keep their types on the way through code
CREATE TABLE t (id int PRIMARY KEY, code char(2), flags bit(3)); INSERT INTO t VALUES (1, 'US', '101'), (2, 'FR', '011');
CREATE FUNCTION code_of(int) RETURNS char(2) LANGUAGE sql AS 'SELECT code FROM t WHERE id = $1';
CREATE FUNCTION both_of(int, OUT codes char(2)[], OUT flags bit(3)) LANGUAGE sql AS 'SELECT ARRAY[code], flags FROM t WHERE id = $1';
SELECT code_of(1), both_of(2);
CREATE FUNCTION converted() RETURNS text LANGUAGE plpgsql AS $$
DECLARE mean int := (SELECT avg(id) FROM t); total CONSTANT bigint := count(*) FROM t; result text := (SELECT true FROM t LIMIT 1); list int[]; t record;
BEGIN
    FOR i IN 1..(SELECT avg(x.id) FROM t x) LOOP result := result || i; END LOOP;
    FOR t IN SELECT id FROM t ORDER BY id LOOP result := result || (SELECT count(*) FROM t x WHERE x.id < t.id); END LOOP;
    list[(SELECT min(id) FROM t)] := 5;
    RETURN concat(result, mean, total, list);
END $$;
SELECT converted();
--- settings that code changes
CREATE EXTENSION pg_trgm;
CREATE TABLE t (id int PRIMARY KEY, name text); INSERT INTO t VALUES (1, 'ann'), (2, 'bob');
CREATE FUNCTION log_in(int, bool) RETURNS text LANGUAGE sql AS $$ SELECT set_config('app.name', (SELECT name FROM t WHERE id = $1), $2) $$;
SET app.name = 'nobody'; SELECT log_in(1, false); SHOW app.name; SELECT log_in(2, true); SHOW app.name;
BEGIN; SELECT log_in(2, false); SHOW app.name; ROLLBACK; SHOW app.name;
CREATE FUNCTION alike() RETURNS bigint LANGUAGE sql SET pg_trgm.similarity_threshold = 0.01 AS $$ SELECT count(*) FROM t WHERE similarity(name, 'an') > 0 $$;
SELECT alike(); SELECT log_in(2, false); SELECT alike(); SHOW app.name;
--- a block uses what it has created
DO $$ BEGIN CREATE EXTENSION pgcrypto; IF length(digest('a', 'md5')) <> 16 THEN RAISE 'wrong'; END IF; END $$;
CREATE TABLE t (n int);
DO $$ DECLARE x int; y int; z int; BEGIN
    CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1';
    x := one(); SELECT one() INTO y; EXECUTE 'SELECT one()' INTO z; INSERT INTO t VALUES (x + y + z);
END $$;
TABLE t;
--- the depth of triggers, and statement triggers that several parts share
CREATE TABLE parent (id int PRIMARY KEY, depth int); CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE);
CREATE TABLE log (id serial, entry text);
CREATE FUNCTION note_depth() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.depth := pg_trigger_depth(); RETURN NEW; END $$;
CREATE FUNCTION add_twin() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO parent VALUES (NEW.id + 10); RETURN NULL; END $$;
CREATE TRIGGER depth BEFORE INSERT ON parent FOR EACH ROW EXECUTE FUNCTION note_depth();
CREATE TRIGGER twin AFTER INSERT ON parent FOR EACH ROW WHEN (pg_trigger_depth() = 0) EXECUTE FUNCTION add_twin();
INSERT INTO parent VALUES (1), (2), (3); SELECT * FROM parent ORDER BY id; SELECT pg_trigger_depth();
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log (entry) VALUES (TG_WHEN || TG_OP); RETURN NULL; END $$;
CREATE FUNCTION note_count() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log (entry) SELECT count(*) FROM gone; RETURN NULL; END $$;
CREATE TRIGGER first BEFORE DELETE OR UPDATE ON child EXECUTE FUNCTION note();
CREATE TRIGGER last AFTER UPDATE ON child EXECUTE FUNCTION note();
CREATE TRIGGER counted AFTER DELETE ON child REFERENCING OLD TABLE AS gone EXECUTE FUNCTION note_count();
INSERT INTO child VALUES (1, 1), (2, 2);
MERGE INTO child USING parent p ON p.id = child.id WHEN MATCHED AND p.id = 1 THEN UPDATE SET parent = 2 WHEN MATCHED THEN UPDATE SET parent = 1;
DELETE FROM parent WHERE id < 4; SELECT entry FROM log ORDER BY id;
--- a function in a subquery of SET runs once, and only for a matching row
CREATE TABLE job (id serial PRIMARY KEY); CREATE TABLE schedule (id int PRIMARY KEY, job bigint, note text);
INSERT INTO schedule VALUES (1), (2);
CREATE FUNCTION add_job() RETURNS int[] LANGUAGE sql AS 'INSERT INTO job DEFAULT VALUES RETURNING ARRAY[id]';
UPDATE schedule SET job = (SELECT unnest(add_job())) WHERE id = 3;
UPDATE schedule SET note = 'n' || id, job = (SELECT coalesce((SELECT unnest(add_job())), NULL)) + 10;
SELECT * FROM schedule ORDER BY id; TABLE job;
--- a stable function sees none of the rows of its write
CREATE TABLE t (id int PRIMARY KEY, n bigint, label text); CREATE TABLE other (label text); INSERT INTO other VALUES ('k');
CREATE FUNCTION counted() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM t';
CREATE FUNCTION last_label() RETURNS text LANGUAGE sql AS $$ SELECT concat(max(id), '.') FROM t $$;
CREATE FUNCTION other_label() RETURNS text LANGUAGE sql AS 'SELECT label FROM other';
ALTER TABLE t ALTER n SET DEFAULT counted(), ALTER label SET DEFAULT last_label();
INSERT INTO t (id) VALUES (1), (2), (3) RETURNING *;
CREATE SEQUENCE numbers; UPDATE t SET label = (SELECT other_label()) || nextval('numbers') WHERE id = 1 RETURNING label;
