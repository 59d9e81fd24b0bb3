-- Describes the tables among the relations $1, and those of the indexes and sequences among them, for trial.py.
SELECT c.oid::bigint, relname AS name, (SELECT nspname FROM pg_namespace WHERE oid = relnamespace) AS schema,
    coalesce((SELECT description FROM pg_description WHERE (objoid, classoid, objsubid) = (c.oid, c.tableoid, 0)), '') AS comment,
    CASE WHEN relpersistence = 't' THEN 'a temporary table'
        WHEN relkind = 'p' OR EXISTS (SELECT FROM pg_inherits WHERE inhrelid = c.oid) THEN 'partitioning or inheritance'
        WHEN reloftype <> 0 THEN 'a typed table'
        WHEN relforcerowsecurity THEN 'FORCE ROW LEVEL SECURITY'
    END AS refusal,
    CASE relkind WHEN 'm' THEN rtrim(pg_get_viewdef(c.oid), ';') ELSE '' END AS query, relrowsecurity AS has_row_security,
    (SELECT coalesce(json_object_agg(subject, description), '{}') FROM (
        SELECT tableoid, oid, 'CONSTRAINT:' || conname FROM pg_constraint WHERE conrelid = c.oid
        UNION ALL SELECT tableoid, oid, 'TRIGGER:' || tgname FROM pg_trigger WHERE tgrelid = c.oid) part (catalog, id, subject)
     JOIN pg_description ON (classoid, objoid) = (catalog, id)) AS part_comments,
    ARRAY(SELECT to_json(item) FROM (
        SELECT attnum AS number, attname AS name, format_type(atttypid, atttypmod) AS type_name,
            CASE WHEN base.typtype = 'e' THEN 'enum' ELSE format_type(base.oid, found.typmod) END AS base_name,
            NOT attnotnull AS is_nullable, attcollation = '"C"'::regcollation AND atttypid <> 'name'::regtype AS has_c_collation,
            (SELECT conname FROM pg_constraint WHERE conrelid = c.oid AND contype = 'n' AND conkey[1] = attnum) AS not_null_name,
            pg_get_expr(adbin, adrelid) AS expression, attgenerated <> '' AS is_generated,
            adbin::text !~ '\{(SQLVALUEFUNCTION|COERCEVIAIO|VAR) ' AND NOT EXISTS (
                SELECT FROM regexp_matches(adbin::text, 'funcid (\d+)', 'g') called
                WHERE (SELECT provolatile <> 'i' OR oid >= 16384 FROM pg_proc WHERE oid = called[1]::oid))
                AS has_constant_default,
            CASE WHEN attidentity = 'a' THEN 'always' WHEN attidentity = 'd' THEN 'default'
                WHEN own.sequence IS NOT NULL THEN 'serial'
            END AS identity,
            (SELECT relname FROM pg_class WHERE oid = own.sequence) AS sequence_name, own.sequence::bigint AS sequence_oid, own.start,
            seqmin AS minimum, seqmax AS maximum,
            coalesce((SELECT description FROM pg_description WHERE (objoid, classoid, objsubid) = (c.oid, c.tableoid, attnum)), '') AS comment,
            CASE WHEN attcollation NOT IN (0, '"default"'::regcollation, '"C"'::regcollation)
                    THEN 'a collation other than "C"'
                WHEN attgenerated = 'v' THEN 'a virtual generated column'
                WHEN attidentity <> '' AND own.sequence IS NULL THEN 'a second identity column'
                WHEN seqincrement <> 1 OR seqcycle OR seqmin < 1 OR seqmax NOT IN (32767, 2147483647, 9223372036854775807)
                    OR (attidentity <> '' AND seqmax <> 2 ^ (8 * attlen - 1)::numeric - 1)
                    THEN 'an identity with INCREMENT, CYCLE or its own limits'
                -- The text of these types depends on the mirror's object ids or on settings.
                WHEN EXISTS (
                    SELECT FROM pg_type WHERE oid IN (base.oid, base.typelem)
                        AND (typtype = 'p' OR (SELECT relkind <> 'c' FROM pg_class WHERE oid = typrelid)
                            OR (oid < 16384 AND typname ~ '^(reg|pg_|aclitem|money|refcursor)')))
                    THEN 'a column of type ' || format_type(atttypid, NULL)
            END AS refusal
        FROM pg_attribute
        CROSS JOIN mirror_find_base(atttypid, atttypmod) found
        JOIN pg_type base ON base.oid = found.oid
        LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
        LEFT JOIN LATERAL (
            SELECT counter.sequence, counter.start, seqincrement, seqcycle, seqmin, seqmax FROM pg_sequence
            WHERE seqrelid = counter.sequence AND counter.number = attnum) own ON true
        WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum) item) AS columns,
    ARRAY(SELECT to_json(item) FROM (
        SELECT i.oid::bigint, i.relname AS name, indisprimary AS is_primary, indisunique AS is_unique,
            k.oid IS NOT NULL AS is_constraint, (indkey::int2[])[:indnkeyatts - 1] AS columns,
            ARRAY(SELECT unnest(indoption) & 1 <> 0) AS descending,
            CASE WHEN is_plain THEN operator_class END AS operator_class,
            coalesce((SELECT description FROM pg_description WHERE (objoid, classoid) = (i.oid, c.tableoid)), '') AS comment,
            is_plain, NOT indnullsnotdistinct AS has_distinct_nulls,
            indisunique AND NOT indisprimary AND EXISTS (
                SELECT FROM pg_depend JOIN pg_constraint f ON (f.tableoid, f.oid) = (classid, objid)
                WHERE (refclassid, refobjid) = (c.tableoid, i.oid) AND f.contype = 'f') AS is_referenced,
            ARRAY(SELECT json_build_array(t.oid::bigint, t.typname, t.typtype = 'e', e.oid::bigint, e.typtype = 'e')
                  FROM pg_attribute CROSS JOIN mirror_find_base(atttypid, -1) base JOIN pg_type t ON t.oid = base.oid
                  LEFT JOIN pg_type e ON e.oid = t.typelem AND t.typlen < 0
                  WHERE indisunique AND attrelid = i.oid AND attnum <= indnkeyatts ORDER BY attnum) AS key_types,
            CASE WHEN k.oid IS NOT NULL THEN pg_get_constraintdef(k.oid)
                ELSE substr(pg_get_indexdef(i.oid), 1 + length(format('CREATE %sINDEX %I ON %s ',
                    CASE WHEN indisunique THEN 'UNIQUE ' END, i.relname, c.oid::regclass)))
            END AS definition,
            amname IN ('btree', 'hash') AS is_searchable, pg_get_expr(indpred, indrelid) AS predicate,
            ARRAY(SELECT pg_get_indexdef(i.oid, n, false) FROM generate_series(1, indnkeyatts) n) AS keys,
            ARRAY(SELECT read[1]::int FROM regexp_matches(indexprs::text, 'varattno (\d+)', 'g') read) AS expression_columns,
            CASE WHEN indisexclusion THEN 'an exclusion constraint'
                WHEN NOT indimmediate THEN 'a deferrable key'
                WHEN indisunique AND NOT indcollation::oid[] <@ ARRAY[0, '"default"'::regcollation, '"C"'::regcollation]::oid[]
                    THEN 'a key with a collation other than "C"'
            END AS refusal
        FROM pg_index JOIN pg_class i ON i.oid = indexrelid JOIN pg_am ON pg_am.oid = i.relam
        LEFT JOIN pg_constraint k ON conrelid = c.oid AND conindid = i.oid AND contype <> 'f',
            LATERAL (SELECT min(opcname) FROM pg_opclass WHERE oid = ANY (indclass) AND NOT opcdefault) o (operator_class),
            LATERAL (SELECT amname = 'btree' AND indexprs IS NULL AND indpred IS NULL AND indnatts = indnkeyatts
                AND indoption::int2[] <@ '{0,3}' AND NOT indnullsnotdistinct
                AND (operator_class IS NULL OR (operator_class ~ '^(text|varchar)_pattern' AND indnatts = 1))) p (is_plain)
        WHERE indrelid = c.oid ORDER BY i.oid) item) AS indexes,
    ARRAY(SELECT to_json(item) FROM (
        SELECT oid::bigint, conname AS name, pg_get_expr(conbin, conrelid) AS condition, conkey AS columns,
            confrelid::bigint AS parent_oid, confkey AS parent_columns,
            (SELECT (indkey::int2[])[:indnkeyatts - 1] FROM pg_index WHERE indexrelid = conindid) AS parent_key, confdeltype AS on_delete,
            confupdtype AS on_update, convalidated AS is_validated,
            CASE WHEN condeferred THEN 'DEFERRED' WHEN condeferrable THEN 'IMMEDIATE' ELSE '' END AS deferral,
            CASE WHEN contype NOT IN ('c', 'f') OR pg_get_constraintdef(oid) LIKE '% NOT ENFORCED' THEN 'this constraint'
                WHEN confmatchtype = 'f' AND cardinality(conkey) > 1 THEN 'MATCH FULL'
                WHEN 'd' IN (confdeltype, confupdtype) THEN 'a foreign key with SET DEFAULT'
                WHEN confdelsetcols IS NOT NULL THEN 'SET NULL with a column list'
            END AS refusal
        FROM pg_constraint WHERE conrelid = c.oid AND (contype IN ('c', 'f') OR NOT convalidated)
        ORDER BY conname) item) AS constraints,
    ARRAY(SELECT to_json(item) FROM (
        SELECT tgname AS name, pg_get_triggerdef(oid) AS definition, tgenabled <> 'D' AS is_enabled,
            CASE WHEN tgconstrrelid <> 0 THEN 'a constraint trigger with FROM' END AS refusal
        FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal ORDER BY tgname) item) AS triggers
FROM pg_class c, mirror_find_counter(c.oid) counter
WHERE relkind IN ('r', 'p', 'm') AND (mirror_is_user_schema(relnamespace) OR relnamespace = pg_my_temp_schema())
    AND c.oid = ANY ($1::oid[]
        || ARRAY(SELECT indrelid FROM pg_index WHERE indexrelid = ANY ($1))
        || ARRAY(SELECT refobjid FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = ANY ($1)))
