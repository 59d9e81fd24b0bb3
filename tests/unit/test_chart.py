"""The Helm chart, linted and rendered. scripts/compliance/kubernetes runs it on a kubelet."""

from __future__ import annotations

import base64
import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509
from cryptography.x509.verification import PolicyBuilder, Store

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.peer_list import parse_peers
from aurora_mysql.encryption.local_key import LocalKey
from tests.support.cluster import ROOT

#: `scripts/test --system` installs the program here.
HELM = shutil.which("helm", path=f"{sys.prefix}/helm/bin{os.pathsep}{os.environ.get('PATH', '')}")
pytestmark = pytest.mark.skipif(HELM is None, reason="not installed: helm")

CHART = ROOT / "conf/helm"
ALERTS = (ROOT / "conf/alerts.yml").read_text()
EXISTING = {kind: {"existingSecret": f"own-{kind}"} for kind in ("admin", "peers", "encryption", "tls")}
BUCKET = {"url": "s3://backups/new", "endpoint": "https://s3.example", "existingSecret": "s3", "existingCaSecret": "ca"}
EAST = [f"db-{number}.db-peers.shop.svc.east.local" for number in range(3)]
WEST = {"name": "west", "primaryPeers": EAST}
VALUE_SETS = {
    "defaults": {},
    "restore": {**EXISTING, "backup": BUCKET, "restore": {"from": "s3://backups/old", "to": "2026-12-31T09:14:00Z"}},
    "unencrypted": {**EXISTING, "encryption": {"enabled": False}, "tls": {"required": False}, "resources": None},
    "secondary": {**EXISTING, "backup": BUCKET, "region": {**WEST, "headless": True}},
    "maintenance": {**EXISTING, "maintenance": True},
    "large": {
        **EXISTING,
        "readers": 15,
        "postgresql": {"enabled": True},
        "console": {"enabled": True},
        "image": {"pullSecrets": ["registry"]},
        "storage": {"className": "fast"},
        "services": {
            "reader": {"type": "LoadBalancer", "annotations": {"a": "b"}, "loadBalancerSourceRanges": ["::/0"]}
        },
        "prometheus": {"podMonitor": True, "rules": ALERTS, "labels": {"release": "monitoring"}},
        "podLabels": {"team": "shop"},
        "podAnnotations": {"a": "b"},
        "nodeSelector": {"disk": "ssd"},
        "tolerations": [{"operator": "Exists"}],
        "extraEnv": [{"name": "TZ", "value": "UTC"}],
        "extraVolumes": [{"name": "files", "emptyDir": {}}],
        "extraVolumeMounts": [{"name": "files", "mountPath": "/files"}],
    },
}

Objects = dict[str, dict[str, Any]]


def run_helm(*arguments: str | Path, values: object) -> subprocess.CompletedProcess[str]:
    command = [HELM, *arguments, "--namespace=shop", "--kube-version=1.34.0", "--values=-"]
    return subprocess.run(command, input=yaml.safe_dump(values), capture_output=True, text=True, timeout=120)


def render(values: object, name: str = "db") -> Objects:
    """Return the release's objects by "KIND/NAME"."""
    done = run_helm("template", name, CHART, values=values)
    assert done.returncode == 0, done.stderr
    return {f"{item['kind']}/{item['metadata']['name']}": item for item in yaml.safe_load_all(done.stdout) if item}


def find_pod(objects: Objects) -> dict[str, Any]:
    return objects["StatefulSet/db"]["spec"]["template"]


def list_secret_files(objects: Objects) -> set[str]:
    pod = find_pod(objects)["spec"]
    mounts = {mount["name"]: mount["mountPath"] for mount in pod["containers"][0]["volumeMounts"]}
    secrets = [volume for volume in pod["volumes"] if "secret" in volume]
    return {f"{mounts[volume['name']]}/{item['path']}" for volume in secrets for item in volume["secret"]["items"]}


def find_config(objects: Objects) -> dict[str, Any]:
    [name] = (volume["configMap"]["name"] for volume in find_pod(objects)["spec"]["volumes"] if "configMap" in volume)
    return objects[f"ConfigMap/{name}"]


def load_settings(objects: Objects, directory: Path) -> ClusterConfig:
    """Load the pods' configuration, with the files of their Secrets below `directory`."""
    for name in list_secret_files(objects):
        file = Path(f"{directory}{name}")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    path = directory / "cluster.toml"
    path.write_text(find_config(objects)["data"]["cluster.toml"].replace("/etc/", f"{directory}/etc/"))
    return load_config(path)


def decode(objects: Objects, secret: str, entry: str) -> bytes:
    return base64.b64decode(objects[f"Secret/{secret}"]["data"][entry])


@pytest.fixture(scope="module")
def defaults() -> Objects:
    return render({})


@pytest.fixture(scope="module", params=VALUE_SETS)
def objects(request: pytest.FixtureRequest) -> Objects:
    return render(VALUE_SETS[request.param])


@pytest.mark.parametrize("name", VALUE_SETS)
def test_lint_finds_nothing(name: str) -> None:
    done = run_helm("lint", "--strict", CHART, values=VALUE_SETS[name])
    assert done.returncode == 0, done.stdout


def test_pods_meet_the_restricted_security_standard(objects: Objects) -> None:
    pod = find_pod(objects)["spec"]
    assert pod["securityContext"]["runAsNonRoot"]
    assert pod["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert pod["automountServiceAccountToken"] is False
    assert {kind for volume in pod["volumes"] for kind in volume} == {"name", "configMap", "emptyDir", "secret"}
    [container] = pod["containers"]
    restricted = {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True, "capabilities": {"drop": ["ALL"]}}
    assert container["securityContext"] == restricted


def test_the_mirror_gets_memory_unless_the_user_has_mounted_some() -> None:
    own = {
        "extraVolumes": [{"name": "own", "emptyDir": {}}],
        "extraVolumeMounts": [{"name": "own", "mountPath": "/dev/shm"}],
    }
    for values, expected in (({}, {"medium": "Memory", "sizeLimit": "1Gi"}), (own, {})):
        pod = find_pod(render({**EXISTING, "postgresql": {"enabled": True}, **values}))["spec"]
        [name] = (mount["name"] for mount in pod["containers"][0]["volumeMounts"] if mount["mountPath"] == "/dev/shm")
        assert {"name": name, "emptyDir": expected} in pod["volumes"]


def test_every_file_of_the_settings_is_mounted(objects: Objects, tmp_path: Path) -> None:
    lines = find_config(objects)["data"]["cluster.toml"].splitlines()
    assert {line[line.index("/etc/") : -1] for line in lines if "/etc/" in line} == list_secret_files(objects)
    data_mount = {"name": "data", "mountPath": str(load_settings(objects, tmp_path).data_dir.parent)}
    assert data_mount in find_pod(objects)["spec"]["containers"][0]["volumeMounts"]


def test_services_lead_to_the_ports_of_their_endpoints(tmp_path: Path) -> None:
    objects = render(VALUE_SETS["large"])
    config = load_settings(objects, tmp_path)
    services = {name.removeprefix("Service/"): item["spec"] for name, item in objects.items() if "Service/" in name}
    assert all(
        spec["selector"].items() <= find_pod(objects)["metadata"]["labels"].items() for spec in services.values()
    )
    assert services.pop("db-peers")["publishNotReadyAddresses"]
    assert {name: spec["ports"][0]["targetPort"] for name, spec in services.items()} == {
        "db": config.port,
        "db-reader": config.reader_port,
        "db-routing": config.routing_port,
        "db-postgresql": config.postgresql_port,
        "db-postgresql-reader": config.postgresql_reader_port,
        "db-console": config.manager_port,
    }
    assert [name for name, spec in services.items() if spec.get("sessionAffinity") == "ClientIP"] == ["db-console"]


def test_the_console_advertises_the_services_and_the_names_of_a_load_balancer(tmp_path: Path) -> None:
    tls = {"extraNames": ["DB.example.com", "*.example.com", "a_b", "x.1"], "extraAddresses": ["10.0.0.9", "fd00::9"]}
    values = {**VALUE_SETS["large"], "tls": EXISTING["tls"] | tls, "services": {"reader": {"port": 6033}}}
    config = load_settings(render(values), tmp_path)
    services = [f"db-reader{domain}" for domain in (".shop.svc.cluster.local", ".shop.svc", ".shop", "")]
    hosts = [*services, "db.example.com", "10.0.0.9", "fd00::9"]
    assert config.list_advertised("reader", 3307) == [(host, 6033) for host in hosts]
    assert config.list_advertised("postgresql_reader", 5433)[3] == ("db-postgresql-reader", 5432)
    assert (config.manager, config.iam_authentication, config.provisioning) == (True, True, False)


def test_a_release_without_the_values_of_the_console_keeps_its_pods(defaults: Objects, tmp_path: Path) -> None:
    """`helm upgrade --reuse-values` passes the values of the earlier chart in place of this one's."""
    objects = render({"console": None, "services": {"console": None}})
    assert find_pod(objects) == find_pod(defaults) and "Service/db-console" not in objects
    assert not load_settings(objects, tmp_path).manager


@pytest.mark.parametrize(
    ("region", "expected"),
    [
        ({"name": "1"}, ("1", (), False)),
        (WEST, ("west", tuple(EAST), False)),
        ({**WEST, "primaryPeers": ["10.0.0.1", "fd00::2", "C."]}, ("west", ("10.0.0.1", "fd00::2", "c"), False)),
        ({**WEST, "headless": True}, ("west", tuple(EAST), True)),
    ],
)
def test_a_release_can_be_a_region(region: dict[str, Any], expected: tuple[object, ...], tmp_path: Path) -> None:
    config = load_settings(render({**EXISTING, "region": region}), tmp_path)
    assert (config.machine_region, parse_peers(config.primary_peers), config.headless) == expected


def test_a_release_without_the_values_of_a_region_keeps_its_pods(defaults: Objects) -> None:
    assert find_pod(render({"region": None})) == find_pod(defaults)
    machines = tomllib.loads(find_config(defaults)["data"]["cluster.toml"])["machines"]
    assert machines.keys() == {"peers", "port", "remove_lost_after_s", "secret_file"}


def test_a_secondary_is_reachable_during_its_seed_and_has_the_services_for_a_promotion(defaults: Objects) -> None:
    objects = render(VALUE_SETS["secondary"])
    services = {name: item for name, item in objects.items() if name.startswith("Service/")}
    assert services == {name: item for name, item in defaults.items() if name.startswith("Service/")}
    assert services["Service/db-peers"]["spec"]["publishNotReadyAddresses"]
    [container] = find_pod(objects)["spec"]["containers"]
    assert [container[probe]["httpGet"]["path"] for probe in ("startupProbe", "livenessProbe")] == ["/live"] * 2


def test_every_pod_is_a_peer_under_the_address_that_it_starts_with(objects: Objects, tmp_path: Path) -> None:
    count = objects["StatefulSet/db"]["spec"]["replicas"]
    addresses = [f"db-{number}.db-peers.shop.svc.cluster.local" for number in range(count)]
    assert load_settings(objects, tmp_path).peers == ", ".join(addresses)
    arguments = find_pod(objects)["spec"]["containers"][0]["args"]
    assert arguments[-1].replace("$(POD_NAME)", "db-0") in (addresses[0], "infinity")


def test_settings_restart_the_pods_but_the_number_of_readers_does_not(defaults: Objects) -> None:
    assert find_pod(render({"readers": 5})) == find_pod(defaults)
    assert find_pod(render({"settings": {"sessions": {"max_connections": 5}}})) != find_pod(defaults)


def test_new_settings_leave_those_of_running_pods_alone(defaults: Objects) -> None:
    before = find_config(defaults)["metadata"]
    assert find_config(render({"settings": {"sessions": {"max_connections": 5}}}))["metadata"]["name"] != before["name"]
    assert before["annotations"]["helm.sh/resource-policy"] == "keep"


def test_settings_keep_their_text_and_type(tmp_path: Path) -> None:
    text = 'a"b\\c\n[manager]\n# {{ é😀 <&>'
    settings = {
        "logs": {"server_audit_incl_users": text},
        "failover": {"drain_timeout_s": 0.5},
        "endpoints": {"socket": ""},
        "backup": {"redo_limit_bytes": 2**40, "backup_retention_s": "7d", "shorten_windows_when_full": False},
        "machines": {"remove_lost_after_s": 0},
    }
    config = load_settings(render({**EXISTING, "admin": {"user": "no"}, "settings": settings}), tmp_path)
    assert (config.server_audit_incl_users, config.admin_user, config.drain_timeout_s) == (text, "no", 0.5)
    assert (config.redo_limit_bytes, config.backup_retention_s) == (2**40, 7 * 86400)
    assert (config.shorten_windows_when_full, config.remove_lost_after_s) == (False, 0)


@pytest.mark.parametrize(("limit", "cache_mib"), [("2Gi", 512), ("2.5Gi", 896), ("8192Mi", 5120), ("2G", 406)])
def test_caches_follow_the_memory_limit(limit: str, cache_mib: int, tmp_path: Path) -> None:
    objects = render({**EXISTING, "resources": {"limits": {"memory": limit}}})
    assert load_settings(objects, tmp_path).memory_bytes >> 20 == cache_mib


def test_generated_key_is_usable(defaults: Objects, tmp_path: Path) -> None:
    path = tmp_path / "key"
    path.touch(mode=0o600)
    path.write_bytes(decode(defaults, "db-encryption", "key"))
    key = LocalKey(path)
    assert key.unwrap(key.wrap(b"secret", "test"), "test") == b"secret"
    assert defaults["Secret/db-encryption"]["immutable"]


def test_uninstalling_keeps_secrets_and_volumes(defaults: Objects) -> None:
    secrets = [item["metadata"] for item in defaults.values() if item["kind"] == "Secret"]
    assert [secret["annotations"]["helm.sh/resource-policy"] for secret in secrets] == ["keep"] * 5
    assert set(defaults["StatefulSet/db"]["spec"]["persistentVolumeClaimRetentionPolicy"].values()) == {"Retain"}


def test_existing_secrets_make_the_rendering_repeatable() -> None:
    objects = render(EXISTING)
    assert not [name for name in objects if name.startswith("Secret/")]
    assert render(EXISTING) == objects


@pytest.mark.parametrize("host", ["db", "db-reader.shop", "db-routing.shop.svc", "db.shop.svc.cluster.local"])
def test_certificate_is_valid_for_the_services(defaults: Objects, host: str) -> None:
    authority = x509.load_pem_x509_certificate(defaults["ConfigMap/db-ca"]["data"]["ca.crt"].encode())
    certificate = x509.load_pem_x509_certificate(decode(defaults, "db-tls", "tls.crt"))
    verifier = PolicyBuilder().store(Store([authority])).build_server_verifier(x509.DNSName(host))
    assert verifier.verify(certificate, []) == [certificate, authority]


def test_alert_rules_arrive_unchanged() -> None:
    assert render(VALUE_SETS["large"])["PrometheusRule/db"]["spec"] == yaml.safe_load(ALERTS)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"readers": 1}, "readers"),
        ({"readers": 16}, "readers"),
        ({"replicas": 3}, "replicas"),
        ({"tls": {"existingsecret": "a"}}, "existingsecret"),
        ({"engineVersion": "5.7"}, "engineVersion"),
        ({"backup": {"url": "backups/shop"}}, "url"),
        ({"settings": {"max_connections": 5}}, "max_connections"),
        ({"settings": {"endpoints": {"port": 1}}}, "settings.endpoints.port is set by the chart"),
        ({"settings": {"sessions": {"max_conections": 1}}}, "is not a setting. That section has: max_connections"),
        ({"settings": {"session": {"max_connections": 1}}}, "settings.session is not a section"),
        ({"console": {"enabled": True}, "settings": {"manager": {"provisioning": True}}}, "is set by the chart"),
        ({"console": {"enabled": True}, "services": {"console": None}}, "--reset-then-reuse-values"),
        ({"backup": {"endpoint": "http://s3"}}, "backup.allowHttp"),
        ({"resources": {"limits": {"memory": "1Gi"}}}, "needs at least 2G"),
        ({"restore": {"from": "s3://b/old"}}, "restore.from needs backup.url"),
        ({"restore": {"from": "s3://b/old"}, "backup": {"url": "s3://b/old/"}}, "restore.from needs backup.url"),
        ({"restore": {"from": "s3://b/old"}, "backup": {"url": "s3://b/new"}}, "needs its own key"),
        ({"region": {"name": "West"}}, "region/name"),
        ({"region": {**WEST, "primaryPeers": [f"{peer}:3310" for peer in EAST]}}, "region/primaryPeers"),
        ({"region": {"primaryPeers": EAST}}, "needs region.name"),
        ({"region": {**WEST, "primaryPeers": EAST[:1]}}, "at least three addresses"),
        ({"region": WEST}, "needs peers.existingSecret"),
        ({**EXISTING, "region": WEST, "clusterDomain": "east.local"}, "is an address of this release"),
        ({**VALUE_SETS["restore"], "region": WEST}, "Remove restore.from"),
        ({"settings": {"machines": {"primary_peers": "a, b, c"}}}, "primary_peers is set by the chart"),
        ({"prometheus": {"rules": "conf/alerts.yml"}}, "--set-file"),
    ],
)
def test_wrong_values_are_refused(values: dict[str, Any], message: str) -> None:
    done = run_helm("template", "db", CHART, values={**values, "tls": values.get("tls", EXISTING["tls"])})
    assert done.returncode == 1
    assert message in done.stderr


@pytest.mark.parametrize("name", ["a" * 38, "1db", "my.db"])
def test_release_name_must_suit_services_and_machines(name: str) -> None:
    assert "at most 37" in run_helm("template", name, CHART, values={}).stderr
