"""Statements that exchange partitions, and then change the moved rows, which a replica must find in their new table."""

_COLUMNS = "(id INT AUTO_INCREMENT PRIMARY KEY, s VARCHAR(9), g INT AS (LENGTH(s)), KEY (s))"

EXCHANGES = (
    f"CREATE TABLE parts {_COLUMNS} PARTITION BY RANGE (id) "
    "(PARTITION low VALUES LESS THAN (10), PARTITION high VALUES LESS THAN MAXVALUE)",
    f"CREATE TABLE staged {_COLUMNS}",
    "INSERT INTO parts (id, s) VALUES (1, 'a'), (2, 'b'), (11, 'c')",
    "INSERT INTO staged (id, s) VALUES (2, 'x'), (3, 'y')",
    "ALTER TABLE parts EXCHANGE PARTITION low WITH TABLE staged",
    "UPDATE parts SET s = 'moved' WHERE id = 3",
    "DELETE FROM staged WHERE id = 1",
    "INSERT INTO staged (s) VALUES ('new')",
    "CREATE TABLE empty_copy LIKE parts",
    "ALTER TABLE empty_copy REMOVE PARTITIONING",
    "ALTER TABLE parts EXCHANGE PARTITION high WITH TABLE empty_copy WITHOUT VALIDATION",
    "UPDATE empty_copy SET s = 'archived'",
    "CREATE TABLE sub (a INT, b INT) PARTITION BY LIST (a) SUBPARTITION BY HASH (b) "
    "(PARTITION one VALUES IN (1) (SUBPARTITION even, SUBPARTITION odd))",
    "CREATE TABLE keyless (a INT, b INT)",
    "INSERT INTO sub VALUES (1, 1), (1, 1), (1, 2), (1, 4)",
    "INSERT INTO keyless VALUES (1, 3), (1, 3), (1, 5)",
    "ALTER TABLE sub EXCHANGE PARTITION odd WITH TABLE keyless",
    "DELETE FROM sub WHERE b = 3 LIMIT 1",
    "UPDATE keyless SET b = 7 LIMIT 1",
    "ALTER TABLE sub TRUNCATE PARTITION even",
    "INSERT INTO sub VALUES (1, 6), (1, 9)",
    "INSERT INTO keyless VALUES (2, 2)",
)
