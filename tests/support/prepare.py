"""Call the shell functions of scripts/prepare. This module needs only the standard library."""

from __future__ import annotations

import importlib.util
import os
import subprocess
import sys
from pathlib import Path

#: The directory of the native core's sources, relative to a checkout.
CRATE = Path("aurora_mysql/core/native")
_ROOT = Path(__file__).resolve().parents[2]


def run_prepare(commands: str, *paths: Path, checkout: Path = _ROOT) -> str:
    """Run `commands` with `checkout` as $1 and `paths` from $2 on. Return their output, or raise CalledProcessError."""
    shell = ["sh", "-euc", f'. "$1/scripts/prepare"; {commands}', "sh", checkout, *paths]
    return subprocess.check_output(shell, text=True).strip()


def enter_venv(extra: str, *modules: str) -> None:
    """Re-execute the running script in .venv with `extra` installed, unless it can import the project and `modules`."""
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # it would add seconds to each measured start
    needed = ("duckdb", "pymysql", "uvloop", *modules)
    if all(importlib.util.find_spec(name) is not None for name in needed):
        run_prepare('update_core "$1"')
        return
    python = Path(os.environ.get("AURORA_MYSQL_VENV") or _ROOT / ".venv") / "bin" / "python"
    if Path(sys.prefix) == python.parents[1]:
        raise SystemExit(f"{python} lacks one of {', '.join(needed)}: run scripts/test --install-only, or remove .venv")
    prepare = f'. "{_ROOT}/scripts/prepare"; prepare "{_ROOT}" "[{extra}]"; exec "{python}" "$@"'
    os.execv("/bin/sh", ["sh", "-eu", "-c", prepare, "sh", *sys.argv])
