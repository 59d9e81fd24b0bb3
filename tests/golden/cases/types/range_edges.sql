-- Values at the edge of a type's range, or of its rounding.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, n BIGINT, d DECIMAL(12,2), u INT UNSIGNED, ud DECIMAL(5,2) UNSIGNED,
  uf DOUBLE(5,2) UNSIGNED, day DATE, moment DATETIME(6));
INSERT INTO t VALUES (1, -9223372036854775808, 9999999999.99, 1, 1, 1, NULL, '2020-12-31 23:59:59.5');
-- cases
-- each f: ABS(n) | ABS(n + 1) | -n | n DIV -1 | IF(id, 1, ABS(n)) | d * d * 9223372036854775807.5 | d * d * d * d
SELECT {f} AS v FROM t WHERE id = 1;
-- end
UPDATE t SET d = ABS(n) / 1e18 WHERE id = 1;
-- each c: u | ud | uf
-- each v: -0.001 | -0.001e0 | '-0.001' | -0.0
UPDATE t SET {c} = {v} WHERE id = 1;
-- end
INSERT INTO t (id, ud) WITH RECURSIVE c (i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM c WHERE i < 50)
  SELECT a.i * 100 + b.i, a.i * -1e-6 FROM c a, c b;
UPDATE IGNORE t SET u = -0.001, ud = -0.001, uf = -0.001;
SELECT u, ud, uf FROM t;
-- setup
CREATE TABLE days (id INT PRIMARY KEY AUTO_INCREMENT, day DATE, KEY (day));
-- cases
-- each v: (SELECT moment FROM t) | '2020-12-31 23:59:59.5' | 20201231235959.5 | TIMESTAMP'2020-12-31 23:59:59.499999' | '2020-12-31 00:00:00.4' | '2020-12-31 23:59:59.9999995'
INSERT INTO days (day) VALUES ({v});
-- end
INSERT INTO days (day) SELECT moment FROM t;
SELECT day FROM days ORDER BY id;
UPDATE t SET day = moment WHERE id = 1;
SELECT day, CAST(moment AS DATE) AS c, DATE(moment) AS d, CAST('2020-12-31 23:59:59.5' AS DATE) AS s FROM t WHERE id = 1;
SELECT COUNT(*) FROM days WHERE day > '2020-12-31 23:59:59.5' FOR UPDATE;
SET sql_mode = 'TIME_TRUNCATE_FRACTIONAL';
UPDATE t SET day = moment WHERE id = 1;
SELECT day FROM t;
SET sql_mode = '';
ALTER TABLE t MODIFY moment DATE;
SELECT moment FROM t;
