"""Test that sql_safe_updates judges each execution by its own values, as MySQL does."""

from contextlib import closing

import pytest

from tests.rig.ways.warm import WarmPath, WarmPreparedPath
from tests.support.local_server import run_local_server


@pytest.mark.parametrize("way", [WarmPath, WarmPreparedPath])
def test_only_a_false_constant_condition_is_safe(tmp_path, way):
    with run_local_server(tmp_path) as server, closing(way(server)) as session:
        session.prepare("safe")
        session.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)")
        session.run("INSERT INTO t VALUES (1, 1), (2, 2)")
        session.run("SET sql_safe_updates = ON")
        for write in ("UPDATE t SET n = 7", "DELETE FROM t", "UPDATE t a, t b SET a.n = 7"):
            assert not session.run(f"PREPARE p FROM '{write} WHERE 1 = ?'").error
            for value, error in [(0, 0)] * 4 + [(1, 1175), (0, 0)]:
                assert session.run(f"{write} WHERE 1 = {value}").error == error
                session.run(f"SET @value = {value}")
                assert session.run("EXECUTE p USING @value").error == error
        assert session.run("SELECT n FROM t ORDER BY id").rows == [["1"], ["2"]]
