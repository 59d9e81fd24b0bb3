"""The `verify` command: check that tables have the same rows on all instances, both in DuckDB and in memory.

It connects to every instance as a client. Writes to a table wait until all have opened a read view at the same LSN.
"""

from __future__ import annotations

import asyncio
import itertools
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from typing import Any, TypeAlias

import pymysql

from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.cluster.fleet.remote_writer import fetch_durable_lsn, find_remote_writer
from aurora_mysql.cluster.process.instance_report import InstanceReport
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig, connect_address
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.errors import ER
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.util.lsn import Lsn

#: Limits the wait for the table lock, and then the wait for readers to apply the last commit.
_TIMEOUT_S = 5
#: The comparison stops once this many rows have no match on the other side.
_MAX_UNMATCHED = 100_000
_MAX_REPORTED_KEYS = 100
_BLOCKED = "not checked, because another session or a prepared XA transaction holds a lock on it"
_USER_SCHEMA_FILTER = "table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"

#: The driver chooses the type of each value.
Row = tuple[Any, ...]
_Session: TypeAlias = "pymysql.Connection[pymysql.cursors.Cursor]"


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


def print_differences(config: ClusterConfig, names: Sequence[str]) -> bool:
    """Run the `verify` command. Return True if any table differs or could not be checked."""
    directory = DataDir(config.data_dir)
    root = unlock_cluster(directory, directory.load(), key=config.encryption_key)
    password = config.admin_password or directory.password(root)
    differs = False
    for table, findings in verify_tables(directory, config.admin_user, password, names):
        print(*(f"{table}: {line}" for line in findings or ["the same everywhere"]), sep="\n", flush=True)
        differs = differs or bool(findings)
    return differs


def verify_tables(
    directory: DataDir, user: str, password: str, names: Sequence[str]
) -> Iterator[tuple[str, list[str]]]:
    """Yield the name and the differences of each table that `names` select.

    Raises:
        ControlError: an instance is unreachable, rejects the login or lags, or a name matches no table.
    """
    members = directory.load().members
    writer = next((spec.id for spec in members if _fetch_status(directory, spec.id)["role"] == "writer"), None)
    addresses = {spec.id: (connect_address(spec.host), spec.port) for spec in members}
    is_remote = writer is None
    if writer is None:
        remote = find_remote_writer(directory)
        writer, addresses[remote.id] = remote.id, (remote.host, remote.port)
    settings = (
        f"SET aurora_memory_plans = OFF, transaction_isolation = 'REPEATABLE-READ', lock_wait_timeout = {_TIMEOUT_S}"
    )

    def connect(instance: str) -> _Session:
        host, port = addresses[instance]
        return pymysql.connect(
            host=host, port=port, user=user, password=password, autocommit=True, init_command=settings
        )

    try:
        with ExitStack() as stack:
            sessions = {name: stack.enter_context(connect(name)) for name in addresses}
            lock_session = stack.enter_context(connect(writer))
            for database, table in _select_tables(lock_session, names):
                name = f"{backtick(database)}.{backtick(table)}"
                if not _try_lock_table(lock_session, name):
                    yield f"{database}.{table}", [_BLOCKED]
                    continue
                lsn = fetch_durable_lsn(directory) if is_remote else _fetch_status(directory, writer)["visible_lsn"]
                _open_views(directory, sessions, writer, lsn)
                lock_session.query("UNLOCK TABLES")
                yield f"{database}.{table}", list(_find_differences(sessions, writer, name))
    except pymysql.MySQLError as error:
        raise ControlError(f"failed to compare tables: {error}") from error


def _try_lock_table(session: _Session, table: str) -> bool:
    """Block writes to `table`. Return False if a transaction that has written to it doesn't end in time."""
    try:
        session.query(f"LOCK TABLES {table} READ")
    except pymysql.OperationalError as error:
        if error.args[0] != ER.LOCK_WAIT_TIMEOUT:
            raise
        return False
    return True


def _fetch_status(directory: DataDir, instance: str) -> InstanceReport:
    status = asyncio.run(try_call_process(directory, instance, InstanceRpc.status()))
    if status is None:
        raise ControlError(f"{instance} does not answer; see `aurora-mysql status`")
    return status


def _stream_rows(session: _Session, sql: str) -> Iterator[Row]:
    with session.cursor(pymysql.cursors.SSCursor) as cursor:
        cursor.execute(sql)
        yield from cursor


def _select_tables(session: _Session, names: Sequence[str]) -> list[Row]:
    source = f"information_schema.tables WHERE table_type = 'BASE TABLE' AND {_USER_SCHEMA_FILTER}"
    tables = sorted(_stream_rows(session, f"SELECT table_schema, table_name FROM {source}"))
    if list(_stream_rows(session, "SELECT 1 FROM DUAL WHERE @@lower_case_table_names = 1")):
        names = [lower_name(name) for name in names]
    selected = {name: [table for table in tables if name in (table[0], ".".join(table))] for name in names}
    for name, matches in selected.items():
        if not matches:
            raise ControlError(f"{name} is neither a table nor a database with tables")
    return list(itertools.chain(*selected.values())) if names else tables


def _open_views(directory: DataDir, sessions: Mapping[str, _Session], writer: str, lsn: Lsn) -> None:
    until_s = time.monotonic() + _TIMEOUT_S
    for instance, session in sessions.items():
        while instance != writer and _fetch_status(directory, instance)["visible_lsn"] < lsn:
            if time.monotonic() > until_s:
                raise ControlError(f"{instance} lags by more than {_TIMEOUT_S} s")
            time.sleep(0.005)
        session.query("START TRANSACTION WITH CONSISTENT SNAPSHOT")


def _find_differences(sessions: Mapping[str, _Session], writer: str, table: str) -> Iterator[str]:
    """Yield the differences in one table. Rows are identified by primary key, or by all columns if there is none."""
    columns = list(_stream_rows(sessions[writer], f"SHOW COLUMNS FROM {table}"))
    key = [index for index, column in enumerate(columns) if column[3] == "PRI"] or range(len(columns))
    sql = f"SELECT {', '.join(backtick(column[0]) for column in columns)} FROM {table}"
    for instance, session in sessions.items():
        if instance != writer:
            rows = find_unmatched_rows(_stream_rows(sessions[writer], sql), _stream_rows(session, sql))
            for key_values in list(dict.fromkeys(tuple(row[index] for index in key) for row in rows))[
                :_MAX_REPORTED_KEYS
            ]:
                yield f"{instance}: differs from the writer at key {key_values}"
    for instance, session in sessions.items():
        check_rows = _stream_rows(session, f"CHECK TABLE {table} EXTENDED")
        yield from (f"{instance}: {text}" for _, _, level, text in check_rows if level == "Error")
