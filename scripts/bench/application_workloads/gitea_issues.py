"""Open, discuss and browse issues in Gitea, which uses XORM and prepared statements."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

from recording import DATABASE_PORT, POSTGRESQL_URL, iterate_rounds
from web_server import Client, find_free_port, serve

HOME = Path("site").resolve()
PORT = find_free_port()
PASSWORD = "benchmark-password"
REPOSITORY = "/api/v1/repos/alice/project"
GITEA = ["gitea", "--work-path", HOME, "--config", HOME / "app.ini"]
#: Gitea refuses to run as root.
ACCOUNT = {"user": "nobody"} if os.geteuid() == 0 else {}
URL = urlsplit(POSTGRESQL_URL or f"mysql://root@127.0.0.1:{DATABASE_PORT}/gitea")
CONFIG = f"""
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {PORT}
ROOT_URL = http://127.0.0.1:{PORT}/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = {"postgres" if POSTGRESQL_URL else "mysql"}
HOST = 127.0.0.1:{URL.port}
NAME = {URL.path[1:]}
USER = {URL.username}
PASSWD = {URL.password or ""}
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Warn
"""


def set_up() -> None:
    HOME.mkdir()
    (HOME / "app.ini").write_text(CONFIG)
    os.environ.update(HOME=str(HOME), PATH=f"{Path('conda/bin').resolve()}:{os.environ['PATH']}")
    if ACCOUNT:
        HOME.parent.chmod(0o711)
        subprocess.run(["chown", "-R", ACCOUNT["user"], HOME], check=True)
    subprocess.run([*GITEA, "migrate"], check=True, **ACCOUNT)


def create_user(name: str) -> Client:
    """Return an API client of a new user."""
    user = ["--username", name, "--password", PASSWORD, "--email", f"{name}@example.com"]
    subprocess.run([*GITEA, "admin", "user", "create", *user, "--must-change-password=false"], check=True, **ACCOUNT)
    command = [*GITEA, "admin", "user", "generate-access-token", "--username", name, "--scopes", "all", "--raw"]
    client = Client(PORT)
    client.headers["Authorization"] = f"token {subprocess.check_output(command, text=True, **ACCOUNT).split()[-1]}"
    return client


def run_workload() -> None:
    alice = create_user("alice")
    bob = create_user("bob")
    with serve([*GITEA, "web"], PORT, **ACCOUNT) as browser:
        alice.call("POST", "/api/v1/user/repos", name="project", auto_init=True, issue_labels="Default")
        alice.call("PUT", f"{REPOSITORY}/collaborators/bob", permission="write")
        alice.call("POST", f"{REPOSITORY}/milestones", title="First release")
        assert "/user/logout" in browser.request("/user/login", user_name="alice", password=PASSWORD)
        for number in iterate_rounds():
            label = 1 + number % 5
            fields = {"title": f"Wrong address {number}", "body": f"@bob, Straße {number} is missing.", "milestone": 1}
            alice.call("POST", f"{REPOSITORY}/issues", **fields)
            index = alice.call("POST", f"{REPOSITORY}/issues", **fields, labels=[label], assignees=["bob"])["number"]
            issue = f"{REPOSITORY}/issues/{index}"
            bob.call("POST", f"{issue}/comments", body=f"This repeats #{index - 1}.")
            bob.call("POST", f"{issue}/reactions", content="+1")
            bob.call("PATCH", issue, state="closed")
            bob.call("GET", f"{REPOSITORY}/issues?limit=5")
            bob.call("GET", "/api/v1/notifications?limit=5")
            for page in ("", "/issues", f"/issues/{index}", f"/issues?state=closed&labels={label}", "/milestones"):
                browser.request(f"/alice/project{page}")
            for page in ("/", "/issues", "/notifications", "/explore/repos?q=project", "/bob?tab=activity"):
                browser.request(page)


if __name__ == "__main__":
    set_up()
    run_workload()
