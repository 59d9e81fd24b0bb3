-- The part of the template that users' rewritten code calls. See the package `code`, and callbacks.py.

CREATE SCHEMA pg_triggers;
GRANT USAGE ON SCHEMA pg_triggers TO PUBLIC;

-- The names of the settings that users have changed or invented are collected in another setting. See setting_names.py.
ALTER FUNCTION set_config RENAME TO mirror_set_config;
CREATE FUNCTION mirror_list_settings(list text) RETURNS text[] STABLE LANGUAGE sql
RETURN coalesce(string_to_array(current_setting(list, true), ','), '{}');
-- endpoint.lasting lists those that code has last set for the rest of the session.
CREATE FUNCTION mirror_add_setting(name text, is_local bool) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    known text[] := pg_catalog.mirror_list_settings('endpoint.settings');
    lasting text[] := pg_catalog.array_remove(pg_catalog.mirror_list_settings('endpoint.lasting'), name);
BEGIN
    IF name LIKE 'endpoint.%' THEN RETURN true; END IF;
    IF name <> ALL (known) AND name <> ALL ('{UNREGISTERED_SETTINGS}') THEN
        PERFORM pg_catalog.mirror_set_config('endpoint.settings', pg_catalog.array_to_string(known || name, ','), false);
    END IF;
    lasting := CASE WHEN is_local THEN lasting ELSE lasting || name END;
    RETURN pg_catalog.mirror_set_config('endpoint.lasting', pg_catalog.array_to_string(lasting, ','), true) IS NOT NULL;
END $$;
CREATE FUNCTION set_config(setting_name text, new_value text, is_local bool) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    was_read_only text := pg_catalog.current_setting('transaction_read_only');
    result text := pg_catalog.mirror_set_config(setting_name, new_value, is_local);
BEGIN
    -- The end of the request's savepoint would undo the change.
    IF pg_catalog.lower(setting_name) = 'transaction_read_only' AND result <> was_read_only THEN
        RAISE feature_not_supported USING MESSAGE = 'set_config() of transaction_read_only is not supported',
            HINT = 'Use SET TRANSACTION.';
    END IF;
    -- The call has not changed the endpoint's value, which settings.sql reports.
    IF pg_catalog.mirror_is_endpoint_parameter(setting_name) AND result <> pg_catalog.current_setting(setting_name) THEN
        RAISE feature_not_supported USING MESSAGE = pg_catalog.format('set_config() of %s is not supported', setting_name),
            HINT = 'Set an idle timeout with SET, or when connecting.';
    END IF;
    RETURN CASE WHEN pg_catalog.mirror_add_setting(pg_catalog.lower(setting_name), is_local) THEN result END;
END $$;
-- An extension's setting is empty on a connection that has reset it without loading the extension.
CREATE FUNCTION mirror_clear_setting(name text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_catalog.mirror_set_config(name, '', true);
EXCEPTION WHEN invalid_parameter_value THEN
    PERFORM pg_catalog.mirror_set_config(name, NULL, true);
END $$;

-- Returns the settings that a statement of the code inherits.
CREATE FUNCTION mirror_export_settings() RETURNS text STABLE LANGUAGE plpgsql AS $$
BEGIN
    RETURN pg_catalog.json_object_agg(name, pg_catalog.current_setting(name, true)) FROM pg_catalog.unnest(
        '{search_path,TimeZone,DateStyle,IntervalStyle,check_function_bodies,client_min_messages,lock_timeout}'::text[]
        -- set_limit() changes this one without registering it.
        || CASE WHEN pg_catalog.current_setting('pg_trgm.similarity_threshold', true) NOT IN ('', '0.3')
            THEN '{pg_trgm.similarity_threshold}'::text[] END
        || '{endpoint.settings,endpoint.lasting}' || pg_catalog.mirror_list_settings('endpoint.settings')) name;
END $$;

CREATE FUNCTION mirror_value(value anycompatible) RETURNS text STABLE LANGUAGE plpgsql AS $$
BEGIN
    RETURN pg_catalog.json_build_array(pg_catalog.format_type(pg_catalog.pg_typeof(value), -1),
        CASE WHEN pg_catalog.num_nulls(value) = 0 THEN pg_catalog.concat(value) END);
END $$;

-- Describes a field as mirror_value() would, or returns an empty type if the variable lacks the field. A record without
-- a named type has the types of its fields only in its binary format.
CREATE FUNCTION mirror_field(variable anycompatible, name text) RETURNS text STABLE SET search_path = pg_catalog
LANGUAGE plpgsql AS $$
DECLARE
    result text := '["", null]';
    number int;
    data bytea;
    start int := 5;
    item text;
BEGIN
    IF EXISTS (SELECT FROM pg_type t JOIN pg_type base ON base.oid IN (t.oid, t.typbasetype)
        JOIN pg_attribute ON attrelid = base.typrelid WHERE t.oid = pg_typeof(variable) AND attname = name AND attnum > 0)
    THEN
        EXECUTE format('SELECT mirror_value(($1).%I)', name) INTO result USING variable;
    ELSIF pg_typeof(variable) = 'record'::regtype AND num_nulls(variable) = 0 THEN
        number := array_position(ARRAY(SELECT json_object_keys(to_json(variable))), name);
        IF number IS NULL THEN RETURN result; END IF;
        data := record_send(variable);
        FOR skipped IN 2..number LOOP
            start := start + 8 + greatest(('x' || encode(substr(data, start + 4, 4), 'hex'))::bit(32)::int, 0);
        END LOOP;
        item := (ARRAY(SELECT part[1] FROM regexp_matches(
            substr(variable::text, 2), '("(?:[^"]|"")*"|[^,)"]*)[,)]', 'g') part))[number];
        result := json_build_array(format_type(('x' || encode(substr(data, start, 4), 'hex'))::bit(32)::int::oid, -1),
            CASE WHEN item LIKE '"%' THEN regexp_replace(substr(item, 2, length(item) - 2), '(["\\])\1', '\1', 'g')
                ELSE nullif(item, '') END);
    END IF;
    RETURN result;
END $$;

-- The running code keeps the old bodies of the routines that its statements replace, so mirror_finish() must learn
-- whether it has called them again. endpoint.replaced has the number of earlier calls for each.
CREATE FUNCTION mirror_watch_calls(identities jsonb) RETURNS void SECURITY DEFINER SET search_path = pg_catalog, pg_temp
LANGUAGE plpgsql AS $$
DECLARE
    counts jsonb := coalesce(nullif(current_setting('endpoint.replaced', true), ''), '{}');
    identity text;
    routine oid;
    call_stack text;
BEGIN
    GET DIAGNOSTICS call_stack = PG_CONTEXT;
    FOR identity IN SELECT jsonb_array_elements_text(identities) LOOP
        BEGIN
            routine := identity::regprocedure;
        EXCEPTION WHEN undefined_function OR undefined_object OR invalid_schema_name OR insufficient_privilege THEN
            CONTINUE;  -- The running code can't call a routine that its mirror lacks.
        END;
        counts := jsonb_build_object(routine, coalesce(pg_stat_get_xact_function_calls(routine), 0)) || counts;
        -- The planner may inline such a function, and then no call is counted.
        PERFORM mirror_call('replaced', proname::text, current_query(), call_stack) FROM pg_proc
        WHERE oid = routine AND prolang = 14 AND prokind = 'f' AND NOT prosecdef AND proconfig IS NULL
            AND prosrc NOT LIKE '%pg_catalog.mirror_run(%';
    END LOOP;
    DISCARD PLANS;  -- An expression that has already run would not count its calls.
    PERFORM mirror_set_config('track_functions', 'all', true), mirror_set_config('endpoint.replaced', counts::text, true);
END $$;

-- Has the session run a statement, and returns a value or a query for its result. The reply also has the settings
-- and routines that the statement has changed. The call stack decides whose read view a function that isn't volatile uses.
CREATE FUNCTION mirror_run(options text, sql text, variables text[]) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    call_stack text := '';
    reply jsonb;
BEGIN
    IF options::json->>2 = 'true' THEN  -- Options.is_read_only
        GET DIAGNOSTICS call_stack = PG_CONTEXT;
        call_stack := pg_catalog.concat(pg_catalog.current_setting('endpoint.statement', true), E'\n', call_stack);
    END IF;
    reply := pg_catalog.mirror_call(VARIADIC ARRAY['run', options, sql, pg_catalog.mirror_export_settings(), call_stack,
        pg_catalog.current_setting('endpoint.views', true)] || variables);
    IF reply->1 <> '{}' THEN
        PERFORM pg_catalog.set_config(key, value->>0, NOT (value->1)::bool) FROM pg_catalog.jsonb_each(reply->1);
    END IF;
    IF reply->2 <> '[]' THEN PERFORM pg_catalog.mirror_watch_calls(reply->2); END IF;
    RETURN reply->>0;
END $$;

-- Has the session run the write of a cursor whose query begins with the mark, unless a fetch has done that.
CREATE FUNCTION mirror_start_cursor(cursor_name refcursor, mark text, options text) RETURNS bool LANGUAGE sql
RETURN (SELECT mirror_run(options, split_part(statement, ' ', 3), '{}') IS NULL FROM pg_cursors
    WHERE name = cursor_name::text AND starts_with(statement, mark));

-- Volatile code announces each of its own statements that calls a STABLE function, because all requests of that
-- statement share a read view. The planner evaluates this function, so the other statements pay nothing.
CREATE FUNCTION mirror_has_stable(names name[]) RETURNS bool IMMUTABLE SET search_path = pg_catalog, pg_temp
LANGUAGE plpgsql AS $$
BEGIN
    RETURN EXISTS (SELECT FROM pg_proc WHERE proname = ANY (names) AND provolatile = 's'
        AND pronamespace <> 'pg_catalog'::regnamespace AND prolang NOT IN (12, 13));
END $$;

-- A statement that also calls a volatile function keeps its view while that function writes. A body without
-- parentheses that needed no rewriting neither writes nor calls anything.
CREATE FUNCTION mirror_has_both(names name[]) RETURNS bool IMMUTABLE SET search_path = pg_catalog, pg_temp
LANGUAGE plpgsql AS $$
BEGIN
    RETURN mirror_has_stable(names) AND EXISTS (SELECT FROM pg_proc WHERE proname = ANY (names) AND provolatile = 'v'
        AND pronamespace <> 'pg_catalog'::regnamespace AND prolang NOT IN (12, 13) AND (prosrc = '' OR prosrc LIKE '%(%'));
END $$;

-- Unlike mirror_has_both(), this counts the functions that the session answers, such as nextval().
-- A name may also be a sequence of operators.
CREATE FUNCTION mirror_has_effects(names name[]) RETURNS bool IMMUTABLE SET search_path = pg_catalog, pg_temp
LANGUAGE plpgsql AS $$
BEGIN
    names := names || ARRAY(SELECT proname FROM pg_operator o JOIN pg_proc p ON p.oid = oprcode
        WHERE o.oid >= 16384 AND strpos(names::text, oprname) > 0);
    RETURN EXISTS (SELECT FROM pg_proc WHERE proname = ANY (names) AND provolatile = 'v'
        AND prolang NOT IN (12, 13) AND (prosrc = '' OR prosrc LIKE '%(%'));
END $$;

-- endpoint.views has two lines for each running function, the outermost first: one for the query of a loop, and one for
-- another statement. Unless a line is empty, it has a token, and the statement's line number and frame.
CREATE FUNCTION mirror_hold_view(line int, is_held bool, is_loop bool) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    held text := coalesce(pg_catalog.current_setting('endpoint.views', true), '');
    call_stack text;
    frames text[] := '{}';
    frame text;
    place int;
BEGIN
    IF held = '' AND NOT is_held THEN RETURN false; END IF;
    GET DIAGNOSTICS call_stack = PG_CONTEXT;
    FOREACH frame IN ARRAY pg_catalog.string_to_array(call_stack, E'\n') LOOP
        IF frame ~ '^(?:PL/pgSQL|SQL) function (?!.?mirror_)' THEN frames := frames || frame; END IF;
    END LOOP;
    place := 2 * pg_catalog.cardinality(frames) - is_loop::int;
    held := pg_catalog.array_to_string(
        (pg_catalog.string_to_array(held, E'\n') || pg_catalog.array_fill(''::text, ARRAY[place]))[:place - 1]
        || CASE WHEN is_held THEN pg_catalog.concat_ws(' ', pg_catalog.gen_random_uuid(), line, frames[1]) END, E'\n');
    RETURN pg_catalog.mirror_set_config('endpoint.views', held, true) IS NULL;
END $$;

-- Evaluates an announcement, which is never true, and then a value. Unlike CASE, a call accepts set-returning functions.
CREATE FUNCTION mirror_after(announcement bool, value anyelement) RETURNS anyelement LANGUAGE sql
AS 'SELECT CASE WHEN $1 THEN NULL ELSE $2 END';

CREATE FUNCTION mirror_query(sql text) RETURNS SETOF record LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY EXECUTE sql;
END $$;

CREATE FUNCTION mirror_enter_block() RETURNS bool LANGUAGE sql
RETURN mirror_set_config('endpoint.is_new_block', 'on', true) IS NULL;

-- Counts the uses of the mirror's empty tables. Unlike their locks, this includes blocks that were rolled back.
CREATE FUNCTION mirror_count_uses() RETURNS bigint SECURITY DEFINER SET search_path = pg_catalog, pg_temp LANGUAGE sql
RETURN (
    SELECT coalesce(sum(pg_stat_get_xact_numscans(oid) + pg_stat_get_xact_tuples_inserted(oid)), 0) FROM pg_class
    WHERE oid >= 16384 AND mirror_is_user_schema(relnamespace));

-- Ends a request that may have run users' code. Code that could not be rewritten must not have used a table.
CREATE FUNCTION mirror_finish(earlier_uses bigint) RETURNS text SECURITY DEFINER SET search_path = pg_catalog, pg_temp
LANGUAGE plpgsql AS $$
BEGIN
    IF (CASE WHEN earlier_uses IS NOT NULL THEN mirror_count_uses() > earlier_uses END) OR EXISTS (
        SELECT FROM pg_locks LEFT JOIN pg_class c ON c.oid = relation
        WHERE pid = pg_backend_pid() AND relation >= 16384 AND coalesce(mirror_is_user_schema(relnamespace), true)
            AND NOT (coalesce(relkind, 'r') IN ('S', 'v', 'c') AND mode = 'AccessShareLock'))
    THEN
        RAISE feature_not_supported USING MESSAGE = 'this use of tables in a function is not supported',
            HINT = 'Write the body of a function in SQL as a string, not with BEGIN ATOMIC or RETURN.';
    END IF;
    IF current_setting('endpoint.replaced', true) <> '' THEN
        IF EXISTS (SELECT FROM jsonb_each_text(current_setting('endpoint.replaced')::jsonb)
            WHERE pg_stat_get_xact_function_calls(key::oid) > value::int8)
        THEN
            RAISE feature_not_supported
                USING MESSAGE = 'calling a function that the running statement has replaced is not supported here',
                HINT = 'Call it in a later statement.';
        END IF;
    END IF;
    RETURN current_setting('endpoint.step', true);
END $$;

-- Returns the body of a function as its author wrote it. A client's query calls this instead of reading the column.
CREATE FUNCTION prosrc(body text) RETURNS text IMMUTABLE STRICT LANGUAGE sql
RETURN coalesce(convert_from(decode(substring(body FROM '^/\*mirror:([A-Za-z0-9+/=]*)\*/'), 'base64'), 'UTF8'), body);

ALTER FUNCTION pg_get_functiondef RENAME TO mirror_pg_get_functiondef;
CREATE FUNCTION pg_get_functiondef(oid) RETURNS text STABLE STRICT LANGUAGE plpgsql AS $$
DECLARE
    definition text := pg_catalog.mirror_pg_get_functiondef($1);
    routine record := (SELECT p FROM (SELECT prosrc, prokind FROM pg_catalog.pg_proc WHERE oid = $1) p);
    body text;
    tag text;
BEGIN
    IF definition IS NULL OR routine.prosrc NOT LIKE '/*mirror:%' THEN RETURN definition; END IF;
    body := pg_catalog.prosrc(routine.prosrc);
    tag := CASE routine.prokind WHEN 'p' THEN '$procedure' ELSE '$function' END;
    WHILE pg_catalog.strpos(body, tag) > 0 LOOP tag := tag || 'x'; END LOOP;
    definition := pg_catalog.left(definition, pg_catalog.strpos(definition, routine.prosrc) - 1);
    RETURN pg_catalog.regexp_replace(definition, '\$\w+\$\Z', '') || tag || '$' || body || tag || E'$\n';
END $$;

DO $$
BEGIN
    EXECUTE 'CREATE OR REPLACE VIEW information_schema.routines AS '
        || replace(pg_get_viewdef('information_schema.routines'), 'p.prosrc', 'prosrc(p.prosrc)');
END $$;

-- These take the place of the trigger functions that PostgreSQL has in C.
DO $do$
DECLARE
    parameters text := 'new anyelement, old anyelement, tg_name name, tg_when text, tg_level text, tg_op text, tg_relid oid,
        tg_relname name, tg_table_name name, tg_table_schema name, tg_nargs integer, tg_argv text[]';
    search text := $$
        DECLARE
            fields jsonb := to_jsonb(new);
            words tsvector := '';
            name text;
        BEGIN
            FOREACH name IN ARRAY tg_argv LOOP
                IF NOT fields ? name AND name <> tg_argv[1] THEN
                    RAISE undefined_column USING MESSAGE = format('column "%%s" does not exist', name);
                END IF;
            END LOOP;
            IF tg_op = 'UPDATE' AND NOT EXISTS (
                SELECT FROM unnest(tg_argv[2:]) source WHERE fields->source <> to_jsonb(old)->source) THEN RETURN new;
            END IF;
            FOREACH name IN ARRAY tg_argv[2:] LOOP
                words := words || to_tsvector((%s)::regconfig, coalesce(fields->>name, ''));
            END LOOP;
            RETURN jsonb_populate_record(new, jsonb_build_object(tg_argv[0], words::text));
        END $$;
    original record;
BEGIN
    FOR original IN VALUES
        ('suppress_redundant_updates_trigger', 'BEGIN IF new *= old THEN RETURN NULL; END IF; RETURN new; END'),
        ('tsvector_update_trigger', format(search, 'tg_argv[1]')),
        ('tsvector_update_trigger_column', format(search, 'fields->>tg_argv[1]'))
    LOOP
        EXECUTE format(
            'CREATE FUNCTION pg_triggers.%I(%s) RETURNS anyelement LANGUAGE plpgsql AS %L',
            original.column1, parameters, original.column2);
    END LOOP;
END $do$;
