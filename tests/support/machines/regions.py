"""Start and observe the regions of a global database."""

from __future__ import annotations

import http.client
import secrets
from contextlib import closing
from pathlib import Path
from typing import Any

from aurora_mysql.encryption.local_key import create_key_file
from tests.support.cluster import wait_for
from tests.support.machines.bucket import ENVIRONMENT
from tests.support.machines.fleet import Fleet, Host
from tests.support.machines.network import address
from tests.support.machines.peers import PeerFleet

HEALTH_PORT = 3314
REGIONS = ("east", "west")


class RegionFleet(PeerFleet):
    """Two regions of `size` machines, as the manual sets them up: each has its own file and its own key.

    `config` is added to both files, with `{region}` for the name. It may continue `[endpoints]`.
    """

    def __init__(self, directory: Path, size: int, config: str = "", round_trip_ms: float = 0) -> None:
        super().__init__(directory)
        self.directory, self._extra = directory, config
        self.numbers = {name: list(range(1 + at * size, 1 + (at + 1) * size)) for at, name in enumerate(REGIONS)}
        for name, numbers in self.numbers.items():
            create_key_file(directory / f"{name}.key")
            self.write_config(name, primary="" if name == "east" else "east")
            for number in numbers:
                self[number].config, self[number].environment = directory / f"{name}.toml", ENVIRONMENT
        if round_trip_ms:
            self.network.delay(self.numbers["west"][0], round_trip_ms / 2, *self.numbers["west"][1:])

    def write_config(self, name: str, *, primary: str) -> None:
        peers = {region: ", ".join(map(address, numbers)) for region, numbers in self.numbers.items()}
        (self.directory / f"{name}.toml").write_text(
            f'[endpoints]\nhost = "0.0.0.0"\nreader_host = "0.0.0.0"\n{self._extra.format(region=name)}\n'
            f'{self.COMMON_CONFIG}[encryption]\nkey = "local:{self.directory}/{name}.key"\n'
            f'[machines]\nregion = "{name}"\npeers = "{peers[name]}"\nprimary_peers = "{peers.get(primary, "")}"\n'
            f'secret_file = "{self.secret_file}"\n'
        )

    def start_region(self, name: str) -> None:
        """Start the region's machines that don't run, and wait until all are ready."""
        processes = {number: self[number].process for number in self.numbers[name]}
        self.begin(*(number for number, one in processes.items() if one is None or one.poll() is not None))
        self.wait_ready(*self.numbers[name])

    def first(self, name: str) -> Host:
        return self[self.numbers[name][0]]

    def find_leader(self, name: str) -> Host:
        """Return the machine whose instance has the region's volume open."""
        leader = wait_for(lambda: describe_region(self.first(name)).get("leader"), 60, f"a leader in {name}")
        return self[self.numbers[name][int(leader.removeprefix("machine-")) - 1]]

    def cut(self) -> None:
        self.network.cut(*self.numbers.values())

    def query_copy(self, host: Host, sql: str, *restore: str) -> list[str]:
        """Restore a new cluster with the command `restore` on `host`, and return the lines of a query's result."""
        target = ("--data-dir", str(self.directory / f"copy-{secrets.token_hex(4)}"))
        host.run(*restore, "--target-dir", target[1])
        (config := self.directory / "copy.toml").write_text(self.COMMON_CONFIG)
        target += ("--config", str(config))
        try:
            host.run("start", *target, "--port=0", "--reader-port=0", "--routing-port=0", "--readers", "0", "--detach")
            return host.run("client", *target, "--", "-N", "-e", sql).splitlines()
        finally:
            host.cli("stop", *target)


def find_other(name: str) -> str:
    return REGIONS[1 - REGIONS.index(name)]


def describe_region(host: Host, name: str = "") -> dict[str, Any]:
    """Return what `host` knows about the region `name`, or about its own. It is empty if the host doesn't answer."""
    regions = (host.status() or {}).get("regions")
    return next((one for one in regions["list"] if one["name"] == (name or regions["own"])), {}) if regions else {}


def wait_following(primary: Host, secondary: Host, timeout_s: float = 60) -> int:
    """Wait until the secondary's quorum has the primary's last commit, and both know it. Return that LSN."""
    seen: list[Any] = []

    def find_lsn() -> int | None:
        status, own = primary.status(), describe_region(secondary)
        seen[:] = [describe_region(primary), own, describe_region(primary, own.get("name", "-"))]
        if [one.get("state") for one in seen] != ["writing", "following", "following"] or not status["volume"]:
            return None
        return own["lsn"] if own["lsn"] == seen[2]["lsn"] == status["volume"]["vdl"] else None

    try:
        return wait_for(find_lsn, timeout_s, "the secondary to follow", every_s=0.2)
    except AssertionError as error:
        raise AssertionError(f"{error}: {seen}\n{primary.logs()[-2000:]}\n{secondary.logs()[-3000:]}") from None


def check_writer(fleet: Fleet, number: int, query: str = "") -> bool:
    """Return whether a load balancer would take the machine for the writer's."""
    with fleet.network.inside(), closing(http.client.HTTPConnection(fleet[number].address, HEALTH_PORT, 5)) as client:
        client.request("GET", f"/writer{query}")
        return client.getresponse().status == 200
