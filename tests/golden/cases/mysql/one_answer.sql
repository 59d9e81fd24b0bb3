-- A string for a placeholder takes the type of its context.
CREATE TABLE acct (id INT PRIMARY KEY, bal DECIMAL(12,2), big BIGINT);
INSERT INTO acct VALUES (1, 10.50, 1800000000000000001), (2, 19.99, 5);
PREPARE s FROM 'UPDATE acct SET bal = LEAST(bal + ?, ?) WHERE id = 1';
SET @a = '5', @b = '100', @h = '0.5', @one = '1';
EXECUTE s USING @a, @b;
SELECT bal FROM acct;
PREPARE s FROM 'UPDATE acct SET big = big + ?, bal = ROUND(bal * ?, 2)';
EXECUTE s USING @one, @h;
SELECT * FROM acct;
PREPARE s FROM 'SELECT id FROM acct WHERE GREATEST(big, ?) = 100 OR COALESCE(NULLIF(id, id), ?) > 20';
EXECUTE s USING @b, @a;
PREPARE s FROM 'SELECT id FROM acct ORDER BY IF(id = 1, big DIV big * 20, ?)';
EXECUTE s USING @b;
SELECT LEAST(bal + '5', '100') AS n FROM acct;
-- A parameter that is not a valid date, and the escape character as an expression.
CREATE TABLE log (at DATETIME);
INSERT INTO log VALUES ('2024-05-01');
PREPARE s FROM 'SELECT COUNT(*) FROM log WHERE ? = '''' OR at >= ?';
SET @a = '', @e = '!';
EXECUTE s USING @a, @a;
SELECT COUNT(*) FROM log WHERE at >= '';
PREPARE s FROM 'SELECT ''5%'' LIKE ''5!%'' ESCAPE ? AS m';
EXECUTE s USING @e;
SELECT '5%' LIKE '5!%' ESCAPE CONCAT('', '!') AS a, '5x' LIKE '5!%' ESCAPE @e AS b, '5%' LIKE '5!%' ESCAPE CHAR(33) AS c;
SELECT 'a' LIKE 'a' ESCAPE CONCAT('a', 'b') AS a;
SELECT 'a' LIKE 'a' ESCAPE at AS a FROM log;
-- Pages lose no rows.
CREATE TABLE ev (id INT PRIMARY KEY, day INT, KEY (day));
INSERT INTO ev WITH RECURSIVE n AS (SELECT 0 i UNION ALL SELECT i+1 FROM n WHERE i<99) SELECT a.i*100+b.i, b.i%5 FROM n a, n b;
SELECT id FROM ev ORDER BY day DESC LIMIT 2;
SELECT id FROM ev ORDER BY day DESC LIMIT 2 OFFSET 8000;
SELECT id FROM ev ORDER BY day LIMIT 2 OFFSET 8000;
SELECT DISTINCT day FROM ev LIMIT 2 OFFSET 2;
-- A subquery with a random value runs for each row.
CREATE TABLE usr (id INT PRIMARY KEY, token CHAR(36), r DOUBLE);
INSERT INTO usr (id) VALUES (1), (2), (3);
UPDATE usr SET token = (SELECT UUID()), r = (SELECT RAND() FROM log);
SELECT COUNT(DISTINCT token), COUNT(DISTINCT r) FROM usr;
CREATE TABLE picked SELECT (SELECT UUID()) AS u, (SELECT id FROM usr ORDER BY RAND() LIMIT 1) AS p FROM ev WHERE id < 200;
SELECT COUNT(DISTINCT u), COUNT(DISTINCT p) FROM picked;
SELECT COUNT(*) BETWEEN 1 AND 199 AS n FROM ev WHERE id < 200 AND EXISTS (SELECT 1 FROM log WHERE RAND() < 0.5);
SELECT COUNT(*) BETWEEN 1 AND 199 AS n FROM ev WHERE id < 200 AND 1 IN (SELECT FLOOR(RAND() * 2) FROM log);
-- A random operand is evaluated once.
SELECT COUNT(CASE FLOOR(RAND()*2) WHEN 0 THEN 'a' WHEN 1 THEN 'b' END) AS n FROM ev WHERE id < 200;
SELECT SUM(FLOOR(RAND()*2) * 2 BETWEEN 1 AND 1) AS n, SUM(FLOOR(RAND()*2) IN (0e0, '1')) AS m FROM ev WHERE id < 200;
SELECT COUNT(COALESCE(IF(RAND() < 0.5, 1, NULL), 2)) AS a, COUNT(IFNULL(IF(RAND() < 0.5, 1, NULL), 2)) AS b FROM ev WHERE id < 200;
SELECT SUM(FIELD(FLOOR(RAND()*2), 0, 1) = 0) AS a, SUM(ELT(1 + FLOOR(RAND()*2), 'a', 'b') IS NULL) AS b FROM ev WHERE id < 200;
-- UNION keeps the order of its branches.
CREATE TABLE msg (lang CHAR(2) PRIMARY KEY, t VARCHAR(9));
INSERT INTO msg VALUES ('de', 'Hallo'), ('en', 'Hello');
SELECT t FROM msg WHERE lang = 'en' UNION SELECT t FROM msg WHERE lang = 'de' LIMIT 1;
SELECT 'z' UNION SELECT 'a' UNION SELECT 'm' UNION SELECT 'b' UNION SELECT 'A';
SELECT * FROM (SELECT 'z' AS c UNION SELECT 'a' UNION SELECT 'm' UNION SELECT 'A') u LIMIT 3;
-- A key that is compared with a string column.
CREATE TABLE post (id BIGINT PRIMARY KEY);
CREATE TABLE ref (post VARCHAR(20));
INSERT INTO post VALUES (1800000000000000001), (1800000000000000002), (1800000000000000003);
INSERT INTO ref VALUES ('1800000000000000002');
SELECT p.id FROM ref r JOIN post p ON p.id = r.post;
SELECT p.id FROM ref r LEFT JOIN post p ON r.post = p.id;
SELECT (SELECT COUNT(*) FROM post WHERE id = r.post) AS n FROM ref r;
-- The common type of integers.
CREATE TABLE stock (n INT UNSIGNED, t TINYINT UNSIGNED, b BIGINT UNSIGNED, s INT);
INSERT INTO stock VALUES (3, 4, 5, -1);
SELECT IFNULL(n, 0) a, COALESCE(n, s) b, IF(1, t, -1) c, CASE WHEN 1 THEN n ELSE 0 END d, GREATEST(n, s) e, IFNULL(b, s) f FROM stock;
SELECT n FROM stock UNION SELECT s FROM stock;
SELECT IFNULL(b, 0) a FROM stock;
-- FLOAT(M,D).
CREATE TABLE item (price FLOAT(7,2), d DOUBLE(7,2), KEY (d));
INSERT INTO item VALUES (19.99, 19.99);
SELECT price = '19.99' a, price = 19.99e0 b, price = 19.99 c, price >= '19.99' d, price <= 19.99e0 e, price > '19.99' f, d = '19.99' g FROM item;
SELECT COUNT(*) FROM item WHERE price = '19.99';
SELECT COUNT(*) FROM item WHERE price BETWEEN '19.99' AND '19.99';
SELECT COUNT(*) FROM item WHERE price BETWEEN 19.99 AND 19.99;
SELECT COUNT(*) FROM item WHERE price >= 19.99e0 AND price <= '19.99';
-- The order of groups and outer joins.
CREATE TABLE sale (id INT PRIMARY KEY, yr INT, KEY (yr));
INSERT INTO sale VALUES (1, 2025), (2, 2023), (3, 2024);
SELECT yr, COUNT(*) FROM sale GROUP BY yr LIMIT 2;
SELECT DISTINCT yr FROM sale LIMIT 2;
SELECT e.id, s.yr FROM ev e LEFT JOIN sale s ON s.id = e.id WHERE e.id < 9000 LIMIT 4;
-- A subquery is not evaluated for rows that don't need it.
CREATE TABLE person (id INT PRIMARY KEY, city VARCHAR(9));
CREATE TABLE addr (person INT, city VARCHAR(9));
INSERT INTO person VALUES (1, 'Rome'), (2, NULL);
INSERT INTO addr VALUES (1, 'Rome'), (1, 'Pisa'), (2, 'Oslo'), (3, 'a'), (3, 'b');
SELECT COALESCE(city, (SELECT city FROM addr WHERE person = p.id)) AS c FROM person p;
SELECT IF(id = 1, 'x', (SELECT city FROM addr WHERE person = p.id)) AS c FROM person p;
SELECT CASE WHEN id > 5 THEN (SELECT city FROM addr) END AS c FROM person p;
SELECT (SELECT city FROM addr WHERE person = p.id) AS c FROM person p WHERE city IS NULL;
SELECT id FROM person p WHERE id = 2 AND (SELECT city FROM addr WHERE person = p.id) = 'oslo';
SELECT id FROM person p WHERE id = 1 OR (SELECT city FROM addr WHERE person = p.id) = 'oslo';
SELECT (SELECT city FROM addr WHERE person = p.id) AS c FROM person p;
UPDATE person p SET city = COALESCE(city, (SELECT city FROM addr WHERE person = p.id));
SELECT * FROM person;
-- Smaller differences.
CREATE TABLE t (id INT PRIMARY KEY, n INT, s VARCHAR(9), u VARCHAR(9), b VARBINARY(9), tr VARCHAR(9) COLLATE utf8mb4_turkish_ci, KEY (s), KEY (b));
INSERT INTO t VALUES (1, 1, 'B', 'B', 'B', 'iI'), (2, 0, 'c', 'c', x'0102', 'ıİ'), (3, 66, 'd', 'd', 'b', 'x');
SELECT id FROM t WHERE s = 0x62;
SELECT id FROM t WHERE s = _binary 'b';
SELECT id FROM t WHERE u = 0x62;
SELECT id FROM t WHERE u = _binary 'b';
SELECT id FROM t WHERE u = BINARY 'b';
SELECT id FROM t WHERE u IN (0x62, 0x43);
SELECT id FROM t WHERE u LIKE 0x62;
SELECT id FROM t WHERE b = 0x42;
SELECT id FROM t WHERE b IN (x'0102', 0x102, _binary x'62');
SELECT id FROM t WHERE n = 0x42;
SELECT id FROM t WHERE n = 0x01;
SELECT -id AS n FROM t ORDER BY (n) LIMIT 1;
SELECT (SELECT COUNT(*) FROM t x HAVING n > 0) AS c FROM t;
SELECT id FROM t ORDER BY id LIMIT 1, 2;
SELECT FOUND_ROWS();
SELECT UPPER(tr), LOWER(tr) FROM t;
SELECT 1+1 /* c */;
SELECT /* a */ 1 + /* b */ 1 -- c
;
-- LIKE on bytes searches an index too.
CREATE TABLE page (id INT PRIMARY KEY, title VARBINARY(20), name VARCHAR(20), KEY (title), KEY (name));
INSERT INTO page VALUES (1, 'Rose', 'Rose'), (2, 'rose', 'rose'), (3, 'ré', 'ré'), (4, x'72ff', 'r_'), (5, 'r ', 'r '), (6, NULL, NULL);
SELECT id FROM page WHERE title LIKE 'r%' ORDER BY id;
SELECT id FROM page WHERE title LIKE 'r__' OR title LIKE x'72ff25' OR title LIKE 'r %' ORDER BY id;
SELECT id FROM page WHERE name LIKE BINARY 'r%' ORDER BY id;
SELECT id FROM page WHERE name LIKE BINARY 'r__' OR name LIKE BINARY 'r\_' OR name LIKE BINARY 'Ré%' ORDER BY id;
SELECT id FROM page WHERE name NOT LIKE BINARY 'R%' AND title LIKE '%!_' ESCAPE '!' IS NOT TRUE ORDER BY id;
-- A transaction finds its own rows by primary keys of every kind of number.
CREATE TABLE exact (p DECIMAL(5,2) PRIMARY KEY, n INT);
CREATE TABLE approximate (p DOUBLE, f FLOAT, n INT, PRIMARY KEY (p, f));
INSERT INTO exact VALUES (2, 0), (2.5, 0);
INSERT INTO approximate VALUES (2, 0.1, 0), (2.5, 1, 0);
BEGIN;
INSERT INTO exact VALUES (3, 0), (-1, 0);
INSERT INTO approximate VALUES (3, 0.3, 0), (-1, -1, 0);
UPDATE exact SET n = n + 1 WHERE p <= 2;
UPDATE approximate SET n = n + 1 WHERE p <= 2;
UPDATE exact SET n = n + 10 WHERE p = 2;
SELECT * FROM exact WHERE p > -5;
SELECT * FROM approximate WHERE p > -5;
COMMIT;
-- The first of equal rows supplies a sort key that DISTINCT doesn't select.
CREATE TABLE term (id INT PRIMARY KEY, name CHAR(1), grp INT);
INSERT INTO term VALUES (1, 'c', 5), (2, 'a', 5), (3, 'b', 7), (4, 'a', 7);
SET sql_mode = '';
SELECT DISTINCT grp FROM term WHERE id BETWEEN 1 AND 4 ORDER BY name;
SELECT DISTINCT grp FROM term ORDER BY name LIMIT 1;
SET sql_mode = DEFAULT;
SELECT UUID() <> UUID() AS a, CONCAT(RAND()) <> CONCAT(RAND()) AS b FROM term WHERE id = 1;
-- A subquery doesn't run for the rows that LIMIT excludes.
SELECT id, (SELECT name FROM term x WHERE x.grp = t.grp AND x.id > 1) AS n FROM term t ORDER BY id LIMIT 2;
SELECT id, (SELECT name FROM term x WHERE x.grp = t.grp AND x.id < 4) AS n FROM term t ORDER BY 1 DESC LIMIT 1, 1;
SELECT id, (SELECT name FROM term x WHERE x.grp = t.grp AND x.id > 1) AS n FROM term t LIMIT 3;
-- Groups of a TIMESTAMP in a zone with daylight saving time can be sorted.
SET time_zone = 'Europe/Berlin';
CREATE TABLE seen (id INT PRIMARY KEY, at TIMESTAMP NULL);
INSERT INTO seen VALUES (1, '2024-06-01'), (2, '2024-01-01'), (3, '2024-06-01');
SELECT at, COUNT(*) AS n FROM seen GROUP BY at ORDER BY at;
SET time_zone = DEFAULT;
-- An invalid date for a placeholder is compared as NULL.
PREPARE s FROM 'SELECT COUNT(*) FROM log WHERE at > ?';
SET @a = 'soon';
EXECUTE s USING @a;
-- Conditions reach into views and CTEs.
CREATE VIEW counted AS SELECT grp, COUNT(*) AS n FROM term GROUP BY grp;
CREATE VIEW numbered AS SELECT id, grp, ROW_NUMBER() OVER (PARTITION BY grp ORDER BY id) AS n FROM term;
CREATE VIEW labelled AS SELECT id, CONCAT_WS('-', 'x', name) AS label FROM term;
SELECT n FROM counted WHERE grp = 5;
SELECT n FROM numbered WHERE id = 2 AND grp = 5;
SELECT x FROM (SELECT id AS x FROM term UNION SELECT grp FROM term) u WHERE x IN (1, 7) ORDER BY x;
SELECT t.id, v.label FROM term t LEFT JOIN labelled v ON v.id = t.id + 3 ORDER BY t.id;
WITH term AS (SELECT id + 1 AS id FROM term) SELECT a.id, b.id FROM term a, term b WHERE a.id = 2 AND b.id = 5;
SELECT SQL_CALC_FOUND_ROWS id FROM term WHERE id < 2 UNION SELECT 77 LIMIT 1;
SELECT FOUND_ROWS();
SELECT id FROM term ORDER BY TRUE, id DESC;
SELECT id FROM page WHERE name LIKE 'r!_%' ESCAPE '!' OR name LIKE '\\%' ESCAPE '!' OR name LIKE 'R!o%' ESCAPE '!' ORDER BY id;
