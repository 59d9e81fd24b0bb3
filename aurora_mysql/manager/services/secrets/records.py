"""Find and change the records of secrets."""

from __future__ import annotations

import json
import secrets
import string
import time
from typing import Final, Unpack

from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.tags import remove_tags
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.secrets import Secret, SecretAttributes, SecretValue

SECRETS: Final = "secretsmanager.secrets"
CURRENT, PREVIOUS, PENDING = "AWSCURRENT", "AWSPREVIOUS", "AWSPENDING"
MAX_STAGES, MAX_DEPRECATED_VERSIONS = 20, 5
#: Secrets share the manager's state with all other resources, and must leave room for them.
MAX_TOTAL_BYTES = 2 << 20
_SUFFIX_CHARS = 6


def try_find_secret(manager: Manager, document: Document, text: str) -> Secret | None:
    """Return the secret with this name, ARN, or ARN without its random suffix."""
    table = document[SECRETS]
    name = text.removeprefix(manager.format_arn("secretsmanager", "secret:"))
    secret = table.get(name[: -_SUFFIX_CHARS - 1])
    return secret if secret is not None and secret["attributes"]["ARN"] == text else table.get(name)


def find_secret(manager: Manager, document: Document, text: str) -> Secret:
    secret = try_find_secret(manager, document, text)
    if secret is None:
        raise ApiError("ResourceNotFoundException", "Secrets Manager can't find the specified secret.")
    return secret


def resolve_secret_arn(manager: Manager, text: str) -> str:
    """Return the ARN on which a caller needs permission. A secret that doesn't exist gets a placeholder suffix."""
    if (secret := try_find_secret(manager, manager.document, text)) is not None:
        return secret["attributes"]["ARN"]
    return text if text.startswith("arn:") else manager.format_arn("secretsmanager", f"secret:{text}-000000")


def require_not_deleted(secret: Secret) -> None:
    if "DeletedDate" in secret["attributes"]:
        message = "You can't perform this operation on the secret because it was marked for deletion."
        raise ApiError("InvalidRequestException", message)


def add_secret(manager: Manager, document: Document, name: str, **attributes: Unpack[SecretAttributes]) -> Secret:
    suffix = "".join(secrets.choice(string.ascii_letters) for _ in range(_SUFFIX_CHARS))
    arn, now_s = manager.format_arn("secretsmanager", f"secret:{name}-{suffix}"), time.time()
    attributes |= {"ARN": arn, "Name": name, "CreatedDate": now_s, "LastChangedDate": now_s}
    secret = document[SECRETS][name] = Secret(attributes=attributes, versions={}, stages={})
    return secret


def remove_secret(document: Document, secret: Secret) -> None:
    remove_tags(document, secret["attributes"]["ARN"])
    del document[SECRETS][secret["attributes"]["Name"]]


def add_version(secret: Secret, version_id: str, value: SecretValue, stages: list[str]) -> None:
    """Add a version. Repeating a request changes nothing, and the first version always becomes AWSCURRENT."""
    if (existing := secret["versions"].get(version_id)) is not None:
        if not value.items() <= existing.items():
            raise ApiError("ResourceExistsException", f"Version {version_id} exists and has another value.")
        return
    secret["versions"][version_id] = {**value, "CreatedDate": time.time()}
    for stage in stages if CURRENT in secret["stages"] else (CURRENT, *stages):
        move_stage(secret, stage, version_id)
    deprecated = [key for key in secret["versions"] if key not in secret["stages"].values()]
    for key in deprecated[:-MAX_DEPRECATED_VERSIONS]:
        del secret["versions"][key]


def move_stage(secret: Secret, stage: str, version_id: str) -> None:
    """Give a label to a version. The version that loses AWSCURRENT becomes AWSPREVIOUS."""
    stages = secret["stages"]
    if stage == CURRENT and stages.get(CURRENT, version_id) != version_id:
        stages[PREVIOUS] = stages[CURRENT]
    stages[stage] = version_id
    if len(stages) > MAX_STAGES:
        raise ApiError("LimitExceededException", f"A secret has at most {MAX_STAGES} staging labels.")
    secret["attributes"]["LastChangedDate"] = time.time()


def list_stages(secret: Secret, version_id: str) -> list[str]:
    return [stage for stage, owner in secret["stages"].items() if owner == version_id]


def check_total_size(document: Document) -> None:
    if len(json.dumps(document[SECRETS])) > MAX_TOTAL_BYTES:
        raise ApiError("LimitExceededException", f"All secrets together can't exceed {MAX_TOTAL_BYTES >> 20} MiB.")


def try_read_login(secret: Secret, stage: str = CURRENT) -> tuple[str, str] | None:
    """Return the `username` and `password` in the JSON text of a version, or None if it lacks them."""
    try:
        fields = json.loads(secret["versions"][secret["stages"][stage]]["SecretString"])
        user, password = fields["username"], fields["password"]
    except (KeyError, TypeError, ValueError, RecursionError):
        return None
    return (user, password) if isinstance(user, str) and isinstance(password, str) else None
