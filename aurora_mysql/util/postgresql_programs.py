"""Find PostgreSQL's server programs, which distributions keep outside the PATH."""

from __future__ import annotations

import os
import pwd
import re
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

from aurora_mysql.errors import ConfigError

DIRECTORY_VARIABLE = "AURORA_MYSQL_POSTGRESQL_BIN"
#: The format of query trees is internal to PostgreSQL, so only tested major versions are accepted.
VERSIONS = (18, 17, 16, 15)
_USUAL_DIRECTORIES = ("/usr/lib/postgresql/{}/bin", "/usr/pgsql-{}/bin")


class Installation(NamedTuple):
    directory: Path
    version: int


def find_postgresql() -> Installation:
    """Return a supported installation. Raises ConfigError, which says what to install."""
    if chosen := os.environ.get(DIRECTORY_VARIABLE):
        candidates = [Path(chosen).absolute()]
    else:
        candidates = [Path(pattern.format(version)) for version in VERSIONS for pattern in _USUAL_DIRECTORIES]
        if program := shutil.which("postgres"):
            candidates.append(Path(program).resolve().parent)
    for directory in candidates:
        if (version := _read_version(directory)) in VERSIONS:
            return Installation(directory, version)
    raise ConfigError(
        f"the PostgreSQL endpoint needs the server programs of PostgreSQL {min(VERSIONS)} to {max(VERSIONS)}, which"
        f" are not {f'in {chosen}' if chosen else 'installed'}: run `apt-get install postgresql`, or set"
        f" {DIRECTORY_VARIABLE} to the directory of `postgres` and `initdb`"
    )


def _read_version(directory: Path) -> int:
    if not all(os.access(directory / name, os.X_OK) for name in ("postgres", "initdb")):
        return 0
    output = subprocess.run([directory / "postgres", "--version"], capture_output=True, text=True, check=False).stdout
    match = re.search(r"\(PostgreSQL\) (\d+)", output)
    return int(match[1]) if match else 0


def choose_account() -> pwd.struct_passwd | None:
    """Return the account to run PostgreSQL as, because it refuses to run as root, or None for the current one."""
    if os.geteuid():
        return None
    try:
        return pwd.getpwnam("postgres")
    except KeyError:
        return pwd.getpwnam("nobody")
