"""Replay a capture on a server, and measure the server's CPU time for each event."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

import pymysql
from pymysql.constants import CLIENT

from tests.support.applications.capture import Capture, Event
from tests.support.process_cost import precise_cpu_s

#: The kernel adds a thread's time to its process's clock when the thread stops running, which is after it has replied.
_PAUSE_S = 0.0003

Connect = Callable[..., pymysql.Connection]


class Measurement(NamedTuple):
    """The CPU time of one event, and its row count or error number as text."""

    cpu_s: float
    outcome: str


def restore(capture: Capture, connect: Connect) -> None:
    """Create the database as it was before the workload."""
    with connect() as connection, connection.cursor() as cursor:
        cursor.execute("SET sql_mode = NO_AUTO_VALUE_ON_ZERO")  # as mysqldump does
        for sql in capture.setup:
            cursor.execute(sql)
        connection.commit()


def replay(capture: Capture, connect: Connect, pids: Sequence[int]) -> list[Measurement]:
    """Send the events one at a time, each on its own connection. Background work counts for the current event."""
    connections: dict[int, pymysql.Connection] = {}
    encoded = {event.sql: event.sql.encode(errors="surrogateescape") for event in capture.events}

    def send(event: Event) -> str:
        if event.command == "Connect":
            # Django and SQLAlchemy both ask for matched rows instead of changed rows.
            connections[event.connection_id] = connect(database=capture.database, client_flag=CLIENT.FOUND_ROWS)
        elif event.command == "Quit":
            connections.pop(event.connection_id).close()
        else:
            try:
                return f"{connections[event.connection_id].query(encoded[event.sql])} rows"
            except pymysql.DatabaseError as error:
                return f"error {error.args[0]}"
        return ""

    measurements = []
    before_s = sum(map(precise_cpu_s, pids))
    try:
        for event in capture.events:
            outcome = send(event)
            time.sleep(_PAUSE_S)
            after_s = sum(map(precise_cpu_s, pids))
            measurements.append(Measurement(after_s - before_s, outcome))
            before_s = after_s
    finally:
        for connection in connections.values():
            connection.close()
    return measurements
