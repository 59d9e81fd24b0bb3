-- String functions count bytes in a binary string, keep bytes that aren't UTF-8, and return a binary string.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, b VARBINARY(20), s VARCHAR(20), l VARCHAR(20) CHARACTER SET latin1);
INSERT INTO t VALUES (1, 'é', 'é', 'é'), (2, x'20FF2C00C3A92780FE20', 'aéb', 'ÿ'), (3, NULL, NULL, NULL), (4, '', '', '');
-- cases
-- each f: RIGHT(b, 1) | CONCAT_WS('é', b, id, l) | CONCAT_WS(b, s, s) | REVERSE(b) | LTRIM(b) | RTRIM(b) | TRIM(b) | TRIM(TRAILING x'A9' FROM b) | SUBSTRING_INDEX(b, 'é', 1) | LPAD(b, 5, 'é') | RPAD(b, 3, x'FF') | INSERT(b, 2, 1, 'é') | REPLACE(b, x'A9', 'é') | ELT(id, s, b) | MAKE_SET(3, s, b) | EXPORT_SET(1, b, s, ',', 2) | LOCATE(x'A9', b) | INSTR(b, '''') | FIND_IN_SET(x'20FE', b) | STRCMP(b, x'20FE2C00C3A92780FE20') | FIELD(b, x'20FE2C00C3A92780FE20', s) | b LIKE '_' | b NOT LIKE '__' | b LIKE x'25FD25' | b LIKE 'é' | s LIKE BINARY '_' | l LIKE BINARY '_'
SELECT {f} AS v FROM t ORDER BY id;
-- end
-- A binary literal yields to a text column.
-- each f: CONCAT_WS(x'2C', s, s) | REPLACE(s, x'61', 'é') | LPAD(s, 4, x'2C') | INSERT(s, 1, 1, x'2C') | TRIM(x'61' FROM s) | SUBSTRING_INDEX(s, x'62', 1) | ELT(1, s, x'2C') | LOCATE(x'62', s) | s LIKE x'5F' | s LIKE _binary'_'
SELECT {f} AS v FROM t ORDER BY id;
-- end
-- each f: RIGHT(b, 1) | b LIKE '_' | s LIKE BINARY '__' | REPLACE(s, b, 'éé') | LPAD(s, 4, b) | INSERT(s, 1, 1, b) | LOCATE(b, 'àé') | CONCAT_WS(x'2C', 'é', 1) | REPLACE('é', x'61', 'b') | 'é' LIKE x'5F' | RIGHT(x'C3A9', 1) | CONCAT_WS(',', s, UNHEX('61')) | CONCAT_WS(CHAR(10), s, s) | CONCAT_WS(',', s, UNHEX(HEX(b))) | CONCAT_WS(',', s, BINARY 'a') | CONCAT_WS(',', s, LEFT(b, 1))
SELECT {f} AS v FROM t WHERE id = 1;
-- end
SET @b = x'00';
SELECT @b := b AS b, @b LIKE '_' AS l, HEX(RIGHT(@b, 1)) AS r FROM t WHERE id = 1;
