"""Re-execute the importing script in the checkout's .venv, creating it if needed. Import this module first.

An interpreter that already has the benchmarks' dependencies is used as it is. In both cases, the native core is
compiled if its sources have changed.
"""

from __future__ import annotations

import importlib.util
import os
import sys
from pathlib import Path

from tests.support.prepare import run_prepare

_ROOT = Path(__file__).resolve().parents[2]
_NEEDED = ("duckdb", "pymysql", "uvloop")


def _enter() -> None:
    if all(importlib.util.find_spec(name) is not None for name in _NEEDED):
        run_prepare('update_core "$1"')
        return
    python = _ROOT / ".venv" / "bin" / "python"
    if Path(sys.prefix) == python.parents[1]:
        raise SystemExit(f"{python} lacks one of {', '.join(_NEEDED)}: remove .venv and start again")
    prepare = f'. "{_ROOT}/scripts/prepare"; prepare "{_ROOT}" "[bench]"; exec "{python}" "$@"'
    os.execv("/bin/sh", ["sh", "-eu", "-c", prepare, "sh", *sys.argv])


_enter()
