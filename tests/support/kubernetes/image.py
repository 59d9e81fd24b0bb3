"""Builds of conf/docker/Dockerfile without an image registry: Buildah, on a base image from debootstrap."""

from __future__ import annotations

import json
import os
import shutil
import ssl
import subprocess
import time
from pathlib import Path

BASE = "docker.io/library/debian:bookworm-slim"
SANDBOX = "localhost/sandbox:latest"
# Only the security updates have the required Rust.
_SECURITY_UPDATES = "deb http://deb.debian.org/debian-security bookworm-security main\n"
# Each change to the core adds gigabytes of layers, and the base image needs its updates.
_MAX_CACHE_AGE_S = 7 * 86400
_AUTHORITIES = "/run/build-authorities.crt"


class Builder:
    """Buildah with its images and layers in `cache`, for a week. It needs root."""

    def __init__(self, cache: Path) -> None:
        self._directory = cache / "buildah"
        stamp = self._directory / "created"
        if stamp.exists() and time.time() - stamp.stat().st_mtime > _MAX_CACHE_AGE_S:
            shutil.rmtree(self._directory)
        (self._directory / "tmp").mkdir(parents=True, exist_ok=True)
        if not stamp.exists():
            stamp.touch()

    def _run(self, *arguments: str | Path, capture: bool = False) -> str:
        # Buildah keeps a cache in /var/lib/containers whatever its options say, and leaves its storage mounted.
        private = ["unshare", "--mount", "sh", "-ec", 'mount -t tmpfs tmpfs /var/lib; exec "$@"', "sh"]
        storage = [f"--root={self._directory}/images", f"--runroot={self._directory}/run", "--storage-driver=overlay"]
        return subprocess.run(
            [*private, "buildah", *storage, *arguments],
            env=os.environ | {"TMPDIR": str(self._directory / "tmp")},
            stdout=subprocess.PIPE if capture else None,
            text=True,
            check=True,
        ).stdout

    def _has_image(self, name: str) -> bool:
        return name in self._run("images", "--format={{.Name}}:{{.Tag}}", capture=True).split()

    def _import_directory(self, root: Path, name: str, *settings: str) -> None:
        container = self._run("from", "scratch", capture=True).strip()
        self._run("add", "--quiet", container, root, "/")
        self._run("config", *settings, container)
        self._run("commit", "--quiet", "--rm", container, name)

    def _create_base(self) -> None:
        root = self._directory / "base"
        shutil.rmtree(root, ignore_errors=True)
        subprocess.run(["unshare", "--mount", "debootstrap", "--variant=minbase", "bookworm", root], check=True)
        with (root / "etc/apt/sources.list").open("a") as sources:
            sources.write(_SECURITY_UPDATES)
        # Like the official image, this one keeps no downloaded packages and starts no services.
        for package in root.glob("var/cache/apt/archives/*.deb"):
            package.unlink()
        (root / "etc/apt/apt.conf.d/clean").write_text('DPkg::Post-Invoke {"rm -f /var/cache/apt/archives/*.deb";};\n')
        (root / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 101\n")
        (root / "usr/sbin/policy-rc.d").chmod(0o755)
        self._import_directory(root, BASE, "--env=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
        shutil.rmtree(root)

    def _list_registry_mounts(self) -> list[str]:
        """Give pip and Cargo this machine's authorities and index. As mounts, these settings stay out of the image."""
        index = f"index-url = {os.environ['PIP_INDEX_URL']}\n" if "PIP_INDEX_URL" in os.environ else ""
        (self._directory / "pip.conf").write_text(f"[global]\ncert = {_AUTHORITIES}\ntimeout = 180\n{index}")
        (self._directory / "cargo.toml").write_text(f'[http]\ncainfo = "{_AUTHORITIES}"\n')
        mounts = {
            _AUTHORITIES: ssl.get_default_verify_paths().cafile,
            "/etc/pip.conf": self._directory / "pip.conf",
            "/.cargo/config.toml": self._directory / "cargo.toml",
        }
        return [f"--volume={outside}:{inside}:ro" for inside, outside in mounts.items()]

    def build(self, checkout: Path, name: str) -> None:
        if not self._has_image(BASE):
            self._create_base()
        dockerfile = checkout / "conf/docker/Dockerfile"
        options = ["--layers", "--pull-never", "--isolation=chroot", *self._list_registry_mounts()]
        files = [f"--file={dockerfile}", f"--ignorefile={dockerfile}.dockerignore"]
        self._run("build", *options, *files, f"--tag={name}", checkout)

    def build_sandbox(self, busybox: Path) -> None:
        """Build the image of the process that holds a pod's namespaces."""
        if self._has_image(SANDBOX):
            return
        root = self._directory / "sandbox"
        root.mkdir(exist_ok=True)
        shutil.copy(busybox, root)
        command = json.dumps(["/busybox", "sleep", "inf"])
        self._import_directory(root, SANDBOX, f"--entrypoint={command}", "--user=65535")

    def export(self, name: str, archive: Path) -> None:
        """Write an image to an archive that containerd imports."""
        archive.unlink(missing_ok=True)
        self._run("push", "--quiet", name, f"docker-archive:{archive}:{name}")
        archive.chmod(0o644)
