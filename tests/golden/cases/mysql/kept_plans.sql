-- A plan that is kept stays as it is, whatever is planned after it: these queries refer to the server's variables.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(40));
INSERT INTO t VALUES (1, 'a');
-- cases
INSERT INTO t VALUES (2, DATE_FORMAT('2020-1-5', '%Y'));
SELECT COUNT(*) FROM t WHERE s REGEXP 'a';
INSERT INTO t VALUES (3, DATE_FORMAT('2020-1-5', '%Y'));
SELECT COUNT(*) FROM t WHERE AES_ENCRYPT(s, 'k') IS NULL;
INSERT INTO t VALUES (4, DATE_FORMAT('2020-1-5', '%Y'));
SELECT COUNT(*) FROM t WHERE id = @@autocommit;
INSERT INTO t VALUES (5, DATE_FORMAT('2020-1-5', '%Y'));
SELECT * FROM t;
