-- The = of an assignment is no comparison: all that follows it is the value.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT);
INSERT INTO t VALUES (1, 1, 2), (2, 0, NULL), (3, 5, 0);
-- cases
UPDATE t SET a = b IS NULL;
SELECT id, a, b IS NULL AS e FROM t ORDER BY id;
UPDATE t SET a = b > 1;
SELECT id, a, b > 1 AS e FROM t ORDER BY id;
UPDATE t SET a = b = 0;
SELECT id, a, b = 0 AS e FROM t ORDER BY id;
UPDATE t SET a = b AND id;
SELECT id, a, b AND id AS e FROM t ORDER BY id;
UPDATE t SET a = b <=> NULL OR id < 2;
SELECT id, a, b <=> NULL OR id < 2 AS e FROM t ORDER BY id;
UPDATE t SET a = 2 = b < 1;
SELECT id, a, 2 = b < 1 AS e FROM t ORDER BY id;
UPDATE t SET a = NOT b;
SELECT id, a, NOT b AS e FROM t ORDER BY id;
UPDATE t SET a = b BETWEEN 1 AND 2;
SELECT id, a, b BETWEEN 1 AND 2 AS e FROM t ORDER BY id;
INSERT INTO t (id) VALUES (1), (3) ON DUPLICATE KEY UPDATE a = b < 1, b = a OR b;
SELECT * FROM t ORDER BY id;
