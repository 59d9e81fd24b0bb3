-- The last part of the template: lists what statements may not use, and revokes the privileges on it.

-- These functions have effects, run SQL, or report on the mirror.
CREATE TABLE mirror_refused AS
SELECT oid, proname || '()' AS name FROM pg_proc
WHERE (provolatile = 'v' AND prorettype <> 'trigger'::regtype AND 'internal'::regtype <> ALL (proargtypes)
       AND proname !~ '^(random|mirror_setseed$|gen_random_uuid|uuidv|array_s|clock_timestamp|timeofday|pg_sleep|(mirror_)?set_config)'
       AND proname !~ '^(current_query|pg_partition_|pg_sequence_last|pg_get_sequence_data|pg_jit_|plpgsql_)'
       AND proname !~ 'collation_actual_version$' AND oid NOT IN (SELECT oid FROM mirror_callbacks)
       AND pronamespace <> 'pg_triggers'::regnamespace)
    OR proname ~ '_to_xml|^txid_current|^pg_current_(xact|snapshot)|^pg_(identify|describe)_object|^pg_get_object_add'
    OR proname ~ '^pg_stat_get_(backend|db|progress|wal|io|slru|bgwriter|checkpoint|archiver)|^pg_relation_filepath'
    OR proname ~ '^(makeaclitem|aclitemin|pg_get_acl|regrole(in|out)|to_regrole|inet_(client|server)_.*)$'
    OR (proname ~ '^mirror_' AND oid < 16384
        AND proname !~ '^mirror_(current_(database|schemas|setting)|now|to_regclass|pg_get_(serial_sequence|functiondef)|set_config|setseed|pinned_.*)$');

-- DDL can evaluate expressions without a query tree, so privileges stop them too.
UPDATE pg_proc SET proacl = ARRAY[makeaclitem(proowner, proowner, 'EXECUTE', false)]
WHERE oid IN (SELECT oid FROM mirror_refused)
    AND proname NOT IN (
        'mirror_try', 'mirror_drop', 'mirror_require_types', 'mirror_add_setting', 'mirror_list_settings', 'mirror_clear_setting',
        'mirror_run', 'mirror_query', 'mirror_start_cursor', 'mirror_enter_block', 'mirror_count_uses',
        'mirror_finish', 'mirror_hold_view', 'mirror_after', 'mirror_watch_calls');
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
