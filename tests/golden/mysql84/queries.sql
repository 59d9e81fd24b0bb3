-- GROUP BY ROLLUP (...), version comments, EXPLAIN's options and histograms
-- setup
CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, `manual` INT);
INSERT INTO t VALUES (1, 1, 1, 1), (2, 1, 2, 1), (3, 2, 2, 1);
-- cases
SELECT a, b, COUNT(*) AS n, GROUPING(b) AS g FROM t GROUP BY ROLLUP (a, b);
SELECT a + 1 AS x, SUM(b) AS n FROM t GROUP BY ROLLUP (a + 1) HAVING n > 2;
SELECT a, b FROM t GROUP BY ROLLUP (1, 2);
SELECT a, b FROM t GROUP BY ROLLUP (2, 1);
SELECT a AS rollup FROM t GROUP BY rollup ORDER BY 1;
CREATE VIEW totals AS SELECT a, COUNT(*) AS n FROM t GROUP BY ROLLUP (a);
SELECT * FROM totals ORDER BY a;
-- each version: 80000 | 80100 | 80400 | 080400 | 80500 | 90000 | 100000
SELECT id FROM t WHERE id = 1 /*!{version} + 1 */;
-- end
PREPARE s FROM 'SELECT id FROM t WHERE id = 1 /*!80400 + 1 */';
EXECUTE s;
-- each format: | FORMAT=TREE | FORMAT=TRADITIONAL | FORMAT=JSON
EXPLAIN {format} INTO @Plan SELECT * FROM t WHERE id = 1;
-- end
SELECT JSON_EXTRACT(@plan, '$.query_block.table.key') AS k;
EXPLAIN FORMAT=JSON INTO @plan FOR CONNECTION 1;
EXPLAIN FORMAT=JSON INTO plan SELECT 1;
EXPLAIN FORMAT=JSON INTO;
EXPLAIN FOR SCHEMA;
EXPLAIN FOR SCHEMA missing SELECT 1;
EXPLAIN FOR SCHEMA mysql SELECT * FROM t;
USE mysql;
-- each statement: SELECT * FROM t | UPDATE t SET a = 1 | DELETE FROM t WHERE a = 1
DESCRIBE FORMAT=JSON INTO @'my plan' FOR DATABASE `rig_mysql84_queries` {statement};
-- end
SELECT JSON_EXTRACT(@`my plan`, '$.query_block.table.table_name') AS t, DATABASE() AS d;
USE rig_mysql84_queries;
CREATE PROCEDURE plan(n INT) EXPLAIN FORMAT=JSON INTO @inner SELECT * FROM t WHERE id = n;
CALL plan(2);
SELECT JSON_EXTRACT(@inner, '$.query_block.table.key') AS k;
SET explain_json_format_version = 3;
EXPLAIN FORMAT=JSON INTO @plan SELECT a FROM t WHERE b > 1 ORDER BY a LIMIT 1;
SELECT JSON_EXTRACT(@plan, '$.query_type', '$.operation', '$**.access_type', '$**.table_name') AS p;
EXPLAIN FORMAT=JSON INTO @plan SELECT * FROM t STRAIGHT_JOIN t AS u ON u.id = t.a;
SELECT JSON_EXTRACT(@plan, '$.join_type', '$.join_algorithm', '$.inputs[1].index_name', '$.inputs[1].estimated_rows') AS p;
ANALYZE TABLE t UPDATE HISTOGRAM ON a, b WITH 4 BUCKETS AUTO UPDATE;
ANALYZE TABLE t UPDATE HISTOGRAM ON b MANUAL UPDATE;
ANALYZE TABLE t UPDATE HISTOGRAM ON `manual`;
ANALYZE TABLE t UPDATE HISTOGRAM ON b USING DATA '{}' AUTO UPDATE;
INSERT INTO t VALUES (4, 4, 4, 4);
ANALYZE TABLE t;
SELECT COLUMN_NAME, JSON_REMOVE(HISTOGRAM, '$."last-updated"') AS h FROM information_schema.COLUMN_STATISTICS WHERE SCHEMA_NAME = DATABASE() ORDER BY 1;
SET sql_quote_show_create = OFF, optimizer_switch = 'hash_set_operations=off', set_operations_buffer_size = 16384;
SELECT @@optimizer_switch, @@set_operations_buffer_size, @@authentication_policy;
SHOW CREATE TABLE t;
