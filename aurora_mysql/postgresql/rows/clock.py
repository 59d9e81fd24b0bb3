"""The transaction's time as the text of a column's default."""

from __future__ import annotations

import datetime as dt

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.bind.value_types import find_zone
from aurora_mysql.postgresql.rows.storage import format_timestamp
from aurora_mysql.postgresql.statement import Session


async def format_now(session: Session, type_oid: int) -> str:
    """Return now() as a timestamptz, a timestamp or a date."""
    if type_oid == types.TIMESTAMPTZ:
        return format_timestamp(session.now) + "+00"
    if (zone := find_zone(session.settings["TimeZone"])) is not None:
        local = format_timestamp(session.now.replace(tzinfo=dt.UTC).astimezone(zone).replace(tzinfo=None))
    else:
        local = str((await session.mirror.query("SELECT pg_catalog.now()::pg_catalog.timestamp")).decode_rows()[0][0])
    return local if type_oid == types.TIMESTAMP else local.partition(" ")[0]
