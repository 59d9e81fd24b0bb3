"""Decide from a statement's text whether and how it is compared.

These rules don't use the product's parser, because it is under test and many statements are invalid on purpose.
"""

from __future__ import annotations

import re

from tests.rig.servers import TIMESTAMP

_FLAGS = re.I | re.X | re.S | re.A
_LITERAL_OR_COMMENT = re.compile(
    r"""(`[^`]*`) | '(?:[^'\\]|\\.)*+' | "(?:[^"\\]|\\.)*+" | /\*!\d* | /\*.*?\*/ | \*/ | (?:\#|--\s)[^\n]*""", _FLAGS
)
_SKIPPED_STATEMENT = re.compile(
    r"""(?:^|;)\s*(?:
    flush|reset|shutdown|restart|(?:un)?install|clone|purge|binlog|cache|load|import|help|change|stop|xa
    |analyze|optimize|repair|check|checksum
    |desc(?:ribe)?[\s(]+(?:select|with|insert|replace|update|delete|format|analyze)
    |(?:create|alter|drop|rename|lock|unlock)\s+(?:user|role|server|instance|tablespace|undo|logfile|resource|event)
    |set\s+(?:password|role|default\s+role|resource|global|persist\w*)
    )\b
    |^\s*show\s+(?!(?:(?:full|extended)\s+)*(?:create(?!\s+user)|columns|fields|tables|index|keys|triggers))\w
    # These forms can't be names, so they are also found at any place in a routine.
    |\b(?:(?:change|reset|start|stop)\s+(?:master|slave|replica|replication|group_replication)|grant|revoke|kill|explain
    |flush\s+(?:tables?|logs|privileges|status|hosts|user_resources)|(?:create|alter|drop|rename)\s+user|set\s+password
    |(?:un)?install\s+(?:plugin|component)|(?:analyze|optimize|repair|check)\s+table|(?:load|cache)\s+index)\b""",
    _FLAGS,
)
_SKIPPED_ANYWHERE = re.compile(
    r"""\b(?:outfile|dumpfile|load_file|soname|tablespace|(?:data|index)\s+directory|debug(?:_sync)?|\w*optimizer_\w+
    |\w+_buffer_size|max_heap_table_size|tmp_table_size|big_tables|internal_tmp_\w+|binlog_\w+|sql_log_\w+|processlist)\b
    |\b(?:performance_schema|mysql|sys|mtr)`?\.[`a-z] | ^\s*use\s+`?(?:mysql|sys|performance_schema)\b
    |(?:\.|@@|\bset\s+|\bsession\s+)innodb_ | @@(?:global|persist\w*)\. | \b(?:global|persist)\s+\w+\s*:?=
    |\b(?:sleep|benchmark)\s*\( | \bfrom\s+s3\b | ['"]\s*explain\s""",
    _FLAGS,
)
_VOLATILE = re.compile(
    r"""\b(?:rand\s*\(\s*\)
    |(?:uuid|uuid_short|sysdate|random_bytes|connection_id|is_used_lock|version|(?:session_|system_)?user)\s*\()
    |@@(?:version|hostname|port|socket|\w+dir|server_|pseudo_thread_id)""",
    _FLAGS,
)
_ENGINE = re.compile(r"""(engine(?:\s*=\s*|\s+)['"`]?)(?:myisam|memory|heap)\b""", _FLAGS)
_REAL_CLOCK = re.compile(r"(^set\b.*(?:[\s,.]|@@)timestamp\s*=\s*)(?:default|0)(?![\w.])", _FLAGS)


def mask(sql: str) -> str:
    """Replace strings and comments with as many spaces."""
    return _LITERAL_OR_COMMENT.sub(lambda match: match[1] or " " * len(match[0]), sql)


def find_verb(sql: str) -> str:
    """Return the statement's first word in lower case, or the verb that follows its WITH clause."""
    code = mask(sql).lower()
    first = re.search("[a-z]+", code)
    if first and first[0] == "with":
        write = re.search(r"\)\s*(update|delete)\b", code)
        return write[1] if write else "select"
    return first[0] if first else ""


def unwrap_prepare(sql: str) -> str:
    """Return the statement that a PREPARE quotes, and any other statement as it is."""
    quoted = re.fullmatch(r"""prepare\s+\S+\s+from\s*(['"])(.*)\1""", sql, _FLAGS)
    return quoted[2] if quoted else sql


def is_skipped(sql: str) -> bool:
    """Return whether `sql` concerns administration, accounts, replication, files, debugging or the optimizer."""
    return bool(_SKIPPED_STATEMENT.search(mask(unwrap_prepare(sql))) or _SKIPPED_ANYWHERE.search(sql))


def adapt(sql: str) -> str:
    """Use InnoDB for MyISAM and MEMORY, and keep the session's clock fixed."""
    return _REAL_CLOCK.sub(rf"\g<1>{TIMESTAMP}", _ENGINE.sub(r"\1InnoDB", sql))


def is_volatile(sql: str) -> bool:
    """Return whether `sql` reads a random value, the real clock or the server's identity."""
    return bool(_VOLATILE.search(sql))


def is_query(sql: str) -> bool:
    return find_verb(sql) in ("select", "table", "values")


def reads_catalog(sql: str) -> bool:
    return find_verb(sql) in ("show", "desc", "describe") or "information_schema" in sql.lower()


def reads_diagnostics(sql: str) -> bool:
    """Return whether the answer depends on the statement that ran just before."""
    return bool(re.search(r"\b(?:row_count|found_rows|warning_count|error_count|diagnostics)\b", sql, _FLAGS))


def is_repeatable(sql: str) -> bool:
    """Return whether `sql` is a query without effects, provided that it calls no stored function."""
    effect = re.search(r":= | ; | \binto\b | _locks?\s*\( | \blast_insert_id\s*\((?!\))", mask(sql), _FLAGS)
    return is_query(sql) and not effect and not reads_diagnostics(sql)
