-- Only ASCII digits, spaces and punctuation belong to a number, a date or a time. Some strings have Unicode spaces.
-- setup
CREATE TABLE v (id INT PRIMARY KEY, t VARCHAR(30));
INSERT INTO v VALUES (1, '１２３４．５０'), (2, '1٢3'), (3, '　7'), (4, '7 '), (5, '1_000'), (6, '1e１');
CREATE TABLE w (id INT PRIMARY KEY, t VARCHAR(30));
INSERT INTO w VALUES (1, '２０２４-01-02'), (2, '2024-01-02 10：11：12'), (3, '　2024-01-02'), (4, '2024-01-02 10:11:12'), (5, '10:１１:12'), (6, '2024-01-0２');
CREATE TABLE n (id INT PRIMARY KEY, i INT, d DECIMAL(8,2), f DOUBLE, y YEAR);
CREATE TABLE m (id INT PRIMARY KEY, d DATE, dt DATETIME, t TIME);
-- cases
-- each e: t + 0 | CAST(t AS SIGNED) | CAST(t AS UNSIGNED) | CAST(t AS DECIMAL(8,2)) | CAST(t AS DOUBLE) | t = 7 | t = 123 | t^0 | ROUND(t) | DATE '2024-01-01' + INTERVAL t DAY | DATE '2024-01-01' + INTERVAL t DAY_HOUR | DATE '2024-01-01' + INTERVAL t SECOND | SEC_TO_TIME(t) | CONV(t, 10, 10) | STR_TO_DATE(CONCAT(t, ' 1 2024'), '%d %m %Y')
SELECT id, {e} AS r FROM v ORDER BY id;
-- end
-- each e: CAST(t AS DATE) | CAST(t AS DATETIME) | CAST(t AS TIME) | YEAR(t) | t + INTERVAL 1 DAY | STR_TO_DATE(t, '%Y-%m-%d')
SELECT id, {e} AS r FROM w ORDER BY id;
-- end
SELECT id FROM v WHERE id = '２';
SELECT id FROM v WHERE id = '　2';
SELECT id FROM v WHERE id IN ('２', '٣');
SELECT JSON_EXTRACT('[1, 2]', '$[１]');
SELECT x FROM JSON_TABLE('["１２"]', '$[*]' COLUMNS (x INT PATH '$')) j;
SELECT CONVERT_TZ('2024-01-02 00:00:00', '+00:00', '+０１:00');
SET time_zone = '+０１:00';
-- each c: i | d | f | y
INSERT INTO n (id, {c}) VALUES (1, '１２');
-- end
-- each c: d | dt | t
INSERT INTO m (id, {c}) VALUES (1, '２０２４-01-02 10:11:12');
-- end
ALTER TABLE v MODIFY t DECIMAL(8,2);
SET sql_mode = '';
INSERT INTO n SELECT id, t, t, t, t FROM v;
SELECT * FROM n ORDER BY id;
INSERT INTO m SELECT id, t, t, t FROM w;
SELECT * FROM m ORDER BY id;
CREATE TABLE raw (id INT PRIMARY KEY, t VARBINARY(30)) SELECT * FROM v;
ALTER TABLE raw MODIFY t INT;
SELECT * FROM raw ORDER BY id;
ALTER TABLE v MODIFY t DECIMAL(8,2);
SELECT * FROM v ORDER BY id;
ALTER TABLE w MODIFY t DATETIME;
SELECT * FROM w ORDER BY id;
