"""This module advances the position in the source's log, and compares it with the UNTIL condition."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable
from dataclasses import replace
from functools import reduce

from aurora_mysql.binlog.gtid import GtidSet, MariadbGtid, MariadbPosition
from aurora_mysql.binlog.wire import BinlogError
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.replication.replica.messages import Gtid, Part
from aurora_mysql.sql.context.replica_control import Failure, Position, Until, parse_file_number

_MARIADB_POSITION = re.compile(r"\s*\d+-\d+-\d+\s*(?:,|\Z)")
_MAX_MESSAGE_CHARS = 700


class Gtids:
    """Collects the GTIDs of both kinds of server."""

    def __init__(self, mysql: str = "", mariadb: str = "") -> None:
        self.mysql, self.mariadb = GtidSet.parse(mysql), MariadbPosition.parse(mariadb)

    @classmethod
    def parse(cls, text: str) -> Gtids:
        """Parse a user's GTIDs of either kind. Raises 1772."""
        try:
            return cls("", text) if _MARIADB_POSITION.match(text) else cls(text)
        except BinlogError:
            raise mysql_error(ER.MALFORMED_GTID_SET_SPECIFICATION, text) from None

    def add(self, gtid: Gtid | None) -> None:
        if isinstance(gtid, MariadbGtid):
            self.mariadb = self.mariadb.advance(gtid)
        elif gtid is not None:
            self.mysql = self.mysql.add(*gtid)


def advance(position: Position, parts: Iterable[Part]) -> Position:
    """Return the position after `parts`, each of which ends its transaction."""
    gtids = Gtids(position.gtids, position.mariadb_gtids)
    file, offset, unfinished, skipped = position.file, position.offset, position.unfinished, position.skipped
    for part in parts:
        gtids.add(part.gtid)
        file, offset = part.file, part.end_offset
        if (unfinished or skipped) and part.time_s:
            unfinished, skipped = ("" if name == part.name else name for name in (unfinished, skipped))
    return Position(
        file, offset, str(gtids.mysql), str(gtids.mariadb), unfinished, skipped, unfinished and position.prepared_xid
    )


def set_gtids(position: Position, text: str) -> Position:
    """Replace the applied GTIDs, or add to them if `text` starts with a plus sign."""
    text = text.strip()
    new = Gtids.parse(text.removeprefix("+"))
    if not text.startswith("+"):
        position = Position(position.file, position.offset)
    old = Gtids(position.gtids, position.mariadb_gtids)
    later = [gtid for gtid in new.mariadb.gtids if not old.mariadb.contains(gtid)]
    mariadb = reduce(MariadbPosition.advance, later, old.mariadb)
    return replace(position, gtids=str(old.mysql.union(new.mysql)), mariadb_gtids=str(mariadb))


class StopCondition:
    """Evaluates an UNTIL condition. The constructor raises 1277 or 1772 for an invalid one."""

    def __init__(self, until: Until) -> None:
        self._until, self._before, self._after = until, Gtids.parse(until.before_gtids), Gtids.parse(until.after_gtids)
        if until.file and parse_file_number(until.file) < 0:
            raise mysql_error(ER.BAD_REPLICA_UNTIL_COND)

    def is_reached(self, file: str, offset: int, applied: Gtids) -> bool:
        until = self._until
        if until.file:
            return (parse_file_number(file), offset) >= (parse_file_number(until.file), until.offset)
        if until.before_gtids:
            has_any = self._before.mysql.subtract(applied.mysql) != self._before.mysql
            return has_any or any(map(applied.mariadb.contains, self._before.mariadb.gtids))
        return (
            bool(until.after_gtids)
            and self._after.mysql.is_subset(applied.mysql)
            and all(map(applied.mariadb.contains, self._after.mariadb.gtids))
        )

    def stops_before(self, gtid: Gtid | None) -> bool:
        if isinstance(gtid, MariadbGtid):
            return gtid in self._before.mariadb.gtids
        return gtid is not None and self._before.mysql.contains(*gtid)


def describe_failure(error: MySQLError, part: Part | None) -> Failure:
    """Describe an error that occurred in the transaction of `part`, or outside any transaction."""
    message = error.message[:_MAX_MESSAGE_CHARS]
    if part is None:
        return Failure(error.errno, message, time.time())
    place = f"transaction '{part.name}' at source log {part.file}, position {part.start_offset}"
    return Failure(error.errno, f"Could not apply {place}: {message}", time.time(), transaction=part.name)
