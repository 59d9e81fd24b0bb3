"""The stored routines of the sys schema that scripts and monitoring queries commonly call."""

from __future__ import annotations

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.stored_programs import Routine

#: The units of format_time, with their lengths in picoseconds, from the longest.
_TIME_UNITS = (
    ("w", 604_800 * 10**12), ("d", 86_400 * 10**12), ("h", 3600 * 10**12), ("m", 60 * 10**12), ("s", 10**12),
    ("ms", 10**9), ("us", 10**6), ("ns", 10**3),
)  # fmt: skip
_TIME_CASES = " ".join(f"WHEN ps >= {n} THEN CONCAT(ROUND(ps / {n}e0, 2) + 0e0, ' {unit}')" for unit, n in _TIME_UNITS)


def _function(name: str, parameters: str, returns: str, expression: str) -> Routine:
    return Routine("sys", name, "FUNCTION", parameters, f"RETURN {expression}", returns, True, "NO SQL", "INVOKER")


def _version_part(name: str, position: int) -> Routine:
    part = f"SUBSTRING_INDEX(SUBSTRING_INDEX(VERSION(), '.', {position}), '.', -1)"
    return _function(name, "", "tinyint unsigned", part)


def _procedure(name: str, parameters: str, body: str) -> Routine:
    return Routine("sys", name, "PROCEDURE", parameters, body, security="INVOKER")


_ROUTINES = (
    _function("format_bytes", "size DOUBLE", "text", "FORMAT_BYTES(size)"),
    _function("format_time", "ps DOUBLE", "text", f"CASE {_TIME_CASES} ELSE CONCAT(ps, ' ps') END"),
    _function(
        "format_statement", "source LONGTEXT", "longtext",
        "REPLACE(IF(CHAR_LENGTH(source) > 64, CONCAT(LEFT(source, 30), ' ... ', RIGHT(source, 30)), source), "
        "'\\n', ' ')",
    ),
    _function("format_path", "location VARCHAR(512)", "varchar(512)", "REPLACE(location, @@datadir, '@@datadir/')"),
    _function("quote_identifier", "word TEXT", "text", "CONCAT('`', REPLACE(word, '`', '``'), '`')"),
    _function("list_add", "items TEXT, item TEXT", "text", "CONCAT_WS(',', NULLIF(TRIM(items), ''), item)"),
    _function(
        "list_drop", "items TEXT, item TEXT", "text",
        "TRIM(BOTH ',' FROM REPLACE(CONCAT(',', REPLACE(items, ', ', ','), ','), CONCAT(',', item, ','), ','))",
    ),
    _function(
        "extract_schema_from_file_name", "location VARCHAR(512)", "varchar(64)",
        "LEFT(SUBSTRING_INDEX(SUBSTRING_INDEX(location, '/', -2), '/', 1), 64)",
    ),
    _function(
        "extract_table_from_file_name", "location VARCHAR(512)", "varchar(64)",
        "LEFT(SUBSTRING_INDEX(SUBSTRING_INDEX(location, '/', -1), '.', 1), 64)",
    ),
    # A connection's thread id is its connection id.
    _function("ps_thread_id", "id BIGINT UNSIGNED", "bigint unsigned", "IFNULL(id, CONNECTION_ID())"),
    _version_part("version_major", 1),
    _version_part("version_minor", 2),
    _version_part("version_patch", 3),
    _procedure(
        "execute_prepared_stmt", "IN source LONGTEXT",
        """BEGIN
            SET @sys.statement = source;
            PREPARE sys_statement FROM @sys.statement;
            SET @sys.statement = NULL;
            EXECUTE sys_statement;
            DEALLOCATE PREPARE sys_statement;
        END""",
    ),
    _procedure(
        "table_exists", "IN db VARCHAR(64), IN tbl VARCHAR(64), OUT kind VARCHAR(16)",
        """BEGIN
            DECLARE EXIT HANDLER FOR 1049, 1103, 1142, 1146 SET kind = '';
            SET kind = (SELECT table_type FROM information_schema.tables WHERE table_schema = db AND table_name = tbl);
            IF kind IS NULL THEN
                CALL sys.execute_prepared_stmt(
                    CONCAT('DO EXISTS (SELECT 1 FROM ', sys.quote_identifier(db), '.', sys.quote_identifier(tbl), ')')
                );
                SET kind = 'TEMPORARY';
            END IF;
        END""",
    ),
)  # fmt: skip
_BY_NAME = {(routine.kind, routine.name): routine for routine in _ROUTINES}


def find_routine(catalog: Catalog, database: str, kind: str, name: str) -> Routine | None:
    """Return the PROCEDURE or FUNCTION that a call names, which may be one of the sys schema."""
    return _BY_NAME.get((kind, name.lower())) if database.lower() == "sys" else catalog.routine(database, kind, name)
