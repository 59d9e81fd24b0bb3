"""The time of a transaction. It comes from the mirror, so that every use of now() gives the same value."""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping
from weakref import WeakKeyDictionary

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.rows.wire import format_timestamp
from aurora_mysql.postgresql.statement import Session

_TIMES: WeakKeyDictionary[Transaction, tuple[object, dict[int, str]]] = WeakKeyDictionary()


async def read_clock(session: Session) -> Mapping[int, str]:
    """Return the text of now() as a timestamptz, a timestamp and a date, by type."""
    tx, source = session.ctx.transaction, (session.settings["TimeZone"], session.database.name)
    assert tx is not None
    known_source, times = _TIMES.get(tx, (None, {}))
    if known_source != source:
        # The query cannot fail, so it needs no savepoint in an open transaction.
        ask = session.mirror.run_script if session.mirror.in_transaction else session.mirror.query
        ((text,),) = (await ask("SELECT CURRENT_TIMESTAMP")).decode_rows()
        now = dt.datetime.fromisoformat(str(text))
        local = format_timestamp(now.replace(tzinfo=None))
        times = {types.TIMESTAMPTZ: format_timestamp(now), types.TIMESTAMP: local, types.DATE: str(now.date())}
        _TIMES[tx] = source, times
    return times
