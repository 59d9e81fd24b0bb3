-- Recorded on a MySQL that was initialized with --lower-case-table-names=1:
-- scripts/compare --record --reference HOST:PORT tests/golden/lower_case/names.sql
CREATE DATABASE Shop;
CREATE DATABASE SHOP;
ALTER DATABASE sHop CHARACTER SET utf8mb4;
USE SHOP;
SELECT DATABASE();
CREATE TABLE QRTZ_Locks (Id INT PRIMARY KEY, v INT CHECK (QRTZ_LOCKS.v > 0), g INT AS (`qrtz_LOCKS`.v + 1));
CREATE TABLE qrtz_locks (a INT);
CREATE TABLE Child (Id INT PRIMARY KEY, CONSTRAINT Fk FOREIGN KEY (Id) REFERENCES SHOP.QRTZ_LOCKS (Id) ON DELETE CASCADE);
INSERT INTO SHOP.qrtz_LOCKS (Qrtz_Locks.Id, v) VALUES (1, 1), (2, 2);
INSERT INTO QRTZ_LOCKS (Id, v) VALUES (1, 5) AS Nw ON DUPLICATE KEY UPDATE Qrtz_locks.v = NW.v;
INSERT INTO CHILD VALUES (3);
INSERT INTO CHILD VALUES (2);
SELECT sHOP.Qrtz_locks.*, QRTZ_locks.v + 1 FROM QRTZ_LOCKS ORDER BY 1;
SELECT * FROM child a, child A;
SELECT (SELECT A.Id FROM child a) AS inner_id FROM qrtz_locks A;
WITH Ct AS (SELECT 1 AS One) SELECT CT.*, d.* FROM cT, (SELECT 2 AS Two) D;
SELECT /*+ NO_INDEX(CHILD PRIMARY) */ * FROM Child;
UPDATE Qrtz_Locks q JOIN CHILD C ON Q.Id = c.Id SET Q.v = 7;
DELETE Q FROM Qrtz_Locks q JOIN CHILD C ON Q.Id = c.Id;
SELECT COUNT(*) FROM Child;
RENAME TABLE child TO CHILD;
ALTER TABLE child RENAME CHILD;
RENAME TABLE CHILD TO SHOP.Kid;
CREATE TABLE Copy LIKE KID;
CREATE TABLE Filled AS SELECT Q.Id FROM SHOP.QRTZ_LOCKS q;
CREATE INDEX Ix ON FILLED (Id);
DROP INDEX Ix ON filleD;
TRUNCATE FILLED;
CHECK TABLE SHOP.FILLED;
CHECKSUM TABLE FILLED;
ANALYZE TABLE FILLED;
FLUSH TABLES FILLED WITH READ LOCK;
UNLOCK TABLES;
-- Views and stored programs
CREATE FUNCTION SHOP.Twice(n INT) RETURNS INT DETERMINISTIC RETURN n * 2;
CREATE VIEW Vw AS SELECT SHOP.Qrtz_Locks.*, sHop.TWICE(v) AS w FROM SHOP.QRTZ_LOCKS;
UPDATE VW SET vW.v = 6;
SELECT * FROM vW;
CREATE TRIGGER SHOP.Tr AFTER INSERT ON sHOP.COPY FOR EACH ROW INSERT INTO Shop.FILLED VALUES (SHOP.twice(NEW.Id));
CREATE PROCEDURE SHOP.Pr(n INT) BEGIN SET n = SHOP.Twice(n) + (SELECT COUNT(*) FROM VW); INSERT INTO COPY VALUES (n); END;
CALL sHoP.PR(SHOP.twice(1));
SET @n = (SELECT MAX(FILLED.Id) FROM Filled);
DO (SELECT 1 FROM FILLED);
PREPARE s FROM 'SELECT @n + 0, F.Id FROM SHOP.FILLED f';
EXECUTE s;
CREATE EVENT SHOP.Ev ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM FILLED;
ALTER EVENT sHop.Ev RENAME TO SHOp.Ev2;
SELECT event_schema AS s, event_name AS n FROM information_schema.events WHERE event_schema = 'SHOP';
SELECT routine_schema AS s, routine_name AS n FROM information_schema.routines WHERE routine_schema = 'SHOP' ORDER BY 2;
SELECT trigger_name AS n, event_object_table AS t FROM information_schema.triggers WHERE event_object_table = 'COPY';
SELECT table_name AS t FROM information_schema.view_table_usage WHERE view_name = 'VW';
DROP TRIGGER SHOP.Tr;
-- Locks and temporary tables
LOCK TABLES VW READ, SHOP.Filled WRITE;
SELECT Id FROM Vw;
DELETE FROM FILLED;
SELECT * FROM COPY;
UNLOCK TABLES;
CREATE TEMPORARY TABLE COPY (Other INT);
SELECT * FROM Copy;
CREATE VIEW Bad AS SELECT * FROM cOPY;
DROP TEMPORARY TABLE SHOP.copY;
SELECT * FROM Copy;
-- Names that are not ASCII
CREATE TABLE ΟΔΟΣ (a INT);
CREATE TABLE οδος (b INT);
CREATE TABLE `İẞȺÄ` (c INT);
CREATE TABLE CAFÉ (d INT);
CREATE TABLE Cafe (e INT);
SELECT * FROM οδοσ, `iẞȺä`, café, CAFE;
SELECT ΟΔΟΣ.a FROM οδοσ;
SELECT * FROM `ißⱥä`;
-- Metadata
SHOW TABLES FROM SHOP;
SHOW FULL TABLES LIKE 'QRTZ\_%';
SHOW TABLES LIKE 'ΟΔΟΣ';
SHOW TABLES WHERE Tables_in_shop = 'CAFÉ';
SHOW TABLES WHERE Tables_in_shop = 'KID' AND EXISTS (SELECT 1 FROM COPY);
SHOW DATABASES LIKE 'SHO_';
SHOW COLUMNS FROM KID FROM SHOP;
DESCRIBE SHOP.KID;
-- each test: = 'QRTZ_LOCKS' | LIKE 'QRTZ%' | IN ('KID', 'CAFÉ') | = 'ΟΔΟΣ' | = 'KİD' | = BINARY 'kid'
SELECT table_name AS t FROM INFORMATION_SCHEMA.TABLES WHERE table_schema = 'SHOP' AND table_name {test} ORDER BY 1;
SELECT CONCAT(table_name, '.', column_name) AS c FROM information_schema.COLUMNS WHERE table_schema = DATABASE() AND table_name {test} ORDER BY 1;
-- end
SELECT A.table_name AS t, A.referenced_table_name AS r, B.delete_rule AS d FROM information_schema.key_column_usage A
JOIN information_schema.referential_constraints B USING (constraint_schema, constraint_name, table_name)
WHERE a.referenced_table_schema = 'SHOP' AND a.referenced_table_name = 'QRTZ_LOCKS';
SELECT schema_name AS s FROM information_schema.schemata WHERE schema_name = 'SHOP';
CALL SYS.table_exists('SHOP', 'KID', @kind);
SELECT @kind;
-- Grants
CREATE USER Ann;
GRANT SELECT, UPDATE (v) ON SHOP.QRTZ_LOCKS TO Ann;
GRANT INSERT ON Qrtz_Locks TO Ann;
GRANT DELETE ON `SH%`.* TO Ann;
GRANT EXECUTE ON PROCEDURE SHOP.PR TO Ann;
REVOKE SELECT ON sHop.qrtz_LOCKS FROM Ann;
SHOW GRANTS FOR Ann;
SELECT p.privilege_type AS p FROM information_schema.table_privileges p WHERE table_name = 'QRTZ_LOCKS';
DROP USER Ann;
DROP VIEW SHOP.VW;
DROP DATABASE SHoP;
SELECT DATABASE();
