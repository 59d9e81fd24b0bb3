"""A table with a random UUID key, two secondary indexes and rows of 200 bytes.

A row's key is a function of its number, which is in the column `created`. load.lua computes the same function.
"""

from __future__ import annotations

from pathlib import Path

import duckdb

from tests.support.sysbench import Server, build_command

CREATE = """CREATE TABLE d.t (id CHAR(36) PRIMARY KEY, customer INT NOT NULL, created BIGINT NOT NULL,
    updates INT NOT NULL, note VARCHAR(200) NOT NULL, KEY (customer), KEY (created))"""
#: Each client inserts rows with consecutive numbers, in a range of this length.
CLIENT_RANGE = 1 << 24
_PRIME = 4294967291


def write_rows(path: Path, numbers: range, rows: int) -> None:
    """Write some of the table's `rows` rows as a file for LOAD DATA."""
    query = f"SELECT range::UBIGINT n, n % {_PRIME} * 2654435761 % {_PRIME} w0 FROM range{numbers.start, numbers.stop}"
    for word in range(1, 5):
        query = f"SELECT *, (w{word - 1} * w{word - 1} + n + {word}) % {_PRIME} w{word} FROM ({query})"
    key = "printf('%08x-%04x-%04x-%04x-%04x%08x', w1, w2 >> 16, w2 & 65535, w3 >> 16, w3 & 65535, w4)"
    note = f"printf('{'%016x' * 9}%04x', {', '.join(f'hash(n * 9 + {part})' for part in range(9))}, w0 & 65535)"
    query = f"SELECT {key}, n * 7919 % {max(rows // 10, 1)}, n, 0, {note} FROM ({query})"
    with duckdb.connect() as connection:
        connection.execute(f"COPY ({query}) TO '{path}' (FORMAT csv, DELIMITER '\t', HEADER false)")


def build_load_command(server: Server, kind: str, rows: int, **options: object) -> list[str]:
    """Return the sysbench command for a `kind` of load that load.lua defines. `options` are further flags."""
    flags = {"kind": kind, "rows": rows, "client_range": CLIENT_RANGE, "time": 0, **options}
    arguments = [f"--{name.replace('_', '-')}={value}" for name, value in flags.items()]
    return build_command(server, str(Path(__file__).with_name("load.lua")), "run", arguments)
