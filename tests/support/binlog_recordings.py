"""Load the binary logs that real servers wrote for the scripts below.

After changing a script or `column_samples`, record them again with ``python -m tests.support.binlog_recordings``.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterable
from functools import cache
from pathlib import Path

import msgpack
import zstandard

from aurora_mysql.binlog.decoder import EventDecoder
from aurora_mysql.binlog.events import FIRST_POSITION, HEADER, Event, Header
from tests.support.cluster import ROOT
from tests.support.column_samples import SESSION_SETUP, build_samples
from tests.support.local_server import query
from tests.support.source_servers import run_source

RECORDED_KINDS = ("mysql", "newest", "mariadb")
UUID = "00ff7f80-1111-2222-3333-444455556666"
NOTES = "CREATE TABLE notes (id INT PRIMARY KEY, n INT, body TEXT, first JSON, second JSON)"
HIDDEN = """CREATE TABLE hidden (a INT, KEY ((a + 7)), j JSON, KEY ((CAST(j AS SIGNED ARRAY))), v INT AS (a + 1),
    s INT AS (a * 2) STORED, i INT INVISIBLE DEFAULT 5)"""
PREFIXED = "CREATE TABLE prefixed (a INT, b VARCHAR(20), PRIMARY KEY (b(5), a))"
_DIRECTORY = ROOT / "tests" / "binlog" / "recordings"
_CHANGES = [
    "INSERT INTO notes (id, n, body) VALUES (1, 2, REPEAT('x', 300))",
    "UPDATE notes SET n = 3",
    "DELETE FROM notes",
]
_DOCUMENT = f"""'{{"a": [1, "two", 3, 4], "b c": {{"é": "long text"}}, "d": 1, "padding": "{"x" * 200}"}}'"""
_JSON_CHANGES = [
    f"INSERT INTO notes (id, first, second) VALUES (1, {_DOCUMENT}, {_DOCUMENT}), (2, NULL, {_DOCUMENT})",
    """UPDATE notes SET second = JSON_SET(second, '$.a[0]', 9, '$."b c"."é"', 1.50)""",
    "UPDATE notes SET first = JSON_REMOVE(first, '$.a[1]', '$.d'), second = JSON_REPLACE(second, '$.a[last-1]', 0)",
    "UPDATE notes SET second = JSON_SET(second, '$.new', JSON_ARRAY(1), '$.a[99]', 5, '$.a[last-99]', 6)",
    "UPDATE notes SET first = '[]', second = JSON_SET(second, '$.d[0]', 2, '$[0].a[last]', NULL)",
    "UPDATE notes SET second = JSON_SET(second, '$.d[1]', 3)",
    "UPDATE notes SET n = 1, second = JSON_REMOVE(second, '$.absent')",
    "DELETE FROM notes",
]


def _build_scripts(kind: str) -> dict[str, list[str]]:
    """Return the statements of each recording. Each runs in a new session, and gets its own file."""
    samples = build_samples(kind)
    inserts = [SESSION_SETUP, *(table.build_insert(table.name) for table in samples)]
    deletes = [f"DELETE FROM {table.name}" for table in samples]
    scripts = {
        "schema": [NOTES, PREFIXED, *(table.build_create(table.name) for table in samples)],
        "MINIMAL": ["SET GLOBAL binlog_row_metadata = MINIMAL", *inserts, "SET sql_log_bin = 0", *deletes],
        "FULL": ["SET GLOBAL binlog_row_metadata = FULL", *inserts],
        "changes": _CHANGES,
        "minimal images": ["SET binlog_row_image = MINIMAL", *_CHANGES],
        "noblob images": ["SET binlog_row_image = NOBLOB", *_CHANGES],
        "xa": ["XA START 'g', 'b', 7", *_CHANGES, *(f"XA {verb} 'g', 'b', 7" for verb in ("END", "PREPARE", "COMMIT"))],
        "statement": ["SET binlog_format = STATEMENT", "DELETE FROM notes WHERE n = RAND()"],
        "settings": [
            "SET NAMES latin1, sql_mode = 'ANSI_QUOTES,NO_ZERO_DATE', time_zone = '+02:00', foreign_key_checks = 0",
            "SET timestamp = 1700000000.25, auto_increment_increment = 3, auto_increment_offset = 2",
            "CREATE TABLE settings (a TIMESTAMP(6) DEFAULT NOW(6), b TIMESTAMP DEFAULT '2020-01-01') SELECT 1 AS c",
            "ALTER TABLE settings ADD d DATETIME(6) DEFAULT NOW(6)",
            "GRANT SELECT ON d.* TO CURRENT_USER",
        ],
    }
    if kind == "mariadb":
        return scripts | {
            "two-phase": ["SET binlog_alter_two_phase = ON", "ALTER TABLE settings ADD e INT"],
            "compressed": ["SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10", *_CHANGES],
            "compressed query": ["CREATE TABLE z (a INT)"],
        }
    partial = "SET binlog_row_value_options = PARTIAL_JSON"
    scripts |= {
        "compressed": ["SET binlog_transaction_compression = ON, binlog_rows_query_log_events = ON", *_CHANGES],
        "json": _JSON_CHANGES,
        "partial json": [partial, *_JSON_CHANGES],
        "minimal partial json": [partial, "SET binlog_row_image = MINIMAL", *_JSON_CHANGES],
        "hidden": [HIDDEN, "INSERT INTO hidden (a, j) VALUES (3, '[1]')", "INSERT INTO prefixed VALUES (1, 'b')"],
    }
    if kind == "newest":
        scripts["tag"] = [f"SET gtid_next = '{UUID}:tag_1:{2**62}'", "SET original_commit_timestamp = 5", _CHANGES[0]]
        scripts["vector"] = ["CREATE TABLE vectors (v VECTOR(1), t TEXT)", "INSERT INTO vectors VALUES (NULL, '')"]
    return scripts


def _record(kind: str, directory: Path) -> None:
    files = {}
    with run_source(kind, directory) as server:
        server.query("CREATE DATABASE d")
        for name, statements in _build_scripts(kind).items():
            server.query("FLUSH BINARY LOGS")
            files[name] = directory / "data" / server.query("SHOW BINARY LOGS")[-1][0]
            with server.connect("d") as connection:
                for sql in statements:
                    query(connection, sql)
        packed = msgpack.packb({name: path.read_bytes() for name, path in files.items()})
    (_DIRECTORY / f"{kind}.msgpack.zst").write_bytes(zstandard.compress(packed, 19))


def _split_events(file: bytes) -> list[bytes]:
    events, offset = [], FIRST_POSITION
    while offset < len(file):
        events.append(file[offset : offset + Header(*HEADER.unpack_from(file, offset)).size_bytes])
        offset += len(events[-1])
    return events


@cache
def load_recordings(kind: str) -> dict[str, list[bytes]]:
    """Return the events of each script."""
    files = msgpack.unpackb(zstandard.decompress((_DIRECTORY / f"{kind}.msgpack.zst").read_bytes()))
    return {name: _split_events(file) for name, file in files.items()}


def decode_all(stream: Iterable[bytes], wanted: type[Event] = Event) -> list[Event]:
    decoder = EventDecoder()
    return [event for data in stream for event in decoder.decode(data) if isinstance(event, wanted)]


if __name__ == "__main__":
    for recorded_kind in RECORDED_KINDS:
        with tempfile.TemporaryDirectory() as scratch:
            _record(recorded_kind, Path(scratch))
