-- Describes the objects $2, unless they are tables or among MySQL's views $1, for trial.py. The statements create each
-- object again.
SELECT o.oid::bigint, kind, identity, nspname AS schema, name, labels, sequence,
    array_remove(statements || CASE WHEN description IS NOT NULL
        THEN format('COMMENT ON %s %s IS %L', kind, identity, description) END, NULL) || ARRAY(
        SELECT format('COMMENT ON COLUMN %s.%I IS %L', identity, attname, part.description)
        FROM pg_attribute JOIN pg_description part
            ON (part.classoid, part.objoid, part.objsubid) = ('pg_class'::regclass, attrelid, attnum)
        WHERE attrelid = CASE kind WHEN 'VIEW' THEN o.oid WHEN 'TYPE' THEN (SELECT typrelid FROM pg_type WHERE oid = o.oid) END
        ORDER BY attnum) AS statements,
    (SELECT refobjid::bigint FROM pg_depend
     WHERE kind = 'SEQUENCE' AND (classid, objid, refclassid) = (catalog, o.oid, catalog)) AS owner_oid,
    ARRAY(SELECT attnum FROM pg_type t JOIN pg_attribute ON attrelid = typrelid
          WHERE kind = 'TYPE' AND t.oid = o.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum) AS field_numbers,
    CASE WHEN schema = pg_my_temp_schema() THEN 'a temporary ' || lower(kind) ELSE refusal END AS refusal
FROM (
    SELECT tableoid, oid, 'SCHEMA', quote_ident(nspname), oid, nspname, ARRAY[format('CREATE SCHEMA %I', nspname)],
        '{}'::name[], NULL::json, NULL
    FROM pg_namespace WHERE oid = ANY ($2::oid[])
    UNION ALL
    SELECT tableoid, oid, 'EXTENSION', quote_ident(extname), extnamespace, extname,
        ARRAY[format('CREATE EXTENSION %I SCHEMA %s', extname, extnamespace::regnamespace) || coalesce((
            SELECT format(' VERSION %L', extversion) FROM pg_available_extensions() a
            WHERE a.name = extname AND a.default_version <> extversion), '')], '{}', NULL,
        CASE WHEN extname NOT IN ('uuid-ossp', 'pgcrypto', 'pg_trgm', 'unaccent', 'fuzzystrmatch', 'btree_gin', 'btree_gist',
                'citext', 'hstore', 'ltree', 'intarray')
            THEN 'the extension ' || extname END
    FROM pg_extension WHERE oid = ANY ($2)
    UNION ALL
    SELECT tableoid, oid, 'TYPE', format_type(oid, NULL), typnamespace, typname,
        ARRAY[format('CREATE TYPE %s AS ENUM (%s)', format_type(oid, NULL),
            (SELECT string_agg(quote_literal(label), ', ') FROM unnest(labels) label))], labels, NULL, NULL
    FROM pg_type t, LATERAL (SELECT ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder)) l (labels)
    WHERE oid = ANY ($2) AND typtype = 'e'
    UNION ALL
    SELECT t.tableoid, t.oid, 'TYPE', format_type(t.oid, NULL), typnamespace, typname,
        ARRAY[format('CREATE TYPE %s AS (%s)', format_type(t.oid, NULL), fields)], '{}', NULL,
        CASE WHEN has_collation THEN 'a collation in a composite type' END
    FROM pg_type t JOIN pg_class c ON c.oid = typrelid AND relkind = 'c', LATERAL (
        SELECT string_agg(format('%I %s', attname, format_type(atttypid, atttypmod)), ', ' ORDER BY attnum),
            bool_or(attcollation NOT IN (0, '"default"'::regcollation) AND atttypid <> 'name'::regtype)
        FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped) a (fields, has_collation)
    WHERE t.oid = ANY ($2)
    UNION ALL
    SELECT tableoid, oid, 'CAST', mirror_name_cast(castsource, casttarget), to_regnamespace('public'),
        mirror_name_cast(castsource, casttarget),
        ARRAY[concat_ws(' ', 'CREATE CAST', mirror_name_cast(castsource, casttarget),
            CASE castmethod WHEN 'i' THEN 'WITH INOUT' ELSE 'WITH FUNCTION ' || castfunc::regprocedure END,
            CASE castcontext WHEN 'i' THEN 'AS IMPLICIT' WHEN 'a' THEN 'AS ASSIGNMENT' END)], '{}', NULL, NULL
    FROM pg_cast WHERE oid = ANY ($2)
    UNION ALL
    SELECT tableoid, oid, 'OPERATOR', oid::regoperator::text, oprnamespace, oprname,
        ARRAY[format('CREATE OPERATOR %s.%s (%s)', oprnamespace::regnamespace, oprname, concat_ws(', ',
            'FUNCTION = ' || split_part(oprcode::regprocedure::text, '(', 1),
            'LEFTARG = ' || format_type(nullif(oprleft, 0), NULL), 'RIGHTARG = ' || format_type(oprright, NULL)))], '{}', NULL,
        CASE WHEN oprnegate <> 0 OR oprcom NOT IN (0, oid) THEN 'an operator with a negator or another commutator' END
    FROM pg_operator WHERE oid = ANY ($2)
    UNION ALL
    SELECT p.tableoid, oid, 'AGGREGATE', oid::regprocedure::text, pronamespace, proname,
        ARRAY[format('CREATE AGGREGATE %s.%I (%s) (%s)', pronamespace::regnamespace, proname, pg_get_function_arguments(oid),
            concat_ws(', ', 'SFUNC = ' || split_part(aggtransfn::regprocedure::text, '(', 1),
                'STYPE = ' || format_type(aggtranstype, NULL), 'INITCOND = ' || quote_literal(agginitval),
                'FINALFUNC = ' || split_part(nullif(aggfinalfn::oid, 0)::regprocedure::text, '(', 1),
                CASE WHEN aggfinalextra THEN 'FINALFUNC_EXTRA' END))], '{}', NULL,
        CASE WHEN aggkind <> 'n' OR pronargs = 0 THEN 'an ordered-set aggregate or one without arguments' END
    FROM pg_proc p JOIN pg_aggregate ON aggfnoid = oid WHERE oid = ANY ($2)
    UNION ALL
    SELECT tableoid, oid, 'DOMAIN', format_type(oid, NULL), typnamespace, typname,
        ARRAY[concat_ws(' ', 'CREATE DOMAIN', format_type(oid, NULL), 'AS', format_type(typbasetype, typtypmod),
            'DEFAULT ' || pg_get_expr(typdefaultbin, 0), CASE WHEN typnotnull THEN 'NOT NULL' END,
            (SELECT string_agg(format('CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)), ' ' ORDER BY conname)
             FROM pg_constraint WHERE contypid = t.oid AND contype = 'c'))], '{}', NULL,
        CASE WHEN typcollation NOT IN (0, '"default"'::regcollation, '"C"'::regcollation) THEN 'a collation other than "C"' END
    FROM pg_type t WHERE oid = ANY ($2) AND typtype = 'd'
    UNION ALL
    SELECT c.tableoid, c.oid, 'SEQUENCE', c.oid::regclass::text, relnamespace, relname,
        ARRAY[format('CREATE SEQUENCE %s AS %s INCREMENT %s MINVALUE %s MAXVALUE %s START %s CACHE %s %s', c.oid::regclass,
                seqtypid::regtype, seqincrement, seqmin, seqmax, seqstart, seqcache, CASE WHEN seqcycle THEN 'CYCLE' END),
            (SELECT format('ALTER SEQUENCE %s OWNED BY %s.%I', c.oid::regclass, attrelid::regclass, attname)
             FROM pg_depend JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid)
             WHERE (classid, objid) = (c.tableoid, c.oid))], '{}',
        json_build_array(seqincrement, seqmin, seqmax, seqcycle, seqstart), NULL
    FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid
    WHERE c.oid = ANY ($2) AND NOT EXISTS (
        SELECT FROM pg_depend, mirror_find_counter(refobjid) counter
        WHERE (classid, objid, refclassid) = (c.tableoid, c.oid, c.tableoid) AND counter.sequence = c.oid)
    UNION ALL
    SELECT tableoid, oid, CASE prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, oid::regprocedure::text,
        pronamespace, proname, ARRAY[pg_get_functiondef(oid)], '{}', NULL,
        CASE WHEN prosecdef AND prosqlbody IS NOT NULL THEN 'SECURITY DEFINER with BEGIN ATOMIC or RETURN'
            WHEN EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (pg_proc.tableoid, pg_proc.oid, 'x'))
                THEN 'DEPENDS ON EXTENSION'
            WHEN prorettype = 'event_trigger'::regtype THEN 'an event trigger' END
    FROM pg_proc WHERE oid = ANY ($2) AND prokind IN ('f', 'p') AND pronamespace <> 'pg_catalog'::regnamespace
    UNION ALL
    SELECT tableoid, oid, 'VIEW', oid::regclass::text, relnamespace, relname,
        ARRAY[format('CREATE OR REPLACE VIEW %s %s AS %s', oid::regclass,
            'WITH (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(oid))], '{}', NULL,
        CASE WHEN relhastriggers THEN 'a trigger on a view'
            WHEN EXISTS (SELECT FROM pg_attrdef WHERE adrelid = pg_class.oid) THEN 'a default in a view' END
    FROM pg_class WHERE oid = ANY ($2) AND relkind = 'v' AND relnamespace <> 'pg_catalog'::regnamespace AND oid <> ALL ($1::oid[])
) o (catalog, oid, kind, identity, schema, name, statements, labels, sequence, refusal)
JOIN pg_namespace n ON n.oid = schema
LEFT JOIN pg_description d ON (classoid, objoid, objsubid) = (catalog, o.oid, 0)
WHERE (mirror_is_user_schema(schema) OR (schema = pg_my_temp_schema() AND kind <> 'SCHEMA') OR kind = 'EXTENSION')
    AND (kind, name) <> ('EXTENSION', 'plpgsql')
    AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (catalog, o.oid, 'e'))
ORDER BY o.oid
