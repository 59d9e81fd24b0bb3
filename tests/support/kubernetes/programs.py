"""The programs of a Kubernetes node, unpacked into a cache so that no service is installed."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

_CONDA_PACKAGES = (
    *(f"kubernetes-{part}=1.34" for part in ("server", "node", "client")),
    "kubernetes-helm",
    "coredns",
    "etcd",
    "seaweedfs",
)
_DEBIAN_PACKAGES = ("containerd", "runc", "containernetworking-plugins", "busybox-static")


def install_programs(cache: Path) -> Path:
    """Return a directory with conda-forge's programs in `conda` and Debian's in `debian`. Fill it if necessary."""
    directory = cache / "programs"
    stamp = directory / "installed"
    wanted = " ".join((*_CONDA_PACKAGES, *_DEBIAN_PACKAGES))
    if stamp.exists() and stamp.read_text() == wanted:
        return directory
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    create = ["micromamba", "create", "-y", "-p", directory / "conda", "-c", "conda-forge", *_CONDA_PACKAGES]
    subprocess.run(create, stdout=subprocess.DEVNULL, check=True)
    subprocess.run(["apt-get", "download", "-q", *_DEBIAN_PACKAGES], cwd=directory, check=True)
    for package in directory.glob("*.deb"):
        subprocess.run(["dpkg-deb", "--extract", package, directory / "debian"], check=True)
        package.unlink()
    stamp.write_text(wanted)
    return directory
