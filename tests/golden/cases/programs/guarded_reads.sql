-- Locking subqueries, strict SELECT ... INTO and sql_safe_updates must not refuse what MySQL runs.
CREATE TABLE fund (id INT PRIMARY KEY, units INT, code VARCHAR(5), worth DECIMAL(60,10));
INSERT INTO fund VALUES (1, 10, 'abc', 1.5), (2, 0, '12', -20);
SELECT id, worth + 1 more FROM (SELECT id, worth FROM fund FOR UPDATE) f ORDER BY worth;
SELECT HEX(CONCAT(code, _utf8mb3 x'e282ac')) bytes FROM fund WHERE id = 1;
CREATE PROCEDURE by_bits(OUT x INT) SELECT id INTO x FROM fund WHERE code & 4;
CREATE PROCEDURE by_share(OUT x INT) SELECT 10 / units INTO x FROM fund ORDER BY 1 DESC LIMIT 1;
CALL by_bits(@a);
CALL by_share(@b);
SELECT @a, @b;
SET sql_safe_updates = 1;
UPDATE fund a, fund b SET a.units = 7 WHERE 1 = 0;
UPDATE fund a, fund b SET a.units = 7 WHERE 1 = 1;
SET sql_safe_updates = 0;
