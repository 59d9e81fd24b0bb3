-- Writes through join views, and the printed text of views.
-- setup
CREATE TABLE bill (id INT PRIMARY KEY, total INT, payer VARCHAR(9) NOT NULL);
CREATE TABLE line (bill INT, cost INT, KEY by_cost (cost));
INSERT INTO bill VALUES (1, 0, 'ann'), (2, 0, 'bo');
INSERT INTO line VALUES (1, 3), (1, 4), (2, 9);
CREATE VIEW sums AS SELECT bill, SUM(cost) due FROM line GROUP BY bill;
CREATE VIEW billed AS SELECT id, total, due FROM sums JOIN bill ON id = sums.bill;
CREATE VIEW topped AS SELECT id, total, top FROM bill, (SELECT MAX(total) top FROM bill) m;
CREATE VIEW detail AS SELECT id, total, payer, cost FROM bill JOIN line ON id = line.bill;
CREATE VIEW payers AS SELECT id, payer COLLATE utf8mb4_bin payer FROM bill;
-- cases
UPDATE billed SET total = due WHERE id = 1;
UPDATE billed SET due = 1;
INSERT INTO billed (id) VALUES (5);
UPDATE topped SET total = top + 1 WHERE id = 2;
INSERT INTO detail (id, total, payer) VALUES (1, 100, 'cy') ON DUPLICATE KEY UPDATE total = total + VALUES(total);
INSERT INTO detail (id, payer) VALUES (1, 'cy') ON DUPLICATE KEY UPDATE cost = 1;
REPLACE INTO detail (id, payer) VALUES (1, 'cy');
UPDATE detail JOIN sums ON id = sums.bill SET total = total + due WHERE cost = 9;
UPDATE sums JOIN detail ON id = sums.bill SET total = total + due WHERE cost = 3;
INSERT INTO payers VALUES (3, 'di');
INSERT INTO payers (id) VALUES (4);
SELECT * FROM bill ORDER BY id;
CREATE VIEW loose AS SELECT * FROM line GROUP BY bill;
CREATE VIEW looser AS SELECT cost FROM loose;
SELECT * FROM loose;
CREATE SQL SECURITY INVOKER VIEW shown AS SELECT 1;
ALTER VIEW shown AS (SELECT 4, 4, '' FROM DUAL) UNION (SELECT 5, 6, 'x ');
SELECT security_type = 'INVOKER' kept FROM information_schema.views WHERE table_schema = DATABASE() AND table_name = 'shown';
SET sql_mode = 'ANSI';
SHOW CREATE VIEW shown;
ALTER VIEW shown AS SELECT SUM(cost) OVER w a, MAX(cost) OVER (w ROWS 1 PRECEDING) b FROM line WINDOW w AS (ORDER BY cost);
SHOW CREATE VIEW shown;
ALTER VIEW shown AS SELECT cost IS TRUE a FROM line USE INDEX (by_cost)
  WHERE cost AND cost NOT IN (SELECT id FROM bill) AND cost > ANY (SELECT total FROM bill);
SHOW CREATE VIEW shown;
ALTER VIEW shown AS SELECT * FROM JSON_TABLE('[]', '$[*]' COLUMNS (n FOR ORDINALITY,
  NESTED PATH '$.k' COLUMNS (k CHAR(3) PATH '$' DEFAULT '1' ON EMPTY, u INT UNSIGNED EXISTS PATH '$.u'))) j;
SHOW CREATE VIEW shown;
CREATE VIEW starred AS SELECT l.*, 2 * 3 six, bill.* FROM line l, bill WHERE cost = 9 AND id = 3;
CREATE VIEW stacked AS (SELECT * FROM line) UNION SELECT * FROM line a RIGHT JOIN line b USING (bill, cost);
CREATE VIEW paired (a, b, c, d) AS SELECT * FROM line x JOIN line y ON x.cost + 1 = y.cost;
CREATE VIEW merged AS SELECT * FROM line RIGHT JOIN (SELECT 8 bill, 1 n) d USING (bill);
ALTER TABLE line ADD note INT FIRST;
SELECT * FROM starred;
SELECT COUNT(*) FROM stacked;
SELECT * FROM paired;
SELECT COUNT(*) FROM merged WHERE bill = 8;
TRUNCATE paired;
