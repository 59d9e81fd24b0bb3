-- What stored functions, subqueries and choosing functions give to columns and variables of other types.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, i INT, g INT, d DECIMAL(6,2), f DOUBLE, dt DATE, s VARCHAR(40), j JSON, e ENUM('7','5'));
INSERT INTO t (id, d, e, j) VALUES (1, 12, '5', '"12"');
CREATE FUNCTION document() RETURNS JSON DETERMINISTIC RETURN CAST('"12"' AS JSON);
CREATE FUNCTION some_day() RETURNS JSON DETERMINISTIC RETURN CAST('"2020-01-02"' AS JSON);
CREATE FUNCTION some_member() RETURNS ENUM('7','5') DETERMINISTIC RETURN '5';
CREATE FUNCTION moment() RETURNS DATETIME(3) DETERMINISTIC RETURN '2020-01-02 03:04:05.6';
CREATE FUNCTION whole() RETURNS INT DETERMINISTIC RETURN document();
CREATE PROCEDURE of_functions() BEGIN DECLARE a, b INT; DECLARE x DATE; DECLARE s VARCHAR(40); SET a = document(); SET b = some_member(); SET x = some_day(); SET s = moment(); UPDATE t SET i = a, g = b, dt = x, t.s = s; END;
CREATE PROCEDURE of_queries() BEGIN DECLARE a, b INT; DECLARE s VARCHAR(40); SET a = (SELECT j FROM t WHERE id = 1); SET b = (SELECT e FROM t WHERE id = 1); SET s = (SELECT CAST('2020-01-02' AS DATETIME(2))); UPDATE t SET i = a, g = b, t.s = s; END;
-- cases
SELECT CONCAT(d * COALESCE(ABS(NULL), d)) = '144.00' AS a, CONCAT(d * COALESCE(NULL + 1, d)) = '144.00' AS b, CONCAT(COALESCE(NULL + 1, d) / 7) = CONCAT(COALESCE(NULL, d) / 7) AS c FROM t WHERE id = 1;
UPDATE t SET i = document(), d = document(), f = document(), dt = some_day(), g = some_member(), s = moment();
SELECT i, d, f, dt, g, s FROM t;
UPDATE t SET i = NULL, g = NULL, d = NULL, f = NULL, dt = NULL, s = NULL;
UPDATE t SET i = NULLIF(j, 1), g = IFNULL(e, e), d = IF(id, j, j), f = CASE WHEN id THEN j END;
SELECT i, g, d, f FROM t;
UPDATE t SET i = NULL, g = NULL, d = NULL, f = NULL;
UPDATE t SET i = (SELECT j FROM (SELECT j FROM t) x), g = (SELECT e FROM (SELECT e FROM t) x);
SELECT i, g FROM t;
UPDATE t SET i = NULL, g = NULL;
CALL of_functions();
SELECT i, g, dt, s FROM t;
UPDATE t SET i = NULL, g = NULL, s = NULL;
CALL of_queries();
SELECT i, g, s FROM t;
INSERT INTO t (id, i, g, dt) VALUES (2, document(), some_member(), some_day());
INSERT INTO t (id, i, g, dt) SELECT 3, document(), some_member(), some_day();
INSERT INTO t (id, i, g) SELECT 4, whole(), (SELECT e FROM t WHERE id = 1);
SELECT id, i, g, dt FROM t ORDER BY id;
SELECT (SELECT e FROM t WHERE id = 1) + 0 AS a, some_member() + 0e0 AS b, (SELECT e FROM t WHERE id = 1) = 2 AS c, some_member() = 2 AS d;
