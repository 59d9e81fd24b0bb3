-- Describes what users have defined apart from tables, for trial.py. The statements create each object again.
SELECT o.oid::bigint, kind, identity, nspname AS schema, name, labels, sequence,
    array_remove(statements || CASE WHEN description IS NOT NULL
        THEN format('COMMENT ON %s %s IS %L', kind, identity, description) END, NULL) AS statements,
    (SELECT refobjid::bigint FROM pg_depend
     WHERE kind = 'SEQUENCE' AND (classid, objid, refclassid) = (catalog, o.oid, catalog)) AS owner_oid,
    CASE WHEN schema = pg_my_temp_schema() THEN 'a temporary ' || lower(kind) ELSE refusal END AS refusal
FROM (
    SELECT tableoid, oid, 'SCHEMA', quote_ident(nspname), oid, nspname, ARRAY[format('CREATE SCHEMA %I', nspname)],
        '{}'::name[], NULL::json, NULL
    FROM pg_namespace
    UNION ALL
    SELECT tableoid, oid, 'EXTENSION', quote_ident(extname), extnamespace, extname,
        ARRAY[format('CREATE EXTENSION %I SCHEMA %s', extname, extnamespace::regnamespace)], '{}', NULL,
        CASE WHEN extname NOT IN ('uuid-ossp', 'pgcrypto', 'pg_trgm', 'unaccent', 'fuzzystrmatch', 'btree_gin', 'btree_gist')
            THEN 'the extension ' || extname END
    FROM pg_extension
    UNION ALL
    SELECT tableoid, oid, 'TYPE', format_type(oid, NULL), typnamespace, typname,
        ARRAY[format('CREATE TYPE %s AS ENUM (%s)', format_type(oid, NULL),
            (SELECT string_agg(quote_literal(label), ', ') FROM unnest(labels) label))], labels, NULL, NULL
    FROM pg_type t, LATERAL (SELECT ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder)) l (labels)
    WHERE oid >= 16384 AND typtype = 'e'
    UNION ALL
    SELECT tableoid, oid, 'DOMAIN', format_type(oid, NULL), typnamespace, typname,
        ARRAY[concat_ws(' ', 'CREATE DOMAIN', format_type(oid, NULL), 'AS', format_type(typbasetype, typtypmod),
            'DEFAULT ' || pg_get_expr(typdefaultbin, 0), CASE WHEN typnotnull THEN 'NOT NULL' END,
            (SELECT string_agg(format('CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)), ' ' ORDER BY conname)
             FROM pg_constraint WHERE contypid = t.oid AND contype = 'c'))], '{}', NULL,
        CASE WHEN typcollation NOT IN (0, '"default"'::regcollation, '"C"'::regcollation) THEN 'a collation other than "C"' END
    FROM pg_type t WHERE oid >= 16384 AND typtype = 'd'
    UNION ALL
    SELECT c.tableoid, c.oid, 'SEQUENCE', c.oid::regclass::text, relnamespace, relname,
        ARRAY[format('CREATE SEQUENCE %s AS %s INCREMENT %s MINVALUE %s MAXVALUE %s START %s CACHE %s %s', c.oid::regclass,
                seqtypid::regtype, seqincrement, seqmin, seqmax, seqstart, seqcache, CASE WHEN seqcycle THEN 'CYCLE' END),
            (SELECT format('ALTER SEQUENCE %s OWNED BY %s.%I', c.oid::regclass, attrelid::regclass, attname)
             FROM pg_depend JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid)
             WHERE (classid, objid) = (c.tableoid, c.oid))], '{}',
        json_build_array(seqincrement, seqmin, seqmax, seqcycle, seqstart), NULL
    FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid
    WHERE c.oid <> ALL (ARRAY(SELECT sequence FROM mirror_counters))
    UNION ALL
    SELECT tableoid, oid, 'FUNCTION', oid::regprocedure::text, pronamespace, proname, ARRAY[pg_get_functiondef(oid)], '{}',
        NULL, CASE WHEN prosecdef THEN 'a function with SECURITY DEFINER' END
    FROM pg_proc WHERE oid >= 16384 AND prokind = 'f' AND pronamespace <> 'pg_catalog'::regnamespace
    UNION ALL
    SELECT tableoid, oid, 'VIEW', oid::regclass::text, relnamespace, relname,
        ARRAY[format('CREATE OR REPLACE VIEW %s %s AS %s', oid::regclass,
            'WITH (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(oid))], '{}', NULL, NULL
    FROM pg_class WHERE oid >= 16384 AND relkind = 'v' AND relnamespace <> 'pg_catalog'::regnamespace AND oid <> ALL ($1::oid[])
) o (catalog, oid, kind, identity, schema, name, statements, labels, sequence, refusal)
JOIN pg_namespace n ON n.oid = schema
LEFT JOIN pg_description d ON (classoid, objoid, objsubid) = (catalog, o.oid, 0)
WHERE (mirror_is_user_schema(schema) OR (schema = pg_my_temp_schema() AND kind <> 'SCHEMA') OR kind = 'EXTENSION')
    AND (kind, name) <> ('EXTENSION', 'plpgsql')
    AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (catalog, o.oid, 'e'))
ORDER BY o.oid
