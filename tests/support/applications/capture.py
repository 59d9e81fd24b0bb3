"""Install applications, record their workloads on MySQL, and cache the recordings."""

from __future__ import annotations

import gzip
import hashlib
import json
import os
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from tests.support.applications.recorder import Event, run_recorder
from tests.support.cluster import ROOT
from tests.support.mysql_server import temporary_mysql
from tests.support.prepare import run_prepare

WORKLOADS = ROOT / "scripts" / "bench" / "application_workloads"
DEFAULT_CACHE = Path.home() / ".cache" / "aurora-mysql" / "applications"


class Application(NamedTuple):
    """An application's workload script, the number of rounds to record, and its packages by registry."""

    script: str
    round_count: int
    pypi: tuple[str, ...] = ()
    debian: tuple[str, ...] = ()
    conda: tuple[str, ...] = ()
    npm: tuple[str, ...] = ()


_PHP = ("php-cli", "php-mysql")
#: An application's name is also the name of its database.
APPLICATIONS = {
    "wordpress": Application("wordpress_blog.py", 32, debian=(*_PHP, "wordpress", "wordpress-theme-twentytwentythree")),
    "mediawiki": Application("mediawiki_site.py", 16, debian=(*_PHP, "mediawiki")),
    "django": Application("django_admin.py", 64, pypi=("Django==5.2.*",)),
    "wagtail": Application("wagtail_site.py", 16, pypi=("wagtail==8.1.1", "Django==5.2.*")),
    "keystone": Application("keystone_service.py", 16, pypi=("keystone==30.0.0", "SQLAlchemy==2.1.*")),
    "optuna": Application("optuna_study.py", 20, pypi=("optuna==5.1.0", "SQLAlchemy==2.1.*")),
    "airflow": Application("airflow_scheduler.py", 16, pypi=("apache-airflow==3.4.*", "aiomysql")),
    "gitea": Application("gitea_issues.py", 20, conda=("gitea=1.25",)),
    "vendure": Application("vendure_shop.py", 16, npm=("@vendure/core@3.5", "mysql2@3.15")),
}


@dataclass
class Capture:
    """The commands that install an application in an empty database, and the rounds of requests that followed."""

    database: str
    installation: list[Event]
    rounds: list[list[Event]]


def load_capture(name: str, cache: Path = DEFAULT_CACHE, *, refresh: bool = False) -> Capture:
    """Return an application's capture from `cache`. Record it first if it is missing or its workload has changed."""
    file = locate_capture(name, cache)
    if refresh or not file.exists():
        print(f"Installing {name} and recording its statements.", file=sys.stderr)
        with tempfile.TemporaryDirectory() as directory, temporary_mysql() as server:
            install_application(APPLICATIONS[name], Path(directory))
            server.query(f"CREATE DATABASE {name}")
            write_capture(file, _record(name, Path(directory), server.port))
    return read_capture(file)


def locate_capture(name: str, cache: Path) -> Path:
    application = APPLICATIONS[name]
    version = hashlib.sha256((WORKLOADS / application.script).read_bytes() + repr(application).encode())
    return cache / f"{name}-{version.hexdigest()[:12]}.json.gz"


def write_capture(file: Path, capture: Capture) -> None:
    text = json.dumps(vars(capture), default=lambda argument: argument.decode("latin-1"))
    file.parent.mkdir(parents=True, exist_ok=True)
    partial = file.with_suffix(".partial")
    partial.write_bytes(gzip.compress(text.encode(), 3))
    partial.replace(file)


def read_capture(file: Path) -> Capture:
    stored = json.loads(gzip.decompress(file.read_bytes()))
    installation, *rounds = (
        [Event(*event[:2], event[2].encode("latin-1"), *event[3:]) for event in events]
        for events in (stored["installation"], *stored["rounds"])
    )
    return Capture(stored["database"], installation, rounds)


def install_application(application: Application, directory: Path) -> None:
    uv = Path(sys.executable).with_name("uv")
    if not uv.exists():
        run_prepare('"$2" -m pip install -q -c "$1/conf/constraints.txt" uv', Path(sys.executable))
    _run(directory, uv, "venv", "--python", sys.executable, ".venv")
    if application.pypi:
        _run(directory, uv, "pip", "install", "--python", ".venv", "PyMySQL", *application.pypi)
    if application.conda:
        _run(directory, "micromamba", "create", "-y", "-p", "./conda", "-c", "conda-forge", *application.conda)
    if application.npm:
        flags = ("--prefix=.", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier")
        _run(directory, "npm", "install", *flags, *application.npm)
    if application.debian and subprocess.run(["dpkg", "-s", *application.debian], capture_output=True).returncode:
        command = ["apt-get", "install", "-y", "--no-install-recommends", *application.debian]
        if os.geteuid() != 0:
            raise SystemExit(f"Run this as root first: {' '.join(command)}")
        _run(directory, "apt-get", "update")
        _run(directory, "env", "DEBIAN_FRONTEND=noninteractive", *command)


def run_workload(application: Application, directory: Path, port: int, *arguments: str) -> None:
    script = WORKLOADS / application.script
    _run(directory, directory / ".venv/bin/python", script, str(port), str(application.round_count), *arguments)


def _record(name: str, directory: Path, server_port: int) -> Capture:
    application = APPLICATIONS[name]
    with run_recorder(server_port) as recorder:
        run_workload(application, directory, recorder.port)
    installation, *rounds, _shutdown = recorder.rounds
    return Capture(name, installation, rounds)


def _run(directory: Path, *command: str | Path) -> None:
    log = directory / "output.log"
    with log.open("wb") as output:
        done = subprocess.run(command, cwd=directory, stdout=output, stderr=subprocess.STDOUT)
    if done.returncode:
        raise RuntimeError(f"{' '.join(map(str, command))} failed:\n{log.read_text(errors='replace')[-4000:]}")
