"""Manage identities through Keystone's API, with its cache off."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

from recording import DATABASE_PORT, begin_request, iterate_rounds

CONFIG = Path("keystone.conf").resolve()
PASSWORD = "benchmark"


def set_up() -> None:
    CONFIG.write_text(
        f"[database]\nconnection = mysql+pymysql://root@127.0.0.1:{DATABASE_PORT}/keystone\n"
        "[DEFAULT]\ntransport_url = fake://\n"  # no message broker
        "[cache]\nenabled = false\n[identity]\npassword_hash_rounds = 4\n"
        + "".join(
            f"[{section}]\nkey_repository = {CONFIG.with_name('keys')}\n"
            for section in ("fernet_tokens", "fernet_receipts", "credential")
        )
    )
    manage = [str(Path(sys.executable).with_name("keystone-manage")), "--config-file", str(CONFIG)]
    for command in (
        "db_sync",
        f"fernet_setup --keystone-user {os.getuid()} --keystone-group {os.getgid()}",
        f"bootstrap --bootstrap-password {PASSWORD} --bootstrap-region-id one --bootstrap-public-url http://localhost/v3",
    ):
        subprocess.run([*manage, *command.split()], check=True)


def run_workload() -> None:
    os.environ["OS_KEYSTONE_CONFIG_FILES"] = str(CONFIG)
    del sys.argv[1:]  # Keystone parses the command line.
    from keystone.server.wsgi import initialize_public_application

    client = initialize_public_application().test_client()
    headers: dict[str, str] = {}

    def request(method: str, path: str, body: Any = None) -> Any:
        begin_request()
        response = client.open(f"/v3/{path}", method=method, json=body, headers=headers)
        assert response.status_code < 300, (method, path, response.text)
        return response

    def log_in(user: str, project: str) -> str:
        domain = {"id": "default"}
        password = {"user": {"name": user, "domain": domain, "password": PASSWORD}}
        identity = {"methods": ["password"], "password": password}
        body = {"auth": {"identity": identity, "scope": {"project": {"name": project, "domain": domain}}}}
        return request("POST", "auth/tokens", body).headers["X-Subject-Token"]

    def create(kind: str, **fields: str) -> str:
        return request("POST", f"{kind}s", {kind: fields}).json[kind]["id"]

    headers["X-Auth-Token"] = log_in("admin", "admin")
    role, group = create("role", name="editor"), create("group", name="staff", domain_id="default")
    for number in iterate_rounds():
        name = f"member{number}"
        project = create("project", name=name, domain_id="default")
        user = create("user", name=name, password=PASSWORD, domain_id="default")
        request("PUT", f"projects/{project}/users/{user}/roles/{role}")
        request("PUT", f"groups/{group}/users/{user}")
        headers["X-Subject-Token"] = log_in(name, name)
        request("GET", "auth/tokens")
        request("PATCH", f"users/{user}", {"user": {"email": f"{name}@example.com"}})
        request("DELETE", "auth/tokens")
        del headers["X-Subject-Token"]
        for path in ("users", "projects", "roles", "endpoints", "role_assignments?effective", f"groups/{group}/users"):
            request("GET", path)
        request("DELETE", f"users/{user}")
        request("DELETE", f"projects/{project}")


if __name__ == "__main__":
    set_up()
    run_workload()
