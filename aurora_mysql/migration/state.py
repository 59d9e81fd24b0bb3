"""The state of a migration, which is one JSON document in a database of the cluster. It has no password."""

from __future__ import annotations

import enum
import json
from dataclasses import asdict, dataclass, field

from aurora_mysql.migration.client import Client, MigrationError, Server, quote_text

STATE_DATABASE = "aurora_migration"
_TABLE = f"{STATE_DATABASE}.state"
#: The cluster may need a moment to notice that the previous command has ended.
_LOCK_WAIT_S = 3


class Phase(enum.StrEnum):
    """The values are stored."""

    CHECKING = "checking"
    COPYING = "copying"
    FOLLOWING = "following"
    CUTTING_OVER = "cutting over"
    CUT_OVER = "cut over"
    REVERTED = "reverted"


@dataclass(slots=True)
class Selection:
    """The objects to migrate. An empty `databases` means all, and `excluded` has names as DATABASE.NAME."""

    databases: list[str]
    excluded: list[str]
    has_accounts: bool


@dataclass(slots=True)
class State:
    """The names of the fields are stored."""

    source: Server
    selection: Selection
    phase: Phase = Phase.CHECKING
    #: What the migration has created in the cluster. It drops nothing else.
    databases: list[str] = field(default_factory=list)
    accounts: list[str] = field(default_factory=list)
    #: The digests of the source's definitions when they were copied.
    table_digests: dict[str, str] = field(default_factory=dict)
    accounts_digest: str = ""
    #: The text and the advice of each warning about the copied accounts, which the cutover repeats.
    account_warnings: list[list[str]] = field(default_factory=list)
    #: The source's and the cluster's digest of each definition, when both were last known to be equal.
    equal_digests: dict[str, list[str]] = field(default_factory=dict)
    is_compared: bool = False
    #: The cluster's last write to the copy when the comparison began. The comparison holds until there is another.
    compared_write: str = ""
    #: The migration has turned on the cluster's read_only, so abandoning it turns that off.
    has_set_read_only: bool = False
    has_way_back: bool = False
    #: The statements that restore the source if the cutover is not completed.
    undo_statements: list[str] = field(default_factory=list)
    #: The statements that the cluster has yet to run after the cutover, or the source after going back.
    final_statements: list[str] = field(default_factory=list)

    @property
    def is_source_following(self) -> bool:
        return self.phase == Phase.CUT_OVER and self.has_way_back

    def save(self, cluster: Client) -> None:
        document = asdict(self)
        document["source"]["password"] = ""
        with cluster.skip_binary_log():
            if not _has_table(cluster):
                cluster.run(f"CREATE DATABASE IF NOT EXISTS {STATE_DATABASE}")
                cluster.run(f"CREATE TABLE {_TABLE} (id INT PRIMARY KEY, document LONGTEXT NOT NULL)")
            cluster.run(f"REPLACE INTO {_TABLE} VALUES (1, {quote_text(json.dumps(document))})")


def _has_table(cluster: Client) -> bool:
    return [STATE_DATABASE] in cluster.run("SHOW DATABASES") and bool(cluster.run(f"SHOW TABLES IN {STATE_DATABASE}"))


def lock_state(cluster: Client) -> None:
    """Keep other migration commands out until the session ends."""
    if cluster.fetch_value(f"SELECT GET_LOCK('{STATE_DATABASE}', {_LOCK_WAIT_S})") != "1":
        raise MigrationError("another `aurora-mysql migrate` command is running on this cluster")


def is_state_locked(cluster: Client) -> bool:
    return cluster.fetch_value(f"SELECT IS_FREE_LOCK('{STATE_DATABASE}')") == "0"


def load_state(cluster: Client) -> State | None:
    rows = cluster.run(f"SELECT document FROM {_TABLE}") if _has_table(cluster) else []
    if not rows:
        return None
    document = json.loads(rows[0][0])
    source, selection = Server(**document.pop("source")), Selection(**document.pop("selection"))
    return State(source, selection, Phase(document.pop("phase")), **document)


def delete_state(cluster: Client) -> None:
    with cluster.skip_binary_log():
        cluster.run(f"DROP DATABASE IF EXISTS {STATE_DATABASE}")
