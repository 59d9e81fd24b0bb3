SELECT table_name AS name, view_definition AS body FROM information_schema.views WHERE table_schema = 'shop';

SELECT DISTINCT BINARY t.table_name AS name, t.create_options AS options, t.table_comment AS remark
FROM information_schema.tables t JOIN information_schema.columns c ON BINARY c.table_name = BINARY t.table_name
WHERE t.table_schema = 'shop' AND c.table_schema = 'shop' AND t.table_type = 'BASE TABLE' ORDER BY BINARY t.table_name;

SELECT t.table_schema AS db, t.table_name AS owner, t.constraint_name AS name, LOWER(t.constraint_type) AS kind, c.check_clause
FROM information_schema.table_constraints t LEFT JOIN information_schema.check_constraints c
ON c.constraint_schema = t.table_schema AND c.constraint_name = t.constraint_name
WHERE t.constraint_type = 'CHECK' ORDER BY db, owner, kind, name;

SELECT table_name, column_name, data_type, column_type, character_maximum_length, numeric_precision, numeric_scale,
datetime_precision, column_default, is_nullable, extra, IF(column_comment = '', NULL, column_comment) AS remark
FROM information_schema.columns WHERE table_schema = 'shop' ORDER BY ordinal_position;

SELECT k.table_name, k.constraint_name, k.column_name, k.ordinal_position, k.referenced_table_name, k.referenced_column_name,
r.update_rule, r.delete_rule
FROM information_schema.key_column_usage k
JOIN information_schema.referential_constraints r ON BINARY k.constraint_name = BINARY r.constraint_name
WHERE BINARY k.table_schema = 'shop' AND BINARY r.constraint_schema = 'shop' AND k.referenced_column_name IS NOT NULL
ORDER BY BINARY k.table_schema, BINARY k.table_name, BINARY k.constraint_name, k.ordinal_position;

SELECT table_name, index_name, seq_in_index, column_name, sub_part, collation, non_unique, index_type
FROM information_schema.statistics WHERE table_schema = 'shop' ORDER BY table_name, index_name, seq_in_index;

SELECT routine_name, routine_definition FROM information_schema.routines WHERE routine_schema = 'shop' AND routine_type = 'PROCEDURE'
