-- An ENUM or SET is compared with a number by its position or its bits, even if its members are digits.
-- setup
CREATE TABLE flag (id INT PRIMARY KEY, f ENUM('0','1','5'), k ENUM('3','2','1'), s SET('4','2','1'), n INT, KEY (k), KEY (n));
INSERT INTO flag VALUES (1,'0','3','4',1),(2,'1','2','2',1),(3,'5','1','1',5),(4,NULL,NULL,NULL,3);
CREATE TABLE keyed (k ENUM('3','2','1') PRIMARY KEY, v INT);
INSERT INTO keyed VALUES ('3',10),('2',20),('1',30);
CREATE VIEW flags AS SELECT * FROM flag;
CREATE FUNCTION is_first(f ENUM('0','1')) RETURNS INT DETERMINISTIC RETURN f = 1;
CREATE FUNCTION branch(s SET('2','1')) RETURNS INT DETERMINISTIC BEGIN CASE s WHEN 1 THEN RETURN 1; ELSE RETURN 0; END CASE; END;
-- cases
-- each c: f | k | s
-- each test: {c} = 1 | 1 <> {c} | {c} > 1 | {c} <=> 1 | {c} = 1.0 | {c} = 1e0 | {c} = TRUE | {c} = '1' | {c} = n | {c} = id + 0 | {c} IN (1, 5) | {c} NOT IN (1) | {c} IN (1, '2') | {c} BETWEEN 1 AND 2 | 2 BETWEEN {c} AND 9 | CASE {c} WHEN 1 THEN 1 END | CASE 1 WHEN {c} THEN 1 END | NULLIF({c}, 1) IS NULL | {c} | {c} + 0 = 1 | COALESCE({c}) = 1 | {c} = (SELECT MIN(id) FROM flag) | {c} IN (SELECT n FROM flag) | n IN (SELECT {c} FROM flag) | n = (SELECT {c} FROM flag WHERE id = 1) | ({c}, id) = (1, 1)
SELECT id FROM flag WHERE {test} ORDER BY id;
-- end
-- each c: f | k | s
SELECT id, {c} = 1 FROM flag WHERE id = 1;
SELECT id FROM flags WHERE {c} = 1;
SELECT id FROM (SELECT * FROM flag LIMIT 9) d WHERE {c} = 1;
SELECT a.id, b.id FROM flag a JOIN flag b ON a.{c} = b.id ORDER BY 1, 2;
SELECT a.id, b.id FROM flag a LEFT JOIN flag b ON b.{c} = a.n WHERE a.id = 1 ORDER BY 1, 2;
SELECT id FROM flag a WHERE EXISTS (SELECT 1 FROM flag b WHERE b.id = 1 AND b.n = a.{c}) ORDER BY id;
SELECT id, (SELECT b.{c} FROM flag b WHERE b.id = a.id) = 1 FROM flag a ORDER BY id;
SELECT {c} FROM flag GROUP BY {c} HAVING {c} = 1;
SELECT SUM({c} = 1), SUM({c}) FROM flag WHERE id = 1;
-- end
SELECT v FROM keyed WHERE k = 1;
SELECT v FROM keyed WHERE k = '1';
SELECT v FROM keyed WHERE k = 1 FOR UPDATE;
SELECT v FROM keyed WHERE k IN (1, 2) ORDER BY v FOR UPDATE;
SELECT v FROM keyed WHERE k BETWEEN 1 AND 2 ORDER BY v FOR UPDATE;
SELECT v FROM keyed WHERE k > 1 ORDER BY v FOR UPDATE;
SELECT is_first('0'), is_first('1'), branch('2'), branch('1');
SET @one = 1;
SELECT id FROM flag WHERE f = @one;
SELECT id, @seen := (f = 1) FROM flag ORDER BY id;
SELECT id, @one := IF(f = @one, @one + 1, @one) FROM flag ORDER BY id;
SET @one = 1;
SELECT id, @one := @one + (CASE k WHEN @one THEN 1 ELSE 0 END) FROM flag ORDER BY id;
PREPARE lookup FROM 'SELECT id FROM flag WHERE f = ?';
SET @one = 1;
EXECUTE lookup USING @one;
UPDATE keyed SET v = v + 1 WHERE k = 1;
UPDATE keyed SET v = v + 2 WHERE k >= 2;
UPDATE keyed SET v = v + 100 * (k = 3);
INSERT INTO keyed VALUES ('3', 0) ON DUPLICATE KEY UPDATE v = IF(k = 1, -v, 0);
SELECT * FROM keyed ORDER BY v;
DELETE FROM keyed WHERE k < 3;
SELECT * FROM keyed;
CREATE TABLE checked (f ENUM('0','1'), is_first INT AS (f = 1) STORED, CHECK (f <> 2));
INSERT INTO checked (f) VALUES ('0');
INSERT INTO checked (f) VALUES ('1');
SELECT * FROM checked;
DELETE FROM flag WHERE f = 1;
DELETE FROM flag WHERE id = 2 AND s = 2;
UPDATE flag SET s = '4,2' WHERE id = 4;
SELECT id, s = 3 FROM flag ORDER BY id;
