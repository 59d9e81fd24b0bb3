-- A comma binds less tightly than JOIN, and writes can change the tables of nested and parenthesized joins.
-- setup
CREATE TABLE a (id INT PRIMARY KEY, x INT, y INT);
CREATE TABLE b (id INT PRIMARY KEY, x INT, y INT NOT NULL, KEY (x));
CREATE TABLE c (x INT, z INT);
INSERT INTO a VALUES (1, 1, 10), (2, 2, NULL), (3, NULL, 30);
INSERT INTO b VALUES (1, 1, 1), (2, 2, 2), (3, 2, 3), (4, 9, 0);
INSERT INTO c VALUES (1, 5), (NULL, 6), (2, NULL), (7, 5);
CREATE TABLE nothing (n INT);
CREATE VIEW later AS SELECT * FROM b WHERE id > 1;
-- cases
-- each first: a | nothing | (SELECT 1 AS k UNION SELECT 2) AS d
-- each second: b | (SELECT x FROM b) AS b | (b JOIN later USING (id, x))
SELECT COUNT(*) AS n FROM {first}, {second} RIGHT JOIN c ON c.x = b.x;
-- end
SELECT a.id, b.id, c.z FROM a, b RIGHT JOIN c ON c.x = b.x WHERE b.id IS NULL ORDER BY 1, 3;
SELECT COUNT(*) AS n FROM a, b RIGHT JOIN c ON c.x = b.x, nothing RIGHT JOIN later ON TRUE;
SELECT COUNT(*) AS n FROM (a, b RIGHT JOIN c ON c.x = b.x) LEFT JOIN nothing ON TRUE;
SELECT COUNT(*) AS n FROM a, b RIGHT JOIN c ON c.x = b.x FOR UPDATE;
SELECT * FROM a, c JOIN b USING (x) ORDER BY a.id, b.id;
SELECT * FROM a, c NATURAL JOIN b ORDER BY a.id, b.id;
SELECT COUNT(*) AS n FROM (SELECT 1 AS k) AS d, c JOIN b USING (x) JOIN LATERAL (SELECT k) AS l;
CREATE VIEW counted AS SELECT COUNT(*) AS n FROM a, b RIGHT JOIN c ON c.x = b.x;
SELECT * FROM counted;
CREATE VIEW paired AS SELECT a.id, b.y FROM a, c JOIN b USING (x) WHERE a.y = c.z * 6;
UPDATE paired SET y = y + 100;
UPDATE a, b RIGHT JOIN c ON c.x = b.x SET a.y = 77 WHERE b.id IS NULL AND a.id = 2;
UPDATE a, c RIGHT JOIN b ON c.x = b.x SET b.y = b.y + 10 WHERE c.x IS NULL AND a.id = 1;
UPDATE a, later RIGHT JOIN c ON c.x = later.x SET c.z = 0, later.y = 50 WHERE later.id IS NULL AND a.id = 1;
UPDATE (a JOIN b USING (id)) LEFT JOIN c ON c.x = b.x SET a.x = c.z;
UPDATE (a, b) SET b.y = b.y + 1 WHERE a.id = b.id + 2;
UPDATE a JOIN (b JOIN c ON c.x = b.x) ON a.id = b.id SET c.z = 8 WHERE a.id = 2;
-- each table: a ORDER BY id | b ORDER BY id | c ORDER BY x
SELECT * FROM {table};
-- end
DELETE a FROM a, nothing RIGHT JOIN c ON TRUE WHERE a.id = 3;
DELETE FROM b USING (a JOIN b USING (id)) WHERE a.id = 2;
SELECT a.id, b.id FROM a, b ORDER BY 1, 2;
