-- NULL in a NOT NULL ENUM becomes the empty string. Only a missing value becomes the first member.
-- cases
CREATE TABLE t (id INT PRIMARY KEY, e ENUM('a','b') NOT NULL, d ENUM('x','y') NOT NULL DEFAULT 'y');
INSERT IGNORE INTO t VALUES (1, NULL, NULL);
INSERT IGNORE INTO t (id) VALUES (2);
INSERT IGNORE INTO t VALUES (3, 'b', 'x'), (4, NULL, DEFAULT), (5, DEFAULT, NULL);
UPDATE IGNORE t SET e = NULL WHERE id = 3;
INSERT IGNORE INTO t SELECT 6, NULL, NULL;
INSERT IGNORE INTO t VALUES (2, 'b', 'x') ON DUPLICATE KEY UPDATE d = NULL;
SELECT id, e, e + 0, d, d + 0 FROM t ORDER BY id;
SET sql_mode = '';
INSERT INTO t VALUES (7, NULL, NULL), (8, 'b', 'x');
UPDATE t SET d = NULL WHERE id = 8;
REPLACE INTO t SELECT 9, NULL, 'x';
SELECT id, e, e + 0, d, d + 0 FROM t WHERE id > 6 ORDER BY id;
CREATE TABLE n (id INT PRIMARY KEY, e ENUM('a','b'));
INSERT INTO n VALUES (1, NULL), (2, 'b');
ALTER TABLE n MODIFY e ENUM('a','b') NOT NULL;
ALTER TABLE n ADD f ENUM('p','q') NOT NULL;
SELECT id, e, e + 0, f FROM n ORDER BY id;
