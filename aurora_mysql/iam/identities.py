"""Look up credentials and permissions in the stored identities (document.py). This module does no I/O."""

from __future__ import annotations

import base64
import binascii
import json
import secrets
import string
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache

from aurora_mysql.encryption.encrypted_bytes import decrypt_bytes, encrypt_bytes
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError
from aurora_mysql.iam.document import AccessKey, Entity, IdentityDocument, PrincipalKind
from aurora_mysql.iam.managed_policies import AWS_POLICIES
from aurora_mysql.iam.policies import evaluate
from aurora_mysql.iam.request_context import NO_CONTEXT, Origin, RequestContext, Values
from aurora_mysql.iam.signatures import Signature, SignedRequest, verify_signature
from aurora_mysql.iam.stored_policies import DENY_ALL, parse_stored_policy

_TOKEN_PURPOSE = "session token"
_ASSUME_ROLE = "sts:AssumeRole"
#: A release without groups would overlook a group's Deny. So each member has an inline policy of this name, which
#: denies everything, and which only those who see the member's groups skip. No request can give a policy this name.
_GROUP_GUARD = "#groups"
_PRINCIPAL_KINDS: tuple[PrincipalKind, ...] = ("users", "roles")


class CredentialsError(AuroraError):
    """An access key or session token is unknown, disabled or expired."""


class ExpiredTokenError(CredentialsError):
    """A session token has expired."""


@dataclass(frozen=True, slots=True)
class Principal:
    """A user, or a session of a role. `kind` is "users" or "roles"; `id` tells it from a later one of the same name."""

    kind: PrincipalKind
    name: str
    id: str
    arn: str
    #: The access key with which a user has signed.
    key_id: str = ""
    #: The connection of the current request, or None if it is unknown.
    origin: Origin | None = field(default=None, compare=False)

    @property
    def user_id(self) -> str:
        return self.id if self.kind == "users" else f"{self.id}:{self.arn.rpartition('/')[2]}"


def generate_id(prefix: str, length: int = 16) -> str:
    """Return a random id in the style of IAM, such as an access key id for the prefix AKIA."""
    return prefix + "".join(secrets.choice(string.ascii_uppercase + "234567") for _ in range(length))


def generate_secret() -> str:
    return "".join(secrets.choice(string.ascii_letters + string.digits) for _ in range(40))


def get_groups(entity: Entity) -> list[str]:
    """Return the names of the groups of which a user is a member."""
    return list(entity.get("groups", ()))


def set_groups(user: Entity, names: list[str]) -> None:
    if names:
        user["groups"], user["policies"][_GROUP_GUARD] = names, DENY_ALL
    else:
        user.pop("groups", None)
        user["policies"].pop(_GROUP_GUARD, None)


def get_inline_policies(entity: Entity) -> dict[str, str]:
    """Return the stored inline policies of a user, group or role by name."""
    return {name: text for name, text in entity["policies"].items() if name != _GROUP_GUARD or "groups" not in entity}


@lru_cache(maxsize=4096)
def _list_effects(policy: str, action: str) -> frozenset[bool]:
    """Return `allows` of each statement of `policy` that covers `action` on any resource."""
    return frozenset(s.allows for s in parse_stored_policy(policy) if s.actions.matches(action.lower()))


class Identities:
    """A read-only view of the identities document. `tags` has the principals' tags by ARN, unless they are unknown."""

    def __init__(self, document: IdentityDocument, tags: Mapping[str, dict[str, str]] | None = None) -> None:
        self._document, self._tags = document, tags
        self.account: str = document["account"]

    @property
    def _session_key(self) -> RootKey:
        return RootKey("session", bytes.fromhex(self._document["session_key"]))

    def authenticate(self, request: SignedRequest, signature: Signature, now_s: float) -> Principal:
        """Return the principal that signed the request. Raises CredentialsError or SignatureError."""
        principal, secret = self.find_credentials(signature.access_key_id, signature.session_token, now_s)
        verify_signature(request, signature, secret, now_s)
        return principal

    def find_credentials(self, key_id: str, session_token: str, now_s: float) -> tuple[Principal, str]:
        """Return the owner and the secret of an access key. Raises CredentialsError."""
        if session_token:
            return self._open_session_token(key_id, session_token, now_s)
        key = self._document["keys"].get(key_id)
        if key is None or key["status"] != "Active":
            raise CredentialsError("the access key is unknown or inactive")
        user = self._document["users"][key["user"]]
        return Principal("users", key["user"], user["id"], user["arn"], key_id), key["secret"]

    def is_active(self, principal: Principal) -> bool:
        """Return False if the principal has signed with an access key that is now disabled or deleted."""
        key = self._document["keys"].get(principal.key_id)
        return not principal.key_id or (key is not None and key["status"] == "Active")

    def is_allowed(
        self, principal: Principal, action: str, resource: str, context: RequestContext = NO_CONTEXT
    ) -> bool:
        """Return True if a policy of `principal` allows `action`, such as "rds:CreateDBCluster", and none denies it."""
        return self._evaluate(principal, action, resource, context) is True

    def is_denied(self, principal: Principal, action: str, resource: str, context: RequestContext = NO_CONTEXT) -> bool:
        """Return True if a policy of `principal` explicitly denies `action`."""
        return self._evaluate(principal, action, resource, context) is False

    def may_assume(self, principal: Principal, role: Entity, context: RequestContext = NO_CONTEXT) -> bool:
        """Return True if the role's trust policy admits `principal`, and no policy denies sts:AssumeRole.

        A trust policy that names only the account leaves the decision to the principal's own policies.
        """
        if (entity := self._find_entity(principal)) is None:
            return False
        own = self._evaluate(principal, _ASSUME_ROLE, role["arn"], context)
        trust = parse_stored_policy(role["trust"], is_trust_policy=True)
        context |= self._describe_principal(principal, entity)
        by_name = [evaluate(trust, _ASSUME_ROLE, arn, context) for arn in (principal.arn, entity["arn"])]
        account_names = (self.account, f"arn:aws:iam::{self.account}:root")
        by_account = [evaluate(trust, _ASSUME_ROLE, name, context) for name in account_names]
        if False in (*by_name, *by_account, own):
            return False
        return any(by_name) or (any(by_account) and own is True)

    def extract(self, action: str) -> IdentityDocument:
        """Return a document that decides `action` as this one does, and omits those who may never perform it.

        It has no groups, so that every release can read it: their policies are attached to their members. Its `tags`
        are those of its users and roles.
        """
        extracted: IdentityDocument = {"account": self.account, "users": {}, "roles": {}, "policies": {}}
        for kind in _PRINCIPAL_KINDS:
            for name, entity in self._document[kind].items():
                policies = {key: text for key, text in self._list_policies(entity) if _list_effects(text, action)}
                if not any(True in _list_effects(text, action) for text in policies.values()):
                    continue
                extracted[kind][name] = {
                    "id": entity["id"],
                    "arn": entity["arn"],
                    "policies": {},
                    "attached": list(policies),
                }
                for key, text in policies.items():
                    extracted["policies"][key] = {"versions": {"v1": text}, "default": "v1"}
        extracted["keys"] = {
            key_id: AccessKey(user=key["user"], secret=key["secret"], status=key["status"])
            for key_id, key in self._document["keys"].items()
            if key["status"] == "Active" and key["user"] in extracted["users"]
        }
        extracted["session_key"] = self._document["session_key"] if extracted["roles"] else ""
        if self._tags is not None:
            arns = (entity["arn"] for kind in _PRINCIPAL_KINDS for entity in extracted[kind].values())
            extracted["tags"] = {arn: self._tags[arn] for arn in arns if arn in self._tags}
        return extracted

    def _find_entity(self, principal: Principal) -> Entity | None:
        """Return the principal's record, or None if it has been deleted."""
        entity = self._document[principal.kind].get(principal.name)
        return entity if entity is not None and entity["id"] == principal.id else None

    def _evaluate(self, principal: Principal, action: str, resource: str, context: RequestContext) -> bool | None:
        if (entity := self._find_entity(principal)) is None:
            return None
        statements = (s for _, text in self._list_policies(entity) for s in parse_stored_policy(text))
        return evaluate(statements, action, resource, context | self._describe_principal(principal, entity))

    def _describe_principal(self, principal: Principal, entity: Entity) -> RequestContext:
        is_user = principal.kind == "users"
        values: dict[str, Values] = {
            "aws:username": (principal.name,) if is_user else (),
            "aws:userid": (principal.user_id,),
            "aws:principalarn": (entity["arn"],),
            "aws:principalaccount": (self.account,),
            "aws:principaltype": ("User" if is_user else "AssumedRole",),
            "aws:principalisawsservice": ("false",),
        }
        if self._tags is None:
            return RequestContext(values)
        return RequestContext(values, {"aws:principaltag": self._tags.get(entity["arn"], {}).items()})

    def _list_policies(self, entity: Entity) -> Iterator[tuple[str, str]]:
        """Yield a unique key and the text of each policy of a user or role, including those of its groups."""
        for owner in (entity, *(self._document["groups"][name] for name in get_groups(entity))):
            for name, text in get_inline_policies(owner).items():
                yield f"{owner['id']}/{name}", text
            for arn in owner["attached"]:
                policy = AWS_POLICIES.get(arn) or self._document["policies"].get(arn)
                # A release without groups lets a group's policy be deleted, and that policy may have had a Deny.
                yield arn, DENY_ALL if policy is None else policy["versions"][policy["default"]]

    def seal_session_token(self, principal: Principal, key_id: str, secret: str, expires_s: float) -> str:
        """Return a token that carries temporary credentials, so that they need not be stored."""
        content = json.dumps([principal.kind, principal.name, principal.id, principal.arn, secret, expires_s])
        sealed = encrypt_bytes(self._session_key, _TOKEN_PURPOSE, content.encode(), key_id.encode())
        return base64.b64encode(sealed).decode()

    def _open_session_token(self, key_id: str, token: str, now_s: float) -> tuple[Principal, str]:
        if not self._document["roles"]:
            raise CredentialsError("the session token's role is unknown")
        try:
            content = decrypt_bytes(self._session_key, _TOKEN_PURPOSE, base64.b64decode(token), key_id.encode())
        except (binascii.Error, ValueError):
            content = None
        if content is None:
            raise CredentialsError("the session token is invalid")
        kind, name, entity_id, arn, secret, expires_s = json.loads(content)
        if now_s >= expires_s:
            raise ExpiredTokenError("the session token has expired")
        if self._find_entity(principal := Principal(kind, name, entity_id, arn)) is None:
            raise CredentialsError("the session token's role is unknown")
        return principal, secret
