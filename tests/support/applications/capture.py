"""Record what an application sends to MySQL, using the general log."""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from tests.support.cluster import ROOT
from tests.support.mysql_server import MySqlServer, temporary_mysql

_WORKLOADS = ROOT / "scripts" / "bench" / "application_workloads"
#: Each application's workload script and its packages from PyPI. Its name is also the name of its database.
APPLICATIONS = {
    "wordpress": ("wordpress_blog.py", ()),
    "mediawiki": ("mediawiki_site.py", ()),
    "django": ("django_admin.py", ("Django==5.2.*",)),
    "wagtail": ("wagtail_site.py", ("wagtail==8.1.1", "Django==5.2.*")),
    "keystone": ("keystone_service.py", ("keystone==30.0.0", "SQLAlchemy==2.1.*")),
    "optuna": ("optuna_study.py", ("optuna==5.1.0", "SQLAlchemy==2.1.*")),
}


class Event(NamedTuple):
    """One entry of the general log. `command` is Connect, Query or Quit."""

    connection_id: int
    command: str
    sql: str


@dataclass
class Capture:
    """The statements that restore a newly installed application's database, and the workload that followed."""

    database: str
    setup: list[str]
    events: list[Event]


def load_capture(name: str, cache: Path, *, refresh: bool = False) -> Capture:
    """Return an application's capture from `cache`. Record it first if it is missing or its workload has changed."""
    script, packages = APPLICATIONS[name]
    version = hashlib.sha256((_WORKLOADS / script).read_bytes() + repr(packages).encode()).hexdigest()[:12]
    file = cache / f"{name}-{version}.json"
    if refresh or not file.exists():
        print(f"Installing {name} and recording its statements.", file=sys.stderr)
        cache.mkdir(parents=True, exist_ok=True)
        partial = file.with_suffix(".partial")
        partial.write_text(json.dumps(vars(_record(name))))
        partial.replace(file)
    stored = json.loads(file.read_text())
    return Capture(name, stored["setup"], [Event(*event) for event in stored["events"]])


def _record(name: str) -> Capture:
    script, packages = APPLICATIONS[name]
    with tempfile.TemporaryDirectory() as directory, temporary_mysql(["--log-output=TABLE"]) as server:
        python = f"{directory}/.venv/bin/python"
        _run([sys.executable, "-m", "venv", ".venv"], directory)
        _run([python, "-m", "pip", "install", "--no-compile", "PyMySQL", *packages], directory)
        server.query(f"CREATE DATABASE {name}")
        _run([python, str(_WORKLOADS / script), "setup", str(server.port)], directory)
        setup = _dump(server, name)
        with server.connect() as connection, connection.cursor() as cursor:
            cursor.execute("SET GLOBAL general_log = ON")
            _run([python, str(_WORKLOADS / script), "workload", str(server.port)], directory)
            cursor.execute(
                "SELECT thread_id, command_type, argument FROM mysql.general_log "
                "WHERE thread_id > CONNECTION_ID() AND command_type IN ('Connect', 'Query', 'Quit')"
            )
            return Capture(name, setup, [Event(*row[:2], row[2].decode(errors="surrogateescape")) for row in cursor])


def _run(command: list[str], directory: str) -> None:
    done = subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)} failed:\n{done.stdout[-4000:]}")


def _dump(server: MySqlServer, database: str) -> list[str]:
    """Return the statements that create a database with its tables and rows."""
    statements = [server.query(f"SHOW CREATE DATABASE {database}")[0][1], f"USE {database}"]
    statements.append("SET foreign_key_checks = 0")
    with server.connect(database=database) as connection, connection.cursor() as cursor:
        for (table,) in server.query(f"SHOW TABLES FROM {database}"):
            cursor.execute(f"SHOW CREATE TABLE `{table}`")
            statements.append(cursor.fetchone()[1])
            if cursor.execute(f"SELECT * FROM `{table}`"):
                rows = ", ".join(cursor.mogrify("%s", [row]) for row in cursor.fetchall())
                statements.append(f"INSERT INTO `{table}` VALUES {rows}")
    return statements
