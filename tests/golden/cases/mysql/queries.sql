-- Queries at the edges of the language.
-- setup
CREATE TABLE emp (id INT PRIMARY KEY, pay INT, dept INT);
INSERT INTO emp VALUES (1,10,1),(2,20,1),(3,30,2);
CREATE TABLE ci (nm VARCHAR(9) COLLATE utf8mb4_unicode_ci, l VARCHAR(9) CHARSET latin1, d DATE, n INT);
CREATE TABLE zf (id INT PRIMARY KEY, a DECIMAL(6,2) ZEROFILL, f FLOAT ZEROFILL, d DOUBLE(8,2) ZEROFILL, i INT(2) ZEROFILL);
INSERT INTO zf VALUES (1,3.5,3.5,3.5,12345),(2,NULL,NULL,NULL,NULL);
CREATE TABLE dv (u INT UNSIGNED, d DOUBLE, c DECIMAL(5,1) UNSIGNED, prix€ INT);
INSERT INTO dv VALUES (10,-3,10,7);
-- cases
SELECT CONCAT('é','ß') = 'éß' AS a, UPPER('æ') = 'æ' AS b, CONCAT('a','ß') IN ('aß', 'b') AS c;
SELECT 3 = 2 < 1 AS a, 2 <=> 2 < 3 AS b, 1 < 2 = 1 AS c;
SET group_concat_max_len = 5;
SELECT GROUP_CONCAT(t) AS g FROM (SELECT 'ßßß' t) q;
SELECT GROUP_CONCAT(pay ORDER BY pay) AS g FROM emp GROUP BY dept ORDER BY dept;
SELECT GROUP_CONCAT(DISTINCT pay ORDER BY pay DESC) AS g FROM emp;
INSERT INTO ci (nm) SELECT GROUP_CONCAT(pay) FROM emp;
SELECT 'Gruß' REGEXP '^[[:alpha:]]+$' AS a, 'é' REGEXP '\\p{L}' AS b, REGEXP_REPLACE('é-ß', '[^[:alnum:]]', '') = 'éß' AS c;
-- each s: 'ab' | CAST('ab' AS CHAR(4)) | CAST('ab' AS CHAR(20)) | CONCAT('a', 'b') | 'abcde'
WITH RECURSIVE r AS (SELECT {s} s UNION ALL SELECT CONCAT(s,'-') FROM r WHERE LENGTH(s) < 5) SELECT LENGTH(s) AS n FROM r;
-- end
SELECT a, f, d, i FROM zf;
SELECT a, f, d, i FROM zf WHERE id = 1;
SELECT CONCAT(a, '|', f, '|', d, '|', i) AS t, a + 1 AS n FROM zf;
SELECT AVG(pay) FROM emp ORDER BY dept;
SELECT pay * 2 AS twice, (SELECT twice + 1) AS n FROM emp;
SELECT pay * 2 AS twice, (SELECT COUNT(*) FROM emp e WHERE e.pay < twice) AS n FROM emp;
SELECT MAX(pay) AS most, (SELECT most) FROM emp;
SELECT id, CASE WHEN pay = 20 THEN @top := id ELSE NULL END AS c FROM emp;
SELECT @top;
SELECT CASE dept WHEN 1 THEN @top := pay + 1 ELSE CASE WHEN 0 THEN @top := 0 END END AS c FROM emp;
SELECT @top;
SELECT (SELECT COUNT(*) FROM emp e WHERE e.pay > AVG(emp.pay)) AS n FROM emp GROUP BY dept ORDER BY dept;
SELECT (SELECT MAX(emp.pay)) + 0 AS n FROM emp;
SELECT dept + 0 AS d FROM emp GROUP BY dept HAVING EXISTS (SELECT 1 FROM emp e WHERE e.pay > MAX(emp.pay));
SELECT dept + 0 AS d FROM emp GROUP BY dept ORDER BY (SELECT -MAX(emp.pay));
SELECT SUM(n) FROM ci GROUP BY nm WITH ROLLUP;
INSERT INTO ci VALUES ('a','x','2020-01-01',1),('A','X','2020-01-01',2),(NULL,NULL,NULL,4);
-- each k: nm | l | d | n % 2
SELECT GROUPING({k}) AS g, SUM(n) FROM ci GROUP BY {k} WITH ROLLUP ORDER BY GROUPING({k}), 2;
-- end
SELECT SUM(n) FROM ci GROUP BY nm WITH ROLLUP HAVING GROUPING(nm);
SELECT GROUPING(n) FROM ci GROUP BY nm WITH ROLLUP;
SELECT 'sum' AS label, SUM(pay) FROM emp GROUP BY label, dept WITH ROLLUP;
-- each p: qty | word | none | nil
-- each c: RETURNING SIGNED | RETURNING DECIMAL(4,1) DEFAULT 1 ON EMPTY DEFAULT 2 ON ERROR | RETURNING CHAR(2) | ERROR ON EMPTY | RETURNING UNSIGNED NULL ON EMPTY ERROR ON ERROR
SELECT CONCAT(JSON_VALUE('{"qty":"12","word":"abc","nil":null}', '$.{p}' {c})) COLLATE utf8mb4_0900_ai_ci AS v;
-- end
SELECT JSON_ARRAYAGG(pay) OVER (ORDER BY id) AS j FROM emp;
SELECT JSON_OBJECTAGG(id, pay) OVER w AS j FROM emp WINDOW w AS (PARTITION BY dept ORDER BY id ROWS 1 PRECEDING);
SET @huge = 99999999999999999999, @low = -99999999999999999999;
SELECT CONCAT(@huge, @low) AS t, -99999999999999999999, -18446744073709551615;
SELECT /*+ MAX_EXECUTION_TIME(50) */ id, SLEEP(5) FROM emp;
SELECT /*+ MAX_EXECUTION_TIME(50) */ SLEEP(5) AS s;
SELECT {d '2024-01-31'} + INTERVAL 1 DAY AS a, {t '10:11:12'} AS b, {ts '2024-01-31 10:11:12'} AS c, {fn ABS(-1)} AS d;
SELECT COUNT(*) FROM {oj emp a LEFT JOIN emp b ON a.id = b.dept};
SELECT prix€ FROM dv;
-- each q: u DIV d | c DIV -3 | d DIV c | -30 DIV u | u DIV -3.0
SELECT {q} FROM dv;
-- end
(SELECT dept FROM emp) UNION (SELECT id FROM emp) ORDER BY emp.dept;
SELECT :x;
SELECT TOP 10 id FROM emp;
SELECT id FROM emp FETCH FIRST 2 ROWS ONLY;
SELECT DISTINCT ON (dept) * FROM emp;
SELECT id::text FROM emp;
SELECT * FROM emp ORDER BY id NULLS LAST;
SELECT COUNT(*) FILTER (WHERE id > 1) FROM emp;
SELECT * FROM emp WHERE id == 1;
SELECT * FROM emp LIMIT 1 WHERE id = 2;
SELECT id + 0 AS n FROM (SELECT id FROM emp WHERE id = 2 FOR UPDATE) z;
SELECT id FROM emp WHERE id IN (SELECT dept FROM emp FOR SHARE);
SELECT (SELECT MAX(pay) FROM emp e WHERE e.dept = emp.dept FOR UPDATE) + 0 AS n FROM emp;
WITH c AS (SELECT pay FROM emp ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) SELECT pay + 0 AS n FROM c;
SELECT id FROM emp JOIN zf USING (id) CROSS JOIN emp e;
SELECT `null`.id FROM emp AS `null` WHERE null.id = 2;
SELECT CONCAT(- -9223372036854775808) AS n;
SELECT GROUP_CONCAT(id SEPARATOR 0x2c) = '1,2,3' AS g FROM emp;
SELECT a = 'X' AS a, b = 'X' AS b FROM JSON_TABLE('["x"]', '$[*]' COLUMNS (a VARCHAR(3) CHARACTER SET utf8mb4 PATH '$', b VARCHAR(3) COLLATE utf8mb4_bin PATH '$')) j;
SELECT id FROM emp FORCE INDEX (nothing) WHERE id = 1;
SELECT id FROM emp USE INDEX (PRIMARY) WHERE id = 1;
SELECT JSON_UNQUOTE('"x""x"');
