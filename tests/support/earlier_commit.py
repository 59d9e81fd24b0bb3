"""Build an earlier commit of this repository, so that a benchmark can run it beside this checkout."""

from __future__ import annotations

import io
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path

from tests.support.cluster import ROOT
from tests.support.prepare import CRATE, run_prepare


def build_commit(commit: str) -> Path:
    """Return a directory with the files and the optimized core of `commit`, which is built once and then kept."""
    name = subprocess.check_output(["git", "rev-parse", "--verify", f"{commit}^{{commit}}"], cwd=ROOT, text=True)
    checkout = ROOT / ".venv" / "commits" / name.strip()
    if checkout.exists():
        return checkout
    checkout.parent.mkdir(parents=True, exist_ok=True)
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    with (
        tempfile.TemporaryDirectory(dir=checkout.parent) as scratch,
        tarfile.open(fileobj=io.BytesIO(archive)) as files,
    ):
        source = Path(scratch, "source")
        files.extractall(source)
        if (source / CRATE).exists():
            # In a shared target directory, Cargo would take this checkout's newer build for the earlier commit's.
            run_prepare('install_toolchain "$1"; export CARGO_TARGET_DIR="$2/target"; compile_core "$1" "$2"', source)
            shutil.rmtree(source / "target")
        source.rename(checkout)
    return checkout
