"""The `verify` command: check that tables have the same rows on all instances, both in DuckDB and in memory.

It connects to every instance as a client. Writes to a table wait until all have opened a read view at the same LSN.
Whatever can't be compared is a finding too, and doesn't keep the rest from being compared.
"""

from __future__ import annotations

import itertools
import sys
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, closing

from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.cluster.commands.instance_sessions import (
    InstanceError,
    InstanceSession,
    Row,
    find_members,
    keep_active,
)
from aurora_mysql.cluster.process.cluster_summary import describe_inactivity, list_wanted_instances
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.installation import ClusterList, InstalledCluster
from aurora_mysql.cluster.state.manager_dir import MANAGED_CONFIG
from aurora_mysql.errors import ER, AuroraError, KeyUnavailableError
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.util.lsn import Lsn

#: Limits the wait for the table lock, and then the wait for readers to apply the last commit.
_TIMEOUT_S = 5
#: The writer ends a session that holds a lock and is silent for this long, as when this process is suspended.
_MAX_LOCK_S = 30
#: Other sessions are idle for as long as one scan takes.
_MAX_IDLE_S = 86_400
#: The comparison stops once this many rows have no match on the other side.
_MAX_UNMATCHED = 100_000
_MAX_REPORTED_KEYS = 100
_BLOCKED = "not checked, because another session or a prepared XA transaction holds a lock on it"
_USER_SCHEMA_FILTER = "table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"


def find_unmatched_rows(left: Iterable[Row], right: Iterable[Row]) -> list[Row]:
    """Return the rows whose counts differ. The inputs arrive in similar order, so few rows are in memory at a time."""
    surplus: Counter[Row] = Counter()
    for pair in itertools.zip_longest(left, right):
        for row, step in zip(pair, (1, -1), strict=True):
            if row is not None:
                surplus[row] += step
                if not surplus[row]:
                    del surplus[row]
        if len(surplus) > _MAX_UNMATCHED:
            break
    return list(surplus)


def print_differences(config: ClusterConfig, listed: ClusterList, names: Sequence[str]) -> bool:
    """Run the `verify` command. Return True if any table differs, or if anything could not be checked.

    `config` belongs to the directory that the command has selected. A name has to match in only one of the clusters.
    """
    if not listed.clusters:
        DataDir(config.data_dir).load()  # explains what is wrong with the directory
    matched: set[str] = set()
    omissions = [listed.problem] if listed.problem else []
    if config.manager and not (listed.has_records or listed.problem) and DataDir(config.data_dir).load().machine:
        omissions.append("this machine has not received the manager's records yet")
    for reason in omissions:
        _print_note(f"clusters of the API may be missing, because {reason}")
    is_complete, differs = not omissions, False
    for cluster in listed.clusters:
        is_only = len(listed.clusters) == 1
        if (state := describe_inactivity(cluster)) and not is_only:
            _print_note(f'cluster {cluster.name}: skipped, because its state is "{state}"')
            continue
        prefix = "" if cluster.is_home or is_only else f"cluster {cluster.name}: "
        try:
            for table, findings in _verify_cluster(config, cluster, names, matched):
                lines = (f"{prefix}{table}: {line}" for line in findings or ["the same everywhere"])
                print(*lines, sep="\n", flush=True)
                differs = differs or bool(findings)
        except BrokenPipeError:
            raise
        except (AuroraError, OSError) as error:
            if is_only or (cluster.is_home and isinstance(error, KeyUnavailableError)):  # that has its own exit code
                raise
            _print_note(f"cluster {cluster.name}: not checked completely: {error}")
            is_complete = False
    for name in (name for name in names if name not in matched):
        where = "" if len(listed.clusters) == 1 else " in the clusters that were checked"
        _print_note(f"{name} is neither a table nor a database with tables{where}")
        is_complete = False
    return differs or not is_complete


def _print_note(text: str) -> None:
    print(f"aurora-mysql: {text}", file=sys.stderr, flush=True)


def _verify_cluster(
    config: ClusterConfig, cluster: InstalledCluster, names: Sequence[str], matched: set[str]
) -> Iterator[tuple[str, list[str]]]:
    directory = cluster.directory
    if state := describe_inactivity(cluster):
        raise ControlError(f'the state of {cluster.name} is "{state}"')
    if not cluster.is_local:
        raise ControlError(f"this machine has no part of {cluster.name}: run the command on a machine that has one")
    given_password = config.admin_password
    if directory.root != DataDir(config.data_dir).root:
        config = load_config(directory.root / MANAGED_CONFIG, {"data_dir": directory.root})
    root = unlock_cluster(directory, directory.load(), key=config.encryption_key)
    # A given password is usually the home cluster's. For the others, the API keeps the stored one current.
    # A cluster that was restored from a snapshot has none.
    stored_password = "" if cluster.is_home else directory.read_initial_password(root)
    password = stored_password or given_password or directory.password(root)
    wanted = list_wanted_instances(cluster)
    try:
        yield from verify_tables(directory, config.admin_user, password, names, matched=matched, expected=wanted)
    except InstanceError as error:
        if error.errno != ER.ACCESS_DENIED_ERROR or not given_password or given_password == password:
            raise
        yield from verify_tables(directory, config.admin_user, given_password, names, matched=matched, expected=wanted)


def verify_tables(
    directory: DataDir,
    user: str,
    password: str,
    names: Sequence[str],
    *,
    matched: set[str] | None = None,
    expected: Iterable[str] = (),
) -> Iterator[tuple[str, list[str]]]:
    """Yield the name and the findings of each table that `names` select.

    Args:
        matched: receives the names that select a table.
        expected: the ids of instances that should exist, although the supervisor may not list them.

    Raises:
        ControlError: there is no writer, or it has failed.
    """
    # A writer that offloads the query would return a reader's rows as its own, and a global limit would hide rows.
    settings = (
        "SET aurora_memory_plans = OFF, aurora_offload_reads = OFF, transaction_isolation = 'REPEATABLE-READ',"
        f" sql_select_limit = {2**64 - 1}, lock_wait_timeout = {_TIMEOUT_S}, wait_timeout = {_MAX_IDLE_S}"
    )
    with ExitStack() as stack:
        members = find_members(directory, stack.enter_context(keep_active(directory)))
        found = {instance.id: instance for instance in members.serving}
        skipped = {name: "it is not running" for name in expected if name not in found} | members.skipped

        def connect(name: str) -> InstanceSession:
            return stack.enter_context(closing(InstanceSession(found[name], user, password, settings)))

        try:
            comparison = _Comparison(connect(members.writer), connect(members.writer), skipped)
            for name in (name for name in found if name != members.writer):
                try:
                    comparison.readers.append(connect(name))
                except InstanceError as error:
                    skipped[name] = str(error)
            for database, table in _select_tables(comparison.writer, names, set() if matched is None else matched):
                yield f"{database}.{table}", comparison.check_table(f"{backtick(database)}.{backtick(table)}")
        except InstanceError as error:
            reason = f"failed to compare tables with the writer {error.instance}: {error}"
            raise InstanceError(error.instance, reason, error.errno) from error


def _select_tables(session: InstanceSession, names: Sequence[str], matched: set[str]) -> list[Row]:
    source = f"information_schema.tables WHERE table_type = 'BASE TABLE' AND {_USER_SCHEMA_FILTER}"
    tables = sorted(session.stream_rows(f"SELECT table_schema, table_name FROM {source}"))
    ignores_case = bool(list(session.stream_rows("SELECT 1 FROM DUAL WHERE @@lower_case_table_names = 1")))
    stored = {name: lower_name(name) if ignores_case else name for name in names}
    selected = {name: [table for table in tables if stored[name] in (table[0], ".".join(table))] for name in names}
    matched.update(name for name, matches in selected.items() if matches)
    return list(itertools.chain(*selected.values())) if names else tables


class _Comparison:
    """Compares one cluster's tables. Methods raise InstanceError only for the writer.

    A reader that fails or lags moves to `skipped`, so that it delays the writes to only one table.
    """

    def __init__(self, writer: InstanceSession, lock_session: InstanceSession, skipped: dict[str, str]) -> None:
        self.writer, self._lock_session, self._skipped = writer, lock_session, skipped
        self.readers: list[InstanceSession] = []

    def check_table(self, table: str) -> list[str]:
        """Return the findings. Rows are identified by primary key, or by all columns if there is none."""
        self._lock_session.execute(f"SET wait_timeout = {_MAX_LOCK_S}")
        obstacle = self._open_views_under_lock(table)
        self._lock_session.execute(f"SET wait_timeout = {_MAX_IDLE_S}")
        if obstacle:
            return [obstacle]
        columns = list(self.writer.stream_rows(f"SHOW COLUMNS FROM {table}"))
        findings = []
        for reader in list(self.readers):
            try:
                findings += self._compare_rows(reader, table, columns)
                findings += _check_stores(reader, table)
            except InstanceError as error:
                if error.instance != reader.instance.id:
                    raise
                if reader.is_open:  # only this table has failed, for example because the reader lacks it
                    findings.append(f"{reader.instance.id}: not checked, because {error}")
                else:
                    self._skip(reader, error)
        findings += _check_stores(self.writer, table)
        return findings + [f"{name}: not checked, because {reason}" for name, reason in self._skipped.items()]

    def _open_views_under_lock(self, table: str) -> str:
        """Return the finding if the table can't be locked, or an empty string."""
        try:
            self._lock_session.execute(f"LOCK TABLES {table} READ")
        except InstanceError as error:
            if error.errno == ER.NO_SUCH_TABLE:
                return "not checked, because it has been dropped or renamed meanwhile"
            if error.errno != ER.LOCK_WAIT_TIMEOUT:
                raise
            return _BLOCKED
        self._open_views()
        self._lock_session.execute("UNLOCK TABLES")
        return ""

    def _open_views(self) -> None:
        lsn, until_s = self.writer.instance.fetch_report()["visible_lsn"], time.monotonic() + _TIMEOUT_S
        _open_view(self.writer)
        for reader in list(self.readers):
            try:
                _wait_for_lsn(reader, lsn, until_s)
                _open_view(reader)
            except InstanceError as error:
                self._skip(reader, error)

    def _skip(self, reader: InstanceSession, error: InstanceError) -> None:
        self.readers.remove(reader)
        self._skipped[reader.instance.id] = str(error)
        reader.close()  # its read view would otherwise stay open

    def _compare_rows(self, reader: InstanceSession, table: str, columns: Sequence[Row]) -> list[str]:
        key = [index for index, column in enumerate(columns) if column[3] == "PRI"] or range(len(columns))
        sql = f"SELECT {', '.join(backtick(column[0]) for column in columns)} FROM {table}"
        with closing(self.writer.stream_rows(sql)) as expected, closing(reader.stream_rows(sql)) as actual:
            rows = find_unmatched_rows(expected, actual)
        keys = list(dict.fromkeys(tuple(row[index] for index in key) for row in rows))[:_MAX_REPORTED_KEYS]
        return [f"{reader.instance.id}: differs from the writer at key {values}" for values in keys]


def _wait_for_lsn(reader: InstanceSession, lsn: Lsn, until_s: float) -> None:
    while reader.instance.fetch_report()["visible_lsn"] < lsn:
        if time.monotonic() > until_s:
            raise InstanceError(reader.instance.id, f"it lags by more than {_TIMEOUT_S} s")
        time.sleep(0.005)


def _open_view(session: InstanceSession) -> None:
    with session.limit_time(_TIMEOUT_S):
        session.execute("START TRANSACTION WITH CONSISTENT SNAPSHOT")


def _check_stores(session: InstanceSession, table: str) -> list[str]:
    """Compare the instance's row store with its DuckDB file."""
    rows = session.stream_rows(f"CHECK TABLE {table} EXTENDED")
    return [f"{session.instance.id}: {text}" for _, _, level, text in rows if level == "Error"]
