"""Check the values derived from the configuration: printed endpoints and DuckDB's default memory limit."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from aurora_mysql.cluster.process.status import list_endpoints
from aurora_mysql.cluster.state import config, config_file

MIB = 1 << 20


@pytest.mark.parametrize(
    ("host", "shown"), [("::", "[::]"), ("::1", "[::1]"), ("fd00::7", "[fd00::7]"), ("127.0.0.1", "127.0.0.1")]
)
def test_ipv6_endpoints_have_brackets(host: str, shown: str) -> None:
    member = SimpleNamespace(id="one", host=host, port=3, metrics_port=4)
    state: Any = SimpleNamespace(
        port=1, reader_port=2, routing_port=5, postgresql_port=6, postgresql_reader_port=7, members=[member]
    )
    assert list_endpoints(
        config.ClusterConfig(host=host, reader_host=host, routing_host=host, metrics_host=host), state, {}
    ) == {
        "cluster": f"{shown}:1",
        "reader": f"{shown}:2",
        "routing": f"{shown}:5",
        "postgresql": f"{shown}:6",
        "postgresql_reader": f"{shown}:7",
        "socket": None,
        "instances": {"one": f"{shown}:3"},
        "metrics": {"one": f"{shown}:4"},
    }


@pytest.mark.parametrize(
    ("memory_mib", "text", "limit_mib"),
    [
        (3072, "", 512),
        (1536, "", 256),
        (512, "", 128),
        (65536, "", 1024),
        (512, f"memory_limit_bytes = {2 << 30}", 2048),
    ],
)
def test_duckdb_gets_a_share_of_a_small_container(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, memory_mib: int, text: str, limit_mib: int
) -> None:
    monkeypatch.setattr(config_file, "memory_bytes", lambda: memory_mib * MIB)
    (tmp_path / "cluster.toml").write_text(f"[engine]\n{text}\n")
    assert config_file.load_config(tmp_path / "cluster.toml").memory_limit_bytes == limit_mib * MIB
