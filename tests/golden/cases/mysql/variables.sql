-- A stored program's variable, and a trigger's row, have their types wherever they stand.
-- setup
CREATE TABLE t (id INT PRIMARY KEY, e ENUM('b','a','c'), s SET('y','x'), d DATE, m DATETIME(3), j JSON, bits BIT(8), bin BINARY(3), f FLOAT, KEY (d), KEY (e));
INSERT INTO t VALUES (1, 'a', 'x,y', '2020-01-02', '2020-01-02 03:04:05.5', '{"a": 1}', 65, 'a', 0.1);
CREATE TABLE log (n DOUBLE, s VARCHAR(200));
CREATE TRIGGER noted AFTER UPDATE ON t FOR EACH ROW INSERT INTO log VALUES (NEW.e, NEW.e), (NEW.s + 0, NEW.s), (NEW.d, NEW.m), (NEW.e = 2, JSON_OBJECT('old', OLD.j, 'at', NEW.m));
CREATE FUNCTION place(v ENUM('b','a','c')) RETURNS INT DETERMINISTIC RETURN v;
CREATE FUNCTION below(v SET('y','x')) RETURNS INT DETERMINISTIC RETURN v - 6;
CREATE FUNCTION digits(v DATE) RETURNS BIGINT DETERMINISTIC RETURN v + 0;
CREATE FUNCTION clock(v TIME(2)) RETURNS BIGINT DETERMINISTIC RETURN CAST(v AS SIGNED);
CREATE FUNCTION said(f FLOAT, z INT(5) ZEROFILL, l VARCHAR(4) CHARSET latin1, b VARBINARY(4)) RETURNS TEXT DETERMINISTIC RETURN CONCAT_WS(' ', f, z, HEX(l), b + 0);
CREATE FUNCTION within(v JSON) RETURNS JSON READS SQL DATA RETURN (SELECT JSON_SET(j, '$.b', v) FROM t WHERE j = v);
CREATE FUNCTION sought(day DATE, v ENUM('c','a')) RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM t WHERE d BETWEEN day - INTERVAL 1 DAY AND day AND e = v AND v = 2);
CREATE FUNCTION taken() RETURNS TEXT READS SQL DATA BEGIN DECLARE n, k INT; DECLARE a, b TEXT; DECLARE c CURSOR FOR SELECT s, m FROM t; SELECT e, m INTO n, a FROM t; OPEN c; FETCH c INTO k, b; RETURN CONCAT_WS(' ', n, a, k, b); END;
CREATE PROCEDURE shown(d DATE) SET @n = d + 0;
CREATE FUNCTION paged(z INT(3) ZEROFILL) RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM log LIMIT z);
CREATE FUNCTION later(d DATE, tm TIME) RETURNS TEXT DETERMINISTIC RETURN d + INTERVAL tm HOUR_SECOND;
CREATE TABLE stamped (ts TIMESTAMP NULL);
CREATE TRIGGER stamp AFTER INSERT ON stamped FOR EACH ROW SET @stamp = CONCAT(NEW.ts);
-- cases
UPDATE t SET f = 0.1, id = 2;
SELECT * FROM log;
SELECT place('a'), place(3), below('x,y'), digits('2020-01-02'), clock('-3:04:05.5');
SELECT said(0.1, 7, 'é', '12');
SELECT CONCAT(within('{"a": 1}')) = '{"a": 1, "b": {"a": 1}}', sought('2020-01-03', 'a'), sought('2020-01-04', 'a');
SELECT taken();
CALL shown('2020-01-02');
SELECT @n;
SELECT s - 6 = -3 FROM t;
SELECT HEX(CONCAT(bits, 'b')), LENGTH(bits), ORD(bits), HEX(bits), bits + 0 FROM t;
INSERT INTO log SELECT -1, JSON_ARRAY(f, bits, bin, _binary'a', UNHEX(REPEAT('00', 60))) FROM t;
INSERT INTO log SELECT -2, JSON_ARRAY(UNHEX(REPEAT('ff', 57))) FROM t;
SELECT s FROM log WHERE n < 0 ORDER BY n;
INSERT INTO log (n, s) VALUES (_binary X'3132', 'bytes'), (X'3132', 'number');
SELECT n FROM log WHERE s IN ('bytes', 'number') ORDER BY s;
SELECT paged(1), later('2020-01-01', '1:00') = '2020-01-01 01:00:00' AS same;
SET sql_mode = '', time_zone = '+02:00';
INSERT INTO stamped VALUES ('0000-00-00');
SELECT @stamp = '0000-00-00 00:00:00' AS same;
