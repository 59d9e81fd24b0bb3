"""Create the account and its first administrator, and restore that administrator's access."""

from __future__ import annotations

import json
import secrets
import time

from aurora_mysql.iam.document import Entity
from aurora_mysql.iam.identities import generate_id, generate_secret, set_groups
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.secrets import AdminKey

ADMINISTRATOR = "admin"
ALLOW_ALL = json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]})


async def create_account(manager: Manager) -> None:
    """Create the identities at the first start."""
    async with manager.store.change() as document:
        if not document["iam"]:
            document["iam"] = {
                "account": f"{secrets.randbelow(9 * 10**11) + 10**11}",
                "session_key": secrets.token_hex(32),
                "users": {},
                "keys": {},
                "roles": {},
                "policies": {},
            }
            _install_administrator(document)


async def reset_administrator(manager: Manager) -> None:
    """Make the user `admin` exist, with every permission and with a new key as its only one. Raises ApiError."""
    async with manager.store.change() as document:
        _install_administrator(document)


def _install_administrator(document: Document) -> None:
    key = document["admin_key"] = AdminKey(id=generate_id("AKIA"), secret=generate_secret())
    identities = document["iam"]
    users, now_s = identities["users"], time.time()
    name = next((name for name in users if name.lower() == ADMINISTRATOR), ADMINISTRATOR)
    arn = f"arn:aws:iam::{identities['account']}:user/{name}"
    new = Entity(id=generate_id("AIDA", 17), arn=arn, path="/", created_s=now_s, policies={}, attached=[])
    user = users.setdefault(name, new)
    user["policies"], user["attached"] = {"administrator": ALLOW_ALL}, []  # another policy might deny
    set_groups(user, [])
    identities["keys"] = {key_id: other for key_id, other in identities["keys"].items() if other["user"] != name}
    identities["keys"][key["id"]] = {"user": name, "secret": key["secret"], "status": "Active", "created_s": now_s}
