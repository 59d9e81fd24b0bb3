-- restrict_fk_on_non_standard_key
-- setup
CREATE TABLE p (id INT PRIMARY KEY, a INT, b INT, c INT, d INT, e INT, KEY (a), UNIQUE (b, c), KEY d1 (d), UNIQUE d2 (d));
CREATE TABLE c (x INT, y INT);
-- cases
-- each key: (x) REFERENCES p (a) | (x) REFERENCES p (b) | (x) REFERENCES p (e) | (x, y) REFERENCES p (d, id) | (x, y) REFERENCES p (c, b)
CREATE TABLE refused (x INT, y INT, FOREIGN KEY {key});
ALTER TABLE c ADD FOREIGN KEY {key};
-- end
CREATE TABLE tree (a INT, up INT, KEY (a), FOREIGN KEY (up) REFERENCES tree (a));
CREATE TABLE tree (a INT, up INT, UNIQUE (a DESC), FOREIGN KEY (up) REFERENCES tree (A));
ALTER TABLE tree RENAME COLUMN a TO b, RENAME TO forest;
ALTER TABLE c ADD FOREIGN KEY (x, y) REFERENCES p (b, c), ADD FOREIGN KEY (y) REFERENCES p (d);
ALTER TABLE p DROP KEY d2;
ALTER TABLE p RENAME COLUMN d TO f;
ALTER TABLE p DROP KEY d2, ADD UNIQUE d3 (f);
SET foreign_key_checks = OFF;
CREATE TABLE refused (x INT, FOREIGN KEY (x) REFERENCES p (a));
CREATE TABLE early (x INT, FOREIGN KEY (x) REFERENCES late (a));
CREATE TABLE late (a INT, KEY (a));
CREATE TABLE other (a INT, KEY (a));
CREATE TABLE late LIKE other;
RENAME TABLE other TO late;
ALTER TABLE other RENAME TO late;
SET foreign_key_checks = ON, restrict_fk_on_non_standard_key = OFF;
CREATE TABLE late (a INT, KEY (a));
CREATE TABLE allowed (x INT, FOREIGN KEY (x) REFERENCES p (a));
CREATE TABLE refused (x INT, FOREIGN KEY (x) REFERENCES p (e));
SET restrict_fk_on_non_standard_key = ON;
ALTER TABLE allowed ADD y INT;
INSERT INTO allowed VALUES (1, 1);
