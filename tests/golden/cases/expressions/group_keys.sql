-- Keys of GROUP BY and ORDER BY that are positions, are repeated, or only seem to be constant.
-- setup
CREATE TABLE a (id INT PRIMARY KEY, x INT, y INT);
CREATE TABLE b (id INT PRIMARY KEY, x INT, y INT NOT NULL, KEY (x));
CREATE TABLE c (x INT, z INT);
INSERT INTO a VALUES (1, 1, 10), (2, 2, NULL), (3, NULL, 30);
INSERT INTO b VALUES (1, 1, 1), (2, 2, 2), (3, 2, 3), (4, 9, 0);
INSERT INTO c VALUES (1, 5), (NULL, 6), (2, NULL), (7, 5);
-- cases
SELECT c.z, b.x, COUNT(*) AS n FROM a JOIN b ON b.x = 1 AND a.id = 1 RIGHT JOIN c ON c.x = b.x GROUP BY c.z, b.x ORDER BY 1, 2;
SELECT *, COUNT(*) AS n FROM c GROUP BY 1, 2 ORDER BY 1;
SELECT c.*, x + 1 AS next FROM c GROUP BY 3, 2, 1 ORDER BY 1;
SELECT * FROM c JOIN b USING (x) GROUP BY 1, 2, 3, 4 ORDER BY 3;
SELECT z AS k, COUNT(*) AS n FROM c GROUP BY (1) ORDER BY 1;
SELECT z AS k, COUNT(*) AS n FROM c GROUP BY ((k)) ORDER BY 1;
SELECT x, y FROM b ORDER BY (2);
SELECT x FROM a UNION SELECT y FROM b ORDER BY (1) DESC;
SELECT (x + 1) AS k, GROUPING((x + 1)) AS g FROM b GROUP BY (x + 1) WITH ROLLUP;
-- TiDB 65965
SELECT x, SUM(y) AS total FROM b GROUP BY x, x WITH ROLLUP;
SELECT x, y, GROUPING(x) AS g FROM b GROUP BY x, y, x WITH ROLLUP;
SET sql_mode = '';
SELECT b.*, y > 1 AS is_large FROM b GROUP BY 1 ORDER BY 1;
