"""One instance's history in an SQLite file, which has the same load by the second, by the minute and by the hour.

A row is one encoded period, and idle periods have none. The instance writes its file, and any process may read it.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from pathlib import Path

from aurora_mysql.encryption.encrypted_bytes import decrypt_bytes, encrypt_bytes
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.load_history.model import Period

SUFFIX, DAMAGED_SUFFIX = ".db", ".damaged"
#: The lengths of the periods. Each is a multiple of the one before.
RESOLUTIONS_S = SECOND, MINUTE, HOUR = 1, 60, 3600
#: Single seconds are kept for at most this long.
SECONDS_RETENTION_S = 86400
#: The part of the size limit that each resolution keeps when the file has reached that limit.
_SHARES = {SECOND: 0.35, MINUTE: 0.4, HOUR: 0.1}
_PURPOSE = "load history"
_BUSY_TIMEOUT_S = 5.0
_ROWS_PER_QUERY = 200

_SCHEMA = """
PRAGMA page_size = 1024;
PRAGMA auto_vacuum = FULL;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA cache_size = -512;
PRAGMA journal_size_limit = 1048576;
BEGIN;
CREATE TABLE IF NOT EXISTS periods (length_s INTEGER, start_s INTEGER, data BLOB, UNIQUE (length_s, start_s));
CREATE TABLE IF NOT EXISTS deleted (length_s INTEGER PRIMARY KEY, before_s INTEGER);
COMMIT;
"""
_READ = (
    "SELECT start_s, data FROM periods WHERE length_s = ? AND start_s >= ? AND start_s < ? ORDER BY start_s {} LIMIT ?"
)
# A row also takes its index entry, and may leave a part of a page unused.
_FIND_EXCESS = """
SELECT max(start_s) FROM (
    SELECT start_s, sum(length(data) + min(length(data), 512) + 48) OVER (ORDER BY start_s DESC) AS size_bytes
    FROM periods WHERE length_s = ?)
WHERE size_bytes > ?
"""
_NOTE_DELETION = """
INSERT INTO deleted VALUES (?1, ?2) ON CONFLICT (length_s) DO UPDATE SET before_s = max(before_s, ?2)
"""


def round_down(time_s: int, length_s: int) -> int:
    return time_s - time_s % length_s


def round_up(time_s: int, length_s: int) -> int:
    return time_s + -time_s % length_s


def locate_file(directory: Path, instance: str) -> Path:
    return directory / f"{instance}{SUFFIX}"


def list_instances(directory: Path) -> list[str]:
    """Return the instances that have a history, including removed ones."""
    return sorted(path.name.removesuffix(SUFFIX) for path in directory.glob(f"*{SUFFIX}"))


def list_parts(path: Path) -> list[Path]:
    """Return the paths that SQLite may use for a file."""
    return [path.with_name(path.name + suffix) for suffix in ("-wal", "-shm", "")]


class HistoryFile:
    """An open file, which belongs to one thread. All methods raise sqlite3.Error.

    Attributes:
        damaged_periods: how many periods have been skipped because they were unreadable.
    """

    def __init__(self, path: Path, root: RootKey | None, *, creates: bool = False) -> None:
        self._root, self.damaged_periods = root, 0
        address = f"{path.absolute().as_uri()}?mode={'rwc' if creates else 'rw'}"
        self._database = sqlite3.connect(address, timeout=_BUSY_TIMEOUT_S, uri=True)
        try:
            self._database.executescript(_SCHEMA if creates else "PRAGMA query_only = ON")
        except sqlite3.Error:
            self._database.close()
            raise

    def close(self) -> None:
        self._database.close()

    def write(self, periods: list[Period]) -> None:
        """Store periods, and replace the earlier versions of them."""
        rows = [(it.end_s - it.start_s, it.start_s, self._encode(it)) for it in periods]
        with self._database:
            self._database.executemany("INSERT OR REPLACE INTO periods VALUES (?, ?, ?)", rows)

    def read_stored(
        self, length_s: int, start_s: int, end_s: int, *, is_newest_first: bool = False
    ) -> Iterator[Period]:
        """Yield the periods of one resolution that overlap a range."""
        start_s, query = round_down(start_s, length_s), _READ.format("DESC" if is_newest_first else "ASC")
        # Short queries don't keep the writer from reusing SQLite's log while the caller works.
        while rows := self._database.execute(query, (length_s, start_s, end_s, _ROWS_PER_QUERY)).fetchall():
            for time_s, data in rows:
                if (period := self._try_decode(length_s, time_s, data)) is not None:
                    yield period
            start_s, end_s = (start_s, rows[-1][0]) if is_newest_first else (rows[-1][0] + 1, end_s)

    def read(self, length_s: int, start_s: int, end_s: int) -> Iterator[Period]:
        """Yield the load within a range. Where periods of `length_s` have been deleted, longer ones are cut to size."""
        if not self._database.execute("SELECT 1 FROM sqlite_master").fetchone():
            return  # the instance is creating the file
        deleted = dict(self._database.execute("SELECT length_s, before_s FROM deleted").fetchall())
        for resolution_s in RESOLUTIONS_S[RESOLUTIONS_S.index(length_s) :]:
            first_s = start_s if resolution_s == HOUR else max(start_s, deleted.get(resolution_s, 0))
            if first_s < end_s:
                yield from (period.cut(first_s, end_s) for period in self.read_stored(resolution_s, first_s, end_s))
                end_s = first_s

    def delete_old(self, now_s: int, retention_s: float, max_bytes: int) -> None:
        """Delete what has expired, and the oldest periods of each resolution if the file is too large."""
        expired_s = round_down(now_s - int(retention_s), HOUR)
        (pages,), (page_bytes,) = (self._database.execute(f"PRAGMA page_{it}").fetchone() for it in ("count", "size"))
        with self._database:
            for length_s, longer_s in zip(RESOLUTIONS_S, (MINUTE, HOUR, HOUR), strict=True):
                before_s = max(expired_s, now_s - SECONDS_RETENTION_S) if length_s == SECOND else expired_s
                if pages * page_bytes > max_bytes:
                    (last_s,) = self._database.execute(
                        _FIND_EXCESS, (length_s, _SHARES[length_s] * max_bytes)
                    ).fetchone()
                    before_s = before_s if last_s is None else max(before_s, last_s + 1)
                # Readers continue with the longer periods, so the boundary is the start of one that has ended.
                bound = length_s, min(round_up(before_s, longer_s), round_down(now_s, longer_s))
                if self._database.execute("DELETE FROM periods WHERE length_s = ? AND start_s < ?", bound).rowcount:
                    self._database.execute(_NOTE_DELETION, bound)

    def _encode(self, period: Period) -> bytes:
        data, context = period.encode(), _build_context(period.end_s - period.start_s, period.start_s)
        return data if self._root is None else encrypt_bytes(self._root, _PURPOSE, data, context)

    def _try_decode(self, length_s: int, start_s: int, stored: bytes) -> Period | None:
        context = _build_context(length_s, start_s)
        data = stored if self._root is None else decrypt_bytes(self._root, _PURPOSE, stored, context)
        period = None if data is None else Period.try_decode(data)
        if period is None or (period.start_s, period.end_s) != (start_s, start_s + length_s):
            self.damaged_periods += 1
            return None
        return period


def _build_context(length_s: int, start_s: int) -> bytes:
    return f"{length_s} {start_s}".encode()
