-- A value keeps what its type says on every way into a column.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, bin VARCHAR(9) COLLATE utf8mb4_bin, l VARCHAR(9) CHARSET latin1, e ENUM('x','y'), w DECIMAL(50,20), d DATETIME(3), tm TIME(2), z INT(4) ZEROFILL, f FLOAT, y YEAR, u BIGINT UNSIGNED, bits BIT(8), o TEXT, b BLOB, n INT);
INSERT INTO t (id, bin, l, e, w, d, tm, z, f, y, u, bits) VALUES (1, 'a', 'é', 'y', -123456789012345678901234567890.12345678901234567891, '2020-01-02 03:04:05.5', '01:02:03', 7, 0.1, 1999, 5, b'1000001');
CREATE TABLE v (o TEXT, b BLOB, n INT);
-- cases
-- each x: w | d | tm | z | f | e | l | d + INTERVAL 1 DAY | STRCMP(bin, 'A') | LOCATE('A', bin) | SHA2(l, 224) | BIT_COUNT(e + 0) | BIT_COUNT(y = 99) | SOUNDEX(CONCAT(bits)) | QUOTE(z) | QUOTE(f)
UPDATE t SET o = {x}, b = {x} WHERE id = 1;
SELECT o, b FROM t;
UPDATE t SET o = NULL, b = NULL;
UPDATE t SET o = {x}, b = {x};
SELECT o, b FROM t;
UPDATE t SET o = NULL, b = NULL;
INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE o = {x}, b = {x};
SELECT o, b FROM t;
-- end
-- each x: w | d | tm | z | f | l | CONCAT(l, l)
REPLACE INTO v (o, b) SELECT {x}, {x} FROM t;
-- end
SELECT o, b FROM v;
UPDATE t SET n = e WHERE id = 1;
SELECT n FROM t;
INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE n = e + n;
SELECT n FROM t;
INSERT INTO t (id, o) VALUES (2, CAST('2020-01-01' AS DATETIME(2))), (3, CAST('2020-01-02' AS DATETIME(2)));
ALTER TABLE t ADD g VARCHAR(40) AS (d) STORED, ADD h INT AS (LOCATE('A', bin)) STORED;
INSERT INTO t (id, bin, d) VALUES (4, 'a', '2021-01-01');
SELECT id, o, g, h FROM t;
CREATE TABLE p (a DECIMAL(40,5) DEFAULT -12345678901234567890123456789012.34567, bin VARCHAR(9) COLLATE utf8mb4_bin, d DATETIME(3), o TEXT, n INT, m INT);
CREATE TRIGGER tp BEFORE INSERT ON p FOR EACH ROW SET NEW.n = NEW.bin = 'A', NEW.m = LOCATE('A', NEW.bin), NEW.o = NEW.d;
INSERT INTO p (bin, d) VALUES ('a', '2020-01-02 03:04:05.5');
SELECT a, n, m, o FROM p;
CREATE PROCEDURE sought(s VARCHAR(9) CHARSET utf8mb4 COLLATE utf8mb4_bin, d DATETIME(3)) SELECT CONCAT_WS(' ', s = 'A', LOCATE('A', s), d) COLLATE utf8mb4_bin AS found;
CALL sought('a', '2020-01-02 03:04:05.5');
