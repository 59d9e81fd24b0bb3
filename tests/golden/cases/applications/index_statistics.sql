-- ANALYZE TABLE, and the cardinality of every kind of index prefix.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, a INT, b VARCHAR(20), u INT UNIQUE, raw BLOB, wide DECIMAL(50,2), KEY ab (a, b DESC), KEY p (b(1)), KEY fn ((a % 2)), KEY (raw(2)), KEY (wide));
INSERT INTO t VALUES (1, 1, 'aa', NULL, 'abc', 1), (2, 1, 'ÁA', NULL, 'abd', 1), (3, 3, 'ab', NULL, 'ABc', 2), (4, NULL, 'c', 1, '', 2), (5, NULL, NULL, 2, NULL, 2);
CREATE TABLE other (a INT);
CREATE VIEW v AS SELECT 1 AS one;
-- cases
ANALYZE TABLE t, other;
SELECT CONCAT(index_name, ' ', seq_in_index, ' ', cardinality) AS n FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 't' ORDER BY 1;
ANALYZE TABLE v, missing, no_such_database.t;
OPTIMIZE TABLE v;
ALTER TABLE t RENAME COLUMN b TO c;
ALTER TABLE t ADD KEY ca (c, a);
DELETE FROM t WHERE id > 3;
LOCK TABLES t READ;
ANALYZE TABLE t, other;
CHECK TABLE other;
UNLOCK TABLES;
SELECT CONCAT(index_name, ' ', seq_in_index, ' ', cardinality) AS n FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 't' ORDER BY 1;
