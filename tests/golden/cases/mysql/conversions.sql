-- JSON values, members of ENUM and SET, and BITs where numbers and texts are wanted.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, j JSON, n BIGINT, d DECIMAL(6,2), f DOUBLE, b BIT(8), s VARCHAR(9), e ENUM('b','a'), z INT(4) ZEROFILL, g INT AS (j->'$.a') STORED);
INSERT INTO t (id, j, b, e, z) VALUES (1, '{"a": "12", "t": true, "x": 2.5, "w": 3.5, "y": "1.75", "big": 9007199254740993}', 65, 'a', 7);
CREATE FUNCTION taken(j JSON) RETURNS INT DETERMINISTIC BEGIN DECLARE n INT; SET n = j->'$.a'; RETURN n + JSON_EXTRACT(j, '$.t'); END;
-- cases
-- each x: j->'$.a' | j->'$.t' | j->'$.x' | j->'$.w'
SELECT {x} + 1 = 13, {x} * 2 = 2, CAST({x} AS SIGNED) + 0 AS c, CAST({x} AS DECIMAL(5,1)) AS d, IF({x}, 1, 0) + 0 AS i, ({x} DIV 2) + 0 AS h FROM t;
-- end
SELECT g, taken(j) FROM t;
SELECT SUM(j->'$.y') = 1.75 FROM t;
UPDATE t SET n = j->'$.big', d = j->'$.y', f = j->'$.t', s = b;
SELECT n, d, f, s FROM t;
UPDATE t SET n = (SELECT JSON_EXTRACT('["9"]', '$[0]')), d = IF(id, j->'$.a', j->'$.y') WHERE id = 1;
SELECT n, d FROM t;
SELECT UPPER(b) = 'A', b LIKE 'A%', CAST(b AS CHAR) = 'A', CONV(b, 10, 16) = '41', OCT(b) = '101', GROUP_CONCAT(b) = 'A' FROM t GROUP BY id;
SELECT CAST(e AS DECIMAL(3,1)) AS d, DATE'2020-01-01' + INTERVAL e DAY = '2020-01-03' AS moved, CONCAT(ABS(z), FLOOR(z), z) = '770007' AS filled FROM t;
SELECT MAX(e) = 'a', CONCAT(MIN(z)) = '7' FROM t;
CREATE TABLE u (d DATE, y YEAR, b BIT(8));
INSERT INTO u SELECT JSON_EXTRACT('["2020-01-02"]', '$[0]'), e, e FROM t;
SELECT * FROM u;
UPDATE u SET d = JSON_EXTRACT('["2021-01-02"]', '$[0]');
SELECT d FROM u;
INSERT INTO t (id, n, d, s) SELECT 2, j->'$.a', j->'$.y', b FROM t;
INSERT INTO t (id, n) VALUES (3, JSON_EXTRACT('["7"]', '$[0]'));
SELECT id, n, d, s FROM t ORDER BY id;
SELECT LEAST(ABS(-22.5 / id), d) AS l, COALESCE(d, id / JSON_LENGTH('1', '$.b')) AS c FROM t WHERE id = 1;
CREATE TABLE w (j JSON, e ENUM('b','a'), m DATETIME(2));
INSERT INTO w VALUES ('{"at": "2020-01-02 03:04:05", "n": "12"}', 'a', '2020-01-02 03:04:05.5');
SELECT DATE(j->'$.at') = '2020-01-02', HOUR(j->'$.at') = 3, j->'$.at' + INTERVAL 1 DAY = '2020-01-03 03:04:05', DATEDIFF(j->'$.at', '2020-01-01') = 1 FROM w;
CREATE FUNCTION given(a INT, b INT, c DATE, d VARCHAR(30)) RETURNS TEXT DETERMINISTIC RETURN CONCAT_WS(' ', a, b, c, d);
SELECT given(e, j->'$.n', JSON_EXTRACT('["2020-01-02"]', '$[0]'), m) = '2 12 2020-01-02 2020-01-02 03:04:05.50' AS same FROM w;
SELECT j LIKE '%AT%', j LIKE '%at%', LOCATE('AT', j) = 0, j REGEXP 'AT' FROM w;
CREATE TABLE n (n INT);
CREATE TRIGGER counted AFTER UPDATE ON w FOR EACH ROW INSERT INTO n SELECT NEW.e;
UPDATE w SET m = NULL;
SELECT * FROM n;
SELECT HEX(CONCAT(CASE WHEN id = 1 THEN b END)) = '41' AS same FROM t WHERE id = 1;
SELECT COUNT(DISTINCT id / 2147483647) AS c FROM t;
SELECT (SELECT COUNT(*) FROM t r WHERE r.id < (7 % t.id) + 1) + 0 AS c FROM t ORDER BY id;
SELECT CAST('302E3030313030303030303030' AS DECIMAL(12,2)) > 0 AS large;
INSERT INTO n VALUES ('1e99999999999999999999999');
