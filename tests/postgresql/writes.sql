-- insert
CREATE TABLE t (id serial PRIMARY KEY, name varchar(5) NOT NULL UNIQUE, n int DEFAULT 7 CHECK (n >= 0), c char(3), d numeric(6,2))
INSERT INTO t (name) VALUES ('a') RETURNING *
INSERT INTO t (name, n, d) VALUES ('b', DEFAULT, 1.005), ('c       ', 2.5, -0.001) RETURNING id, upper(name), n * 2, d
INSERT INTO t (name) VALUES ('a')
INSERT INTO t (name) VALUES ('toolong')
INSERT INTO t (name) VALUES ('toolong'::varchar(2)) RETURNING *
INSERT INTO t (name, n, c) VALUES ('x', -1, 'a')
INSERT INTO t (name, d) VALUES ('x', 9999.995)
INSERT INTO t (id, name) VALUES (NULL, 'x')
INSERT INTO t DEFAULT VALUES
INSERT INTO t (name, n) VALUES ('d', (SELECT max(n) FROM t)), ('e', (SELECT count(*) FROM t)) RETURNING *
INSERT INTO t (name, n) SELECT p0::VARCHAR, p1::INTEGER FROM (VALUES ('g', 1, 1), ('f', 2, 0)) AS imp_sen(p0, p1, sen_counter) ORDER BY sen_counter RETURNING t.id, t.id AS id__1, name
INSERT INTO t (name, d) SELECT * FROM UNNEST(('{h,i}')::varchar[], ('{1.5,NULL}')::numeric[]) RETURNING *
WITH s AS (SELECT * FROM t WHERE id < 3) INSERT INTO public.t AS x (c, name) (SELECT 'z', name || 'x' FROM s ORDER BY id DESC) RETURNING x.*
INSERT INTO t (name) WITH s AS (SELECT 'w') TABLE s;
INSERT INTO t (name, n) SELECT g, floor(random()) FROM generate_series(1, 40) g
INSERT INTO t (name) SELECT name FROM t WHERE false RETURNING id
SELECT * FROM t ORDER BY id
INSERT INTO t (name) SELECT 'q' || g % 30 FROM generate_series(1, 40) g
CREATE TABLE g (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, a int)
INSERT INTO g VALUES (1, 1)
INSERT INTO g VALUES (DEFAULT, 1), (DEFAULT, 2) RETURNING *
UPDATE g SET id = DEFAULT WHERE id = 1 RETURNING *
INSERT INTO g OVERRIDING SYSTEM VALUE VALUES (0, 1) RETURNING *
UPDATE g SET id = 5

-- update and delete
CREATE TABLE t (id int PRIMARY KEY, a int NOT NULL DEFAULT 3, b int, s varchar(4))
CREATE TABLE u (k int, v text)
INSERT INTO t VALUES (1, 1, 10, 'a'), (2, 2, 20, 'b'), (3, 3, NULL, NULL)
INSERT INTO u VALUES (1, 'x'), (1, 'x'), (2, 'y')
INSERT INTO u DEFAULT VALUES RETURNING *
UPDATE t SET a = b, b = a WHERE id = 1 RETURNING *
UPDATE t SET a = a
UPDATE t SET a = 0 WHERE id = NULL
UPDATE t SET a = 0 WHERE id = -9223372036854775807
UPDATE t SET a = b
UPDATE t SET a = a + 2147483647 WHERE id = 1
UPDATE t SET a = 1 / 0 WHERE id = 99
UPDATE t SET s = 'toolong' WHERE id = 99
UPDATE t SET a = 1, a = 2
UPDATE t SET id = 2 WHERE id = 1
UPDATE t SET (a, s) = (DEFAULT, s || '!') WHERE id IN (1, 3) AND b IS NOT NULL RETURNING *
UPDATE t SET (b, s) = (SELECT count(*), max(v) FROM u WHERE k = id) RETURNING *
UPDATE t SET a = a + 1, s = v FROM u WHERE k = id RETURNING *
UPDATE t SET a = x.a FROM (VALUES (1, 50), (3, 70)) x (id, a) WHERE x.id = t.id RETURNING t.a, x.id
UPDATE t SET a = t.a + 1 FROM t o WHERE o.id = t.id RETURNING o.a, t.a
UPDATE t SET b = 0 FROM u JOIN u w USING (k) WHERE k = id RETURNING id, k, w.v
WITH m AS (SELECT max(a) a FROM t) UPDATE t SET b = m.a FROM m RETURNING id, b, (SELECT count(*) FROM u WHERE k = id)
UPDATE t SET id = id + 10, b = floor(random()) WHERE a > 60 RETURNING *
UPDATE u SET v = v || k RETURNING *
DELETE FROM t USING u WHERE k = id AND v = 'x1' RETURNING *
DELETE FROM u WHERE k NOT IN (SELECT id FROM t) RETURNING v
DELETE FROM t WHERE id = 2 AND a = 0
DELETE FROM t WHERE id = 2 RETURNING a
BEGIN READ ONLY
DELETE FROM t
ROLLBACK
TABLE t

-- on conflict
CREATE TABLE t (id int PRIMARY KEY, code varchar(5) UNIQUE, n int NOT NULL DEFAULT 1)
INSERT INTO t VALUES (1, 'a'), (1, 'b'), (2, 'a'), (3, 'A'), (4, NULL), (5, NULL) ON CONFLICT DO NOTHING RETURNING *
INSERT INTO t VALUES (9, 'a') ON CONFLICT (id) DO NOTHING
INSERT INTO t VALUES (9, 'a') ON CONFLICT (n) DO NOTHING
INSERT INTO t VALUES (9, 'a', 5), (6, 'f', 6) ON CONFLICT (code) DO UPDATE SET n = t.n + excluded.n RETURNING *
INSERT INTO t VALUES (1, 'p'), (3, 'q') ON CONFLICT ON CONSTRAINT t_pkey DO UPDATE SET code = upper(excluded.code), n = DEFAULT WHERE t.n > 1 RETURNING *
INSERT INTO t VALUES (7, 'x'), (7, 'y') ON CONFLICT (id) DO UPDATE SET n = 2
INSERT INTO t VALUES (1, 'x'), (1, 'y') ON CONFLICT (id) DO UPDATE SET n = t.n
INSERT INTO t VALUES (1, 'f') ON CONFLICT (id) DO UPDATE SET code = excluded.code
INSERT INTO t VALUES (1, 'x', NULL) ON CONFLICT DO NOTHING
INSERT INTO t SELECT id + 1 FROM t ON CONFLICT (id) DO UPDATE SET (n, code) = (SELECT excluded.id, t.code) RETURNING *
CREATE TABLE h (a int, b int, n int, UNIQUE (a, b))
INSERT INTO h VALUES (1, 1, 1)
INSERT INTO h VALUES (1, 1, 2), (1, NULL, 3) ON CONFLICT (b, a) DO UPDATE SET n = excluded.n RETURNING *

-- foreign keys and truncate
CREATE TABLE p (id serial PRIMARY KEY, up int REFERENCES p)
CREATE TABLE c (id int PRIMARY KEY, p int REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE)
INSERT INTO p VALUES (1, 2), (2, 3), (3, NULL), (4, 3)
INSERT INTO p VALUES (5, 6)
INSERT INTO c VALUES (1, 1), (2, 4)
UPDATE c SET p = 9 WHERE id = 1
DELETE FROM p WHERE id = 2
UPDATE p SET id = 8 WHERE id = 4
TRUNCATE p
TRUNCATE missing
BEGIN
DELETE FROM p
TABLE c
ROLLBACK
BEGIN
INSERT INTO c VALUES (3, 1)
TRUNCATE TABLE ONLY public.p CASCADE
INSERT INTO c VALUES (1, NULL)
TABLE c
ROLLBACK
TABLE c
BEGIN
TRUNCATE p, "c" RESTART IDENTITY
INSERT INTO p DEFAULT VALUES RETURNING id
COMMIT
TRUNCATE p, c CONTINUE IDENTITY RESTRICT
INSERT INTO p DEFAULT VALUES RETURNING id

-- constraints of cascaded rows
CREATE TABLE p (id int PRIMARY KEY, u int UNIQUE)
CREATE TABLE c (p int REFERENCES p ON DELETE SET NULL ON UPDATE CASCADE, q int, CONSTRAINT filled CHECK (p IS NOT NULL OR q IS NOT NULL), CONSTRAINT small CHECK (p < 10))
CREATE TABLE n (u int NOT NULL REFERENCES p (u) ON UPDATE CASCADE)
INSERT INTO p VALUES (1, 1), (2, 2)
INSERT INTO c VALUES (1, NULL), (2, 2)
INSERT INTO n VALUES (1)
DELETE FROM p WHERE id = 2
UPDATE p SET id = 10
UPDATE p SET u = NULL
DELETE FROM n
DELETE FROM p
UPDATE p SET id = 9
TABLE c

-- time
CREATE TABLE t (id int PRIMARY KEY, a timestamptz DEFAULT now(), b timestamp DEFAULT now(), c date DEFAULT CURRENT_DATE, d timestamp(2) DEFAULT now())
SET TimeZone = 'Pacific/Kiritimati'
BEGIN
INSERT INTO t VALUES (1)
INSERT INTO t VALUES (2, now(), CURRENT_TIMESTAMP, now(), DEFAULT)
INSERT INTO t VALUES (3, '2020-01-01 10:00:00', '2020-01-01 10:00:00+03', '2020-01-01', '2020-01-01 00:00:00.555') RETURNING *
INSERT INTO t SELECT 4, b, a, a, d FROM t WHERE id = 3 RETURNING *
UPDATE t SET a = DEFAULT, b = DEFAULT WHERE id = 3
SELECT id, a = now(), b = localtimestamp, c = current_date, d = localtimestamp(2) FROM t
COMMIT

-- lookups
CREATE TABLE t (a int, b varchar(5), c char(3), n bigint, PRIMARY KEY (a, b), UNIQUE (c))
CREATE INDEX ON t (n)
INSERT INTO t VALUES (1, 'x', 'p', 5), (1, 'X', 'q', NULL), (1, 'x ', NULL, 5), (2, 'é', 'r', -9)
SELECT * FROM t WHERE a = 1 AND b = 'x'
SELECT * FROM t WHERE a = 1 AND b = 'x'::char(3)
SELECT * FROM t WHERE a = 1 AND a = 2
SELECT * FROM t WHERE a = 1 AND b IN ('x', 'X', NULL) AND NOT (n > 5 OR c = 'z')
SELECT * FROM t WHERE a = 5000000000
SELECT * FROM t WHERE a = 1.5
SELECT * FROM t WHERE a = NULL
SELECT * FROM t WHERE a = 'x'
SELECT c, c::text, length(c), c::varchar, 'k', 1, -a FROM t WHERE 'p    ' = c LIMIT 21
SELECT b FROM t WHERE n = -9 AND b LIKE '_'
SELECT b FROM t WHERE a IN (2, 1, 1) ORDER BY n DESC, b LIMIT 2 OFFSET 1
SELECT b FROM t WHERE a = 1 ORDER BY c NULLS FIRST LIMIT ALL
SELECT b FROM t WHERE a = 1 ORDER BY 1 DESC
SELECT n FROM t WHERE a = 1 ORDER BY n FETCH FIRST 1 ROW WITH TIES
SELECT b FROM t WHERE a = 1 LIMIT -1
SELECT FROM t WHERE a = 1
