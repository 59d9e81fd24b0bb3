"""Check that the example files in conf/ are accepted by their tools and work as documented."""

from __future__ import annotations

import grp
import logging
import os
import pwd
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from aurora_mysql.cluster.process.log_file import LogFile
from tests.support.cluster import ROOT

CONF = ROOT / "conf"


@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="systemd is not installed")
def test_systemd_accepts_the_unit(tmp_path: Path) -> None:
    text = (CONF / "aurora-mysql.service").read_text()
    command = re.search(r"^ExecStart=(\S+) start --must-exist$", text, re.M)
    assert command is not None
    unit = tmp_path / "aurora-mysql.service"
    unit.write_text(text.replace(command[1], sys.executable))
    done = subprocess.run(["systemd-analyze", "verify", str(unit)], capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")


def test_unit_uses_the_documented_directories() -> None:
    page = (ROOT / "docs/start/install.md").read_text()
    unit = (CONF / "aurora-mysql.service").read_text()
    for directory in ("/opt/aurora-mysql", "/var/lib/aurora-mysql"):
        assert directory in unit and directory in page


@pytest.mark.skipif(not Path("/usr/sbin/logrotate").exists(), reason="logrotate is not installed")
def test_logrotate_loses_no_line(tmp_path: Path) -> None:
    logs, rules = tmp_path / "log", tmp_path / "rules"
    logs.mkdir(mode=0o700)
    who = f"su {pwd.getpwuid(os.geteuid()).pw_name} {grp.getgrgid(os.getegid()).gr_name}"
    text = (CONF / "aurora-mysql.logrotate").read_text()
    rules.write_text(
        text.replace("/var/lib/aurora-mysql/data/log", str(logs)).replace("su aurora-mysql aurora-mysql", who)
    )
    rules.chmod(0o600)
    path = logs / "instance-1.log"
    with path.open("a", buffering=1) as stream:
        logger = logging.getLogger("rotated")
        logger.addHandler(LogFile(path, stream, (stream.fileno(),)))
        logger.warning("before")
        command = ["/usr/sbin/logrotate", "--force", "--state", str(tmp_path / "state"), str(rules)]
        subprocess.run(command, check=True, timeout=60)
        logger.warning("after")
    (old,) = logs.glob("instance-1.log-*")
    assert (old.read_text(), path.read_text()) == ("before\n", "after\n")


def test_alerts_use_only_documented_metrics() -> None:
    named = set(re.findall(r"aurora_mysql_\w+", (CONF / "alerts.yml").read_text()))
    assert named and named <= set(re.findall(r"`(aurora_mysql_\w+)`", (ROOT / "docs/reference/metrics.md").read_text()))
