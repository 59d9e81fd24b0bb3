"""Identifiers and ARNs of RDS resources. Identifiers are case-insensitive, and stored in lower case."""

from __future__ import annotations

import hashlib
import re

from aurora_mysql.manager.core.context import Call, FindResources, Manager
from aurora_mysql.manager.core.errors import InvalidParameter

MAX_IDENTIFIER_CHARS = 63
#: The ARNs of this kind have no region.
GLOBAL_KIND = "global-cluster"
#: The API doesn't show an instance whose name begins with this. A request can't choose such a name.
HIDDEN_PREFIX = "headless--"


def is_hidden(instance: str) -> bool:
    return instance.startswith(HIDDEN_PREFIX)


def check_identifier(text: str, parameter: str, max_chars: int = MAX_IDENTIFIER_CHARS) -> str:
    """Return the identifier of a new resource in lower case. Raises InvalidParameter."""
    if len(text) > max_chars or not re.fullmatch(r"[A-Za-z][A-Za-z0-9]*(-[A-Za-z0-9]+)*", text):
        raise InvalidParameter(
            f"{parameter} must start with a letter, and have at most {max_chars} letters, digits and single hyphens,"
            " with no hyphen at the end."
        )
    return text.lower()


def add_suffix(name: str, suffix: str, max_chars: int = MAX_IDENTIFIER_CHARS) -> str:
    """Return an identifier with a suffix such as "-old1". A name that must be cut keeps a digest, to stay distinct."""
    if len(name + suffix) > max_chars:
        digest = hashlib.sha256(name.encode()).hexdigest()[:6]
        name = f"{name[: max_chars - len(suffix) - len(digest) - 1].rstrip('-')}-{digest}"
    return name + suffix


def format_arn(manager: Manager, kind: str, name: str) -> str:
    """Return the ARN of a resource of a kind such as "cluster", "db" or "cluster-snapshot"."""
    if kind == GLOBAL_KIND:
        return f"arn:aws:rds::{manager.account}:{kind}:{name}"
    return manager.format_arn("rds", f"{kind}:{name}")


def resolve_name(manager: Manager, kind: str, text: str) -> str:
    """Return the stored form of an identifier, or of the name in an ARN of this account, region and kind."""
    return text.lower().removeprefix(format_arn(manager, kind, ""))


def find_resources(kind: str, *parameters: str) -> FindResources:
    """Return the `resources` of an action whose `parameters` name resources of one kind. Without any, that is `*`."""

    def find(call: Call) -> list[str]:
        names = [resolve_name(call.manager, kind, call.params[key]) for key in parameters if call.params.get(key)]
        return [format_arn(call.manager, kind, name) for name in names or ["*"]]

    return find


CLUSTER_RESOURCE = find_resources("cluster", "DBClusterIdentifier")
INSTANCE_RESOURCE = find_resources("db", "DBInstanceIdentifier")
