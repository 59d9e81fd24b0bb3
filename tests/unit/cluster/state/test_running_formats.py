"""Test that a process of an earlier release holds the new manifest format back."""

from __future__ import annotations

import json

import pytest

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.running_formats import is_upgraded


@pytest.mark.parametrize("is_manager", [False, True])
def test_a_running_process_without_the_format_is_found(tmp_path, is_manager):
    home, managed = DataDir(tmp_path), DataDir(tmp_path / "manager" / "clusters" / "one")
    directory = home if is_manager else managed
    directory.run.mkdir(parents=True)
    (directory.run / "config.json").write_text("{}")
    directory.register_process("process", 0)
    assert is_upgraded(managed)
    earlier = {name: directory.find_process("process")[name] for name in ("pid", "start_time", "control_port")}
    (directory.run / "process.json").write_text(json.dumps(earlier))
    assert not is_upgraded(managed)
    (directory.run / "process.json").write_text(json.dumps({**earlier, "start_time": 0}))  # it has exited
    assert is_upgraded(managed)
