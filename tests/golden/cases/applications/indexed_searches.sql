-- Searches through multi-valued, full-text and spatial indexes.
-- setup
CREATE TABLE item (id INT PRIMARY KEY, shop VARCHAR(9), doc JSON, KEY nums ((CAST(doc->'$.n' AS UNSIGNED ARRAY))), KEY tags (shop, (CAST(doc->'$.t' AS CHAR(5) ARRAY))));
INSERT INTO item VALUES (1, 'a', '{"n": [1, 2], "t": ["x", "y,z"]}'), (2, 'A', '{"n": [2, 2, 3], "t": ["X", "é"]}'), (3, 'b', '{"n": 2, "t": "x"}'), (4, 'b', '{"n": [], "t": ["q\\"r", "x "]}'), (5, NULL, '{"n": [18446744073709551615], "t": ["x"]}'), (6, 'a', NULL), (7, 'a', '{}');
CREATE VIEW renamed AS SELECT id, doc AS d FROM item;
CREATE TABLE post (name VARCHAR(9) PRIMARY KEY, n INT, body TEXT, FULLTEXT (body));
INSERT INTO post VALUES ('B', 1, 'red apple and green apple'), ('a', 2, 'apple pie from foo.bar'), ('c', 3, 'green tea'), ('D', 4, NULL), ('e', 5, 'foo tea'), ('f', 6, 'Über cafés');
ANALYZE TABLE post;
CREATE TABLE plot (id INT PRIMARY KEY, g GEOMETRY NOT NULL SRID 0, SPATIAL KEY (g));
INSERT INTO plot VALUES (1, POINT(1, 1)), (2, POINT(0, 0)), (3, POINT(-1, 2)), (4, POINT(4, 2)), (5, POINT(1e30, -1e30)), (6, ST_GeomFromText('LINESTRING(-9 1, 9 1)')), (7, ST_GeomFromText('POLYGON((1 1, 2 1, 2 2, 1 1))')), (8, ST_GeomFromText('POLYGON((-99 -99, 99 -99, 99 99, -99 99, -99 -99))')), (9, POINT(3, 3.5));
CREATE TABLE city (id INT PRIMARY KEY, g GEOMETRY NOT NULL SRID 4326, SPATIAL KEY (g));
INSERT INTO city VALUES (1, ST_GeomFromText('POINT(51.5 -0.1)', 4326)), (2, ST_GeomFromText('POINT(60.5 0)', 4326)), (3, ST_GeomFromText('POINT(-17 179.5)', 4326)), (4, ST_GeomFromText('POINT(-17 -179.5)', 4326)), (5, ST_GeomFromText('LINESTRING(60 -30, 60 30)', 4326)), (6, ST_GeomFromText('POINT(50.2 0)', 4326));
-- cases
-- each v: 2 | 9 | -1 | 2.0 | 2e0 | 18446744073709551615 | NULL | CAST('2' AS JSON) | JSON_ARRAY(1, 2)
SELECT id FROM item WHERE {v} MEMBER OF (doc->'$.n') ORDER BY id;
-- end
-- each v: 'x' | 'X' | 'y,z' | 'é' | 'q"r' | 'x ' | 'too long'
SELECT id FROM item WHERE {v} MEMBER OF (doc->'$.t') ORDER BY id;
SELECT id FROM item WHERE shop IN ('A', 'b') AND {v} MEMBER OF (JSON_EXTRACT(item.doc, '$.t')) ORDER BY id DESC LIMIT 2;
-- end
-- each v: [1, 2] | [2,3] | 2 | [3, 9] | [ 1 ,2.0 ]
SELECT id FROM item WHERE JSON_CONTAINS(doc->'$.n', '{v}') ORDER BY id;
SELECT id FROM item WHERE JSON_OVERLAPS('{v}', doc->'$.n') ORDER BY id;
-- end
SELECT id FROM item IGNORE INDEX (nums) WHERE JSON_CONTAINS(doc->'$.n', '[]') ORDER BY id;
SELECT id FROM item WHERE JSON_OVERLAPS(doc->'$.n', '[]');
SELECT id FROM item WHERE JSON_CONTAINS(doc->'$.n', '[1');
SELECT id FROM item WHERE 1 MEMBER OF (doc->'$.n') OR 'é' MEMBER OF (doc->'$.t') ORDER BY id;
SELECT id FROM item WHERE 1 MEMBER OF (doc->'$.n') OR id = 7 ORDER BY id;
SELECT id FROM item WHERE NOT 2 MEMBER OF (doc->'$.n') ORDER BY id;
-- each v: 1 | 0
SELECT id FROM item WHERE JSON_CONTAINS(doc->'$.n', '3') = {v} ORDER BY id;
-- end
SELECT id FROM renamed WHERE 3 MEMBER OF (d->'$.n');
SELECT SUM(p.n * 10 + i.id), COUNT(*) FROM post p LEFT JOIN item i ON p.n MEMBER OF (i.doc->'$.n');
-- each v: > 0 | > 0.3 | >= 0 | > -1 | = 0 | < 0.3
SELECT name FROM post WHERE MATCH (body) AGAINST ('apple') {v} ORDER BY name;
-- end
-- each q: apple apple | foo.bar | uber | "the green tea"
SELECT name, ROUND(MATCH (body) AGAINST ('{q}'), 4) AS r FROM post WHERE MATCH (body) AGAINST ('{q}') ORDER BY name;
-- end
-- each q: +foo.bar | >apple >pie >foo | ~apple green | green ~apple | caf* | "apple green" @3 | apple % | +green -(tea pie)
SELECT name, ROUND(MATCH (body) AGAINST ('{q}' IN BOOLEAN MODE), 4) AS r FROM post WHERE MATCH (body) AGAINST ('{q}' IN BOOLEAN MODE) ORDER BY name;
-- end
SELECT name FROM post WHERE MATCH (body) AGAINST ('apple');
SELECT name FROM post WHERE MATCH (body) AGAINST ((SELECT body FROM post WHERE name = 'e')) ORDER BY name;
SELECT name FROM post p WHERE MATCH (body) AGAINST ((SELECT shop FROM item WHERE id = p.n));
SELECT name FROM post WHERE MATCH (body) AGAINST ('tea') OR MATCH (body) AGAINST ('pie') ORDER BY name;
SELECT name FROM post WHERE MATCH (body) AGAINST (CONCAT(REPEAT('(', 40), 'tea', REPEAT(')', 40)) IN BOOLEAN MODE);
SELECT name FROM post WHERE (match `post`.`body` against ('pie' in boolean mode));
SELECT COUNT(post.match) FROM (SELECT 1 AS `match`) post;
SELECT name FROM post WHERE MATCH (body) AGAINST ('tea') AND n > 3 FOR UPDATE;
SELECT SUM(i.id) FROM item i JOIN post p ON p.n = i.id WHERE MATCH (p.body) AGAINST ('green');
-- each f: MBRContains | MBRCovers | MBRIntersects | MBRWithin | MBRCoveredBy | MBRDisjoint | ST_Contains | ST_Within | ST_Intersects | ST_Touches
SELECT id FROM plot WHERE {f}(ST_GeomFromText('POLYGON((0 0, 4 0, 4 4, 0 0))'), g) ORDER BY id;
SELECT id FROM plot WHERE {f}(g, POINT(1, 1)) ORDER BY id;
-- end
SELECT id FROM plot WHERE ST_Contains(ST_GeomFromText('POLYGON((-2 -2, 5 -2, 5 5, -2 5, -2 -2), (0.5 0.5, 3 0.5, 3 3, 0.5 3, 0.5 0.5))'), g) ORDER BY id;
SELECT id FROM plot WHERE MBRIntersects(g, POINT(1e30, -1e30));
SELECT id FROM plot WHERE MBRIntersects(g, NULL);
SELECT a.id, b.id FROM plot a JOIN plot b ON ST_Within(b.g, a.g) WHERE a.id = 8 ORDER BY 2;
-- each r: 51 -1, 51 1, 52 1, 52 -1, 51 -1 | 50 -20, 50 20, 60 20, 60 -20, 50 -20 | -18 179, -18 -179, -16 -179, -16 179, -18 179 | 63 -1, 63 1, 64 1, 64 -1, 63 -1
SELECT id FROM city WHERE ST_Intersects(g, ST_GeomFromText('POLYGON(({r}))', 4326)) ORDER BY id;
SELECT id FROM city WHERE MBRContains(ST_GeomFromText('POLYGON(({r}))', 4326), g) ORDER BY id;
-- end
CREATE TABLE code (id INT PRIMARY KEY, tenant VARCHAR(9), j JSON, UNIQUE KEY u (tenant, (CAST(j AS CHAR(5) ARRAY))));
INSERT INTO code VALUES (1, 'a', '["x", "y"]'), (2, 'b', '["x"]'), (3, NULL, '["x"]'), (4, NULL, '["x"]');
INSERT INTO code VALUES (5, 'A', '["z", "y"]');
INSERT INTO code VALUES (5, 'c', '["z"]'), (6, 'c', '["z"]');
UPDATE code SET j = '["y", "w"]' WHERE id = 1;
UPDATE code SET tenant = 'a' WHERE id = 2;
UPDATE code SET j = '["x", "w"]' WHERE id = 2;
INSERT INTO code VALUES (7, 'a', '["w"]') ON DUPLICATE KEY UPDATE j = '["v"]';
SELECT * FROM code ORDER BY id;
