"""Decide which commands a fork can run in place of a new interpreter."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[3]
#: The entry points that start further processes.
PARENT_MODULES = ("aurora_mysql.__main__", "aurora_mysql.cluster.cli", "aurora_mysql.manager.main")
FORK_SERVER_MODULE = "aurora_mysql.cluster.fork_server"
MODULES = (
    FORK_SERVER_MODULE,
    *PARENT_MODULES,
    "aurora_mysql.cluster.supervisor.bucket_check_main",
    "aurora_mysql.backup.materialise",
    "aurora_mysql.backup.parquet.main",
    "aurora_mysql.cluster.fleet.etcd_main",
    "aurora_mysql.cluster.fleet.helper_main",
    "aurora_mysql.replication.replica.receiver_main",
    "aurora_mysql.replication.source.encoder_main",
    "replicas.proof",
)
#: The dynamic linker, the C library, the interpreter or the native core reads these variables only while it is loaded.
_STARTUP_PREFIXES = ("LD_", "LC_", "LANG", "MALLOC_", "PYTHON", "AURORA_MYSQL_TEST_")


def find_module(command: Sequence[Any]) -> tuple[str, list[str]] | None:
    """Return the preloaded module that `command` runs and the module's arguments, or None for any other command."""
    if not command or os.fspath(command[0]) != sys.executable:
        return None
    words = [os.fspath(word) for word in command[1:]]
    match words[1:] if words[:1] == ["-P"] else words:
        case ["-m", "aurora_mysql", *arguments]:
            return "aurora_mysql.__main__", arguments
        case ["-m", module, *arguments] if module in MODULES:
            return module, arguments
    return None


def select_startup_variables(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that must be equal in a fork and in the preloaded process."""
    selected = {name: value for name, value in environment.items() if name.startswith(_STARTUP_PREFIXES)}
    if selected.get("PYTHONPATH") == str(ROOT):  # the checkout is installed, so this changes nothing
        del selected["PYTHONPATH"]
    return selected
