-- The CHECK OPTION of a join view sees the new values of generated columns.
-- setup
CREATE TABLE p (id INT PRIMARY KEY);
INSERT INTO p VALUES (1), (4);
CREATE TABLE c (id INT PRIMARY KEY, n INT, m INT, g INT AS (n + 1) VIRTUAL, h INT AS (g * 2 + m) STORED);
INSERT INTO c (id, n, m) VALUES (1, 0, 0);
CREATE VIEW joined AS SELECT x.id, x.n, x.m FROM c x JOIN p y ON y.id = x.g WITH CHECK OPTION;
CREATE VIEW limited AS SELECT c.id, c.n, c.m FROM c JOIN p ON p.id = c.id WHERE c.h < 10 WITH CHECK OPTION;
-- cases
UPDATE joined SET n = 4;
UPDATE joined SET m = 1;
UPDATE limited SET n = 9;
UPDATE limited SET m = 8;
UPDATE limited SET n = 2, m = 3;
SELECT id, n, m FROM c;
