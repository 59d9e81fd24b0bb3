"""Test `start --detach`, `restart`, `url` and the output of `status` on one shared cluster."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import sqlalchemy

from aurora_mysql import __version__
from aurora_mysql.cluster.state.instance_list import free_port
from tests.support.cluster import ROOT, running_pids

pytestmark = pytest.mark.cluster

PASSWORD = "p@ss/w:rd %41+#?"
CONFIG = "[admin]\npassword_env = 'SHOP_PASSWORD'\n[backup]\nbacktrack_window_s = '30M'\n"


def run(directory: Path, *arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "PYTHONPATH": str(ROOT), **environment}
    command = [sys.executable, "-m", "aurora_mysql", *arguments]
    return subprocess.run(command, capture_output=True, text=True, cwd=directory, env=environment, timeout=120)


@dataclass
class Detached:
    home: Path
    port: int
    started: subprocess.CompletedProcess[str]

    def query(self, sql: str, *url_options: str) -> object:
        url = run(self.home, "url", "--sqlalchemy", *url_options).stdout.strip()
        with sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool).connect() as connection:
            return connection.exec_driver_sql(sql).scalar()


@pytest.fixture(scope="module")
def detached(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Detached]:
    home, port = tmp_path_factory.mktemp("detached"), free_port("127.0.0.1")
    (home / "shop.toml").write_text(CONFIG)
    options = ("--config", "shop.toml", "--port", str(port), "--reader-port", "0", "--readers", "1")
    try:
        started = run(home, "start", "--detach", *options, SHOP_PASSWORD=PASSWORD)
        assert started.returncode == 0, started.stderr
        yield Detached(home, port, started)
    finally:
        run(home, "stop")


def test_start_returns_when_the_urls_work(detached: Detached) -> None:
    output, errors = detached.started.stdout, detached.started.stderr
    assert output.endswith("\nready\n") and "starting" not in output and "password" not in output
    assert "starting instance-1, instance-2" in errors and errors.count("minutes, not months") == 1
    assert [detached.query("SELECT @@innodb_read_only", *flags) for flags in ((), ("--reader",))] == [0, 1]
    url = run(detached.home, "url", "--user", "a@b", "--host", "::1", "my db").stdout
    assert url == f"mysql://a%40b@[::1]:{detached.port}/my%20db\n"


def test_a_failed_start_gives_the_reason(detached: Detached) -> None:
    done = run(detached.home, "start", "--detach", "--data-dir", "other", "--port", str(detached.port))
    assert done.returncode == 1 and f"cannot listen on 127.0.0.1:{detached.port}" in done.stderr


def test_only_a_cluster_that_has_been_ready_keeps_restarting_an_instance(tmp_path: Path) -> None:
    working = "[endpoints]\nport = 0\nreader_port = 0\n"
    broken = f"{working}[tls]\ncert = 'c.toml'\nkey = 'c.toml'\n"

    def start(config: str) -> tuple[int, str, bool]:
        (tmp_path / "c.toml").write_text(config)
        try:
            done = run(tmp_path, "start", "--detach", "--config", "c.toml", "--readers", "0")
            return done.returncode, done.stderr, bool(running_pids(tmp_path / "data"))
        finally:
            run(tmp_path, "stop")

    for _ in range(2):
        code, errors, is_running = start(broken)
        assert (code, is_running) == (1, False), errors
        assert re.search(r"^aurora-mysql: instance-1 can't start: .*c\.toml", errors, re.M), errors
    assert start(working)[0] == 0
    code, errors, is_running = start(broken)
    assert (code, is_running) == (1, True), errors
    assert re.search(r"keeps exiting: see \S+/instance-1.log \(.*c\.toml", errors), errors


def test_status_shows_the_version_of_each_process(detached: Detached) -> None:
    text = run(detached.home, "status").stdout
    assert f"{__version__}: supervisor, instance-1, instance-2, router\n" in text
    status = json.loads(run(detached.home, "status", "--json").stdout)
    assert {one["version"] for one in (*status["processes"], *status["instances"], status["router"])} == {__version__}
    assert status["formats"]["active"] and not status["formats"]["pending"]


def test_status_shows_health_and_free_space(detached: Detached) -> None:
    text = run(detached.home, "status").stdout
    assert text.startswith("health ") and re.search(r"^COPY +ZONE +STATE +LSN +LATENCY +DISK FREE", text, re.M)
    size, unit = re.findall(r"^disk +([\d.]+) ([KMGT])iB free", text, re.M)[0]
    free_bytes = float(size) * 1024 ** (1 + "KMGT".index(unit))
    assert free_bytes == pytest.approx(shutil.disk_usage(detached.home).free, rel=0.25)
    assert json.loads(run(detached.home, "status", "--json").stdout)["health"].keys() == {"state", "problems"}


def test_git_ignores_new_data_directories(detached: Detached) -> None:
    assert run(detached.home, "clone", "cloned").returncode == 0
    subprocess.run(["git", "init", "-q"], cwd=detached.home, check=True)
    assert subprocess.check_output(["git", "status", "--porcelain"], cwd=detached.home) == b"?? shop.toml\n"


def test_restart_checks_the_configuration_and_repeats_the_options(detached: Detached) -> None:
    data_dir = detached.home / "data"
    before = running_pids(data_dir)
    (detached.home / "shop.toml").write_text(f"{CONFIG}[sessions]\nmax_connections = 0\n")
    refused = run(detached.home, "restart")
    assert refused.returncode == 1 and "max_connections" in refused.stderr and running_pids(data_dir) == before
    (detached.home / "shop.toml").write_text(f"{CONFIG}[sessions]\nmax_connections = 77\n")
    done = run(data_dir, "restart", "--data-dir", ".")
    assert done.returncode == 0 and f"cluster endpoint: 127.0.0.1:{detached.port}\n" in done.stdout, done.stderr
    assert detached.query("SELECT @@max_connections") == 77 and running_pids(data_dir).keys() == before.keys()
