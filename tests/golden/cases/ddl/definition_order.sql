-- Indexes are listed in the order of their clauses, and constraints in the order of their names.
-- setup
CREATE TABLE k (id INT PRIMARY KEY);
CREATE TABLE c1 (p INT, d INT, FOREIGN KEY (p) REFERENCES k (id), KEY (d));
CREATE TABLE c2 (p INT, q INT, d INT, e INT, KEY (e), CONSTRAINT z FOREIGN KEY (q) REFERENCES k (id), UNIQUE (d, e),
  CONSTRAINT B FOREIGN KEY (p) REFERENCES k (id), KEY (d), CONSTRAINT a FOREIGN KEY (e) REFERENCES k (id));
CREATE TABLE c3 (p INT, d INT, FOREIGN KEY (p) REFERENCES k (id), KEY (d), KEY (p, d));
CREATE TABLE c4 (p INT, q INT, d INT, e INT, KEY (e));
ALTER TABLE c4 ADD FOREIGN KEY (p) REFERENCES k (id), ADD KEY (d), ADD FOREIGN KEY (q) REFERENCES k (id);
CREATE TABLE c5 (p INT, d INT, FOREIGN KEY (p) REFERENCES k (id), KEY named (d), KEY (d, p));
CREATE TABLE c6 (a INT, CONSTRAINT z CHECK (a > 0), CONSTRAINT b CHECK (a > 1));
CREATE TABLE c7 (a INT, CONSTRAINT Y CHECK (a > 0), CONSTRAINT xa CHECK (a > 1), CONSTRAINT x_ CHECK (a > 2), CHECK (a > 3));
ALTER TABLE c7 ADD CONSTRAINT a CHECK (a > 4);
CREATE TABLE c8 LIKE c6;
-- cases
-- each table: c1 | c2 | c3 | c4 | c5 | c6 | c7 | c8
SHOW CREATE TABLE {table};
-- end
SHOW INDEX FROM c1;
INSERT INTO c6 VALUES (0);
INSERT INTO c7 VALUES (0);
