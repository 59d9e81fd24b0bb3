"""Test the counters that a DuckDB file stores."""

from types import SimpleNamespace

from aurora_mysql.engine.auto_increment import AutoIncrement
from aurora_mysql.redo.record import Commit


def test_a_file_has_a_lowered_counter_only_with_the_commit_that_lowers_it():
    table, numbering = SimpleNamespace(id=7, auto_increment=1), AutoIncrement(None)
    numbering.record_commit(Commit(lsn=1, counters={table.id: 100}))
    numbering.record_commit(lowering := Commit(lsn=2, counters=numbering.describe_lowering(table, 5)))
    restored = AutoIncrement(numbering.encode_if_changed(1))
    assert restored.peek(table) == 100
    restored.record_commit(lowering)
    assert restored.peek(table) == 5
    assert AutoIncrement(numbering.encode_if_changed(2)).peek(table) == 5
    assert numbering.encode_if_changed(3) is None
