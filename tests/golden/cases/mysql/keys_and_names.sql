-- Attributes of keys and checks that are only shown, and names in ROLLUP, VALUES() and triggers.
-- setup
CREATE TABLE owners (id INT PRIMARY KEY);
CREATE TABLE sales (shop INT, item INT, label VARCHAR(8));
INSERT INTO sales VALUES (4, 1, 'p'), (4, 2, 'p'), (6, 1, 'q');
CREATE TABLE stock (id INT PRIMARY KEY, amount INT);
INSERT INTO stock VALUES (1, 10), (2, 20), (3, 30);
CREATE TABLE prices (id INT, price INT);
INSERT INTO prices VALUES (1, 7);
-- cases
-- A key to its own table uses the index of a later foreign key.
CREATE TABLE nodes (up INT, owner INT, FOREIGN KEY (up) REFERENCES nodes (owner), FOREIGN KEY (owner) REFERENCES owners (id));
SHOW CREATE TABLE nodes;
INSERT INTO nodes VALUES (5, NULL);
CREATE TABLE links (up INT, owner INT, FOREIGN KEY (up) REFERENCES links (owner));
CREATE TABLE links (up INT, owner INT);
ALTER TABLE links ADD FOREIGN KEY (up) REFERENCES links (owner);
-- DISABLE KEYS leaves a mark only together with another change.
CREATE TABLE marks (n INT, code INT, KEY (n), UNIQUE (code));
ALTER TABLE marks DISABLE KEYS;
SELECT INDEX_NAME, COMMENT FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'marks' ORDER BY 1;
ALTER TABLE marks ADD extra INT, DISABLE KEYS;
ALTER TABLE marks ENABLE KEYS;
ALTER TABLE marks RENAME TO marks_moved;
CREATE TABLE marks_copy LIKE marks_moved;
SELECT TABLE_NAME, INDEX_NAME, COMMENT FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME LIKE 'marks%' ORDER BY 1, 2;
ALTER TABLE marks_moved DROP extra;
SELECT INDEX_NAME, COMMENT FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'marks_moved' ORDER BY 1;
-- USING BTREE follows its index.
CREATE TABLE trees (id INT, p INT, q INT, PRIMARY KEY (id) USING BTREE, KEY kp USING BTREE (p) COMMENT 'note', KEY kq (q) USING BTREE, KEY kh (p, q));
SHOW CREATE TABLE trees;
ALTER TABLE trees RENAME INDEX kp TO kr, DROP INDEX kq, ADD INDEX kq (q DESC);
CREATE INDEX kz USING BTREE ON trees (q, p);
CREATE TABLE trees_copy LIKE trees;
SHOW CREATE TABLE trees_copy;
-- A check shows its columns as they were written, until the next change.
CREATE TABLE limits (Low INT, CHECK (LOW > 3));
SHOW CREATE TABLE limits;
SELECT CHECK_CLAUSE FROM information_schema.CHECK_CONSTRAINTS WHERE CONSTRAINT_SCHEMA = DATABASE();
INSERT INTO limits VALUES (2);
ALTER TABLE limits ADD CHECK (low < 9);
SHOW CREATE TABLE limits;
-- ROLLUP of one value under two names.
SELECT shop AS s, shop AS t, COUNT(*) FROM sales GROUP BY s, t WITH ROLLUP;
SELECT shop AS s, shop AS t, shop AS u, shop + 0, GROUPING(shop) FROM sales GROUP BY t, item, s WITH ROLLUP;
SELECT shop + 1, shop + 1 FROM sales GROUP BY 2, 1 WITH ROLLUP;
SELECT label, label AS l, label AS m FROM sales GROUP BY label, l, m WITH ROLLUP;
SELECT DISTINCT shop AS s, shop AS t FROM sales GROUP BY s, t WITH ROLLUP ORDER BY t DESC, s;
SELECT shop AS s, shop AS t FROM sales GROUP BY s, t WITH ROLLUP HAVING t IS NULL;
SELECT shop AS s, shop AS t FROM sales GROUP BY s, t WITH ROLLUP HAVING GROUPING(t) = 1;
SELECT shop, item FROM sales GROUP BY shop, item, shop WITH ROLLUP;
SELECT shop AS s, item FROM sales GROUP BY shop, item, s WITH ROLLUP;
SELECT DISTINCT shop, item, GROUPING(shop * item) FROM sales GROUP BY shop, item, shop * item WITH ROLLUP ORDER BY shop, item, shop * item;
-- FOUND_ROWS() ignores the outermost LIMIT.
((SELECT SQL_CALC_FOUND_ROWS id FROM stock ORDER BY id LIMIT 3) ORDER BY id DESC LIMIT 2) ORDER BY id LIMIT 1;
SELECT FOUND_ROWS();
(SELECT SQL_CALC_FOUND_ROWS id FROM stock ORDER BY id LIMIT 2);
SELECT FOUND_ROWS();
(SELECT SQL_CALC_FOUND_ROWS id FROM stock ORDER BY id LIMIT 2) ORDER BY id DESC;
SELECT FOUND_ROWS();
(SELECT SQL_CALC_FOUND_ROWS id + 1 FROM stock ORDER BY id LIMIT 1) INTO @found;
SELECT FOUND_ROWS(), @found;
WITH w AS (SELECT id FROM stock) (SELECT SQL_CALC_FOUND_ROWS id * 2 FROM w ORDER BY id LIMIT 1);
SELECT FOUND_ROWS();
(SELECT SQL_CALC_FOUND_ROWS id FROM stock ORDER BY id LIMIT 1 FOR UPDATE);
SELECT FOUND_ROWS();
-- Each row of an UPDATE sees the variables that the triggers of earlier rows have assigned.
CREATE TRIGGER stock_counter AFTER UPDATE ON stock FOR EACH ROW SET @step = @step + 1;
SET @step = 100;
UPDATE stock SET amount = @step;
SELECT id, amount, @step FROM stock ORDER BY id;
UPDATE stock SET amount = id + @step, amount = amount * 2 WHERE id > 1 ORDER BY id DESC LIMIT 2;
SELECT id, amount, @step FROM stock ORDER BY id;
-- _rowid names a key of one integer column.
SELECT _rowid, s._ROWID + 1 FROM stock s WHERE _rowid > 1 ORDER BY _rowid DESC;
SELECT stock._rowid, COUNT(*) FROM stock, prices GROUP BY stock._rowid ORDER BY 1;
SELECT _rowid FROM prices;
SELECT _rowid FROM stock, owners;
SELECT _rowid FROM (SELECT * FROM stock) d;
UPDATE stock SET amount = _rowid * 3 WHERE _rowid = 2;
DELETE FROM stock WHERE _rowid = 3;
SELECT * FROM stock ORDER BY id;
-- The paths and defaults of JSON_TABLE may have an introducer.
SELECT * FROM JSON_TABLE('[{"k": [4]}, {}]', _utf8mb4'$[*]' COLUMNS (d INT PATH _utf8mb4'$.d' DEFAULT _utf8mb4'8' ON EMPTY, NESTED PATH _utf8mb4'$.k[*]' COLUMNS (k INT PATH '$'))) j;
-- An assignment in a UNION is materialized first.
SELECT @seen := 3 UNION SELECT @seen := @seen * 2;
-- The columns of mysql.user.
SELECT COLUMN_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'mysql' AND TABLE_NAME = 'user' AND ORDINAL_POSITION > 30 ORDER BY ORDINAL_POSITION;
-- Without strict mode, a prefix is shortened to the size of its column.
SET sql_mode = '';
CREATE TABLE notes (title TINYTEXT, body TINYBLOB, KEY (title(90)), KEY (body(400)));
SHOW CREATE TABLE notes;
