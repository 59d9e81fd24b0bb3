-- The part of the template that serves users' schemas, types and functions.

CREATE FUNCTION mirror_is_user_schema(oid) RETURNS bool STABLE LANGUAGE sql
RETURN $1::regnamespace::text !~ '^"?pg_(?!temporary$)|^information_schema$';

-- See ddl/temporary.py.
CREATE SCHEMA pg_temporary;
GRANT USAGE ON SCHEMA pg_temporary TO PUBLIC;
GRANT CREATE ON SCHEMA pg_temporary TO pg_database_owner;

-- The type that stores the values of a domain. Any other type is returned as it is.
CREATE FUNCTION mirror_find_base(INOUT oid oid, INOUT typmod int) STABLE LANGUAGE plpgsql AS $$
DECLARE type record;
BEGIN
    LOOP
        SELECT typbasetype, typtypmod INTO type FROM pg_catalog.pg_type t WHERE t.oid = $1 AND typtype = 'd';
        EXIT WHEN NOT FOUND;
        oid := type.typbasetype;
        typmod := type.typtypmod;
    END LOOP;
END $$;

-- Gives a new enum or domain, and its array type, the ids that they have on every instance. Drivers cache these ids.
CREATE FUNCTION mirror_renumber_type(name text, new_id oid) RETURNS void LANGUAGE sql AS $$
WITH ids (old, new) AS (
    SELECT unnest(ARRAY[oid, typarray]), unnest(ARRAY[new_id, (new_id::bigint + 1)::oid])
    FROM pg_type WHERE oid = to_regtype(name) AND typtype IN ('e', 'd')),
labels AS (UPDATE pg_enum SET enumtypid = new FROM ids WHERE enumtypid = old),
checks AS (UPDATE pg_constraint SET contypid = new FROM ids WHERE contypid = old),
owners AS (
    UPDATE pg_shdepend SET objid = new FROM ids
    WHERE objid = old AND dbid = (SELECT oid FROM mirror_pg_database WHERE datname = mirror_current_database())),
dependencies AS (
    UPDATE pg_depend SET objid = coalesce((SELECT new FROM ids WHERE old = objid), objid),
        refobjid = coalesce((SELECT new FROM ids WHERE old = refobjid), refobjid)
    WHERE objid IN (SELECT old FROM ids) OR refobjid IN (SELECT old FROM ids))
UPDATE pg_type SET oid = new, typarray = coalesce((SELECT new FROM ids WHERE old = typarray), typarray),
    typelem = coalesce((SELECT new FROM ids WHERE old = typelem), typelem)
FROM ids WHERE oid = old
$$;

-- The one column of each table that becomes MySQL's AUTO_INCREMENT column, with its sequence. Identities come first.
CREATE VIEW mirror_counters AS
SELECT DISTINCT ON (attrelid) attrelid AS relation, attnum AS number, seqrelid AS sequence, seqstart AS start
FROM pg_sequence
JOIN pg_depend ON (classid, objid, refclassid) = ('pg_class'::regclass, seqrelid, 'pg_class'::regclass)
JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid)
LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
WHERE attidentity <> '' OR (
    attnotnull AND atttypid::regtype::text IN ('smallint', 'integer', 'bigint', 'numeric', 'real', 'double precision')
    AND pg_get_expr(adbin, adrelid) = format('nextval(%L::regclass)', seqrelid::regclass)
    AND seqincrement = 1 AND NOT seqcycle AND seqmin = 1 AND seqmax IN (32767, 2147483647, 9223372036854775807))
ORDER BY attrelid, attidentity = '', attnum;
GRANT SELECT ON mirror_counters TO PUBLIC;
