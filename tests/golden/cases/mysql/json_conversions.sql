-- Conversions to and from JSON, and the equality of documents.
CREATE TABLE reading (id INT PRIMARY KEY, j JSON, raw VARCHAR(30), b VARBINARY(4), e ENUM('hot','cold'));
INSERT INTO reading VALUES (1, '10', '{"c":"Oslo"}', x'0102', 'hot'), (2, '10.0', 'broken', 'ab', 'cold'), (3, CAST(10.00 AS JSON), '{}', NULL, NULL), (4, '"10.0"', '{"c":7}', '', NULL);
INSERT INTO reading (id, j) VALUES (5, '1e18'), (6, '1000000000000000000'), (7, '-0.0'), (8, '0'), (9, '["1.0,", 2.50]'), (10, '["1,", 2.5]'), (11, JSON_ARRAY('1,', 2.50)), (12, '100'), (13, '"hot"');
SELECT MIN(id) a, COUNT(*) n FROM reading WHERE id NOT IN (5, 6) GROUP BY j ORDER BY a;
SELECT COUNT(DISTINCT j) n FROM reading WHERE id IN (5, 6);
SELECT a.id, b.id FROM reading a JOIN reading b ON a.id = b.j WHERE b.id < 4 ORDER BY 1, 2;
SELECT a.id, b.id FROM reading a JOIN reading b ON a.j = b.j AND a.id < b.id ORDER BY 1, 2;
SELECT id, CAST(b AS JSON) b, CAST(e AS JSON) e FROM reading WHERE id < 5 ORDER BY id;
SELECT id, JSON_VALUE(raw, '$.c') a, JSON_VALUE(raw, '$.c' DEFAULT 'none' ON EMPTY DEFAULT 'bad' ON ERROR) b, JSON_VALUE(raw, '$.c' RETURNING SIGNED) c FROM reading WHERE id < 6 ORDER BY id;
SELECT JSON_VALUE(raw, '$.c' ERROR ON ERROR) a FROM reading WHERE id = 2;
SELECT JSON_VALUE(raw, '$.c' RETURNING CHAR(9)) = 'oslo' a, JSON_VALUE(raw, '$.c' RETURNING CHAR(9) CHARSET utf8mb4) = 'oslo' b, JSON_VALUE(raw, '$.c') = 'Oslo ' c FROM reading WHERE id = 1;
SELECT JSON_VALUE(raw, '$.n' RETURNING UNSIGNED DEFAULT -8 ON EMPTY) a FROM reading WHERE id = 1;
SELECT JSON_LENGTH('[{"k":[1,2,3]},{"k":2}]', '$[*].k') a, JSON_LENGTH('[[1,2]]', '$[*]') b, JSON_LENGTH('[]', '$[*]') c;
SELECT HEX(a) a, HEX(b) b, c FROM JSON_TABLE(JSON_ARRAY('é', _binary'ok', 'too long'), '$[*]' COLUMNS (a BINARY(3) PATH '$', b BLOB PATH '$', c VARCHAR(9) PATH '$')) t;
SELECT * FROM JSON_TABLE('[77.5]', '$[*]' COLUMNS (a DECIMAL(2,1) PATH '$' ERROR ON ERROR)) t;
SELECT JSON_ARRAY(GTID_SUBSET('', ''), NULLIF(id = 1, FALSE)) a FROM reading WHERE id = 1;
