"""A process that only replays redo has every function that stored SQL may call."""

import subprocess
import sys

from tests.support.cluster import ROOT

#: Schema changes store calls of these functions in the redo and in snapshots.
STORED_NAMES = {"my_wide", "my_wide_text"}

_LIST_FUNCTIONS = """
import duckdb
from aurora_mysql.sql.builtins.bootstrap import bootstrap
connection = duckdb.connect()
for install in bootstrap:
    install(connection)
print(*(name for name, in connection.sql("SELECT function_name FROM duckdb_functions()").fetchall()))
"""


def test_bootstrap_registers_stored_functions_without_other_imports():
    done = subprocess.run([sys.executable, "-c", _LIST_FUNCTIONS], cwd=ROOT, capture_output=True, text=True, check=True)
    assert set(done.stdout.split()) >= STORED_NAMES
