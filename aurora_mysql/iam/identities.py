"""Look up credentials and permissions in the stored users, access keys, roles and policies. This module does no I/O.

The field names of the document are part of the stored format:

    account       the twelve-digit account id
    session_key   the secret, in hexadecimal, that seals session tokens
    users, roles  name -> id, arn, policies (name -> text), attached (policy ARNs); a role also has `trust`
    keys          access key id -> user, secret, status
    policies      ARN -> versions (version id -> text), default (version id)
"""

from __future__ import annotations

import base64
import binascii
import json
import secrets
import string
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from aurora_mysql.encryption.encrypted_bytes import decrypt_bytes, encrypt_bytes
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError
from aurora_mysql.iam.managed_policies import AWS_POLICIES
from aurora_mysql.iam.policies import Statement, evaluate, parse_policy
from aurora_mysql.iam.signatures import Signature, SignedRequest, verify_signature

_TOKEN_PURPOSE = "session token"
_ASSUME_ROLE = "sts:AssumeRole"


class CredentialsError(AuroraError):
    """An access key or session token is unknown, disabled or expired."""


class ExpiredTokenError(CredentialsError):
    """A session token has expired."""


@dataclass(frozen=True, slots=True)
class Principal:
    """A user, or a session of a role. `kind` is "users" or "roles"; `id` tells it from a later one of the same name."""

    kind: str
    name: str
    id: str
    arn: str
    #: The access key with which a user has signed.
    key_id: str = ""


def generate_id(prefix: str, length: int = 16) -> str:
    """Return a random id in the style of IAM, such as an access key id for the prefix AKIA."""
    return prefix + "".join(secrets.choice(string.ascii_uppercase + "234567") for _ in range(length))


def generate_secret() -> str:
    return "".join(secrets.choice(string.ascii_letters + string.digits) for _ in range(40))


@lru_cache(maxsize=4096)
def _list_effects(policy: str, action: str) -> frozenset[bool]:
    """Return `allows` of each statement of `policy` that covers `action` on any resource."""
    return frozenset(s.allows for s in parse_policy(policy) if s.actions.matches(action.lower()))


class Identities:
    """A read-only view of the identities document."""

    def __init__(self, document: Mapping[str, Any]) -> None:
        self._document = document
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
        return not principal.key_id or self._document["keys"].get(principal.key_id, {}).get("status") == "Active"

    def is_allowed(self, principal: Principal, action: str, resource: str) -> bool:
        """Return True if a policy of `principal` allows `action`, such as "rds:CreateDBCluster", and none denies it."""
        return bool(evaluate(self.list_statements(principal), action, resource))

    def is_denied(self, principal: Principal, action: str, resource: str) -> bool:
        """Return True if a policy of `principal` explicitly denies `action`."""
        return evaluate(self.list_statements(principal), action, resource) is False

    def list_statements(self, principal: Principal) -> Iterator[Statement]:
        """Yield the statements of the principal's inline and attached policies. A deleted principal has none."""
        entity = self._document[principal.kind].get(principal.name)
        if entity is None or entity["id"] != principal.id:
            return
        for text in self._list_policies(entity):
            yield from parse_policy(text)

    def may_assume(self, principal: Principal, role: Mapping[str, Any]) -> bool:
        """Return True if the role's trust policy admits `principal`, and no policy denies sts:AssumeRole.

        A trust policy that names only the account leaves the decision to the principal's own policies.
        """
        entity = self._document[principal.kind].get(principal.name)
        if entity is None or entity["id"] != principal.id:
            return False
        trust = parse_policy(role["trust"], is_trust_policy=True)
        by_name = [evaluate(trust, _ASSUME_ROLE, arn) for arn in (principal.arn, entity["arn"])]
        by_account = [evaluate(trust, _ASSUME_ROLE, n) for n in (self.account, f"arn:aws:iam::{self.account}:root")]
        own = evaluate(self.list_statements(principal), _ASSUME_ROLE, role["arn"])
        if False in (*by_name, *by_account, own):
            return False
        return any(by_name) or (any(by_account) and own is True)

    def extract(self, action: str) -> dict[str, Any]:
        """Return a document that decides `action` as this one does, and omits those who may never perform it."""
        extracted: dict[str, Any] = {"account": self.account, "users": {}, "roles": {}, "policies": {}}
        for kind in ("users", "roles"):
            for name, entity in self._document[kind].items():
                if not any(True in _list_effects(text, action) for text in self._list_policies(entity)):
                    continue
                inline = {key: text for key, text in entity["policies"].items() if _list_effects(text, action)}
                attached = [arn for arn in entity["attached"] if _list_effects(self._get_managed_policy(arn), action)]
                extracted[kind][name] = {
                    "id": entity["id"],
                    "arn": entity["arn"],
                    "policies": inline,
                    "attached": attached,
                }
                for arn in attached:
                    extracted["policies"][arn] = {"versions": {"v1": self._get_managed_policy(arn)}, "default": "v1"}
        extracted["keys"] = {
            key_id: {name: key[name] for name in ("user", "secret", "status")}
            for key_id, key in self._document["keys"].items()
            if key["status"] == "Active" and key["user"] in extracted["users"]
        }
        extracted["session_key"] = self._document["session_key"] if extracted["roles"] else ""
        return extracted

    def _list_policies(self, entity: Mapping[str, Any]) -> Iterator[str]:
        yield from entity["policies"].values()
        yield from map(self._get_managed_policy, entity["attached"])

    def _get_managed_policy(self, arn: str) -> str:
        policy = AWS_POLICIES.get(arn) or self._document["policies"][arn]
        return str(policy["versions"][policy["default"]])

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
        if self._document[kind].get(name, {}).get("id") != entity_id:
            raise CredentialsError("the session token's role is unknown")
        return Principal(kind, name, entity_id, arn), secret
