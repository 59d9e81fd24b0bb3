"""This module defines how SQL statements control replication from an external source, and what they see of it.

All dataclasses but :class:`Activity` are stored by field name (replication/replica/state_table.py).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from aurora_mysql.sql.context.session import SessionContext

#: The offset of the first event in a binary log file.
FIRST_OFFSET = 4


def parse_file_number(file: str) -> int:
    """Return the number in the name of a binary log file, or -1."""
    match = re.search(r"\.([0-9]{1,10})\Z", file)
    return int(match[1]) if match else -1


@dataclass(frozen=True, slots=True)
class SourceSettings:
    """Holds the options of CHANGE REPLICATION SOURCE TO and the imported TLS material. No `host` means no source."""

    host: str = ""
    port: int = 3306
    user: str = ""
    password: str = field(default="", repr=False)
    bind: str = ""
    auto_position: bool = False
    connect_retry_s: int = 60
    retry_count: int = 86400
    heartbeat_period_s: float = 30.0
    delay_s: int = 0
    ignore_server_ids: Sequence[int] = ()
    ssl: bool = False
    ssl_verify_server_cert: bool = False
    ssl_ca: str = ""
    ssl_capath: str = ""
    ssl_cert: str = ""
    ssl_key: str = ""
    ssl_cipher: str = ""
    tls_version: str = ""
    public_key_path: str = ""
    get_public_key: bool = False
    ca_pem: str = ""
    #: The client's certificate, followed by its key.
    client_pem: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class Filters:
    """Holds the rules of CHANGE REPLICATION FILTER. Tables and patterns have the form ``database.table``."""

    do_db: Sequence[str] = ()
    ignore_db: Sequence[str] = ()
    do_table: Sequence[str] = ()
    ignore_table: Sequence[str] = ()
    wild_do_table: Sequence[str] = ()
    wild_ignore_table: Sequence[str] = ()
    rewrite_db: Sequence[Sequence[str]] = ()


@dataclass(frozen=True, slots=True)
class Position:
    """Says how much of the source's log is applied."""

    file: str = ""
    offset: int = FIRST_OFFSET
    gtids: str = ""
    mariadb_gtids: str = ""
    #: The name of a transaction that takes several commits here, of which the first is done.
    unfinished: str = ""
    #: The name of a transaction that the user has asked to skip.
    skipped: str = ""
    #: The format and the hexadecimal key of the XID that the unfinished transaction prepares.
    prepared_xid: str = ""


@dataclass(frozen=True, slots=True)
class Until:
    """Holds the condition of START REPLICA UNTIL, if any."""

    file: str = ""
    offset: int = 0
    before_gtids: str = ""
    after_gtids: str = ""


@dataclass(frozen=True, slots=True)
class Failure:
    """Describes an error of replication. An `errno` of 0 means that there is none."""

    errno: int = 0
    message: str = ""
    time_s: float = 0.0
    #: The error concerns the connection, and not an event.
    is_io: bool = False
    #: The name of the transaction that could not be applied.
    transaction: str = ""


@dataclass(frozen=True, slots=True)
class ReplicaState:
    """Holds everything about replication that survives a failover."""

    source: SourceSettings = SourceSettings()
    filters: Filters = Filters()
    position: Position = Position()
    until: Until = Until()
    failure: Failure = Failure()
    #: The id of the cluster in which replication was started, or '' if it is stopped. A clone has another id.
    started_in: str = ""


@dataclass(slots=True)
class Activity:
    """Describes the current connection to the source."""

    is_connected: bool = False
    #: The error after which the connection is being retried.
    failure: Failure = field(default_factory=Failure)
    source_id: int = 0
    source_uuid: str = ""
    #: When the source wrote the transaction that is being applied, by our clock. None if nothing is pending.
    pending_since_s: float | None = None


class ReplicaControl(Protocol):
    """Controls the replication channel. The methods that change it work only on the writer."""

    activity: Activity

    @property
    def is_running(self) -> bool: ...

    @property
    def lag_s(self) -> float | None:
        """Return how far the applied data is behind the source, or None without a connection."""

    @property
    def failure(self) -> Failure:
        """Return the error that has stopped replication, or after which the connection is being retried."""

    def executed_gtids(self) -> str:
        """Return the set of the source's MySQL GTIDs that are applied."""

    async def read_state(self) -> ReplicaState:
        """Return the committed state. A reader returns the state of a server without a source."""

    async def change(self, ctx: SessionContext, edit: Callable[[ReplicaState], ReplicaState]) -> None:
        """Store the state that `edit` returns. Raises 3081 while replication runs."""

    async def set_purged(self, ctx: SessionContext, text: str) -> None:
        """Replace the applied GTIDs, or add to them if `text` starts with a plus sign. Raises 1772 or 3081."""

    async def start_replication(self, ctx: SessionContext, until: Until) -> None:
        """Start to follow the source. Raises 1200 if there is none."""

    async def stop_replication(self, ctx: SessionContext) -> None:
        """Stop between two transactions of the source."""
