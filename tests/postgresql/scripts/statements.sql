--- materialized views
CREATE TABLE sale (id int PRIMARY KEY, shop text, total numeric); INSERT INTO sale VALUES (1, 'a', 1.5), (2, 'a', 2), (3, 'b', 4);
CREATE VIEW named AS SELECT upper(shop) AS shop, total FROM sale;
CREATE MATERIALIZED VIEW sums (shop, amount) AS SELECT shop, sum(total), count(*) FROM named GROUP BY shop;
CREATE VIEW top AS SELECT max(amount) FROM sums; CREATE MATERIALIZED VIEW later AS TABLE top WITH NO DATA;
INSERT INTO sale VALUES (4, 'c', 9); TABLE sums ORDER BY 1; TABLE later; REFRESH MATERIALIZED VIEW CONCURRENTLY sums;
CREATE UNIQUE INDEX ON sums (shop); REFRESH MATERIALIZED VIEW CONCURRENTLY sums; REFRESH MATERIALIZED VIEW later; TABLE later;
DELETE FROM sums; INSERT INTO sums VALUES ('x'); TRUNCATE sums; DROP TABLE sums; DROP VIEW named; REFRESH MATERIALIZED VIEW sale;
BEGIN; DELETE FROM sale; REFRESH MATERIALIZED VIEW sums; TABLE sums; ROLLBACK; TABLE sums ORDER BY 1;
ALTER TABLE sale ADD extra int; ALTER TABLE sale DROP extra; ALTER VIEW named RENAME TO renamed; ALTER MATERIALIZED VIEW sums RENAME TO totals; COMMENT ON MATERIALIZED VIEW totals IS 'c';
UPDATE sale SET total = 1; REFRESH MATERIALIZED VIEW totals; TABLE totals ORDER BY 1; TABLE top;
REFRESH MATERIALIZED VIEW later WITH NO DATA; TABLE later;
SELECT matviewname, ispopulated, hasindexes, definition FROM pg_matviews ORDER BY 1;
DROP TABLE sale CASCADE; SELECT count(*) FROM pg_matviews; TABLE totals;
--- writes in WITH
CREATE TABLE tag (id serial PRIMARY KEY, name text UNIQUE, n int DEFAULT 0);
PREPARE find (text) AS WITH new AS (INSERT INTO tag (name) VALUES ($1) ON CONFLICT DO NOTHING RETURNING id)
    SELECT id, true FROM new UNION ALL SELECT id, false FROM tag WHERE name = $1;
EXECUTE find ('a'); EXECUTE find ('a'); EXECUTE find ('b'); EXECUTE find ('c');
WITH u AS (UPDATE tag SET n = n + 1 WHERE name < 'c' RETURNING *) SELECT t.name, t.n, u.n FROM tag t LEFT JOIN u USING (id) ORDER BY 1;
WITH d AS (DELETE FROM tag WHERE name = 'c' RETURNING id) SELECT (SELECT count(*) FROM d), count(*) FROM tag;
WITH u AS (UPDATE tag SET n = 10 WHERE name = 'a' RETURNING id), v AS (UPDATE tag SET n = 20 WHERE id NOT IN (TABLE u) RETURNING id) SELECT (SELECT count(*) FROM u), count(*) FROM v;
WITH u AS (UPDATE tag SET n = n + 1 WHERE name = 'z' RETURNING id) INSERT INTO tag (name) SELECT 'z' WHERE NOT EXISTS (TABLE u);
WITH d AS (DELETE FROM tag WHERE name = 'z' RETURNING name) INSERT INTO tag (name, n) SELECT name || '2', (SELECT count(*) FROM tag) FROM d;
WITH i AS (INSERT INTO tag (name) VALUES ('y') RETURNING id) DELETE FROM tag WHERE n = 0; SELECT name, n FROM tag ORDER BY 1;
--- merge
CREATE TABLE stock (item text PRIMARY KEY, n int NOT NULL, note text DEFAULT 'new'); CREATE TABLE delivery (item text, n int);
INSERT INTO stock VALUES ('a', 1), ('b', 2), ('c', 3); INSERT INTO delivery VALUES ('a', 5), ('b', -2), ('c', 0), ('d', 4), ('e', -1);
MERGE INTO stock AS s USING delivery d ON s.item = d.item
    WHEN MATCHED AND d.n = 0 THEN DO NOTHING
    WHEN MATCHED AND CASE WHEN s.n + d.n > 0 THEN true END THEN UPDATE SET n = s.n + d.n, note = 'more'
    WHEN MATCHED THEN DELETE
    WHEN NOT MATCHED AND d.n > 0 THEN INSERT VALUES (d.item, d.n, DEFAULT);
TABLE stock ORDER BY 1;
PREPARE put (text, int) AS MERGE INTO stock USING (SELECT $1 AS k) v ON item = k WHEN MATCHED THEN UPDATE SET n = $2 WHEN NOT MATCHED THEN INSERT (n, item) VALUES ($2, k);
EXECUTE put ('a', 7); EXECUTE put ('x', 8); EXECUTE put ('y', NULL);
WITH twice AS (SELECT 'a' AS k UNION ALL SELECT 'a') MERGE INTO stock USING twice ON item = k WHEN MATCHED THEN UPDATE SET n = 0;
MERGE INTO stock USING (VALUES ('q'), ('q')) v (k) ON item = k WHEN NOT MATCHED THEN INSERT VALUES (k, 1);
MERGE INTO stock s USING stock o JOIN delivery d ON d.item = o.item ON s.item = o.item || '2' WHEN NOT MATCHED THEN INSERT VALUES (o.item || '2', d.n) WHEN MATCHED THEN DELETE;
DO $$ DECLARE k text := 'a'; BEGIN MERGE INTO stock USING (SELECT 1) v ON item = k WHEN MATCHED THEN DELETE; END $$;
TABLE stock ORDER BY 1;
--- storage options have no effect
CREATE TABLE t (a int PRIMARY KEY, b text) WITH (fillfactor = 70); CREATE INDEX i ON t (b);
ALTER TABLE t SET (autovacuum_enabled = false), ALTER b SET STORAGE EXTERNAL, ALTER b SET STATISTICS 500, REPLICA IDENTITY FULL; ALTER TABLE t CLUSTER ON i;
ALTER INDEX i SET (fillfactor = 50); REINDEX TABLE t; REINDEX INDEX missing; GRANT ALL ON t TO current_user; REVOKE ALL ON t FROM PUBLIC;
BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO t VALUES (1); UPDATE t SET b = 'x' RETURNING *; COMMIT; TABLE t;
DROP TABLE t;
--- UNION ALL in short queries
CREATE TABLE a (id int PRIMARY KEY, s varchar(5), c char(3), n numeric(5,2), j jsonb, at timestamptz);
CREATE TABLE b (id bigint PRIMARY KEY, s text, c char(2), n numeric, j jsonb, at date);
INSERT INTO a VALUES (1, 'x', 'a', 1.5, '{"k": 1}', '2020-01-01 10:00+00'), (2, NULL, NULL, NULL, NULL, NULL);
INSERT INTO b VALUES (5000000000, 'X ', 'b', 2.125, '[1]', '2021-02-03'), (1, 'x', 'a', 1.5, 'null', NULL);
SELECT id, s, n, j FROM a UNION ALL SELECT id, s, n, j FROM b UNION ALL SELECT 3, 'y', 4, NULL ORDER BY 1, 3 DESC, 4;
SELECT c, at FROM a UNION ALL SELECT c, at FROM b ORDER BY 1, 2;
SELECT s, count(*), sum(n), max(id) + 1 FROM (SELECT id, s, n FROM a UNION ALL SELECT id, s, n FROM b) u GROUP BY s ORDER BY s;
SELECT id FROM (SELECT id, s FROM a UNION ALL SELECT id, s FROM b) u WHERE s = 'x' OR s LIKE 'X%' ORDER BY id;
SELECT id FROM a WHERE id NOT IN (SELECT id FROM b WHERE b.s = a.s UNION ALL SELECT NULL WHERE a.id = 7) ORDER BY 1;
(SELECT id FROM a ORDER BY id DESC LIMIT 1) UNION ALL (SELECT id FROM b ORDER BY id LIMIT 1) LIMIT 5 OFFSET 1;
WITH w AS (SELECT id FROM a) SELECT EXISTS (TABLE w UNION ALL TABLE w), (SELECT count(*) FROM (TABLE w UNION ALL TABLE w) u);
SELECT (SELECT id FROM a UNION ALL SELECT id FROM b); SELECT FROM a UNION ALL SELECT FROM b;
UPDATE a SET n = 0 WHERE id IN (SELECT id FROM b UNION ALL SELECT 2) RETURNING n; DELETE FROM b USING (SELECT 1 k UNION ALL SELECT 1) u WHERE id = k;
--- a batch in an array keeps its order through a join
CREATE TABLE task (id int PRIMARY KEY, name text UNIQUE); INSERT INTO task SELECT g, chr(96 + g) FROM generate_series(1, 5) g;
CREATE TABLE job (id serial PRIMARY KEY, n int);
INSERT INTO job (n) SELECT s.n FROM unnest(ARRAY['a', 'a', 'a'], ARRAY[7, 8, 9]) s (name, n) JOIN task ON task.name = s.name;
SELECT * FROM job ORDER BY id;
SELECT array_agg(x), count(s) FROM unnest(ARRAY[2, 2]) WITH ORDINALITY s (x, at) JOIN task ON id = x;
WITH w AS (TABLE task) SELECT s, w.name FROM unnest(ARRAY[3]) WITH ORDINALITY s, w WHERE id = s.s;
