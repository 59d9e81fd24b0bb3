-- ALTER TABLE matches numbers with ENUM and SET members by their digits, and reads digits as the number of a BIT.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, flag TINYINT, i INT, d DECIMAL(3,0), f DOUBLE, place INT, s INT, b VARCHAR(3));
INSERT INTO t VALUES (1, 0, 1, 1, 1, 1, 1, '1'), (2, 1, 2, 2, 2, 2, 2, '0'), (3, NULL, 0, 1, 2, 2, NULL, '12');
-- cases
ALTER TABLE t MODIFY flag ENUM('0','1');
ALTER TABLE t MODIFY i ENUM('0','1','2'), MODIFY d ENUM('2','1'), MODIFY f ENUM('2','1');
ALTER TABLE t MODIFY place ENUM('a','b'), MODIFY s SET('2','1'), MODIFY b BIT(16);
SELECT id, flag, i, d, f, place, s, b + 0 AS b FROM t ORDER BY id;
