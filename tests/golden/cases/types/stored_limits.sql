-- Values beyond what a column can hold: FLOAT(M,D) with many digits, a CHAR cut at a space, and long JSON keys.
-- setup
CREATE TABLE f (id INT PRIMARY KEY, a FLOAT(60,2), b FLOAT(39,0));
CREATE TABLE c (id INT PRIMARY KEY, a CHAR(3), b CHAR(2) CHARACTER SET latin1, UNIQUE (a));
CREATE TABLE source (id INT PRIMARY KEY, x DOUBLE, s VARCHAR(9));
INSERT INTO source VALUES (7, 1e300, 'x  y'), (8, -1e50, '   z'), (9, NULL, NULL);
CREATE TABLE j (id INT PRIMARY KEY, doc JSON);
INSERT INTO j VALUES (1, '{}');
CREATE TABLE texts (id INT PRIMARY KEY, doc LONGTEXT);
INSERT INTO texts VALUES (2, CONCAT('[{"a": {"', REPEAT('k', 65536), '": 1}}]'));
CREATE TABLE computed (k LONGTEXT, doc JSON AS (JSON_OBJECT(k, 1)) STORED);
-- cases
INSERT INTO f VALUES (1, 1e50, 0);
INSERT INTO f VALUES (1, 0, -3.5e38);
ALTER TABLE source MODIFY x FLOAT(60,2);
-- each doc: JSON_OBJECT(REPEAT('k', 65536), 1) | JSON_OBJECT(REPEAT('é', 32768), 1) | CONCAT('{"', REPEAT('😀', 16384), '": 1}') | JSON_SET('{}', CONCAT('$.', REPEAT('k', 65536)), 1) | (SELECT JSON_OBJECTAGG(REPEAT('k', 70000), id) FROM texts)
INSERT INTO j VALUES (2, {doc});
UPDATE j SET doc = {doc};
-- end
INSERT INTO j SELECT * FROM texts;
INSERT INTO j SELECT id, CAST(doc AS JSON) FROM texts;
INSERT INTO j VALUES (1, '1') ON DUPLICATE KEY UPDATE doc = JSON_OBJECT(REPEAT('k', 65536), 1);
CREATE TABLE copied SELECT CAST(doc AS JSON) AS doc FROM texts;
INSERT INTO computed (k) VALUES (REPEAT('k', 65536));
ALTER TABLE texts MODIFY doc JSON;
ALTER TABLE texts ADD parsed JSON AS (CAST(doc AS JSON)) STORED;
SELECT JSON_VALID(doc), JSON_DEPTH(doc), LENGTH(JSON_OBJECT(REPEAT('k', 65536), 1)) FROM texts;
INSERT INTO j VALUES (3, JSON_OBJECT(REPEAT('k', 65535), REPEAT('v', 70000))), (4, CONCAT('{"', REPEAT('\\n', 65535), '": 1}'));
SET sql_mode = '';
INSERT INTO j SELECT * FROM texts;
SELECT id, LENGTH(doc) FROM j ORDER BY id;
INSERT INTO f VALUES (1, 1e300, -1e300), (2, '-1e50', 3.5e38), (3, 1, 1);
UPDATE f SET a = a * 1e40 WHERE id = 3;
INSERT INTO f SELECT id, x, x FROM source;
SELECT id, CAST(a AS DOUBLE), CAST(b AS DOUBLE) FROM f ORDER BY id;
INSERT INTO c VALUES (1, 'a  b', 'é x'), (2, 'ab c', '  x');
INSERT INTO c VALUES (3, 'a', '');
INSERT INTO c SELECT id, s, s FROM source;
UPDATE c SET a = 'q  r' WHERE id = 2;
SELECT id, CONCAT(a, '|'), CONCAT(b, '|') FROM c ORDER BY id;
ALTER TABLE source MODIFY x FLOAT(60,2), MODIFY s CHAR(3);
SELECT id, CAST(x AS DOUBLE), CONCAT(s, '|') FROM source ORDER BY id;
