--- row and statement triggers
CREATE TABLE item (id serial PRIMARY KEY, name text NOT NULL, price int, twice int GENERATED ALWAYS AS (price * 2) STORED, data jsonb, at timestamptz);
CREATE TABLE log (n serial, entry text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO log (entry) VALUES (concat_ws(' ', TG_NAME, TG_WHEN, TG_LEVEL, TG_OP, TG_TABLE_NAME, TG_NARGS, TG_ARGV[0], OLD.id, NEW.id, (SELECT count(*) FROM item)));
    RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END;
END $$;
CREATE FUNCTION fix() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NEW.price < 0 THEN RETURN NULL; END IF;
    NEW.name := coalesce(NEW.name, 'item ' || (SELECT count(*) FROM item)); NEW.price := NEW.price + 1;
    RETURN NEW;
END $$;
CREATE TRIGGER a_fix BEFORE INSERT OR UPDATE OF price ON item FOR EACH ROW EXECUTE FUNCTION fix();
CREATE TRIGGER b_row BEFORE INSERT OR UPDATE OR DELETE ON item FOR EACH ROW EXECUTE FUNCTION note('it''s', 2);
CREATE TRIGGER c_row AFTER INSERT OR UPDATE OR DELETE ON item FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER d_when AFTER UPDATE ON item FOR EACH ROW WHEN (OLD.* IS DISTINCT FROM NEW.* AND NEW.price > 5) EXECUTE FUNCTION note();
CREATE TRIGGER e_first BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON item EXECUTE FUNCTION note();
CREATE TRIGGER f_last AFTER INSERT OR UPDATE OR DELETE OR TRUNCATE ON item EXECUTE FUNCTION note();
INSERT INTO item (name, price, data, at) VALUES ('a\"b', 1, '{"k": [1.50, "x"]}', '2020-01-01 00:00+03'), (NULL, 2, NULL, NULL), ('skipped', -1, NULL, NULL) RETURNING *;
UPDATE item SET name = name || '!' WHERE id = 1; UPDATE item SET price = 7 WHERE id = 2 RETURNING *; UPDATE item SET price = 0 WHERE false;
INSERT INTO item (id, name, price) VALUES (1, 'again', 3), (9, 'nine', 9) ON CONFLICT (id) DO UPDATE SET price = excluded.price RETURNING id, price, xmax = 0;
DELETE FROM item WHERE id = 2; TABLE item ORDER BY id;
ALTER TABLE item DISABLE TRIGGER b_row; DELETE FROM item WHERE id = 9; ALTER TABLE item DISABLE TRIGGER USER; DELETE FROM item WHERE id = 8;
SELECT tgname, tgenabled FROM pg_trigger ORDER BY 1;
ALTER TABLE item ENABLE TRIGGER USER;
WITH gone AS (DELETE FROM item RETURNING id) INSERT INTO log (entry) SELECT 'gone ' || id FROM gone;
TRUNCATE item; SELECT entry FROM log ORDER BY n;
--- transition tables
CREATE TABLE vote (id int PRIMARY KEY, post int, score int);
CREATE TABLE total (post int PRIMARY KEY, score bigint);
CREATE FUNCTION tally() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP <> 'INSERT' THEN
        UPDATE total SET score = total.score - s.score FROM (SELECT post, sum(score) AS score FROM removed GROUP BY post) s WHERE s.post = total.post;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        WITH s AS (SELECT post, sum(score) FROM added GROUP BY post) INSERT INTO total TABLE s ON CONFLICT (post) DO UPDATE SET score = total.score + excluded.score;
    END IF;
    RETURN NULL;
END $$;
CREATE TRIGGER i AFTER INSERT ON vote REFERENCING NEW TABLE AS added EXECUTE FUNCTION tally();
CREATE TRIGGER u AFTER UPDATE ON vote REFERENCING OLD TABLE AS removed NEW TABLE AS added EXECUTE FUNCTION tally();
CREATE TRIGGER d AFTER DELETE ON vote REFERENCING OLD TABLE AS removed EXECUTE FUNCTION tally();
INSERT INTO vote SELECT n, n % 3, n FROM generate_series(1, 6000) n; TABLE total ORDER BY 1;
UPDATE vote SET post = 5 WHERE id < 10; DELETE FROM vote WHERE id > 20; DELETE FROM vote WHERE false; TABLE total ORDER BY 1;
--- actions of foreign keys fire triggers
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE middle (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE leaf (id int PRIMARY KEY, middle int REFERENCES middle ON DELETE SET NULL, up int REFERENCES leaf ON DELETE CASCADE, CHECK (id::text ~ '^\d+$' AND (middle IS NOT NULL OR id <> 3)));
CREATE TABLE log (entry text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (concat(TG_OP, OLD, NEW)); RETURN NULL; END $$;
CREATE TRIGGER note AFTER UPDATE OR DELETE ON leaf FOR EACH ROW EXECUTE FUNCTION note();
INSERT INTO parent VALUES (1), (2); INSERT INTO middle VALUES (1, 1), (2, 2); INSERT INTO leaf VALUES (1, 1), (2, 1), (3, 2);
UPDATE parent SET id = 5 WHERE id = 1; DELETE FROM parent WHERE id = 5; DELETE FROM parent;
TABLE middle; TABLE leaf ORDER BY id; TABLE log ORDER BY 1;
INSERT INTO leaf SELECT n, NULL, CASE n WHEN 10 THEN 1 ELSE n - 1 END FROM generate_series(10, 80) n;
DELETE FROM leaf WHERE id = 1; SELECT count(*) FROM leaf; SELECT count(*) FROM log;
--- triggers that use their own table
CREATE TABLE t (id int PRIMARY KEY, n int, body text, words tsvector);
CREATE FUNCTION chain() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF NEW.n > 0 THEN INSERT INTO t VALUES (NEW.id + 1, NEW.n - 1); END IF; RETURN NEW; END $$;
CREATE TRIGGER chain AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION chain();
CREATE TRIGGER words BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.english', body);
INSERT INTO t VALUES (1, 4, 'Running dogs'); TABLE t ORDER BY id;
INSERT INTO t VALUES (-1, 2); SELECT count(*) FROM t;
CREATE FUNCTION meddle() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE t SET body = concat(body, 'x') WHERE id = 2; RETURN NEW; END $$;
CREATE TRIGGER meddle BEFORE UPDATE OF n ON t FOR EACH ROW EXECUTE FUNCTION meddle();
UPDATE t SET n = 9 WHERE id = 1; UPDATE t SET n = 9 WHERE id = 2; TABLE t ORDER BY id;
CREATE OR REPLACE FUNCTION meddle() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ALTER TABLE t ADD c int; RETURN NEW; END $$;
UPDATE t SET n = 8 WHERE id = 1;
CREATE OR REPLACE FUNCTION meddle() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN TRUNCATE t; RETURN NEW; END $$;
UPDATE t SET n = 8 WHERE id = 1;
ALTER FUNCTION meddle RENAME TO other; ALTER TABLE t RENAME TO u; DROP FUNCTION other; DROP FUNCTION other CASCADE;
CREATE TRIGGER z BEFORE UPDATE ON u FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
UPDATE u SET n = 9; COMMENT ON TRIGGER z ON u IS E'two\nlines'; SELECT obj_description(oid) FROM pg_trigger WHERE tgname = 'z';
--- constraint triggers
CREATE TABLE entry (id serial PRIMARY KEY, amount int);
CREATE FUNCTION balanced() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN IF (SELECT sum(amount) FROM entry) <> 0 THEN RAISE check_violation; END IF; RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER balanced AFTER INSERT ON entry DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balanced();
INSERT INTO entry (amount) VALUES (1);
BEGIN; INSERT INTO entry (amount) VALUES (1); INSERT INTO entry (amount) VALUES (-1); COMMIT;
BEGIN; INSERT INTO entry (amount) VALUES (1); SAVEPOINT s; SET CONSTRAINTS balanced IMMEDIATE; ROLLBACK TO s; COMMIT;
BEGIN; INSERT INTO entry (amount) VALUES (1); ALTER TABLE entry ADD x int; ROLLBACK;
BEGIN; SET CONSTRAINTS ALL IMMEDIATE; INSERT INTO entry (amount) VALUES (1); ROLLBACK;
SELECT amount FROM entry ORDER BY id; SELECT pg_get_triggerdef(oid) FROM pg_trigger;
