"""Find, name and list the users, groups, roles and managed policies of the identities document."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from aurora_mysql.iam.document import Entity, EntityTable, ManagedPolicy
from aurora_mysql.iam.identities import generate_id
from aurora_mysql.iam.managed_policies import AWS_POLICIES
from aurora_mysql.iam.policies import PolicyError, validate_policy
from aurora_mysql.iam.stored_policies import check_size, unwrap_policy, wrap_policy
from aurora_mysql.iam.trust import revoke_principal
from aurora_mysql.manager.core.context import Call
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.tables.document import Document

#: The limit for each of users, groups, roles and managed policies.
MAX_ENTITIES = 1000
MAX_DESCRIPTION_CHARS = 1000
PAGING = "Marker MaxItems"
_PATH = re.compile(r"/|/[\x21-\x7e]{1,510}/")


@dataclass(frozen=True, slots=True)
class Kind:
    """Users, groups or roles. `title` is the word in the names of actions and parameters. Names ignore case."""

    title: str
    table: EntityTable
    id_prefix: str
    max_name_chars: int = 64

    def get_table(self, document: Document) -> dict[str, Entity]:
        return document["iam"].get(self.table, {})

    def get_name(self, call: Call) -> str:
        """Return the name in the request. Some actions on users default to the caller."""
        if name := call.params.get(f"{self.title}Name"):
            return str(name)
        if call.principal is None or call.principal.kind != self.table:
            raise InvalidParameter(f"{self.title}Name is required with the credentials of a role.")
        return call.principal.name

    def try_resolve(self, document: Document, name: str) -> str | None:
        """Return the name as it is stored, or None if nothing has it."""
        return find_name(self.get_table(document), name)

    def find(self, call: Call, document: Document) -> tuple[str, Entity]:
        """Return the stored name and the record that the request names. Raises ApiError."""
        requested = self.get_name(call)
        if (name := self.try_resolve(document, requested)) is None:
            raise no_such_entity(f"The {self.title.lower()} with name {requested}")
        return name, document["iam"][self.table][name]

    def format_arn(self, call: Call, path: str, name: str) -> str:
        return call.manager.format_arn("iam", f"{self.title.lower()}{path}{name}")

    def list_arns(self, call: Call) -> list[str]:
        """Return the ARN on which the caller needs permission. An existing entity's ARN contains its path."""
        document, requested = call.manager.document, self.get_name(call)
        if (name := self.try_resolve(document, requested)) is None:
            return self.list_new_arns(call)
        return [document["iam"][self.table][name]["arn"]]

    def list_new_arns(self, call: Call) -> list[str]:
        return [self.format_arn(call, call.params.get("Path", "/"), self.get_name(call))]

    def check_unused(self, document: Document, name: str) -> None:
        if self.try_resolve(document, name) is not None:
            raise ApiError("EntityAlreadyExists", f"{self.title} with name {name} already exists.")

    def add(self, call: Call, document: Document) -> tuple[str, Entity]:
        """Store a new user, group or role with its tags, and return its name and record. Raises ApiError."""
        name, path = check_name(self.get_name(call), self.max_name_chars), check_path(call.params.get("Path", "/"))
        self.check_unused(document, name)
        table = document["iam"].setdefault(self.table, {})
        check_quota(len(table) + 1, MAX_ENTITIES, self.table)
        table[name] = {
            "id": generate_id(self.id_prefix, 17),
            "arn": self.format_arn(call, path, name),
            "path": path,
            "created_s": time.time(),
            "policies": {},
            "attached": [],
        }
        add_initial_tags(call, document, self.title, table[name]["arn"])
        return name, table[name]

    def rename(self, call: Call, document: Document) -> tuple[str, Entity]:
        """Give a user or group the request's new name and path, and return its new name and record. Raises ApiError."""
        name, record = self.find(call, document)
        new_name = check_name(call.params.get(f"New{self.title}Name", name), self.max_name_chars)
        path = check_path(call.params.get("NewPath") or record["path"])
        arn, table = self.format_arn(call, path, new_name), self.get_table(document)
        call.require(call.action, arn)
        del table[name]
        self.check_unused(document, new_name)
        table[new_name] = record | {"arn": arn, "path": path}
        return new_name, table[new_name]

    def remove(self, call: Call, document: Document) -> None:
        name, record = self.find(call, document)
        if record["policies"] or record["attached"]:
            raise ApiError("DeleteConflict", f"Delete or detach the policies of {name} first.")
        remove_tags(document, record["arn"])
        del document["iam"][self.table][name]
        for role in document["iam"]["roles"].values():
            role["trust"] = revoke_principal(role["trust"], record["arn"])

    def describe(self, document: Document, name: str) -> Params:
        """Return the members that the shapes User, Group and Role have."""
        record = document["iam"][self.table][name]
        return {
            f"{self.title}Name": name,
            f"{self.title}Id": record["id"],
            "Arn": record["arn"],
            "Path": record["path"],
            "CreateDate": record["created_s"],
            "Tags": list_tags(document, record["arn"]) or None,
        }

    def list_names(self, call: Call) -> list[str]:
        """Return the names that match the request's PathPrefix."""
        table = self.get_table(call.manager.document)
        return sorted(name for name, record in table.items() if has_path_prefix(call, record))


USER, ROLE = Kind("User", "users", "AIDA"), Kind("Role", "roles", "AROA")
GROUP = Kind("Group", "groups", "AGPA", max_name_chars=128)
KINDS = (USER, GROUP, ROLE)


def find_name(names: Iterable[str], name: str) -> str | None:
    """Return the one of `names` that equals `name` apart from case, or None."""
    wanted = name.lower()
    return next((stored for stored in names if stored.lower() == wanted), None)


def list_own_policies(document: Document) -> dict[str, ManagedPolicy]:
    """Return the account's managed policies by ARN. The table also has copies of AWS's, for older releases."""
    return {arn: policy for arn, policy in document["iam"]["policies"].items() if arn not in AWS_POLICIES}


def find_policy(document: Document, arn: str) -> ManagedPolicy:
    """Return one of the account's or of AWS's managed policies. Raises ApiError."""
    policy = AWS_POLICIES.get(arn) or document["iam"]["policies"].get(arn)
    if policy is None:
        raise no_such_entity(f"Policy {arn}")
    return policy


def find_own_policy(document: Document, arn: str) -> ManagedPolicy:
    """Return a managed policy that may be changed. Raises ApiError."""
    if arn in AWS_POLICIES:
        raise ApiError("AccessDenied", f"{arn} is built in and can't be changed.", status=403)
    return find_policy(document, arn)


def list_policy_arns(call: Call) -> list[str]:
    return [call.params["PolicyArn"]]


def add_initial_tags(call: Call, document: Document, title: str, arn: str) -> None:
    if tags := call.params.get("Tags"):
        call.require(f"iam:Tag{title}", arn)
        add_tags(document, arn, tags)


def has_path_prefix(call: Call, record: Entity | ManagedPolicy) -> bool:
    return record["path"].startswith(call.params.get("PathPrefix", "/"))


def build_page(call: Call, member: str, items: Sequence[Any], *order: str, is_descending: bool = False) -> Params:
    """Return one page of the items, sorted by their members `order`. Without `order`, the items are names."""
    key = by_members(*order) if order else lambda name: (name,)
    page = paginate(call.params, member, items, key, is_descending=is_descending, limit="MaxItems")
    return page | {"IsTruncated": page["Marker"] is not None}


def encode_policy(stored: str) -> str:
    """Return a stored policy as IAM returns it: percent-encoded."""
    return quote(unwrap_policy(stored), safe="")


def no_such_entity(subject: str) -> ApiError:
    return ApiError("NoSuchEntity", f"{subject} cannot be found.")


def check_name(name: str, max_chars: int) -> str:
    if len(name) > max_chars or not re.fullmatch(r"[\w+=,.@-]+", name, re.ASCII):
        raise InvalidParameter(f"A name has up to {max_chars} letters, digits and characters of _+=,.@-")
    return name


def check_path(path: str) -> str:
    if not _PATH.fullmatch(path):
        raise InvalidParameter("A path begins and ends with a slash, and has up to 512 printable ASCII characters.")
    return path


def check_description(text: str) -> str:
    if len(text) > MAX_DESCRIPTION_CHARS:
        raise InvalidParameter(f"A description has at most {MAX_DESCRIPTION_CHARS} characters.")
    return text


def check_policy(text: str, *, is_trust_policy: bool = False) -> str:
    """Return the stored form of a new policy. Raises ApiError."""
    try:
        validate_policy(text, is_trust_policy)
        check_size(text, is_trust_policy)
    except PolicyError as error:
        raise ApiError("MalformedPolicyDocument", f"The policy can't be used: {error}.") from None
    return wrap_policy(text, is_trust_policy)


def check_quota(count: int, limit: int, what: str) -> None:
    if count > limit:
        raise ApiError("LimitExceeded", f"Cannot exceed the quota of {limit} {what}.")
