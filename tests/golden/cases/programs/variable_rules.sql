-- Variables keep their types and collations, and strict mode checks the values of typed ones.
-- setup
CREATE TABLE item (id INT PRIMARY KEY, code VARCHAR(9) COLLATE utf8mb4_bin, old VARCHAR(9) CHARSET latin1);
INSERT INTO item VALUES (1, '7up', 'é');
CREATE FUNCTION ratio(a INT, b INT) RETURNS INT DETERMINISTIC RETURN a / b;
CREATE FUNCTION tested(b INT) RETURNS INT DETERMINISTIC BEGIN IF 1 / b THEN RETURN 8; END IF; RETURN 9; END;
CREATE PROCEDURE by_set(OUT v INT) SET v = CAST('7up' AS SIGNED);
CREATE PROCEDURE by_into(OUT v INT) SELECT CAST(code AS SIGNED) INTO v FROM item WHERE id = 1;
CREATE PROCEDURE by_where(OUT v INT) BEGIN SELECT id INTO v FROM item WHERE code = 7; DO (SELECT 1 FROM item); END;
CREATE PROCEDURE less(n BIGINT UNSIGNED) SET @r = n - 2;
CREATE PROCEDURE priced(p DOUBLE(7,2), s CHAR(2) BINARY, u CHAR(2) CHARSET ascii) SET @r = CONCAT(p, s = 'A', CHARSET(u));
CREATE PROCEDURE page(n INT) SET @r = (SELECT id FROM item LIMIT n);
CREATE PROCEDURE route() BEGIN PREPARE s FROM 'CALL less(?)'; EXECUTE s USING @n; END;
CREATE PROCEDURE relabel() l: BEGIN DECLARE EXIT HANDLER FOR 1690 l: BEGIN SET @r = 'low'; LEAVE l; END; CALL less(0); END;
CREATE PROCEDURE snap(d DATETIME(2), m DECIMAL(9,2), i INT, s CHAR(3), j JSON, b BINARY(2), f FLOAT, t TIMESTAMP, y YEAR, w DECIMAL(50,2))
  CREATE TABLE made SELECT d AS at, m, m * 2 AS twice, i, s, j, b, f, t, y, w;
-- cases
SELECT ratio(4, 2);
SELECT ratio(1, 0);
CALL by_set(@r);
CALL by_into(@r);
-- each call: by_where(@r) | less(1) | less(9223372036854775809) | priced(3, 'a', NULL) | page(NULL) | page(-1) | relabel()
CALL {call};
SELECT CONCAT(@r, '') = '' AS is_empty, CAST(@r AS CHAR(30)) AS r;
-- end
SET @n = 12;
CALL route();
SELECT @r;
-- each values: '2031-01-01', 1, -2, 'ab', '[1]', 'x', 1.1, '2031-01-01', 2031, 5 | NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL
CALL snap({values});
SELECT * FROM made;
DROP TABLE made;
-- end
SELECT code, old INTO @c, @o FROM item;
SET @d = 1.5, @z = NULL, @e = _latin1'a';
SET @wide = '日';
SELECT 1 FROM item WHERE @c <> '7UP' AND HEX(CONCAT(@o, @wide)) = 'C3A9E697A5' AND COERCIBILITY(@z) = 2 AND old = @o;
CREATE TABLE made SELECT @n, @d, @z, @o, @never;
SELECT * FROM made;
SET @c = '7up';
SELECT 1 FROM item WHERE @c = '7UP';
PREPARE s FROM 'CREATE TABLE bound SELECT ?, ? AS d, ? c';
EXECUTE s USING @n, @d, @c;
SELECT * FROM bound;
PREPARE s FROM 'SELECT id FROM item LIMIT ?';
SET @n = -3;
EXECUTE s USING @n;
INSERT INTO item (id) VALUES (tested(0));
SET sql_mode = 4;
SET time_zone = "+01:00";
SET time_zone = "+02:00";
SET sql_mode = "";
SELECT 1 FROM DUAL WHERE @@time_zone = '+02:00' AND @@sql_mode = '';
CREATE PROCEDURE undated(d DATE) CREATE TABLE blank SELECT d;
CALL undated('0000-00-00');
SELECT * FROM blank;
-- each item: MYSQL_ERRNO = 0x1001 | MYSQL_ERRNO = 'many' | MESSAGE_TEXT = @never
SIGNAL SQLSTATE '45000' SET {item};
-- end
CREATE PROCEDURE twice(n INT, n INT) DO 1;
CREATE PROCEDURE mislabeled() one: BEGIN END two;
CREATE TEMPORARY TABLE pair (id INT PRIMARY KEY, a INT, b INT);
INSERT INTO pair (id) VALUES (1), (2);
CREATE PROCEDURE mirror(v INT) BEGIN UPDATE pair SET a = v, b = 5 WHERE id = 1; UPDATE pair SET a = 6, b = v WHERE id = 2; END;
CALL mirror(9);
SELECT * FROM pair ORDER BY id;
