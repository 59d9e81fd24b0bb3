"""Client sessions that each send statements along one execution path, where the statement allows it."""

from __future__ import annotations

import asyncio
import re
from contextlib import ExitStack, closing
from dataclasses import dataclass
from decimal import Decimal

from pymysql.constants import SERVER_STATUS

from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.state.data_dir import DataDir
from tests.rig.observation import Observation
from tests.rig.servers import Session
from tests.rig.ways.binary_protocol import Parameter, observe_prepared
from tests.rig.ways.effects import Effects, reads_previous_result, words_of
from tests.support.cluster import PASSWORD, Cluster, wait_for

#: A statement is in the text cache on its second run, and has a cached fast-path plan on its third.
_TIMES = 3
_NOT_PREPARABLE = 1295
_INVALID_DATE = re.compile(r"Incorrect (date|time|datetime) value: '.*'")


@dataclass(frozen=True, slots=True)
class _Table:
    """A table's writable `columns`, and its AUTO_INCREMENT column (or '')."""

    columns: str
    key: str
    auto_increment: str
    has_triggers: bool


class ExecutionPath(Session):
    """Sends statements unchanged, to be served from the row store or by DuckDB.

    `taken` counts the statements that took this class's path.
    """

    endpoint = "cluster"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster.address(self.endpoint), "admin", PASSWORD)
        self.taken = 0
        self._begin()

    def reconnect(self) -> None:
        super().reconnect()
        self._begin()

    def _begin(self) -> None:
        """Reset the state for a new connection."""
        self._effects = Effects()
        #: An error packet has no status flags, and a failed procedure may have begun or ended a transaction.
        self._status_is_old = False
        self._tables: dict[str, _Table] | None = None

    def run(self, sql: str) -> Observation:
        found = self._send(sql)
        self._effects.record(sql)
        self._status_is_old |= bool(found.error) and sql.lstrip().upper().startswith("CALL")
        if re.match(r"\s*(CREATE|ALTER|DROP|RENAME|USE)\b", sql, re.IGNORECASE):
            self._tables = None
        return found

    def _send(self, sql: str) -> Observation:
        self.taken += 1
        return self._send_unchanged(sql)

    def _send_unchanged(self, sql: str) -> Observation:
        return super().run(sql)

    @property
    def _commits_each(self) -> bool:
        if self._effects.holds_tables:
            return False
        if self._status_is_old:
            self.connection.ping(reconnect=False)
            self._status_is_old = False
        status = self.connection.server_status
        return bool(
            status & SERVER_STATUS.SERVER_STATUS_AUTOCOMMIT and not status & SERVER_STATUS.SERVER_STATUS_IN_TRANS
        )

    def _all_tables(self) -> dict[str, _Table]:
        """Return the base tables of the current database by name."""
        if self._tables is None:
            triggered = {row[2] for row in self._send_unchanged("SHOW TRIGGERS").rows}
            self._tables = {}
            for name, kind in self._send_unchanged("SHOW FULL TABLES").rows:
                if kind == "BASE TABLE":
                    rows = self._send_unchanged(f"SHOW COLUMNS FROM `{name}`").rows
                    self._tables[name] = _Table(
                        ", ".join(f"`{row[0]}`" for row in rows if not row[5].endswith(" GENERATED")),
                        ", ".join(f"`{row[0]}`" for row in rows if row[3] == "PRI"),
                        next((row[0] for row in rows if "auto_increment" in row[5]), ""),
                        name in triggered,
                    )
        return self._tables


class CachedPath(ExecutionPath):
    """Repeats reads to cache them. Writes are first run and rolled back, if that consumes no generated ids."""

    def _send(self, sql: str) -> Observation:
        if self._effects.only_reads(sql):
            self.taken += 1
            for _ in range(_TIMES - 1):
                self._send_unchanged(sql)
        elif self._effects.only_writes_rows(sql) and self._commits_each and self._leaves_no_trace(sql):
            self.taken += 1
            for _ in range(_TIMES - 1):
                for step in ("BEGIN", sql, "ROLLBACK"):
                    self._send_unchanged(step)
        return self._send_unchanged(sql)

    def _leaves_no_trace(self, sql: str) -> bool:
        tables, words = self._all_tables(), words_of(sql)
        if self._effects.temporary & words or any(table.has_triggers for table in tables.values()):
            return False
        named = [table for name, table in tables.items() if name.lower() in words]
        if words & {"insert", "replace"}:
            return bool(named) and not any(table.auto_increment for table in named)
        return not any(table.auto_increment.lower() in words_of(sql.upper().partition("WHERE")[0]) for table in named)


_TOKEN = re.compile(r"'(?:[^'\\]|\\.|'')*'|\"(?:[^\"\\]|\\.)*\"|`[^`]*`|/\*.*?\*/|[\w.@$]+|->>?|[<>=!]+|\S", re.DOTALL)
_LITERAL = re.compile(r"(\d{1,18})|(\d+\.\d+)|'([ -&(-\[\]-~]*)'")
#: As a parameter, such a date is valid in every mode, so it would have another answer.
_DATE_WITH_ZEROS = re.compile(r"'\d{4}-(00-\d\d|\d\d-00)")
_COMPARISONS = frozenset(("=", "<", ">", "<=", ">=", "<>", "!=", "<=>", "LIKE", "BETWEEN", "LIMIT"))
_VALUE_TERMINATORS = frozenset(("", ",", ")", "AND", "OR", "WHERE", "ORDER", "LIMIT", "FOR"))


def with_parameters(sql: str) -> tuple[str, list[Parameter]]:
    """Replace compared, assigned, inserted and IN-list literals with placeholders, as applications do.

    Grouped expressions stay unchanged, and so do select lists, whose text names the result columns.
    """
    pieces = list(_TOKEN.finditer(sql))
    words = ["", *(piece[0].upper() for piece in pieces), ""]
    parts, values, done, is_open = [], list[Parameter](), 0, False
    lists: list[bool] = []
    for piece, before, word, behind in zip(pieces, words, words[1:], words[2:], strict=False):
        if word == "(":
            lists.append(before in ("IN", "VALUES") or (before == "," and not lists and "VALUES" in words))
        elif word == ")" and lists:
            lists.pop()
        elif word in ("SELECT", "GROUP", "ORDER", "WHERE", "SET", "VALUES", "LIMIT") and not lists:
            is_open = word not in ("SELECT", "GROUP", "ORDER") and words[1] not in ("VALUES", "WITH")
        literal = _LITERAL.fullmatch(piece[0])
        is_value = before in _COMPARISONS or (before in ("(", ",") and lists[-1:] == [True])
        is_value &= not _DATE_WITH_ZEROS.match(piece[0])
        if literal and is_open and is_value and behind in _VALUE_TERMINATORS:
            values.append(int(literal[1]) if literal[1] else Decimal(literal[2]) if literal[2] else literal[3])
            parts += [sql[done : piece.start()], "?"]
            done = piece.end()
    return "".join((*parts, sql[done:])), values


def needs_literal_dates(answer: Observation, *, reads: bool) -> bool:
    """Return whether a prepared statement has changed nothing, and has the recorded answer only when sent as text.

    MySQL too treats an invalid date in a comparison differently if it is a parameter.
    """
    has_invalid_date = not answer.error and any(map(_INVALID_DATE.fullmatch, answer.messages or ()))
    return has_invalid_date and (reads or not answer.affected)


class PreparedPath(ExecutionPath):
    """Sends statements with parameters over the binary protocol, and executes reads twice."""

    def _send(self, sql: str) -> Observation:
        if reads_previous_result(sql):
            return self._send_unchanged(sql)
        reads = self._effects.only_reads(sql)
        text, values = with_parameters(sql) if reads or self._effects.only_writes_rows(sql) else (sql, [])
        found = observe_prepared(self.connection, text, values, times=2 if reads else 1)
        if found.error == _NOT_PREPARABLE or (values and needs_literal_dates(found, reads=reads)):
            return self._send_unchanged(sql)
        self.taken += 1
        return found


class WriteSetPath(ExecutionPath):
    """Runs statements in a transaction that has rewritten every second row of their tables with the same values."""

    def _begin(self) -> None:
        super()._begin()
        #: The tables written in this class's transaction, or None if it has none open.
        self._written: set[str] | None = None

    def _send(self, sql: str) -> Observation:
        if self._effects.only_reads(sql) or self._effects.only_writes_rows(sql):
            if self._written is None and self._commits_each:
                self._send_unchanged("BEGIN")
                self._written = set()
            if self._written is not None:
                self.taken += self._write_tables_of(sql)
        elif self._written is not None and not reads_previous_result(sql):
            self._send_unchanged("COMMIT")
            self._written = None
        return self._send_unchanged(sql)

    def _write_tables_of(self, sql: str) -> bool:
        """Rewrite rows of the tables that `sql` names. Return whether any of those tables is written."""
        assert self._written is not None
        words = words_of(sql) - self._effects.temporary
        named = {
            name: table
            for name, table in self._all_tables().items()
            if name.lower() in words and table.key and not table.has_triggers
        }
        for name in sorted(named.keys() - self._written):
            table = named[name]
            self._written.add(name)
            rows = f"SELECT {table.columns}, ROW_NUMBER() OVER (ORDER BY {table.key}) AS place_ FROM `{name}`"
            ((checks, mode),) = self._send_unchanged("SELECT @@foreign_key_checks, @@sql_mode").rows
            self._send_unchanged("SET foreign_key_checks = 0, sql_mode = 'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO'")
            again = f"REPLACE INTO `{name}` ({table.columns}) SELECT {table.columns} FROM ({rows}) q WHERE place_ % 2"
            self._send_unchanged(again)  # fails in a read-only session, or if a CHECK was added after the rows
            self._send_unchanged(f"SET foreign_key_checks = {checks}, sql_mode = '{mode}'")
        return bool(named)


_USES_SESSION_STATE = re.compile(r"@|\b(FOR (UPDATE|SHARE)|LOCK IN|CONNECTION_ID|\w+_schema\.)", re.IGNORECASE)
_SETTING = re.compile(r"\s*(USE\b|SET\b(?!.*\b(GLOBAL|PERSIST|PASSWORD|autocommit|DEFAULT ROLE)\b))", re.IGNORECASE)


class ReaderPath(ExecutionPath):
    """Sends reads of committed data to a caught-up reader that has the session's settings."""

    def __init__(self, cluster: Cluster) -> None:
        self._reader = Session(cluster.address("reader"), "admin", PASSWORD)
        self._directory = DataDir(cluster.data_dir)
        self._instances = [name for name in cluster.endpoints if name.startswith("instance")]
        super().__init__(cluster)

    def _begin(self) -> None:
        super()._begin()
        self._reader.reconnect()
        self._is_level = self._last_ran_on_reader = False

    def _send(self, sql: str) -> Observation:
        if (
            reads_previous_result(sql)
            and self._last_ran_on_reader
            and self._effects.only_reads(re.sub(r"(?i)\w+_(count|rows)\b", "", sql))
        ):
            return self._reader.run(sql)
        if reads_previous_result(sql) and self._last_ran_on_reader and sql.upper().startswith("SHOW"):
            return self._reader.run(sql)
        only_here = _USES_SESSION_STATE.search(sql) or self._effects.temporary & words_of(sql)
        self._last_ran_on_reader = self._effects.only_reads(sql) and self._commits_each and not only_here
        if self._last_ran_on_reader:
            self.taken += 1
            return self._run_on_reader(sql)
        found = self._send_unchanged(sql)
        self._is_level = False
        if _SETTING.match(sql) and not found.error:
            self._run_on_reader(sql)
        return found

    def _run_on_reader(self, sql: str) -> Observation:
        if not self._is_level:
            wait_for(lambda: len(set(map(self._visible_lsn, self._instances))) == 1, 60, "the reader", every_s=0.001)
            self._is_level = True
        return self._reader.run(sql)

    def _visible_lsn(self, instance: str) -> int:
        return int(asyncio.run(try_call_process(self._directory, instance, InstanceRpc.status()))["visible_lsn"])

    def close(self) -> None:
        self._reader.close()
        super().close()


class DuckDbPath(ExecutionPath):
    """Runs statements with row store plans disabled."""

    def _begin(self) -> None:
        super()._begin()
        assert not self._send_unchanged("SET aurora_memory_plans = OFF").error


class RunsPath(ExecutionPath):
    """Runs statements in DuckDB, which scans the runs instead of its columnar copies."""

    def _begin(self) -> None:
        super()._begin()
        assert not self._send_unchanged("SET aurora_memory_plans = OFF, aurora_columnar_copy = OFF").error


class RoutingPath(ExecutionPath):
    """Sends statements to the routing endpoint."""

    endpoint = "routing"


class PreparedRoutingPath(RoutingPath, PreparedPath):
    """Sends prepared statements to the routing endpoint."""


class ForwardingPath(ExecutionPath):
    """Sends statements to a reader, which forwards the writes."""

    endpoint = "reader"

    def _begin(self) -> None:
        super()._begin()
        assert not self._send_unchanged("SET aurora_replica_read_consistency = 'GLOBAL'").error


class PreparedForwardingPath(ForwardingPath, PreparedPath):
    """Sends prepared statements to a reader, which forwards the writes."""


#: The other paths are compared with the first.
EXECUTION_PATHS: dict[str, type[ExecutionPath]] = {
    "text": ExecutionPath, "known": CachedPath, "prepared": PreparedPath, "own_rows": WriteSetPath,
    "reader": ReaderPath,
    "duckdb": DuckDbPath, "runs": RunsPath, "routing": RoutingPath,
}  # fmt: skip
#: Includes the paths that only scripts and the stateful tester use.
ALL_PATHS: dict[str, type[ExecutionPath]] = {
    **EXECUTION_PATHS,
    "routing_prepared": PreparedRoutingPath,
    "forwarding": ForwardingPath,
    "forwarding_prepared": PreparedForwardingPath,
}


def open_paths(cluster: Cluster, stack: ExitStack) -> dict[str, ExecutionPath]:
    """Open a session for each path on a cluster with a reader."""
    return {name: stack.enter_context(closing(way(cluster))) for name, way in EXECUTION_PATHS.items()}
