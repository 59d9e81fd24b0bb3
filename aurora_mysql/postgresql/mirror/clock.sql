-- The part of the template that gives code the times of the session's transaction and statement. See clock.py.

-- These take the places of the keywords, and give a result column the same name.
CREATE FUNCTION "current_date"() RETURNS date STABLE PARALLEL SAFE LANGUAGE sql RETURN now()::date;
CREATE FUNCTION "current_time"() RETURNS timetz STABLE PARALLEL SAFE LANGUAGE sql RETURN now()::timetz;
CREATE FUNCTION "current_timestamp"() RETURNS timestamptz STABLE PARALLEL SAFE LANGUAGE sql RETURN now();
CREATE FUNCTION "localtime"() RETURNS time STABLE PARALLEL SAFE LANGUAGE sql RETURN now()::time;
CREATE FUNCTION "localtimestamp"() RETURNS timestamp STABLE PARALLEL SAFE LANGUAGE sql RETURN now()::timestamp;
-- A keyword with a precision becomes a cast of one of these. The argument distinguishes that from a user's cast.
CREATE FUNCTION "current_time"(int) RETURNS timetz STABLE PARALLEL SAFE LANGUAGE sql RETURN now()::timetz;
CREATE FUNCTION "current_timestamp"(int) RETURNS timestamptz STABLE PARALLEL SAFE LANGUAGE sql RETURN now();
CREATE FUNCTION "localtime"(int) RETURNS time STABLE PARALLEL SAFE LANGUAGE sql RETURN now()::time;
CREATE FUNCTION "localtimestamp"(int) RETURNS timestamp STABLE PARALLEL SAFE LANGUAGE sql RETURN now()::timestamp;

-- A transaction's first statement has the time of now(), which the session takes a little later.
ALTER FUNCTION statement_timestamp RENAME TO mirror_statement_timestamp;
CREATE FUNCTION statement_timestamp() RETURNS timestamptz STABLE PARALLEL SAFE LANGUAGE sql
RETURN greatest(now(), nullif(mirror_current_setting('endpoint.statement_time', true), '')::timestamptz);

-- The catalogs show the keywords in views, domains, the defaults of parameters and parsed bodies.
CREATE FUNCTION mirror_unpin_clock(definition text) RETURNS text IMMUTABLE STRICT LANGUAGE plpgsql AS $$
DECLARE
    name CONSTANT text := '"(current_date|current_time|current_timestamp|localtime|localtimestamp)"';
    rounding CONSTANT text := '::time\w*(\(\d\)) with\w* time zone';
    -- The last group copies all else. It takes strings and qualified names whole, since those are the user's.
    pattern CONSTANT text := '%1$s\(\)|\(%1$s\(\d\)\)%2$s|%1$s\(\d\)%2$s|(''[^'']*''|\.?"[^"]*"|[^''"(.]+|.)';
BEGIN
    IF definition !~ '"(current_|local)[a-z]+"\(' THEN RETURN definition; END IF;
    RETURN (
        SELECT pg_catalog.string_agg(coalesce(part[6], pg_catalog.upper(pg_catalog.array_to_string(part, ''))), '' ORDER BY place)
        FROM pg_catalog.regexp_matches(definition, pg_catalog.format(pattern, name, rounding), 'g') WITH ORDINALITY parts (part, place));
END $$;

DO $$
DECLARE original record;
BEGIN
    FOR original IN VALUES
        ('pg_get_functiondef', 'oid', '$1'), ('pg_get_function_arguments', 'oid', '$1'),
        ('pg_get_function_sqlbody', 'oid', '$1'), ('pg_get_function_arg_default', 'oid, int', '$1, $2'),
        ('pg_get_constraintdef', 'oid', '$1'), ('pg_get_constraintdef', 'oid, bool', '$1, $2'),
        ('pg_get_expr', 'pg_node_tree, oid', '$1, $2'), ('pg_get_expr', 'pg_node_tree, oid, bool', '$1, $2, $3'),
        ('pg_get_viewdef', 'text', '$1'), ('pg_get_viewdef', 'text, bool', '$1, $2'), ('pg_get_viewdef', 'oid', '$1'),
        ('pg_get_viewdef', 'oid, bool', '$1, $2'), ('pg_get_viewdef', 'oid, int', '$1, $2')
    LOOP
        EXECUTE format('ALTER FUNCTION %s(%s) RENAME TO mirror_pinned_%1$s', original.column1, original.column2);
        EXECUTE format(
            'CREATE FUNCTION %s(%s) RETURNS text STABLE STRICT LANGUAGE sql RETURN mirror_unpin_clock(mirror_pinned_%1$s(%3$s))',
            original.column1, original.column2, original.column3);
    END LOOP;
    FOR original IN
        SELECT name, replace(pg_get_viewdef(name::regclass), 'mirror_pinned_', '') AS body FROM unnest(ARRAY[
            'information_schema.parameters', 'information_schema.views', 'information_schema.check_constraints', 'pg_views']) name
    LOOP
        EXECUTE format('CREATE OR REPLACE VIEW %s AS %s', original.name, original.body);
    END LOOP;
END $$;
