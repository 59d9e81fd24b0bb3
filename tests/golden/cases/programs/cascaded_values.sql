-- A cascade fails if the child's column can't hold the parent's new value.
-- setup
CREATE TABLE p (id INT PRIMARY KEY, s VARCHAR(9), n INT, b VARBINARY(9), KEY (s), KEY (n), KEY (b));
CREATE TABLE c (id INT PRIMARY KEY, s VARCHAR(3), n INT NOT NULL, b VARBINARY(2),
  FOREIGN KEY (s) REFERENCES p (s) ON UPDATE CASCADE, FOREIGN KEY (n) REFERENCES p (n) ON UPDATE CASCADE,
  FOREIGN KEY (b) REFERENCES p (b) ON UPDATE CASCADE);
INSERT INTO p VALUES (1, 'ab', 1, 'x'), (2, 'cd', 2, 'y');
INSERT INTO c VALUES (1, 'ab', 1, 'x');
-- cases
-- each change: s = 'abcdef' | s = 'abc ' | n = NULL | b = 'xyz' | s = 'äöü' | s = NULL
UPDATE p SET {change} WHERE id = 1;
SELECT * FROM c;
-- end
UPDATE IGNORE p SET n = NULL;
SET sql_mode = '';
UPDATE p SET b = CONCAT(b, 'long');
SELECT * FROM p ORDER BY id;
SELECT * FROM c;
ALTER TABLE c PARTITION BY HASH (id);
