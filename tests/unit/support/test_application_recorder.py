"""The application benchmark records commands through its proxy, and replays them."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import mysql.connector
import pymysql
import pytest
from pymysql.constants import COMMAND

from tests.support.applications import recorder as recorder_module
from tests.support.applications.capture import WORKLOADS, Capture, read_capture, write_capture
from tests.support.applications.protocol import Endpoint
from tests.support.applications.recorder import run_recorder
from tests.support.applications.replay import Replayer
from tests.support.cluster import wait_for
from tests.support.local_server import LocalServer, query, run_local_server


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("recorder")) as server:
        yield server


def test_a_stored_recording_repeats_rows_and_errors_under_another_account(server: LocalServer, tmp_path: Path) -> None:
    with run_recorder(server.port) as recorder, replace(server, port=recorder.port).connect() as client:
        query(client, "CREATE TEMPORARY TABLE files (id SERIAL, content BLOB)")
        client.query(b"INSERT INTO files (content) VALUES (_binary'\xff\xfe'), (NULL)")
        with pytest.raises(pymysql.ProgrammingError):
            query(client, "SELECT * FROM missing")
        assert query(client, "SELECT content FROM files ORDER BY id") == [(b"\xff\xfe",), (None,)]
    capture = Capture("d", [], recorder.rounds)
    write_capture(tmp_path / "capture", capture)
    assert read_capture(tmp_path / "capture") == capture

    with server.connect() as admin:
        query(admin, "CREATE USER app IDENTIFIED WITH caching_sha2_password BY 'secret'")
        query(admin, "GRANT ALL ON d.* TO app")
    for _ in ("full login", "fast login"):
        replayer = Replayer(Endpoint(server.port, "app", "secret"))
        *_, inserted, failed, selected, _ = map(replayer.send, capture.rounds[0])
        assert (inserted.row_count, inserted.insert_id) == (2, 1)
        assert failed.error == capture.rounds[0][-3].error == 1146
        assert selected.results[0][1] == [b"\x02\xff\xfe", b"\xfb"]
        assert replayer.disconnect() == []


def test_reconnecting_restores_settings_and_open_prepared_statements(server: LocalServer) -> None:
    options = {"host": "127.0.0.1", "user": "admin", "ssl_disabled": True, "use_pure": True}
    with run_recorder(server.port) as recorder, mysql.connector.connect(port=recorder.port, **options) as client:
        for prefix in "aba":
            client.cmd_query(f"SET @prefix = '{prefix}'")
        for sql in ("SELECT ?", "SELECT CONCAT(@prefix, ?)"):
            with client.cursor(prepared=True) as cursor:
                cursor.execute(sql, ["z"])
                cursor.fetchall()
    (events,) = recorder.rounds
    execution = [event for event in events if event.command == COMMAND.COM_STMT_EXECUTE][-1]
    replayer = Replayer(Endpoint(server.port, "admin"))
    for event in events[: events.index(execution)]:
        replayer.send(event)
    reconnection = replayer.disconnect()
    assert [event.sql for event in reconnection if event.command == COMMAND.COM_STMT_PREPARE] == [execution.sql]
    *_, response = map(replayer.send, [*reconnection, execution])
    replayer.disconnect()
    assert response.results[0][1] == [b"\0\0\x02az"]


def test_a_command_that_waits_for_a_lock_follows_the_commit(
    server: LocalServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    with server.connect() as admin, run_recorder(server.port) as recorder, ThreadPoolExecutor(1) as pool:
        query(admin, "CREATE TABLE jobs (id INT PRIMARY KEY) SELECT 1 AS id")
        proxy = replace(server, port=recorder.port)
        with proxy.connect(autocommit=False) as owner, proxy.connect() as waiter:
            query(owner, "SELECT id FROM jobs FOR UPDATE")
            monkeypatch.setattr(recorder_module, "_LOCK_WAIT_S", 0)
            deletion = pool.submit(query, waiter, "DELETE FROM jobs")
            wait_for(lambda: query(admin, "SELECT 1 FROM performance_schema.data_lock_waits"), 30, "the lock wait")
            query(owner, "DO 1")
            monkeypatch.setattr(recorder_module, "_LOCK_WAIT_S", 30)
            owner.commit()
            deletion.result(30)
    assert [event.sql for event in recorder.rounds[0] if event.sql][-3:] == ["DO 1", "COMMIT", "DELETE FROM jobs"]


def test_a_workload_marks_its_rounds_and_requests(server: LocalServer) -> None:
    workload = """
import pymysql, recording
client = pymysql.connect(host="127.0.0.1", port=recording.DATABASE_PORT, user="admin", ssl_disabled=True)
for number in recording.iterate_rounds():
    client.query(f"DO {number}")
    client.rollback()
    recording.begin_request()
    client.commit()
"""
    with run_recorder(server.port) as recorder:
        subprocess.run([sys.executable, "-c", workload, str(recorder.port), "2"], cwd=WORKLOADS, check=True)
    installation, *rounds, shutdown = recorder.rounds
    assert installation[0].command == COMMAND.COM_CONNECT
    assert [[(event.sql, event.begins_request) for event in events] for events in rounds] == [
        [(f"DO {number}", True), ("ROLLBACK", False), ("COMMIT", True)] for number in range(2)
    ]
    assert [event.command for event in shutdown] == [COMMAND.COM_QUIT]
