-- Describes the tables among the relations $1, and those of the indexes and sequences among them, for trial.py.
SELECT c.oid::bigint, relname AS name, coalesce(obj_description(c.oid, 'pg_class'), '') AS comment,
    CASE WHEN relkind = 'v' THEN 'changing a view'
        WHEN relpersistence <> 'p' THEN 'a temporary table'
        WHEN relkind <> 'r' OR c.oid IN (SELECT inhrelid FROM pg_inherits) THEN 'partitioning or inheritance'
    END AS refusal,
    ARRAY(SELECT to_json(item) FROM (
        SELECT attnum AS number, attname AS name, format_type(atttypid, atttypmod) AS type_name,
            NOT attnotnull AS is_nullable, pg_get_expr(adbin, adrelid) AS expression, attgenerated <> '' AS is_generated,
            adbin::text !~ '\{(SQLVALUEFUNCTION|COERCEVIAIO|VAR) ' AND NOT EXISTS (
                SELECT FROM regexp_matches(adbin::text, 'funcid (\d+)', 'g') called
                WHERE (SELECT provolatile FROM pg_proc WHERE oid = called[1]::oid) <> 'i') AS has_constant_default,
            CASE WHEN attidentity = 'a' THEN 'always' WHEN attidentity = 'd' THEN 'default'
                WHEN pg_get_expr(adbin, adrelid) = format('nextval(%L::regclass)', seqrelid::regclass) THEN 'serial'
            END AS identity,
            (SELECT relname FROM pg_class WHERE oid = seqrelid) AS sequence_name,
            coalesce(col_description(c.oid, attnum), '') AS comment,
            CASE WHEN attcollation NOT IN (0, '"default"'::regcollation, '"C"'::regcollation)
                    THEN 'a collation other than "C"'
                WHEN attgenerated = 'v' THEN 'a virtual generated column'
                WHEN seqincrement <> 1 OR seqcycle OR seqmin < 1 OR seqmax NOT IN (32767, 2147483647, 9223372036854775807)
                    THEN 'a sequence with INCREMENT, CYCLE or its own limits'
            END AS refusal
        FROM pg_attribute
        LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
        LEFT JOIN (pg_depend JOIN pg_sequence ON seqrelid = objid)
            ON (refclassid, refobjid, refobjsubid) = (c.tableoid, c.oid, attnum)
        WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum) item) AS columns,
    ARRAY(SELECT to_json(item) FROM (
        SELECT i.oid::bigint, i.relname AS name, indisprimary AS is_primary, indisunique AS is_unique,
            EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND conindid = i.oid AND contype <> 'f')
                AS is_constraint,
            indkey::int2[] AS columns, ARRAY(SELECT unnest(indoption) <> 0) AS descending, operator_class,
            coalesce(obj_description(i.oid, 'pg_class'), '') AS comment,
            CASE WHEN indisexclusion THEN 'an exclusion constraint'
                WHEN amname <> 'btree' THEN 'the index method ' || amname
                WHEN indexprs IS NOT NULL THEN 'an index on an expression'
                WHEN indpred IS NOT NULL THEN 'a partial index'
                WHEN indnatts <> indnkeyatts THEN 'an index with INCLUDE'
                WHEN NOT indimmediate THEN 'a deferrable key'
                WHEN indnullsnotdistinct THEN 'NULLS NOT DISTINCT'
                WHEN NOT indoption::int2[] <@ '{0,3}' THEN 'an index with NULLS FIRST or NULLS LAST'
                WHEN operator_class !~ '^(text|varchar)_pattern' OR (operator_class <> '' AND indnatts > 1)
                    THEN 'this use of an operator class'
            END AS refusal
        FROM pg_index JOIN pg_class i ON i.oid = indexrelid JOIN pg_am ON pg_am.oid = i.relam,
            LATERAL (SELECT min(opcname) FROM pg_opclass WHERE oid = ANY (indclass) AND NOT opcdefault) o (operator_class)
        WHERE indrelid = c.oid ORDER BY i.oid) item) AS indexes,
    ARRAY(SELECT to_json(item) FROM (
        SELECT oid::bigint, conname AS name, pg_get_expr(conbin, conrelid) AS condition, conkey AS columns,
            confrelid::bigint AS parent_oid, confkey AS parent_columns, confdeltype AS on_delete,
            confupdtype AS on_update, condeferrable AS is_deferrable,
            CASE WHEN NOT convalidated THEN 'a constraint that is NOT VALID or NOT ENFORCED'
                WHEN confmatchtype = 'f' AND cardinality(conkey) > 1 THEN 'MATCH FULL'
                WHEN 'd' IN (confdeltype, confupdtype) THEN 'a foreign key with SET DEFAULT'
                WHEN confdelsetcols IS NOT NULL THEN 'SET NULL with a column list'
            END AS refusal
        FROM pg_constraint WHERE conrelid = c.oid AND (contype IN ('c', 'f') OR NOT convalidated)
        ORDER BY conname) item) AS constraints
FROM pg_class c
WHERE relkind IN ('r', 'p', 'v') AND relnamespace IN ('public'::regnamespace, pg_my_temp_schema())
    AND c.oid = ANY ($1::oid[]
        || ARRAY(SELECT indrelid FROM pg_index WHERE indexrelid = ANY ($1))
        || ARRAY(SELECT refobjid FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = ANY ($1)))
