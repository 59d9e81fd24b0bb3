"""Choose the text and settings with which a schema or account statement is logged.

The client's text is logged, unless it contains a password or would have another result on a replica.
"""

from __future__ import annotations

import datetime as dt
import time
from collections.abc import Sequence

from aurora_mysql.binlog.source_rules import encode_removal_rules
from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import INTERNAL_DATABASE, REBUILD_PREFIX, Catalog, CatalogDelta
from aurora_mysql.replication.portable_sql import make_portable
from aurora_mysql.replication.source.layout import Annotation
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.columns import quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick, quote_account
from aurora_mysql.sql.parse.portability.collations import replace_collations
from aurora_mysql.sql.parse.statement_kinds import Trait, list_keywords
from aurora_mysql.sql.parse.tokens.lexer import Token, tokenize
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.statements.admin.grants import format_bound_grant
from aurora_mysql.sql.statements.show.accounts import format_account_options
from aurora_mysql.sql.statements.show.create_statements import create_table_text

_LOGGED_VERBS = list_keywords(Trait.LOGGED_AS_TEXT)
_PASSWORD_STATEMENTS = (["CREATE", "USER"], ["ALTER", "USER"], ["SET", "PASSWORD"])
#: A DEFINER clause comes before the first of these words.
_AFTER_DEFINER = frozenset(("SQL", "VIEW", "PROCEDURE", "FUNCTION", "TRIGGER", "EVENT"))
#: The cluster ignores these values of an option. A replica would refuse them, or create a table without transactions.
_REPLACED_OPTIONS = {
    **{("ENGINE", name): "InnoDB" for name in ("MYISAM", "MRG_MYISAM", "MERGE", "MEMORY", "HEAP", "ARCHIVE", "CSV")},
    ("ENGINE", "BLACKHOLE"): "InnoDB",
    **{("ALGORITHM", name): "DEFAULT" for name in ("INSTANT", "INPLACE")},
    **{("LOCK", name): "DEFAULT" for name in ("NONE", "SHARED")},
}
_LOGGED_VARIABLES = (
    "collation_connection", "collation_server", "time_zone", "foreign_key_checks", "auto_increment_increment",
    "auto_increment_offset", "explicit_defaults_for_timestamp",
)  # fmt: skip


def describe_schema_change(
    ctx: SessionContext,
    delta: CatalogDelta,
    text: str,
    began: dt.datetime | None,
    *,
    has_rows: bool,
    before: Catalog | None = None,
) -> Annotation | None:
    """Describe a statement of the session, or return None if replicas must not repeat the change.

    `before` is the catalog that the statement has changed, if it is known.
    """
    mode = ctx.settings.sql_mode
    if not _defines_program(delta):
        mode &= ~SqlMode.NO_BACKSLASH_ESCAPES  # `split_in_mode` has escaped the backslashes
    text = replace_collations(text, backslash_escapes=SqlMode.NO_BACKSLASH_ESCAPES not in mode)
    tokens = tokenize(text, backslash_escapes=SqlMode.NO_BACKSLASH_ESCAPES not in mode)
    words = [token.upper for token in tokens if token.kind == "word"]
    if not words or words[0] not in _LOGGED_VERBS or delta.globals:
        return None
    internal = [name for database, name in delta.tables if database == INTERNAL_DATABASE]
    ends_rebuild = len(internal) < len(delta.tables) and all(name.startswith(REBUILD_PREFIX) for name in internal)
    if internal and not ends_rebuild:
        return None
    settings = _capture_settings(ctx, began) | {"sql_mode": str(mode), "changes_database": bool(delta.databases)}
    if ctx.private_catalog is not None and words[0] == "ALTER":
        settings["foreign_key_checks"] = False  # PostgreSQL has keys that are NOT VALID, and changes their types.
    statements = _generate_statements(ctx, words, delta, has_rows=has_rows)
    if statements is not None:
        # Tables that reference each other are logged one by one, which needs the checks off.
        if words[0] in ("DROP", "TRUNCATE") and settings["foreign_key_checks"] and before is not None:
            statements = [
                (database, f"{sql} {encode_removal_rules(name, before)}")
                for (database, sql), name in zip(statements, delta.tables, strict=True)
            ]
        settings |= {"sql_mode": "", "foreign_key_checks": False, "explicit_defaults_for_timestamp": True}
    else:
        if _needs_definer(words, delta):
            text = _add_definer(text, tokens, ctx.user)
        elif delta.tables and not delta.databases:
            text = _replace_ignored_options(text, tokens)
        stores_text = any(delta.views.values()) or _defines_program(delta)
        text = make_portable(text, stores_text=stores_text, backslash_escapes=SqlMode.NO_BACKSLASH_ESCAPES not in mode)
        # Replicas filter a statement about a database by that database.
        statements = [(next(iter(delta.databases), ctx.database), text)]
        if words[0] == "REVOKE" and before is not None:
            statements[:0] = [(ctx.database, sql) for sql in _repeat_bound_grants(tokens, delta, before)]
    encoded = tuple((database, sql.encode(errors="surrogateescape")) for database, sql in statements)
    return Annotation(ctx.origin_server_id, encoded, has_rows and words[:2] == ["CREATE", "TABLE"], settings)


def _capture_settings(ctx: SessionContext, began: dt.datetime | None) -> dict[str, object]:
    began_s = time.time() if began is None else began.timestamp()
    return {
        **{name: ctx.get_variable(name) for name in _LOGGED_VARIABLES},
        "time_us": round((ctx.variables.get("timestamp") or began_s) * 1_000_000),
        "invoker": (ctx.user.user, ctx.user.host),
    }


def _generate_statements(
    ctx: SessionContext, words: list[str], delta: CatalogDelta, *, has_rows: bool
) -> list[tuple[str, str]] | None:
    """Return statements that are generated from the changed definitions, or None if the client's text will do."""
    if words[:2] in _PASSWORD_STATEMENTS:
        users = [user for user in delta.users.values() if user is not None]
        is_new, sets_roles = words[0] == "CREATE", words[0] == "ALTER" and "ROLE" in words
        if sets_roles and "IDENTIFIED" not in words:
            return None
        return [(ctx.database, _format_account(user, is_new=is_new)) for user in users]
    if words[0] == "TRUNCATE":  # PostgreSQL's takes several tables
        return [(database, f"TRUNCATE TABLE {backtick(name)}") for database, name in delta.tables]
    if words[:2] in (["DROP", "TABLE"], ["DROP", "TABLES"]):  # the text may also name temporary tables
        return [(database, f"DROP TABLE IF EXISTS {backtick(name)}") for database, name in delta.tables]
    if words[:2] == ["CREATE", "TABLE"]:
        is_derived = has_rows or not {"SELECT", "LIKE", "TABLE"}.isdisjoint(words[2:])
        if is_derived or ctx.get_variable("sql_generate_invisible_primary_key"):
            tables = [table for table in delta.tables.values() if table is not None]
            zone = ctx.settings.tzinfo
            return [(table.database, create_table_text(table, zone, for_mariadb=True)) for table in tables]
    return None


def _repeat_bound_grants(tokens: Sequence[Token], delta: CatalogDelta, before: Catalog) -> list[str]:
    """Return the statements that give a replica the grants without which a REVOKE would fail there.

    A grant of the PostgreSQL endpoint follows a rename only on this cluster. MariaDB has no REVOKE IF EXISTS.
    """
    words = [token.upper for token in tokens if token.kind in ("word", "op")]
    if words[1] == "IF" or "ON" not in words or "*" in words:
        return []
    return [format_bound_grant(held) for held in map(before.grants.get, delta.grants) if held and held.bound]


def _replace_ignored_options(text: str, tokens: Sequence[Token]) -> str:
    outer, depth = [], 0
    for token in tokens:
        depth += (token.text == "(") - (token.text == ")")
        if not depth and token.text != "=":
            outer.append(token)
    for previous, option, value in reversed(list(zip(outer, outer[1:], outer[2:], strict=False))):
        if option.upper == "ENGINE_ATTRIBUTE" and value.kind == "string":  # InnoDB refuses every value
            is_last = not text[value.end :].strip("; \t\n") or text[value.end :].lstrip().startswith(",")
            start = previous.start if previous.text == "," and is_last else option.start
            text = text[:start] + (text[value.end :] if previous.text == "," else text[value.end :].lstrip(" ,"))
        replacement = _REPLACED_OPTIONS.get((option.upper, str(value.value).upper()))
        if replacement and previous.upper not in ("CHANGE", "COLUMN"):  # these are followed by two column names
            text = f"{text[: value.start]} {replacement} {text[value.end :]}"
    return text


def _format_account(user: User, *, is_new: bool) -> str:
    verb = "CREATE USER IF NOT EXISTS" if is_new else "ALTER USER IF EXISTS"
    credentials = f"IDENTIFIED WITH {quote_string(user.plugin)} AS {quote_string(user.auth_string)}"
    roles = ", ".join(quote_account(*role) for role in user.default_roles)
    default_roles = f" DEFAULT ROLE {roles}" if is_new and roles else ""
    options = format_account_options(user, with_defaults=True)
    return f"{verb} {quote_account(user.user, user.host)} {credentials}{default_roles} {options}"


def _defines_program(delta: CatalogDelta) -> bool:
    return not delta.tables and any([*delta.routines.values(), *delta.triggers.values(), *delta.events.values()])


def _needs_definer(words: list[str], delta: CatalogDelta) -> bool:
    return words[0] == "CREATE" and (bool(delta.views) or _defines_program(delta))


def _add_definer(text: str, tokens: Sequence[Token], user: User) -> str:
    for token in tokens:
        if token.upper == "DEFINER":
            break
        if token.upper in _AFTER_DEFINER:
            return f"{text[: token.start]} DEFINER={quote_account(user.user, user.host)} {text[token.start :]}"
    return text
