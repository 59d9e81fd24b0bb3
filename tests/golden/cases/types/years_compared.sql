-- A constant beside a YEAR is converted as if it were stored there.
-- setup
CREATE TABLE wine (v YEAR PRIMARY KEY, n INT);
INSERT INTO wine VALUES (0,0),(1998,1),(2000,2),(2003,3),(2069,4);
-- cases
-- each y: 98 | '98' | 3 | 0 | '0' | '0000' | 69 | 1998
-- each c: v = {y} | v > {y} | {y} <=> v | v IN ({y}, 2003) | v BETWEEN {y} AND 3
SELECT n FROM wine WHERE {c} ORDER BY n;
-- end
UPDATE wine SET n = 9 WHERE v = 98;
DELETE FROM wine WHERE v IN (3, 69);
SELECT * FROM wine;
