"""Call the shell functions of scripts/prepare. This module needs only the standard library."""

from __future__ import annotations

import subprocess
from pathlib import Path

#: The directory of the native core's sources, relative to a checkout.
CRATE = Path("aurora_mysql/core/native")
_ROOT = Path(__file__).resolve().parents[2]


def run_prepare(commands: str, *paths: Path, checkout: Path = _ROOT) -> str:
    """Run `commands` with `checkout` as $1 and `paths` from $2 on. Return their output, or raise CalledProcessError."""
    shell = ["sh", "-euc", f'. "$1/scripts/prepare"; {commands}', "sh", checkout, *paths]
    return subprocess.check_output(shell, text=True).strip()
