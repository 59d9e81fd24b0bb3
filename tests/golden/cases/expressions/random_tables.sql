-- A CTE, or a derived table that isn't merged, has the same random values wherever it is read.
-- setup
CREATE TABLE a (id INT PRIMARY KEY, x INT, y INT);
CREATE TABLE b (id INT PRIMARY KEY, x INT, y INT NOT NULL, KEY (x));
CREATE TABLE c (x INT, z INT);
INSERT INTO a VALUES (1, 1, 10), (2, 2, NULL), (3, NULL, 30);
INSERT INTO b VALUES (1, 1, 1), (2, 2, 2), (3, 2, 3), (4, 9, 0);
INSERT INTO c VALUES (1, 5), (NULL, 6), (2, NULL), (7, 5);
-- cases
-- each f: RAND() | UUID()
WITH t AS (SELECT {f} AS r) SELECT p.r = q.r AS same FROM t AS p, t AS q;
WITH t AS (SELECT {f} AS r FROM b LIMIT 3) SELECT COUNT(*) AS n FROM t AS p JOIN t AS q ON p.r = q.r;
WITH t AS (SELECT {f} AS r) SELECT COUNT(DISTINCT (SELECT r FROM t WHERE a.id > 0)) AS n FROM a;
SELECT COUNT(DISTINCT d.r) AS n FROM a LEFT JOIN (SELECT {f} AS r FROM b LIMIT 1) AS d ON TRUE;
SELECT COUNT(DISTINCT d.r) AS n FROM a, LATERAL (SELECT CONCAT({f}, a.id) AS r) AS d;
