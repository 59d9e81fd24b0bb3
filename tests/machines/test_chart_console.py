"""Three machines run the configuration that the chart renders, and stand in for its pods. Kubernetes doesn't run."""

from __future__ import annotations

import base64
import socket
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.kubernetes.console_checks import ConsoleUser
from tests.support.machines.fleet import build_hosts_prefix
from tests.support.machines.network import address
from tests.support.machines.peers import PeerFleet
from tests.support.preloaded.plugin import preload
from tests.unit.test_chart import HELM, Objects, decode, find_config, find_pod, render

pytestmark = [pytest.mark.cluster, pytest.mark.skipif(HELM is None, reason="not installed: helm")]

PODS = (1, 2, 3)
#: Other tests keep the host busy, which must not cause failovers.
SETTINGS = {"failover": {"machine_timeout_s": 8}}


class Pods(PeerFleet):
    """Does the work of Helm, the kubelet and the Services. `target` is the machine to which all Services lead."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.root, self.target, self.objects = directory, 1, Objects()
        self._look_up = socket.getaddrinfo
        self.secrets = render({"console": {"enabled": True}})
        self.authority = directory / "ca.crt"
        self.authority.write_text(self.secrets["ConfigMap/db-ca"]["data"]["ca.crt"])
        lines = (f"{address(number)} db-{number - 1}.db-peers.shop.svc.cluster.local\n" for number in PODS)
        (directory / "hosts").write_text("127.0.0.1 localhost\n" + "".join(lines))
        for number in PODS:
            self[number].hosts_file = directory / "hosts"
            self[number].environment = {"AURORA_MYSQL_ADMIN_PASSWORD": self.password}

    @property
    def password(self) -> str:
        return decode(self.secrets, "db-admin", "password").decode()

    def apply(self, *, has_console: bool) -> None:
        """Write the configuration and the Secrets for the pods that start from now on."""
        self.objects = render({"console": {"enabled": has_console}, "settings": SETTINGS})
        for volume in (one for one in find_pod(self.objects)["spec"]["volumes"] if "secret" in one):
            for entry, content in self.secrets[f"Secret/{volume['secret']['secretName']}"]["data"].items():
                path = self.root / "etc/aurora-mysql" / volume["name"] / entry
                path.parent.mkdir(parents=True, exist_ok=True)
                path.touch(mode=0o600)
                path.write_bytes(base64.b64decode(content))
        self.config = self.root / f"console-{has_console}.toml"
        self.config.write_text(find_config(self.objects)["data"]["cluster.toml"].replace("/etc/", f"{self.root}/etc/"))

    def begin(self, *numbers: int) -> None:
        arguments = find_pod(self.objects)["spec"]["containers"][0]["args"][2:]
        for number in numbers:
            self[number].config = self.config
            self[number].begin(*(word.replace("$(POD_NAME)", f"db-{number - 1}") for word in arguments))

    def roll_out(self, *, has_console: bool) -> None:
        self.apply(has_console=has_console)
        for number in reversed(PODS):
            self.stop(number)
            self.begin(number)
            self.wait_ready(number)
        self.wait_healthy(timeout_s=120)

    def resolve(self, host: str, port: int, *arguments: int, **options: int) -> list[tuple]:
        """Replace `socket.getaddrinfo`, so that a Service's name and port lead to its target port on one machine."""
        if str(host).endswith(".shop.svc.cluster.local"):
            [mapping] = self.objects[f"Service/{host.partition('.')[0]}"]["spec"]["ports"]
            assert port == mapping["port"]
            host, port = address(self.target), mapping["targetPort"]
        return self._look_up(host, port, *arguments, **options)


@pytest.mark.parametrize("rolls_out", [False, pytest.param(True, marks=pytest.mark.exhaustive)])
def test_one_value_turns_on_the_console_and_iam_logins(tmp_path, monkeypatch, rolls_out):
    with preload(*build_hosts_prefix(tmp_path / "hosts")), closing(Pods(tmp_path)) as pods, pods.network.inside():
        monkeypatch.setattr(socket, "getaddrinfo", pods.resolve)
        pods.apply(has_console=not rolls_out)
        pods.begin(*PODS)
        pods.wait_ready(*PODS)
        if rolls_out:
            pods.roll_out(has_console=True)
        user = ConsoleUser("shop", pods.authority, pods.password)
        key = user.read_key(lambda: pods[2].run("env"))
        user.create_app_user()
        for pods.target in PODS:
            user.check_console()
            user.check_tokens()
        assert pods[3].run("url", "--reader").endswith("@db-reader.shop.svc.cluster.local:3306/\n")
        if not rolls_out:
            return

        pods.roll_out(has_console=False)
        assert not any(user.try_token(suffix) for suffix in ("", "-reader", "-routing"))
        pods.roll_out(has_console=True)
        pods.empty(3)
        pods.begin(3)
        pods.wait_ready(3)
        assert user.read_key(lambda: pods[3].run("env")) == key
        user.check_console()
        user.check_tokens()
