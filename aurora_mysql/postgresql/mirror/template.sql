-- Prepares the template of every mirror database. PostgreSQL's catalogs and functions would describe the mirror and all
-- its users, so some are renamed to mirror_NAME and replaced. Everything is in pg_catalog, which pg_dump skips.
SET allow_system_table_mods = on;
SET search_path = pg_catalog;
SET check_function_bodies = off;

-- These become pg_authid and pg_database. A relation's id can change only after the transaction that created it.
BEGIN;
CREATE OR REPLACE VIEW new_pg_authid AS SELECT;
CREATE OR REPLACE VIEW new_pg_database AS SELECT;
COMMIT;

-- Views refer to objects by id, so they are defined again once the replacements exist.
CREATE TEMPORARY TABLE saved_views AS
SELECT oid::regclass::text AS name, rtrim(pg_get_viewdef(oid), ';') AS body FROM pg_class WHERE relkind = 'v';

CREATE TABLE mirror_databases (id oid, name name, is_current bool, can_connect bool);
-- The subject is a table's id, "database:NAME" or "instance".
CREATE TABLE mirror_facts (subject text, measure text, value bigint, PRIMARY KEY (subject, measure));
GRANT SELECT ON mirror_databases, mirror_facts TO PUBLIC;

CREATE FUNCTION mirror_fact(text, text) RETURNS bigint STABLE LANGUAGE sql
RETURN coalesce((SELECT value FROM mirror_facts WHERE subject = $1 AND measure = $2), 0);

CREATE FUNCTION mirror_find_database(name) RETURNS mirror_databases STABLE LANGUAGE plpgsql AS $$
DECLARE result mirror_databases := (SELECT d FROM pg_catalog.mirror_databases d WHERE name = $1 LIMIT 1);
BEGIN
    IF result IS NULL THEN RAISE invalid_catalog_name USING MESSAGE = format('database "%s" does not exist', $1); END IF;
    RETURN result;
END $$;

CREATE FUNCTION mirror_find_database(oid) RETURNS mirror_databases STABLE LANGUAGE sql
RETURN (SELECT d FROM mirror_databases d WHERE id = $1 LIMIT 1);

-- The id of a role that the session may see. All accounts that have connected recently have a role in the mirror.
CREATE FUNCTION mirror_find_role(name, allows_public bool) RETURNS oid STABLE STRICT LANGUAGE plpgsql AS $$
DECLARE result oid := (SELECT oid FROM pg_catalog.pg_roles WHERE rolname = $1);
BEGIN
    IF allows_public AND $1 = 'public' THEN RETURN 0; END IF;
    IF result IS NULL THEN RAISE undefined_object USING MESSAGE = format('role "%s" does not exist', $1); END IF;
    RETURN result;
END $$;

-- Runs each statement, and returns the SQLSTATE of those that PostgreSQL finds invalid.
CREATE FUNCTION mirror_try(statements json) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE statement text;
BEGIN
    FOR statement IN SELECT json_array_elements_text(statements) LOOP
        BEGIN
            EXECUTE statement;
        EXCEPTION WHEN syntax_error_or_access_rule_violation OR data_exception OR feature_not_supported
            OR program_limit_exceeded THEN RETURN NEXT SQLSTATE;
        END;
    END LOOP;
END $$;

CREATE FUNCTION mirror_locked_relations() RETURNS oid[] STABLE SECURITY DEFINER LANGUAGE sql
RETURN ARRAY(SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND relation IS NOT NULL);

-- A dump ends with setval() calls. They succeed if inserting the rows has already moved the counter to that value.
CREATE FUNCTION mirror_confirm_sequence(regclass, bigint, bool) RETURNS bigint STABLE LANGUAGE plpgsql AS $$
BEGIN
    IF coalesce(pg_sequence_last_value($1), 0) + 1 = $2 + $3::int THEN RETURN $2; END IF;
    RAISE feature_not_supported USING MESSAGE = 'changing a sequence with setval() is not supported',
        HINT = 'Use ALTER TABLE ... ALTER COLUMN ... RESTART WITH. Explicit ids also advance the counter.';
END $$;

-- Puts a view without columns in the place of a catalog. pg_dump reads only views whose ids are below 16384.
CREATE PROCEDURE pg_temp.replace_catalog(catalog text, system_id oid) LANGUAGE plpgsql AS $$
DECLARE id oid := ('new_' || catalog)::regclass;
BEGIN
    EXECUTE format('ALTER TABLE %s RENAME TO mirror_%1$s', catalog);
    WITH types AS (UPDATE pg_type SET typrelid = system_id WHERE typrelid = id),
        rules AS (UPDATE pg_rewrite SET ev_class = system_id WHERE ev_class = id),
        dependencies AS (UPDATE pg_depend SET refobjid = system_id WHERE refobjid = id)
    UPDATE pg_class SET oid = system_id, relname = catalog WHERE oid = id;
END $$;

DO $$
DECLARE
    original record;
    database_id oid := 'pg_database'::regclass;
BEGIN
    CALL pg_temp.replace_catalog('pg_authid', 16382);
    CREATE OR REPLACE VIEW pg_authid WITH (security_barrier) AS
    SELECT *, tableoid FROM mirror_pg_authid WHERE oid < 16384 OR rolname = session_user;

    CALL pg_temp.replace_catalog('pg_database', 16383);
    REVOKE ALL ON mirror_pg_database, pg_shdepend FROM PUBLIC;
    EXECUTE format(
        'CREATE OR REPLACE VIEW pg_database WITH (security_barrier) AS SELECT id AS oid, name AS datname, %s, d.tableoid
         FROM mirror_databases, mirror_pg_database d WHERE d.datname = current_database()',
        (SELECT string_agg(attname, ', ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = database_id AND attnum > 2));
    GRANT SELECT ON pg_database TO PUBLIC;

    FOR original IN
        SELECT proname, pg_get_function_arguments(oid) AS arguments, pg_get_function_result(oid) AS result, body,
            proname IN ('pg_stat_get_activity', 'acldefault') AS is_filter
        FROM pg_proc, LATERAL (VALUES
            ('current_database', 'name FROM mirror_databases WHERE is_current'),
            ('pg_is_in_recovery', $b$mirror_fact('instance', 'is_reader') = 1$b$),
            ('pg_get_userbyid', $b$coalesce((SELECT rolname FROM pg_roles WHERE oid = $1), 'unknown (OID=' || $1 || ')')$b$),
            ('acldefault', 'mirror_acldefault($1, oid) FROM pg_roles WHERE oid = $2'),
            ('pg_stat_get_activity', '* FROM mirror_pg_stat_get_activity($1) a WHERE a.pid = pg_backend_pid()'),
            ('pg_stat_get_live_tuples', $b$mirror_fact($1::text, 'rows')$b$),
            ('pg_table_size', $b$mirror_fact($1::oid::text, 'bytes')$b$),
            ('pg_total_relation_size', 'pg_table_size($1)'),
            ('pg_relation_size', 'pg_table_size($1)' || CASE pronargs WHEN 2 THEN $b$ * ($2 = 'main')::int$b$ ELSE '' END),
            ('pg_indexes_size', '0::bigint'),
            ('pg_database_size', $b$mirror_fact('database:' || name, 'bytes') FROM mirror_find_database($1)$b$),
            ('setval', format('mirror_confirm_sequence($1, $2, %s)', CASE pronargs WHEN 3 THEN '$3' ELSE 'true' END)),
            ('has_database_privilege', format(
                $b$can_connect AND $%s ~* 'connect\s*(,|$)' FROM mirror_find_database($%s)$b$, pronargs, pronargs - 1))
        ) AS replacement (name, body) WHERE proname = name
    LOOP
        EXECUTE format('ALTER FUNCTION %s(%s) RENAME TO mirror_%1$s', original.proname, original.arguments);
        EXECUTE format(
            'CREATE FUNCTION %s(%s) RETURNS %s STABLE STRICT %s LANGUAGE sql SET search_path = pg_catalog AS %L',
            original.proname, original.arguments, original.result,
            CASE WHEN original.is_filter THEN 'SECURITY DEFINER' END, 'SELECT ' || original.body);
    END LOOP;
    -- The privilege functions that take a role's name call their variants that take its id, which reveal nothing.
    FOR original IN
        SELECT proname, pg_get_function_arguments(oid) AS arguments, (
            SELECT string_agg(format(CASE kind WHEN 'name'::regtype THEN 'mirror_find_role($%s, %L)' ELSE '$%s' END,
                                     n, proname <> 'pg_has_role'), ', ' ORDER BY n)
            FROM unnest(proargtypes::oid[]) WITH ORDINALITY AS argument (kind, n)) AS passed
        FROM pg_proc
        WHERE proname ~ '^(has_.*_privilege|pg_has_role)$' AND oid < 16384 AND 'name'::regtype = ANY (proargtypes)
    LOOP
        EXECUTE format('ALTER FUNCTION %s(%s) RENAME TO mirror_%1$s', original.proname, original.arguments);
        EXECUTE format('CREATE FUNCTION %s(%s) RETURNS bool STABLE STRICT LANGUAGE sql RETURN %1$s(%3$s)',
            original.proname, original.arguments, original.passed);
    END LOOP;
    ALTER FUNCTION pg_stat_get_activity CALLED ON NULL INPUT;
    CREATE FUNCTION "current_catalog"() RETURNS name STABLE LANGUAGE sql RETURN current_database();

    FOR original IN
        SELECT * FROM saved_views
        WHERE body ~ 'pg_authid|pg_database|current_database|pg_get_userbyid|acldefault|pg_stat_get_(activity|live)'
    LOOP
        EXECUTE format('CREATE OR REPLACE VIEW %s AS %s', original.name, original.body);
    END LOOP;
END $$;

DISCARD TEMP;

-- These functions have effects, run SQL, or report on the mirror.
CREATE TABLE mirror_refused AS
SELECT oid, proname || '()' AS name FROM pg_proc
WHERE (provolatile = 'v' AND prorettype <> 'trigger'::regtype AND 'internal'::regtype <> ALL (proargtypes)
       AND proname !~ '^(random|setseed$|gen_random_uuid|uuidv|array_s|clock_timestamp|timeofday|pg_sleep|set_config)'
       AND proname !~ '^(current_query|pg_partition_|pg_sequence_last|pg_get_sequence_data|pg_jit_|plpgsql_)'
       AND proname !~ 'collation_actual_version$|^pg_advisory_unlock_all$')  -- pools call the latter to reset a session
    OR proname ~ '_to_xml|^txid_current|^pg_current_(xact|snapshot)|^pg_(identify|describe)_object|^pg_get_object_add'
    OR proname ~ '^pg_stat_get_(backend|db|progress|wal|io|slru|bgwriter|checkpoint|archiver)|^pg_relation_filepath'
    OR proname ~ '^(makeaclitem|aclitemin|pg_get_acl|regrole(in|out)|to_regrole|inet_(client|server)_.*)$'
    OR (proname ~ '^mirror_' AND oid < 16384 AND proname <> 'mirror_current_database');

-- DDL can evaluate expressions without a query tree, so privileges stop them too. Adding a serial column needs nextval.
UPDATE pg_proc SET proacl = '{}' WHERE oid IN (SELECT oid FROM mirror_refused) AND proname <> 'nextval';
UPDATE pg_type SET typoutput = 'oidout'::regproc WHERE typname = 'regrole';
-- Their input functions look up role names while a statement is parsed, before it can be refused.
UPDATE pg_type SET typinput = 'shell_in'::regproc WHERE typname IN ('regrole', 'aclitem');

INSERT INTO mirror_refused
SELECT DISTINCT ev_class, ev_class::regclass::text
FROM pg_rewrite, regexp_matches(ev_action::text, ':funcid (\d+)', 'g') AS called
WHERE called[1]::oid IN (SELECT oid FROM mirror_refused)
UNION SELECT oid, relname FROM pg_class WHERE relname IN ('pg_shdepend', 'pg_stat_replication', 'pg_stat_ssl')
UNION SELECT oid, 'the type regrole' FROM pg_type WHERE typname IN ('regrole', '_regrole');

-- pg_dump prints the privileges that differ from the initial ones.
DELETE FROM pg_init_privs WHERE classoid IN ('pg_proc'::regclass, 'pg_class'::regclass) AND objsubid = 0;
INSERT INTO pg_init_privs
SELECT oid, tableoid, 0, 'i'::"char", proacl FROM pg_proc WHERE proacl IS NOT NULL
UNION ALL SELECT oid, tableoid, 0, 'i', relacl FROM pg_class WHERE relacl IS NOT NULL;
