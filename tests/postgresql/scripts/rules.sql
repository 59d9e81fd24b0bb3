--- checks and generated columns
CREATE FUNCTION slug(text) RETURNS text LANGUAGE sql IMMUTABLE AS $$ SELECT regexp_replace(lower($1), '\W+', '-', 'g') $$;
CREATE TABLE doc (
    id serial PRIMARY KEY CHECK (id < 100), title text NOT NULL CHECK (title ~ '^[A-Z]'), data jsonb CHECK (jsonb_typeof(data) = 'object'),
    tags text[] CHECK (cardinality(tags) < 3), slug text NOT NULL GENERATED ALWAYS AS (slug(title)) STORED UNIQUE,
    kind varchar(4) GENERATED ALWAYS AS (data->>'kind') STORED, words tsvector GENERATED ALWAYS AS (to_tsvector('english', title)) STORED);
INSERT INTO doc (title, data) VALUES ('Hello, dogs', '{"kind": "a"}'), ('Second', NULL) RETURNING *;
INSERT INTO doc (title) VALUES ('lower'); INSERT INTO doc (title, data) VALUES ('X', '[]'); INSERT INTO doc (title, tags) VALUES ('X', '{a,b,c}');
INSERT INTO doc (title) VALUES ('Hello  DOGS'); INSERT INTO doc (title, data) VALUES ('X', '{"kind": "too long"}'); INSERT INTO doc (title, slug) VALUES ('X', 'x');
INSERT INTO doc (title) VALUES (NULL); INSERT INTO doc (id, title) VALUES (100, 'Y');
UPDATE doc SET title = 'New one', kind = DEFAULT WHERE id = 2 RETURNING *; UPDATE doc SET title = 'new' WHERE id = 2; UPDATE doc SET slug = 'a';
INSERT INTO doc (title) VALUES ('New  one') ON CONFLICT (slug) DO UPDATE SET data = '{"kind": "b"}' RETURNING id, kind;
ALTER TABLE doc ADD CHECK (title !~ 'dogs'); ALTER TABLE doc ADD CONSTRAINT cats CHECK (title !~ 'cats'); UPDATE doc SET title = 'No cats' WHERE id = 1;
ALTER TABLE doc RENAME title TO heading; ALTER TABLE doc RENAME CONSTRAINT cats TO felines; UPDATE doc SET heading = 'No cats' WHERE id = 1;
ALTER TABLE doc ADD size int GENERATED ALWAYS AS (octet_length(md5(heading)) + id) STORED; TABLE doc ORDER BY id;
ALTER TABLE doc ALTER slug DROP EXPRESSION; UPDATE doc SET slug = 'own', heading = 'Other' WHERE id = 1 RETURNING slug, words;
DROP FUNCTION slug; ALTER TABLE doc DROP data CASCADE; ALTER TABLE doc DROP CONSTRAINT felines; INSERT INTO doc (heading, slug) VALUES ('Two cats', 'c') RETURNING *;
SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'doc'::regclass ORDER BY 1;
--- keys that MySQL cannot compare
CREATE EXTENSION citext; CREATE TYPE state AS ENUM ('new', 'done');
CREATE TABLE k (id int PRIMARY KEY, data jsonb, n numeric UNIQUE, path int[] UNIQUE, span interval UNIQUE, mail citext UNIQUE, s state, a int, b text, UNIQUE NULLS NOT DISTINCT (a, id));
CREATE UNIQUE INDEX by_kind ON k ((data->>'kind'), s) WHERE data ? 'live'; CREATE UNIQUE INDEX ON k ((data->'v'));
INSERT INTO k VALUES (1, '{"kind": "a", "live": 1, "v": [1.0]}', 1.50, '{1,2}', '1 day', 'Ann@x', 'new');
INSERT INTO k (id, data, s) VALUES (2, '{"kind": "a", "live": 1}', 'new'); INSERT INTO k (id, data, s) VALUES (2, '{"kind": "a"}', 'new');
INSERT INTO k (id, data) VALUES (3, '{"v": [1]}'); INSERT INTO k (id, n) VALUES (3, 1.5); INSERT INTO k (id, path) VALUES (3, '{1,2}');
INSERT INTO k (id, span) VALUES (3, '24 hours'); INSERT INTO k (id, mail) VALUES (3, 'ANN@X'); INSERT INTO k (id, path) VALUES (3, '{1,2,NULL}');
UPDATE k SET data = data || '{"live": 2}' WHERE id = 2; UPDATE k SET data = data || '{"live": 2}', s = 'done' WHERE id = 2;
INSERT INTO k (id, data, s) VALUES (4, '{"kind": "a", "live": 1}', 'done') ON CONFLICT ((data->>'kind'), s) WHERE data ? 'live' DO UPDATE SET b = 'hit' RETURNING id, b;
INSERT INTO k (id, n) VALUES (4, 1.500) ON CONFLICT (n) DO NOTHING; INSERT INTO k (id, mail) VALUES (4, 'ann@X') ON CONFLICT DO NOTHING;
SELECT id FROM k WHERE mail = 'ANN@x';
CREATE UNIQUE INDEX nulls ON k (a) NULLS NOT DISTINCT; UPDATE k SET a = id WHERE id > 1; CREATE UNIQUE INDEX nulls ON k (a) NULLS NOT DISTINCT; INSERT INTO k (id) VALUES (5);
ALTER TABLE k RENAME n TO amount; INSERT INTO k (id, a, amount) VALUES (6, 6, 1.5); ALTER TYPE state RENAME VALUE 'new' TO 'fresh';
INSERT INTO k (id, a, data, s) VALUES (7, 7, '{"kind": "a", "live": 1}', 'fresh');
DROP INDEX nulls; ALTER TABLE k DROP path, ADD c int; INSERT INTO k (id) VALUES (5); TABLE k ORDER BY id;
SELECT indexdef FROM pg_indexes WHERE tablename = 'k' ORDER BY 1;
CREATE TABLE p (key jsonb PRIMARY KEY, v int); INSERT INTO p VALUES ('{"a": 1}', 1); INSERT INTO p VALUES ('{"a": 1.0}', 2) ON CONFLICT (key) DO UPDATE SET v = 5; TABLE p;
--- long text in unique keys
CREATE TABLE page (id serial PRIMARY KEY, url text UNIQUE, site text, path text, raw bytea UNIQUE, UNIQUE (site, path));
CREATE UNIQUE INDEX ON page (lower(path)) WHERE site IS NULL;
INSERT INTO page (url, site, path) VALUES (repeat('a', 2000), repeat('s', 900), 'p'), (repeat('a', 2000) || 'b', repeat('s', 900), 'q'), ('u', NULL, repeat('P', 1000));
INSERT INTO page (url) VALUES (repeat('a', 2000)); INSERT INTO page (site, path) VALUES (repeat('s', 900), 'p'); INSERT INTO page (path) VALUES (repeat('p', 1000));
INSERT INTO page (url) VALUES ('u') ON CONFLICT (url) DO UPDATE SET raw = 'x' RETURNING id, raw;
INSERT INTO page (url) VALUES ('u') ON CONFLICT ON CONSTRAINT page_url_key DO NOTHING; INSERT INTO page (url) VALUES ('U'), ('u ');
SELECT id FROM page WHERE url = repeat('a', 2000); ALTER TABLE page RENAME url TO address; INSERT INTO page (address) VALUES ('u');
DELETE FROM page WHERE length(address) > 100; UPDATE page SET path = left(path, 10);
CREATE TABLE link (address text REFERENCES page (address), path text, site text, FOREIGN KEY (path, site) REFERENCES page (path, site));
INSERT INTO link VALUES ('u'); INSERT INTO link VALUES ('v'); INSERT INTO page (address) VALUES ('u');
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid IN ('page'::regclass, 'link'::regclass) ORDER BY 1;
--- constraints that are not valid
CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE t (id int PRIMARY KEY, p int, n int);
INSERT INTO parent VALUES (1); INSERT INTO t VALUES (1, 1, 1), (2, 9, -1);
ALTER TABLE t ADD CONSTRAINT positive CHECK (n > 0) NOT VALID; ALTER TABLE t ADD CONSTRAINT linked FOREIGN KEY (p) REFERENCES parent NOT VALID;
SELECT conname, convalidated, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 't'::regclass ORDER BY 1;
INSERT INTO t VALUES (3, 1, 0); INSERT INTO t VALUES (3, 8, 1); UPDATE t SET p = 1 WHERE id = 2;
ALTER TABLE t VALIDATE CONSTRAINT positive; ALTER TABLE t VALIDATE CONSTRAINT linked;
ALTER TABLE t ADD stamp text DEFAULT md5('x' || current_schema()); TABLE t ORDER BY id;
UPDATE t SET n = 2 WHERE id = 2; ALTER TABLE t VALIDATE CONSTRAINT positive; UPDATE t SET n = 0;
BEGIN; INSERT INTO parent VALUES (9); ALTER TABLE t VALIDATE CONSTRAINT linked; COMMIT;
SELECT conname, convalidated FROM pg_constraint WHERE conrelid = 't'::regclass ORDER BY 1;
COMMENT ON CONSTRAINT positive ON t IS 'why'; SELECT obj_description(oid) FROM pg_constraint WHERE conname = 'positive';
ALTER TABLE t ADD q int REFERENCES parent ON DELETE SET NULL, ADD CHECK (q IS NOT NULL OR n > 1 OR id < 3); INSERT INTO t VALUES (3, 9, 1, '', 1);
DELETE FROM t WHERE id = 1; DELETE FROM parent WHERE id = 1;
--- conversions and new columns
CREATE DOMAIN positive AS int CHECK (VALUE > 0) DEFAULT 5;
CREATE TABLE t (id serial PRIMARY KEY, a text, b int, c text UNIQUE, d timestamp, e text, f float8, g jsonb);
CREATE TABLE child (t int REFERENCES t ON DELETE CASCADE);
INSERT INTO t (a, b, c, d, e, f, g) VALUES ('{"k": 1}', 0, ' 7 ', '2020-06-01 12:00', 'x,y', 1.5, '[1.10]'), (NULL, 5, '8', NULL, NULL, 2.5, '"s"'), ('[]', NULL, '9', NULL, '', NULL, NULL);
DELETE FROM t WHERE id = 3; INSERT INTO child VALUES (1), (2);
ALTER TABLE t ALTER a TYPE jsonb USING a::jsonb, ALTER b TYPE bool USING b > 0, ALTER c TYPE int USING c::int;
ALTER TABLE t ALTER e TYPE text[] USING coalesce(string_to_array(e, ','), '{}'), ALTER e SET NOT NULL, ALTER f TYPE int;
ALTER TABLE t ALTER d TYPE timestamptz USING d AT TIME ZONE 'Europe/Berlin'; TABLE t ORDER BY id;
ALTER TABLE t ALTER c TYPE int USING 1; ALTER TABLE t ALTER c TYPE int USING 1 / (c - 8); ALTER TABLE t ALTER c TYPE varchar(1) USING c * 10;
ALTER TABLE t ADD p positive, ADD h text NOT NULL DEFAULT to_char(now(), 'CC'), ADD r float8 DEFAULT random() UNIQUE;
SELECT p, h, count(DISTINCT r) FROM t GROUP BY 1, 2; ALTER TABLE t DROP r; ALTER TABLE t ALTER c TYPE positive USING c - 7;
ALTER TABLE t ADD i int NOT NULL DEFAULT 3, ALTER i DROP DEFAULT; ALTER TABLE t ADD i int NOT NULL DEFAULT 3, ALTER i SET DEFAULT 4; INSERT INTO t (e) VALUES ('{}');
BEGIN; INSERT INTO t (e, i) VALUES ('{z}', 1); ALTER TABLE t ALTER i TYPE text USING 'n' || i; TABLE t ORDER BY id; ROLLBACK;
INSERT INTO t (e, i) VALUES ('{}', 2); TABLE t ORDER BY id; TABLE child ORDER BY 1;
--- keys between integer types
CREATE TABLE big (id bigint PRIMARY KEY); CREATE TABLE small (id serial PRIMARY KEY, big int REFERENCES big ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE wide (small bigint REFERENCES small ON UPDATE CASCADE);
INSERT INTO big VALUES (1), (2), (5000000000); INSERT INTO small (big) VALUES (1), (2); INSERT INTO small (big) VALUES (3);
INSERT INTO wide VALUES (1); INSERT INTO wide VALUES (5000000000); UPDATE big SET id = 7 WHERE id = 1; DELETE FROM big WHERE id <> 7; DELETE FROM big;
UPDATE small SET id = 4; TABLE small; TABLE wide;
ALTER TABLE small ALTER id TYPE bigint, ALTER big TYPE bigint; ALTER TABLE wide ALTER small TYPE int; INSERT INTO wide VALUES (5); DELETE FROM big;
CREATE TABLE code (c char(4) PRIMARY KEY); CREATE TABLE used (c char(4) REFERENCES code); INSERT INTO code VALUES ('ab'); INSERT INTO used VALUES ('ab');
ALTER TABLE used ALTER c TYPE varchar(9); ALTER TABLE code ALTER c TYPE varchar(9); DELETE FROM code; INSERT INTO used VALUES ('ab'); TABLE used;
DROP TABLE small CASCADE;
--- a rewrite keeps the values of a column that is no longer generated
CREATE TABLE t (a int, g int GENERATED ALWAYS AS (a + 1) STORED); INSERT INTO t VALUES (1), (2);
ALTER TABLE t ALTER g DROP EXPRESSION, ALTER a TYPE bigint USING a * 2;
CREATE FUNCTION count_rows() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM t';
ALTER TABLE t ADD n bigint DEFAULT count_rows();
SELECT * FROM t ORDER BY a;
--- expressions follow a renamed label
CREATE TYPE grade AS ENUM ('a', 'b', 'c');
CREATE TABLE t (id int PRIMARY KEY, v grade CHECK (v <> 'b'), w grade CHECK (w IN ('a')), is_best bool GENERATED ALWAYS AS (v = 'a') STORED);
CREATE UNIQUE INDEX ON t (w) WHERE v = 'a'; INSERT INTO t VALUES (1, 'a', 'a');
ALTER TYPE grade RENAME VALUE 'b' TO 'y'; ALTER TYPE grade RENAME VALUE 'a' TO 'x';
INSERT INTO t VALUES (2, 'y'); INSERT INTO t VALUES (3, 'x', 'x'); INSERT INTO t VALUES (4, 'x'), (5, 'c', 'x');
SELECT * FROM t ORDER BY id;
--- the actions of one ALTER TABLE run in PostgreSQL's order
CREATE TABLE t (a text, b text); INSERT INTO t VALUES ('5', '6');
ALTER TABLE t ADD d int, ALTER d SET DEFAULT 4, ALTER a TYPE text USING b, ALTER b TYPE text USING a; TABLE t;
ALTER TABLE t ADD e int, ALTER e SET DEFAULT 4, ADD IF NOT EXISTS b int DEFAULT 7, DROP b; TABLE t;
ALTER TABLE t ALTER d DROP DEFAULT, DROP d, ADD d int DEFAULT 7; INSERT INTO t (a) VALUES ('x') RETURNING d;
--- a refresh calls the functions of the definition
CREATE TABLE t (a text); INSERT INTO t VALUES ('A');
CREATE MATERIALIZED VIEW m AS SELECT lower(a) FROM t;
CREATE FUNCTION public.lower(text) RETURNS text LANGUAGE sql AS $$ SELECT 'hidden' $$;
SET search_path = public, pg_catalog; REFRESH MATERIALIZED VIEW m; RESET search_path; TABLE m;
