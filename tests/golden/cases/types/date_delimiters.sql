-- Storing a date or time with deprecated delimiters gives warning 4095 or 4096.
-- setup
CREATE TABLE t (d DATE, dt DATETIME(1), ts TIMESTAMP NULL, t TIME);
-- cases
-- each text: '2024/01/02' | ' 2024-01-02' | '2024-01-02 ' | '2024-01-02\r' | '2024--01-02' | '2024-01-02  ' | '2024.01.02' | '2024-01/02' | '2024-01-02-' | '2024-01-02T10:11:12' | '2024-01-02 10.11.12' | '2024-01-02\t10:11:12' | '2024-01-02-10:11:12' | '2024-01-02 10:11:12\r' | '2024-01-02 10:11:12.5 ' | '2024-01-02 10:11:12+01:00' | '20240102101112'
INSERT INTO t (dt) VALUES ({text});
SHOW WARNINGS;
-- end
-- each text: ' 10:11:12' | '10:11:12\r' | '1  10:11:12' | '1 10:11:12' | '- 10:11:12' | '10:11:12.5  ' | '101112 '
INSERT INTO t (t) VALUES ({text});
SHOW WARNINGS;
-- end
INSERT INTO t (d, ts) VALUES ('2024-01-02', '2024-01-02'), ('24/1/2', '2024/01/02 10:11:12');
SHOW WARNINGS;
UPDATE t SET d = '2024/03/04' WHERE ts IS NOT NULL;
SET sql_mode = '';
INSERT INTO t (d) VALUES ('2024/13/02'), ('2024/01/02x'), ('0000/00/00');
SELECT * FROM t;
