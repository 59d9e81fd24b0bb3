-- A DECIMAL from IF or CASE shows the scale of the chosen branch, unless it passes through a temporary table.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, c INT, p DECIMAL(10,2), q DECIMAL(10,4), i INT, z INT(4) ZEROFILL, s VARCHAR(9), KEY (i));
INSERT INTO t VALUES (1, 1, 1.5, 2.25, 7, 1, 'a'), (2, 0, NULL, NULL, 8, NULL, 'b'), (3, 0, 3, 4, 9, NULL, 'b'), (4, 1, 10.25, 1, 1, 2, 'c'), (5, 1, -3, 1, 2, 3, 'c');
CREATE VIEW v AS SELECT id, IF(c, p, 0) AS x FROM t;
CREATE TABLE w (id INT PRIMARY KEY, a VARCHAR(20), b VARCHAR(20), j JSON);
-- cases
-- each f: IF(c, p, 0) | CASE WHEN c THEN p ELSE 0 END | CASE c WHEN 1 THEN p ELSE i END | CASE id WHEN 1 THEN q WHEN 2 THEN 1.0 END | IF(c, p, IF(id = 2, 0, 1.5)) | IF(c, p, IFNULL(p, 0)) | IF(c, p, 1 / 3) | IF(c, 1 / 3, 1.123456) | IF(c, p, TRUE) | IF(c, p, (SELECT 7)) | IF(c, CAST(p AS DECIMAL(60,3)), 0) | IFNULL(p, 0) | COALESCE(p, q, 0) | IF(c, p, 0) + 1 | -IF(c, p, 0) | ABS(IF(c, p, 0)) | ROUND(IF(c, p, 0), 1) | GREATEST(IF(c, p, 0), 0) | IFNULL(IF(c, p, 0), 1) | NULLIF(IF(c, p, 0), 5)
SELECT {f} AS v, CONCAT({f}) AS s FROM t WHERE id = 2;
SELECT {f} AS v FROM t ORDER BY id;
-- end
-- each f: LENGTH(IF(c, p, 0)) | CAST(IF(c, p, 0) AS CHAR) | IF(c, p, 0) LIKE '0' | LOCATE('.', IF(c, p, 0)) | MD5(IF(c, p, 0)) | FORMAT(IF(c, p, 0), 3) | IF(c, 'x', IF(c, p, 0)) | REPLACE(REPLACE(IF(c, IF(id > 1, IF(id > 4, p * p * p / 7, q / 3), 2.5), 0), '1', 'a'), '2', 'b') | JSON_ARRAY(IF(c, p, 0), IFNULL(p, 0), COALESCE(p, q, 1.5)) | CAST(IF(c, p, 0) AS JSON) | (SELECT IF(c, p, 0) FROM t u WHERE u.id = t.id)
SELECT {f} AS v FROM t ORDER BY id;
-- end
SELECT IF(0, 1.50, 0) AS a, IF(1, 1.5, 2.000) AS b;
-- each tail: ORDER BY x, id | ORDER BY 2 DESC, 1 LIMIT 3 | ORDER BY s, id | ORDER BY RAND() * 0, id | HAVING x < 5 ORDER BY id | GROUP BY id | WHERE id = 2 FOR UPDATE
SELECT id, IF(c, p, 9) AS x FROM t {tail};
-- end
SELECT DISTINCT IF(c, p, 0) AS x FROM t ORDER BY x;
SELECT SQL_BUFFER_RESULT IF(c, p, 0) AS x FROM t ORDER BY id;
SELECT IF(c, p, 0) AS x FROM t GROUP BY x ORDER BY x;
SELECT c, IF(c, 1.50, 0) AS x, COUNT(*) AS n FROM t GROUP BY c ORDER BY c;
SELECT s, IF(SUM(c), SUM(p), 9) AS x FROM t GROUP BY s ORDER BY x;
SELECT s, IF(SUM(c), SUM(p), 0) AS x FROM t GROUP BY s WITH ROLLUP;
SELECT CASE WHEN SUM(c) > 0 THEN 0 ELSE SUM(p) / SUM(c) END AS x, JSON_OBJECT('sum', COALESCE(SUM(p), 0)) AS j FROM t WHERE id < 3;
SELECT JSON_OBJECT('sum', COALESCE(SUM(p), 0)) AS j FROM t WHERE id = 2;
SELECT SUM(IF(c > 5, p, 0)) AS a, MAX(IF(c > 5, p, 0)) AS b, GROUP_CONCAT(IF(c, p, 0) ORDER BY id) AS g, JSON_OBJECTAGG(id, IF(c, p, 0)) AS j FROM t;
SELECT IF(c, p, 0) AS x, ROW_NUMBER() OVER (ORDER BY id) AS n FROM t;
SELECT IF(c, p, 0) AS x FROM t UNION ALL SELECT 5 ORDER BY x;
SELECT IF(t.c, t.p, 0) AS x FROM t JOIN t u ON u.id = t.id ORDER BY t.id;
SELECT IF(t.c, t.p, 0) AS x FROM t JOIN t u ON u.id = t.id ORDER BY t.s, u.i;
SELECT * FROM v ORDER BY id;
SELECT x FROM v WHERE id = 2;
SELECT x, CONCAT(x) AS s, x + 0 AS n FROM v ORDER BY x, id;
SELECT x, COUNT(*) AS n FROM v GROUP BY x ORDER BY x;
SELECT v.x FROM t LEFT JOIN v ON v.id = t.id + 1 ORDER BY t.id;
SELECT id FROM t WHERE (id, 0) IN (SELECT * FROM v) ORDER BY id;
SELECT * FROM (SELECT * FROM v) d ORDER BY id;
SELECT * FROM (SELECT id, IF(c, p, 0) AS x FROM t LIMIT 9) d ORDER BY id;
WITH d (a, b) AS (SELECT id, IF(c, p, 0) FROM t) SELECT d.b, e.b FROM d JOIN d e ON e.a = d.a + 1 ORDER BY d.a;
CREATE TABLE copied AS SELECT * FROM v;
SELECT * FROM copied ORDER BY id;
INSERT INTO w VALUES (1, IF(0, 1.50, 0), IFNULL(1, 1.50), JSON_ARRAY(IF(0, 1.50, 0))), (2, '', '', NULL);
UPDATE w JOIN t USING (id) SET a = IF(c, p, 0), b = COALESCE(p, 0) WHERE id = 2;
SELECT * FROM w ORDER BY id;
INSERT INTO w (id, a) SELECT 3, IF(c, p, 0) FROM t WHERE id = 2;
SELECT a FROM w WHERE id = 3;
SET @a = IF(0, 1.50, 0);
SELECT CONCAT(@a) AS a;
CREATE PROCEDURE read_rows() BEGIN DECLARE d DECIMAL(10,3); DECLARE n BIGINT; DECLARE k CURSOR FOR SELECT IF(c, p, 0), IF(c, p, 0) FROM t; OPEN k; FETCH k INTO d, n; SELECT IF(c, p, 0) INTO @u FROM t WHERE id = 1; SELECT d, n, IF(d > 5, d, 0) AS x, @u = '1.5' AS u; END;
CALL read_rows();
