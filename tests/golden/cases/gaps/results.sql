-- Known gaps: statements that run here with another result than in MySQL. A comment names each difference.
-- setup
CREATE TABLE contact (id INT PRIMARY KEY, login VARCHAR(20), profile JSON);
INSERT INTO contact VALUES (1, 'kim', '{"login": "KIM"}');
CREATE TABLE folder (id INT PRIMARY KEY, parent INT);
INSERT INTO folder VALUES (10, NULL), (20, 10), (30, 20), (40, 30);
CREATE TABLE gauge (reading DOUBLE);
INSERT INTO gauge VALUES (7.5);
CREATE TABLE counter (n INT);
INSERT INTO counter VALUES (100);
CREATE FUNCTION take() RETURNS INT DETERMINISTIC MODIFIES SQL DATA BEGIN UPDATE counter SET n = n + 1; RETURN (SELECT n FROM counter); END;
CREATE TABLE word (w VARCHAR(12));
INSERT INTO word VALUES ('Fuß'), ('£9'), ('apple'), ('APPLE');
CREATE TABLE invoice (body JSON);
INSERT INTO invoice VALUES (JSON_OBJECT('total', 99.90));
CREATE TABLE ratio (x INT, y INT);
INSERT INTO ratio VALUES (2, 7);
-- cases
-- str-to-date-monday-weeks
SELECT STR_TO_DATE('202610 Monday', '%x%v %W') AS d;
-- json-text-coercibility
SELECT id FROM contact WHERE JSON_UNQUOTE(JSON_EXTRACT(profile, '$.login')) = login;
-- user-variable-across-rows
SELECT GROUP_CONCAT(level) AS levels FROM (SELECT @ids := (SELECT GROUP_CONCAT(id) FROM folder WHERE FIND_IN_SET(parent, @ids)) AS level FROM (SELECT @ids := '20') start JOIN folder ON @ids IS NOT NULL) walk;
-- bit-operations-on-binary-strings
SELECT HEX(UNHEX('F0F0') | UNHEX('0A0B')) AS bits;
-- set-var-hint
SELECT /*+ SET_VAR(time_zone = '-03:00') */ FROM_UNIXTIME(86400) AS moment;
-- rounded-value-decimals
SELECT ROUND(reading, 3) AS rounded FROM gauge;
-- writing-function-with-limit
SELECT id, take() AS ticket FROM folder ORDER BY id DESC LIMIT 2;
-- like-with-expanding-letters
SELECT w FROM word WHERE w LIKE 'Fu_';
-- order-of-non-ascii-symbols
SELECT w FROM word WHERE w < 'a';
-- help-topic-rows
SELECT COUNT(*) AS n FROM mysql.help_topic WHERE help_topic_id BETWEEN 1 AND 12;
-- json-value-types
SELECT JSON_TYPE(JSON_EXTRACT(body, '$.total')) AS kind FROM invoice;
-- recursive-union-collation
WITH RECURSIVE seen AS (SELECT CAST('apple' AS CHAR(12)) AS w UNION SELECT word.w FROM word JOIN seen ON seen.w = word.w) SELECT COUNT(*) AS n FROM seen;
-- icu-regular-expressions
SELECT 'one two' RLIKE '[[:<:]]two' AS found;
-- regexp-replacement-text
SELECT REGEXP_REPLACE('2024-05', '(?<year>[0-9]{4})', '<${year}>') AS marked;
-- cast-to-year
SELECT CAST(85 AS YEAR) AS y;
-- quotient-in-user-variable
SET @share = (SELECT x / y FROM ratio);
SELECT FLOOR(@share * 1000000) AS millionths;
-- computed-column-metadata
SELECT LOWER(login) AS lowered FROM contact;
-- deprecation-warnings
INSERT INTO folder VALUES (10, 5) ON DUPLICATE KEY UPDATE parent = VALUES(parent);
-- session-settings-without-effect
SET auto_increment_increment = 5;
CREATE TABLE receipt (id INT AUTO_INCREMENT PRIMARY KEY, note CHAR(1));
INSERT INTO receipt (note) VALUES ('a'), ('b'), ('c');
SELECT id FROM receipt ORDER BY id;
-- connection-collation-of-literals
SET NAMES utf8mb4 COLLATE utf8mb4_general_ci;
SELECT COLLATION('text') AS name;
-- connection-collation-of-columns
SELECT login FROM contact;
