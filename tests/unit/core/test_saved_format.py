"""Test that the row store still reads a file of its current format as it did when that format was new.

If this fails, raise FORMAT_VERSION in `runs/header.rs`. Then run this module as a program to write the file again.
The runs of checkpoints must stay readable even so (tests/unit/replicas/test_stored_runs.py).
"""

import datetime as dt
import gzip
import tempfile
from decimal import Decimal
from pathlib import Path

import aurora_mysql.engine.rowstore.layout  # noqa: F401 (it tells the core about zero dates)
from aurora_mysql.core._native import Store
from aurora_mysql.engine.ordering import load_collation

SAVED = Path(__file__).with_name("row_store.gz")
COLUMNS = {
    "int": (-(2**63), 5),
    "unsigned": (2**64 - 1, None),
    "float": (-1.5, 1e300),
    "text": ("Straße ", "a\0"),
    "bytes": (b"\0\xff", b""),
    "decimal": (Decimal("-12.50"), Decimal("0.01")),
    "date": (dt.date(2024, 2, 29), dt.date.min),
    "datetime": (dt.datetime(2024, 2, 29, 1, 2, 3, 4), dt.datetime.max),
    "time": (dt.timedelta(microseconds=-1), dt.timedelta(hours=838)),
}
ROWS = list(zip(*COLUMNS.values(), strict=True))
COLLATION = load_collation("utf8mb4_0900_ai_ci")
SCHEMA = list(COLUMNS), len(COLUMNS), [], [*([(at, None)] for at in range(len(COLUMNS))), [(3, COLLATION)]], []


def test_a_saved_file_has_its_rows_under_their_keys(tmp_path):
    with tempfile.TemporaryFile(dir=tmp_path, buffering=0) as file:
        file.write(gzip.decompress(SAVED.read_bytes()))
        store = Store(file, b"secret", 1 << 20, 1 << 30)
    volume, (saved,) = store.read_saved()
    assert (volume, saved.note, store.get_position()) == ("volume", b"note", (2, 99))
    table = store.open_table(saved, SCHEMA)
    for row in ROWS:
        for index, value in enumerate([*row, COLLATION.compute_sort_key(row[3])]):
            assert list(table.scan(index, [((value,), (value,))], 2, 9, 0, False, False)) == [row]


def write_file() -> None:
    with tempfile.TemporaryFile(buffering=0) as file:
        store = Store(file, b"secret", 1 << 20, 1 << 30)
        table = store.create_table(SCHEMA)
        table.finish_load(0)
        for lsn, row in enumerate(ROWS, 1):
            table.apply((), [row], lsn, 0)
        store.flush(1)
        store.advance(2, 99)
        store.save("volume", [(table, b"note")], False)
        file.seek(0)
        SAVED.write_bytes(gzip.compress(file.read(), mtime=0))


if __name__ == "__main__":
    write_file()
