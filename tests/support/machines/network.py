"""Hosts in network namespaces joined by a bridge, with partitions by nftables and delays by wirefilter."""

from __future__ import annotations

import ctypes
import os
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.cluster import wait_for

#: The host that has the bridge and runs the clients.
CLIENT = 254
_CLONE_NEWNET = 0x4000_0000
_libc = ctypes.CDLL(None, use_errno=True)


def missing_requirement() -> str:
    """Return why network namespaces cannot be used here, or "" if they can."""
    missing = [tool for tool in ("cc", "ip", "nft", "etcd", "wirefilter", "vde_switch") if not shutil.which(tool)]
    if missing or os.geteuid():
        return f"needs {', '.join(missing) or 'root'}"
    return "" if subprocess.run(["unshare", "--net", "true"]).returncode == 0 else "needs network namespaces"


def address(host: int) -> str:
    return f"10.77.0.{host}"


class Network:
    """A network of hosts numbered from 1. :meth:`close` removes it."""

    def __init__(self, directory: Path) -> None:
        self._directory, self._prefix = directory, f"aurora-{secrets.token_hex(3)}"
        self._hosts: list[int] = []
        self._processes: list[subprocess.Popen[bytes]] = []
        self._make(CLIENT)
        self._ip(CLIENT, "link add name switch type bridge", f"addr add {address(CLIENT)}/24 dev switch")
        self._ip(CLIENT, "link set switch up")

    def get_path(self, host: int) -> str:
        return f"/run/netns/{self._prefix}-{host}"

    def command(self, host: int, *words: str) -> list[str]:
        return ["nsenter", f"--net={self.get_path(host)}", *words]

    def _ip(self, host: int, *lines: str) -> None:
        subprocess.run(self.command(host, "ip", "-batch", "-"), input="\n".join(lines), text=True, check=True)

    def _make(self, host: int) -> None:
        subprocess.run(["ip", "netns", "add", f"{self._prefix}-{host}"], check=True)
        self._hosts.append(host)
        self._ip(host, "link set lo up")

    def add(self, host: int) -> None:
        self._make(host)
        pair = f"link add name port{host} type veth peer name wire netns {self._prefix}-{host}"
        self._ip(CLIENT, pair, f"link set port{host} master switch up")
        self._ip(host, f"addr add {address(host)}/24 dev wire", "link set wire up")

    def accept(self, host: int, addresses: str) -> None:
        """Give `host` a whole range of addresses."""
        self._ip(host, f"route replace local {addresses} dev lo")

    def route(self, addresses: str, via: int) -> None:
        """Send the clients' packets for a range of addresses to the host `via`."""
        self._ip(CLIENT, f"route replace {addresses} via {address(via)}")

    @contextmanager
    def inside(self, host: int = CLIENT) -> Iterator[None]:
        """Create this thread's new sockets in the host's namespace during the `with` block."""
        with open("/proc/thread-self/ns/net") as before, open(self.get_path(host)) as wanted:
            assert _libc.setns(wanted.fileno(), _CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
            try:
                yield
            finally:
                assert _libc.setns(before.fileno(), _CLONE_NEWNET) == 0

    def drop_incoming(self, host: int, to: list[int], ports: str = "") -> None:
        """Drop packets that reach `host` from the hosts `to`, optionally only for `ports` (an nftables set)."""
        sources = f"ip saddr {{ {', '.join(map(address, to))} }}"
        rules = [f"{sources} tcp {side} {{ {ports} }}" for side in ("sport", "dport")] if ports else [sources]
        text = "table ip cut { chain arriving { type filter hook input priority 0; %s; }; }\n"
        self._nft(host, text % "; ".join(f"{rule} drop" for rule in rules))

    def cut(self, some: list[int], others: list[int]) -> None:
        for one, other in ((some, others), (others, some)):
            for host in one:
                self.drop_incoming(host, other)

    def heal(self) -> None:
        for host in self._hosts:
            self._nft(host, "flush ruleset\n")

    def _nft(self, host: int, text: str) -> None:
        subprocess.run(self.command(host, "nft", "-f", "-"), input=text, text=True, check=True)

    def delay(self, host: int, delay_ms: float, *neighbours: int) -> None:
        """Delay every packet to and from `host` by `delay_ms`. Its `neighbours` are behind the same link."""
        if not delay_ms:
            self._ip(CLIENT, f"link set port{host} master switch")
            return
        near, far, spur, hub = (f"{part}{len(self._processes)}" for part in ("near", "far", "spur", "hub"))
        self._ip(
            CLIENT, *(f"tuntap add dev {tap} mode tap" for tap in (near, far)), f"link add name {spur} type bridge"
        )
        self._run("vde_switch", "--hub", "--nostdin", "--tap", near, "--sock", str(self._directory / hub))
        wait_for((self._directory / hub / "ctl").exists, 10, "the hub")
        self._run("wirefilter", "-v", f"{self._directory / hub}:tap://{far}", "-d", f"{delay_ms:g}")
        self._ip(CLIENT, f"link set {spur} up", f"link set {near} master {spur} up", f"link set {far} master switch up")
        self._ip(CLIENT, *(f"link set port{one} master {spur}" for one in (host, *neighbours)))

    def _run(self, *words: str) -> None:
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        self._processes.append(subprocess.Popen(self.command(CLIENT, *words), stdin=subprocess.PIPE, **quiet))

    def close(self) -> None:
        for process in self._processes:
            process.kill()
            process.communicate()
        for host in self._hosts:
            subprocess.run(["ip", "netns", "delete", f"{self._prefix}-{host}"], check=True)
