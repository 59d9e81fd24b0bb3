-- The part of the template that replaces the functions whose effects belong to the engine. See callbacks.py.

-- Sends a request to the session as a notice, and polls a file for the reply. Unlike a pipe, that can be cancelled.
-- The two settings are rolled back with a block that has failed, which tells the session what it must undo.
CREATE FUNCTION mirror_call(VARIADIC request text[]) RETURNS text SECURITY DEFINER SET search_path = pg_catalog, pg_temp
LANGUAGE plpgsql AS $$
DECLARE
    token text := gen_random_uuid();
    path text := current_setting('unix_socket_directories') || '/reply.' || pg_backend_pid();
    attempt int := 0;
    reply text;
    head jsonb;
BEGIN
    RAISE INFO USING ERRCODE = 'AM001', MESSAGE = to_json(
        ARRAY[token, current_setting('endpoint.step', true), current_setting('endpoint.is_new_block', true)] || request);
    WHILE pg_read_file(path, 0, length(token), true) IS DISTINCT FROM token LOOP
        attempt := attempt + 1;
        IF attempt > 10 THEN PERFORM pg_sleep(least(attempt / 20000.0, 0.02)); END IF;
    END LOOP;
    reply := substr(pg_read_file(path), length(token) + 1);
    head := split_part(reply, E'\n', 1);
    IF head ? 'C' THEN
        RAISE USING ERRCODE = head->>'C', MESSAGE = head->>'M', DETAIL = head->>'D', HINT = head->>'H',
            SCHEMA = head->>'s', TABLE = head->>'t', COLUMN = head->>'c', DATATYPE = head->>'d', CONSTRAINT = head->>'n';
    END IF;
    path := mirror_set_config('endpoint.step', head->>'step', true) || mirror_set_config('endpoint.is_new_block', '', true);
    RETURN substr(reply, strpos(reply, E'\n') + 1);
END $$;

DO $$
DECLARE original record;
BEGIN
    FOR original IN
        SELECT proname, pg_get_function_arguments(oid) AS arguments, pg_get_function_result(oid) AS result, proisstrict, (
            SELECT string_agg(format(', $%s%s::text', n, CASE kind WHEN 'regclass'::regtype THEN '::oid' END), '' ORDER BY n)
            FROM unnest(proargtypes::oid[]) WITH ORDINALITY AS argument (kind, n)) AS passed
        FROM pg_proc WHERE proname ~ '^(nextval|currval|lastval|setval|pg_notify|pg_(try_)?advisory_.*)$'
    LOOP
        EXECUTE format('ALTER FUNCTION %s(%s) RENAME TO mirror_%1$s', original.proname, original.arguments);
        EXECUTE format(
            'CREATE FUNCTION %s(%s) RETURNS %s %s LANGUAGE plpgsql AS %L',
            original.proname, original.arguments, original.result, CASE WHEN original.proisstrict THEN 'STRICT' END,
            format('BEGIN %s pg_catalog.mirror_call(%L%s); END',
                CASE original.result WHEN 'void' THEN 'PERFORM' ELSE 'RETURN' END, original.proname, original.passed));
    END LOOP;
END $$;

ALTER FUNCTION pg_trigger_depth RENAME TO mirror_pg_trigger_depth;
CREATE FUNCTION pg_trigger_depth() RETURNS int STABLE LANGUAGE plpgsql AS $$
BEGIN
    RETURN pg_catalog.mirror_call('pg_trigger_depth');
END $$;

-- The session derives the seeds of the connections that it borrows from this one.
ALTER FUNCTION setseed RENAME TO mirror_setseed;
CREATE FUNCTION setseed(float8) RETURNS void STRICT LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_catalog.mirror_setseed($1);
    PERFORM pg_catalog.mirror_call('setseed', $1::text);
END $$;

CREATE TABLE mirror_callbacks AS SELECT oid FROM pg_proc WHERE prosrc ~ 'mirror_call\(' OR proname = 'mirror_call';
