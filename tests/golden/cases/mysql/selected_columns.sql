-- The columns that CREATE TABLE ... SELECT and views make for expressions.
CREATE TABLE parcel (size TINYINT, boxes TINYINT UNSIGNED, fee DECIMAL(6,2) UNSIGNED, kg DOUBLE(7,2), born YEAR, state ENUM('new','sent'), label VARCHAR(8) NOT NULL, note TEXT, sent TIMESTAMP(2) NOT NULL, due TIME NOT NULL);
INSERT INTO parcel VALUES (-3, 200, 4.5, 1.25, 2020, 'sent', 'Ab', 'x', '2031-02-03 04:05:06.5', '10:00:00');
CREATE TABLE choices SELECT IFNULL(size, size) a, IFNULL(fee, NULL) b, IFNULL(kg, kg) c, COALESCE(born, born) d, COALESCE(note, label) e, GREATEST(sent, sent) f, IF(size, due, due) g, RANK() OVER () h, UNIX_TIMESTAMP(sent) i FROM parcel;
SHOW CREATE TABLE choices;
SELECT a, b, c, d, e, f, g, h FROM choices;
CREATE TABLE latest SELECT MAX(state) state FROM parcel;
SHOW CREATE TABLE latest;
SELECT * FROM latest;
CREATE TABLE united SELECT 7 a, size b, state c FROM parcel UNION ALL SELECT 8, boxes, NULL FROM parcel;
SHOW CREATE TABLE united;
SELECT * FROM united ORDER BY a;
CREATE TABLE shared SELECT 7 a INTERSECT SELECT size FROM parcel;
SHOW CREATE TABLE shared;
CREATE TABLE rest SELECT 7 a, size b FROM parcel EXCEPT SELECT size, 7 FROM parcel;
SHOW CREATE TABLE rest;
CREATE VIEW totals AS SELECT COUNT(*) n, 2.5 rate, 'kg' unit, CURDATE() today, LENGTH(label) bytes FROM parcel GROUP BY label;
DESCRIBE totals;
-- Literals have the connection's collation.
SET NAMES utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE exact SELECT 'Ab' s, _latin2'x' other, _binary'xy' bytes;
SET NAMES latin1;
SET sql_mode = '';
CREATE TABLE lenient SELECT UPPER(label) a, CONCAT(due) b, TO_BASE64('four') c, GREATEST(sent, sent) d FROM parcel;
SET NAMES utf8mb4;
SET sql_mode = DEFAULT;
SELECT COUNT(*) FROM exact WHERE s = 'ab';
SHOW CREATE TABLE exact;
SHOW CREATE TABLE lenient;
-- A column shows its collation if that was declared, even if it is the table's.
CREATE TABLE words (plain CHAR(2), declared CHAR(2) CHARACTER SET latin1) CHARSET latin1;
SHOW CREATE TABLE words;
ALTER TABLE words DEFAULT CHARSET utf8mb4, RENAME COLUMN declared TO renamed, ADD added CHAR(2) CHARSET utf8mb4 COLLATE utf8mb4_0900_ai_ci;
SHOW CREATE TABLE words;
CREATE TABLE words_like LIKE words;
SHOW CREATE TABLE words_like;
CREATE TABLE words_selected SELECT * FROM words;
SHOW CREATE TABLE words_selected;
ALTER TABLE words MODIFY added CHAR(2);
SHOW CREATE TABLE words;
ALTER TABLE words CONVERT TO CHARACTER SET utf8mb4;
SHOW CREATE TABLE words;
-- A column keeps its default behind a view, and a view keeps the columns of overlapping stars.
CREATE TABLE crate (id INT, colour CHAR(5) DEFAULT 'brown', CHECK (id > 0));
CREATE VIEW colours AS SELECT colour, COUNT(*) n FROM crate GROUP BY colour;
CREATE TABLE counted SELECT *, '' nothing FROM colours;
SHOW CREATE TABLE counted;
CREATE VIEW stars (a, b, c, d, e, f, g) AS SELECT *, y.*, x.* FROM (SELECT 1 p, 2 k) x JOIN (SELECT 3 r, 2 k) y USING (k);
SELECT * FROM stars;
-- A rename must leave the names of constraints valid.
CREATE TABLE pallet (id INT, CONSTRAINT box_chk_1 CHECK (id > 0));
RENAME TABLE crate TO box;
ALTER TABLE crate RENAME a_name_that_leaves_no_room_for_the_suffix_of_a_check_constraint;
RENAME TABLE crate TO carton;
SET sql_mode = '';
CREATE TABLE rounded SELECT FLOOR(CAST(size AS DECIMAL(18))) a, CEILING(CAST(size AS DECIMAL(22))) b, CAST('1999' AS YEAR) c, LENGTH(UPPER(label)) d FROM parcel;
SET sql_mode = DEFAULT;
SHOW CREATE TABLE rounded;
SELECT * FROM rounded;
