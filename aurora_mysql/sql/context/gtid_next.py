"""Handles ``gtid_next = 'AUTOMATIC:tag'``, which needs engine version 8.4. Other values of gtid_next have no effect."""

from __future__ import annotations

from typing import TYPE_CHECKING

from aurora_mysql.binlog.gtid import TAG
from aurora_mysql.catalog.engine_versions import MYSQL_84
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.engine.gtid_tags import MAX_TAGS, read_tag_numbers
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variable_rules import is_in_transaction
from aurora_mysql.util.formats import Format

if TYPE_CHECKING:
    from aurora_mysql.engine.engine import Engine

_PREFIX = "AUTOMATIC:"


def requests_tag(value: str, catalog: Catalog) -> bool:
    return value.upper().startswith(_PREFIX) and catalog.engine_version >= MYSQL_84


def drop_ignored_tag(value: str, catalog: Catalog) -> str:
    """Remove a tag that engine version 8.0 ignores, because it would take effect unchecked after a change to 8.4."""
    return "AUTOMATIC" if value.upper().startswith(_PREFIX) and not requests_tag(value, catalog) else value


def get_session_tag(ctx: SessionContext, catalog: Catalog) -> str:
    """Return the tag of the session's GTIDs, or an empty string."""
    value = ctx.variables.get("gtid_next")
    if not isinstance(value, str) or not requests_tag(value, catalog):
        return ""
    return value.removeprefix(_PREFIX)


def validate_gtid_next(value: str, ctx: SessionContext, engine: Engine) -> str:
    """Return the value to store. Raises 1765 or 1766 if a transaction has begun, and 1774 or 1235 for a bad tag."""
    has_tag = requests_tag(value, engine.catalog)
    if has_tag or get_session_tag(ctx, engine.catalog):
        if ctx.is_in_substatement:
            raise mysql_error(ER.VARIABLE_NOT_SETTABLE_IN_SF_OR_TRIGGER, "gtid_next")
        if is_in_transaction(ctx):
            raise mysql_error(ER.VARIABLE_NOT_SETTABLE_IN_TRANSACTION, "gtid_next")
    if not has_tag:
        return drop_ignored_tag(value, engine.catalog)
    tag = value[len(_PREFIX) :].strip().lower()
    if not TAG.fullmatch(tag):
        raise mysql_error(ER.MALFORMED_GTID_SPECIFICATION, value)
    if not engine.options.formats.is_active(Format.TAGGED_GTIDS):
        raise unsupported("tagged GTIDs before every process has release 0.6.0")
    known = dict(read_tag_numbers(engine.auto_increment.counters.get))
    if tag not in known and len(known) >= MAX_TAGS:
        raise unsupported(f"more than {MAX_TAGS} GTID tags")
    return _PREFIX + tag
