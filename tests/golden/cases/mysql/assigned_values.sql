-- Later assignments read what earlier ones have stored, and names in subqueries keep their own tables.
-- setup
CREATE TABLE a (id INT PRIMARY KEY, x INT, y INT);
CREATE TABLE b (id INT PRIMARY KEY, x INT, y INT NOT NULL, KEY (x));
CREATE TABLE c (x INT, z INT);
INSERT INTO a VALUES (1, 1, 10), (2, 2, NULL), (3, NULL, 30);
INSERT INTO b VALUES (1, 1, 1), (2, 2, 2), (3, 2, 3), (4, 9, 0);
INSERT INTO c VALUES (1, 5), (NULL, 6), (2, NULL), (7, 5);
CREATE TABLE w (id INT PRIMARY KEY, x INT, y INT DEFAULT 3, s VARCHAR(9), d DATE, m DECIMAL(5,1), e ENUM('p','q'));
INSERT INTO w (id) VALUES (1), (2), (3), (4), (5), (6), (7), (8), (9);
CREATE TABLE k (id INT PRIMARY KEY, `default` INT, v INT DEFAULT 7);
INSERT INTO k (id, `default`) VALUES (1, 11), (2, 21), (3, 31);
CREATE VIEW ranked AS SELECT id, x AS n FROM b ORDER BY y DESC;
CREATE VIEW by_alias AS SELECT id, -id AS y, x FROM b ORDER BY y;
CREATE VIEW above AS SELECT * FROM ranked WHERE id <> 3;
-- cases
UPDATE w SET x = 7, y = (SELECT MAX(x) FROM b) WHERE id = 1;
UPDATE w SET x = 100, y = (SELECT COUNT(*) FROM b WHERE x = 2) WHERE id = 2;
UPDATE w SET x = 2.6, y = (SELECT COUNT(*) FROM b WHERE b.y = w.x) WHERE id = 3;
UPDATE w SET y = DEFAULT, x = y + (SELECT COUNT(*) FROM b) WHERE id = 4;
UPDATE w SET d = '2020-01-02 10:00:00', s = (SELECT HOUR(d)), m = 1.26, x = (SELECT m * 100) WHERE id = 5;
UPDATE w SET e = 2, s = (SELECT CONCAT(e)) WHERE id = 6;
UPDATE w SET x = y - 1, y = (SELECT COUNT(*) FROM b WHERE b.x = w.x) WHERE id = 7;
UPDATE w STRAIGHT_JOIN c ON c.x = 1 SET w.x = c.z / 3, w.y = w.x * 10 WHERE w.id = 8;
SELECT * FROM w ORDER BY id;
UPDATE w SET x = RAND() * 1000000, y = x + (SELECT MIN(y) FROM b) WHERE id = 9;
SELECT x = y AS same FROM w WHERE id = 9;
DELETE FROM w WHERE id > 3;
INSERT INTO w (id, x) VALUES (1, 2) AS n ON DUPLICATE KEY UPDATE y = (SELECT COUNT(*) FROM b AS n WHERE n.x = 9);
INSERT INTO w (id, x) VALUES (2, 2) AS n (i, z) ON DUPLICATE KEY UPDATE y = (SELECT MAX(z) FROM c);
INSERT INTO w (id) SELECT 3 FROM c WHERE x = 2 ON DUPLICATE KEY UPDATE y = (SELECT COUNT(*) FROM b WHERE b.x = c.x);
SELECT id, x, y FROM w ORDER BY id;
-- Aliases that differ in case.
SELECT id FROM a AS T WHERE EXISTS (SELECT 1 FROM b AS t WHERE t.x = T.id + 1) ORDER BY id;
UPDATE w AS P JOIN w AS p ON P.id = p.id + 1 SET P.x = p.id;
SELECT id, x FROM w ORDER BY id;
-- A column that is named like the keyword.
UPDATE k SET v = `default` WHERE id = 1;
UPDATE k SET v = k.default WHERE id = 2;
INSERT INTO k (id) VALUES (3) ON DUPLICATE KEY UPDATE v = `default`;
INSERT INTO k VALUES (4, 41, `default`), (5, 51, DEFAULT);
SELECT * FROM k ORDER BY id;
-- LIMIT follows the order of a view.
UPDATE ranked SET n = 50 LIMIT 1;
UPDATE by_alias SET x = 60 LIMIT 1;
DELETE FROM above LIMIT 1;
UPDATE ranked SET n = 70 ORDER BY id LIMIT 1;
SELECT * FROM b ORDER BY id;
UPDATE w SET s = CONCAT('a', id);
UPDATE w SET s = UPPER(REPLACE(s, 'a', 'bb')), y = LENGTH(s) + (SELECT MIN(id) FROM b);
SELECT id, s, y FROM w ORDER BY id;
