-- Results of more than 38 digits from operands that have at most 38.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, g INT, a DECIMAL(30,0), b DECIMAL(30,2), m DECIMAL(38,0), r DECIMAL(65,2), s VARCHAR(80));
INSERT INTO t (id, g, a, b, m) VALUES (1, 1, 123456789012345678901234567890, 9876543210987654321098765432.15, 99999999999999999999999999999999999999), (2, 1, -999999999999999999999999999999, 0.07, 60000000000000000000000000000000000001), (3, 2, 7, 2.5, 90000000000000000000000000000000000000), (4, 2, NULL, 1, 80000000000000000000000000000000000000), (5, 3, 1, 1, 3);
-- cases
-- each f: a * a | a * b | -a * 10000000000 | a * id * 9223372036854775807 | m + m | m + 1 | -m - m | m + b | m * 1.5 | m / 7 | m / 0.001 | a / b | m % b | MOD(m, 0.7) | a * a / 3 | a * a % 1000 | a * a DIV m DIV a | ROUND(m, -1) | ROUND(a * b, 1) | TRUNCATE(a * b, 1) | FLOOR(a * b) | ABS(a * b) | SIGN(a * a) | IF(g = 1, m, b) + 0 | COALESCE(m, b) | GREATEST(m, b) | a * a > m | CONCAT(a * b) | a * a + 0e0 | CAST(a * a AS DECIMAL(65,1)) | JSON_ARRAY(a * a) | (SELECT u.a * t.a FROM t u WHERE u.id = 1) | b / 3 * a
SELECT {f} AS v FROM t WHERE id = 1;
SELECT {f} AS v FROM t ORDER BY id;
-- end
-- each f: SUM(m) | AVG(m) | SUM(DISTINCT m) | SUM(a * a) | AVG(a * b) | MAX(a * a) | SUM(a) * SUM(b) | SUM(m) / COUNT(*) | SUM(m) + 1 | SUM(-m) | SUM(m) > 1 | CONCAT(SUM(m))
SELECT {f} AS v FROM t;
SELECT {f} AS v FROM t WHERE id IN (1, 2);
SELECT g, {f} AS v FROM t GROUP BY g ORDER BY g;
-- end
SELECT id, SUM(m) OVER (ORDER BY id) AS v FROM t ORDER BY id;
SELECT id, AVG(m) OVER (ORDER BY id) AS v FROM t ORDER BY id;
SELECT id FROM t WHERE a * a > 1000 ORDER BY a * b;
SELECT DISTINCT a * a AS v FROM t ORDER BY v;
SELECT g FROM t GROUP BY g HAVING SUM(m) > 5 ORDER BY SUM(m);
SELECT m AS v FROM t UNION SELECT b FROM t ORDER BY v;
SELECT 123456789012345678901234567890 * 123456789012345678901234567890 AS v;
SELECT a * a * a * a AS v FROM t;
CREATE VIEW squares AS SELECT id, a * a AS v FROM t;
SELECT v FROM squares ORDER BY id;
CREATE TABLE copied AS SELECT id, a * b AS v FROM t;
SELECT v FROM copied ORDER BY id;
-- A statement that runs again has its effects once.
BEGIN;
UPDATE t SET g = g + 10 WHERE id = 5;
UPDATE t SET g = g + 1, r = a * b, s = a * a ORDER BY id DESC;
SELECT id, g, r, s, a * a AS v FROM t ORDER BY id;
SELECT a * b AS v FROM t WHERE id = 1 FOR UPDATE;
COMMIT;
UPDATE t SET m = a * a WHERE id = 1;
INSERT INTO t (id, r) VALUES (6, 1), (7, 99999999999999999999999 * 99999999999999999999999);
INSERT INTO t (id, r) SELECT id + 10, a * b FROM t WHERE id < 3;
INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE r = a * a;
DELETE FROM t WHERE a * a > m AND id = 2;
SELECT id, r FROM t ORDER BY id;
SET @n = 0;
SELECT @n := @n + 1 AS n, @p := a * a AS v FROM t WHERE id < 4;
SELECT a * a INTO @v FROM t WHERE id = 1;
SET @n = @n + 1, @w = 99999999999999999999999 * 99999999999999999999999;
SELECT @n AS n, CONCAT(@v) AS v, CONCAT(@w) AS w, @p AS p;
SELECT a * a AS v, 1 / 0 AS w FROM t WHERE id = 1;
CREATE TABLE computed (id INT PRIMARY KEY, a DECIMAL(30,0), v DECIMAL(65,0) AS (a * a) STORED, w DECIMAL(65,0), CHECK (a * a > 0));
CREATE TRIGGER square BEFORE INSERT ON computed FOR EACH ROW SET NEW.w = NEW.a * NEW.a, @n = @n + 1;
INSERT INTO computed (id, a) VALUES (1, 2), (2, 123456789012345678901234567890);
ALTER TABLE computed ADD x DECIMAL(65,0) AS (a * a + 1) STORED;
SELECT v, w, x, @n AS n FROM computed ORDER BY id;
CREATE FUNCTION product(x DECIMAL(30,0), y DECIMAL(30,0)) RETURNS DECIMAL(65,0) DETERMINISTIC RETURN x * y;
SELECT product(a, a) AS v FROM t WHERE id < 4 ORDER BY id;
CREATE PROCEDURE multiply(x DECIMAL(30,0)) BEGIN DECLARE v DECIMAL(65,0) DEFAULT x * x; IF x * x > 0 THEN SET v = v + x * x; END IF; SELECT v, x * x AS w; END;
CALL multiply(123456789012345678901234567890);
SELECT id, LAG(m, 1, 1.5) OVER (ORDER BY id) AS v FROM t ORDER BY id;
