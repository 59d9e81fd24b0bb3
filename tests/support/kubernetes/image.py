"""Builds of conf/docker/Dockerfile without an image registry: Buildah, on stand-ins for the official images."""

from __future__ import annotations

import json
import os
import shutil
import ssl
import subprocess
import time
from pathlib import Path

from tests.support.installation import PYTHON_VERSION, find_rust

PYTHON_IMAGE = f"docker.io/library/python:{PYTHON_VERSION}-slim-bookworm"
RUST_IMAGE = "docker.io/library/rust:1.100-slim-bookworm"
SANDBOX = "localhost/sandbox:latest"
_SECURITY_UPDATES = "deb http://deb.debian.org/debian-security bookworm-security main\n"
# Each change to the core adds gigabytes of layers, and the base image needs its updates.
_MAX_CACHE_AGE_S = 7 * 86400
_AUTHORITIES = "/run/build-authorities.crt"
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def _add_python(root: Path) -> None:
    """Install conda-forge's Python, with its commands where the official image has them."""
    # Directly in /usr/local, its libraries would take the place of Debian's in all other programs.
    prefix = Path("/usr/local/python")
    packages = [f"python={PYTHON_VERSION}", f"python_abi={PYTHON_VERSION}=*_cp{PYTHON_VERSION.replace('.', '')}"]
    places = [f"--prefix={root / prefix.relative_to('/')}", f"--relocate-prefix={prefix}"]
    create = ["micromamba", "create", "-y", "--always-copy", *places, "-c", "conda-forge", *packages]
    subprocess.run(create, stdout=subprocess.DEVNULL, check=True)
    for name in ("python", "python3", f"python{PYTHON_VERSION}"):
        (root / "usr/local/bin" / name).symlink_to(prefix / "bin" / name)


def _add_rust(root: Path) -> None:
    """Copy this machine's Rust into the two directories of the official image. Links replace rustup's proxies."""
    if find_rust() in (Path("/usr"), Path("/usr/local")):
        raise SystemExit("The stand-in for Rust's image needs a Rust in a directory of its own, such as rustup's.")
    toolchain = Path("rustup/toolchains/local")
    shutil.copytree(find_rust(), root / "usr/local" / toolchain, symlinks=True, ignore=shutil.ignore_patterns("doc"))
    programs = root / "usr/local/cargo/bin"
    programs.mkdir(parents=True)
    for name in ("cargo", "rustc"):
        (programs / name).symlink_to("../.." / toolchain / "bin" / name)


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

    def _create_python_image(self) -> None:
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
        _add_python(root)
        self._import_directory(root, PYTHON_IMAGE, f"--env=PATH={_PATH}")
        shutil.rmtree(root)

    def _create_rust_image(self) -> None:
        """The Dockerfile only copies from this image, so it needs no operating system."""
        root = self._directory / "rust"
        shutil.rmtree(root, ignore_errors=True)
        _add_rust(root)
        self._import_directory(root, RUST_IMAGE, f"--env=PATH=/usr/local/cargo/bin:{_PATH}")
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
        if not self._has_image(PYTHON_IMAGE):
            self._create_python_image()
        if not self._has_image(RUST_IMAGE):
            self._create_rust_image()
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
