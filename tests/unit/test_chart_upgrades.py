"""The Helm chart, rendered against a stub of the Kubernetes API that has a running release."""

from __future__ import annotations

import json
import subprocess
import threading
import tomllib
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.cluster import ROOT
from tests.unit.test_chart import CHART, EXISTING, HELM, WEST

pytestmark = pytest.mark.skipif(HELM is None, reason="not installed: helm")

VERSION = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
NODE, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
KINDS = {
    "v1": ("Pod", "Service", "Secret", "ConfigMap"),
    "apps/v1": ("StatefulSet",),
    "policy/v1": ("PodDisruptionBudget",),
}

#: Takes the API's objects by their paths, and the values. Returns the rendered pod's specification, and the notes.
Render = Callable[[dict[str, Any], dict[str, Any]], tuple[dict[str, Any], str]]


def describe_api() -> dict[str, Any]:
    paths: dict[str, Any] = {
        "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
        "/api": {"kind": "APIVersions", "versions": ["v1"]},
        "/apis": {"kind": "APIGroupList", "groups": []},
    }
    for version, kinds in KINDS.items():
        resources = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True, "verbs": ["get"]} for kind in kinds]
        path = "/api/v1" if version == "v1" else f"/apis/{version}"
        paths[path] = {"kind": "APIResourceList", "groupVersion": version, "resources": resources}
        if version != "v1":
            group = {"name": version.removesuffix("/v1"), "versions": [{"groupVersion": version, "version": "v1"}]}
            paths["/apis"]["groups"].append(group)
    return paths


@pytest.fixture
def render(tmp_path: Path) -> Iterator[Render]:
    paths = describe_api()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            found = paths.get(self.path.partition("?")[0])
            self.send_response(200 if found else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(found or {}).encode())

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        cluster = {"name": "stub", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
        context = {"name": "stub", "context": {"cluster": "stub"}}
        config = tmp_path / "kubeconfig"
        config.write_text(json.dumps({"clusters": [cluster], "contexts": [context], "current-context": "stub"}))

        def run(objects: dict[str, Any], values: dict[str, Any]) -> tuple[dict[str, Any], str]:
            paths.update(objects)
            options = ["--dry-run=server", "--take-ownership", "--disable-openapi-validation", "--output=json"]
            command = [HELM, "install", "db", CHART, "--namespace=shop", "--values=-", *options]
            environment = {"KUBECONFIG": str(config), "HOME": str(tmp_path)}
            done = subprocess.run(
                command, input=json.dumps(EXISTING | values), env=environment, capture_output=True, text=True
            )
            assert done.returncode == 0, done.stderr
            release = json.loads(done.stdout)
            [pods] = (one for one in yaml.safe_load_all(release["manifest"]) if one and one["kind"] == "StatefulSet")
            return pods["spec"]["template"]["spec"], release["info"]["notes"]

        yield run
        server.shutdown()


def describe_release(nodes: str, *, zones: str = "", image: str = "aurora-mysql:v1", **more: int) -> dict[str, Any]:
    """Return a release that requires both spreads. Each letter is the node or the zone of one pod."""
    constraints = [{"topologyKey": key, "whenUnsatisfiable": "DoNotSchedule", **more} for key in (NODE, ZONE)]
    template = {"spec": {"topologySpreadConstraints": constraints, "containers": [{"image": image}]}}
    pods = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {"template": template}}
    objects: dict[str, Any] = {"/apis/apps/v1/namespaces/shop/statefulsets/db": pods}
    for number, node in enumerate(nodes):
        metadata = {"name": f"db-{number}", "labels": {ZONE: zones[number]} if zones else {}}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"nodeName": node}}
        objects[f"/api/v1/namespaces/shop/pods/db-{number}"] = pod
    return objects


@pytest.mark.parametrize(
    ("running", "spread", "expected", "warnings"),
    [
        ({}, ("required", "required"), (3, 3), []),
        ({}, ("preferred", "preferred"), (None, None), []),
        (describe_release("aaa"), ("required", "preferred"), (None, None), ["nodes"]),
        (describe_release("aba"), ("required", "required"), (None, None), ["nodes", "zones"]),
        (describe_release("ab"), ("required", "preferred"), (None, None), ["nodes"]),
        (describe_release("aba"), ("preferred", "preferred"), (None, None), []),
        (describe_release("abc", zones="xyx"), ("required", "required"), (3, None), ["zones"]),
        (describe_release("abc", zones="xyz"), ("required", "required"), (3, 3), []),
        (describe_release("ab", minDomains=3), ("required", "required"), (3, 3), []),
    ],
)
def test_three_places_are_required_unless_the_release_runs_in_fewer(
    render: Render, running: dict[str, Any], spread: tuple[str, str], expected: object, warnings: list[str]
) -> None:
    pod, notes = render(running, {"spread": dict(zip(("nodes", "zones"), spread, strict=True))})
    assert tuple(constraint.get("minDomains") for constraint in pod["topologySpreadConstraints"]) == expected
    assert [kind for kind in ("nodes", "zones") if f"three different {kind}" in notes] == warnings


@pytest.mark.parametrize(
    ("running", "values", "tag"),
    [
        ({}, {}, VERSION),
        (describe_release("abc", image="aurora-mysql:0.1.0"), {}, VERSION),
        (describe_release("abc", image="aurora-mysql:latest"), {}, "latest"),
        (describe_release("abc", image="aurora-mysql:latest"), {"image": {"tag": "v2"}}, "v2"),
    ],
)
def test_the_default_tag_is_the_release_unless_the_pods_run_latest(
    render: Render, running: dict[str, Any], values: dict[str, Any], tag: str
) -> None:
    pod, notes = render(running, values)
    assert pod["containers"][0]["image"] == f"aurora-mysql:{tag}"
    assert ("image tag `latest`" in notes) == (tag == "latest")


def test_the_notes_of_a_secondary_do_not_offer_its_unused_password(render: Render) -> None:
    (_, primary), (_, secondary) = render({}, {}), render({}, {"region": WEST})
    assert "To print the password" in primary and "region list" not in primary
    assert "To print the password" not in secondary and "db-0 -- aurora-mysql region list" in secondary
