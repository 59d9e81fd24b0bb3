"""An account's SCRAM-SHA-256 verifier (RFC 7677), which PostgreSQL clients need and MySQL's hashes can't supply.

The verifier is stored in `User.attributes` with a digest of the MySQL hash. It becomes void if the hash changes alone,
as it does with IDENTIFIED ... AS, or under an earlier release.
"""

from __future__ import annotations

import dataclasses
import hashlib
import hmac
import secrets
import stringprep
import unicodedata
from typing import NamedTuple

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.passwords import make_auth_string

ITERATIONS, SALT_BYTES = 4096, 16
_ATTRIBUTE = "scram_sha_256"
_PROHIBITED = (
    stringprep.in_table_a1,
    stringprep.in_table_c21_c22,
    stringprep.in_table_c3,
    stringprep.in_table_c4,
    stringprep.in_table_c5,
    stringprep.in_table_c6,
    stringprep.in_table_c7,
    stringprep.in_table_c8,
    stringprep.in_table_c9,
)


class Verifier(NamedTuple):
    salt: bytes
    stored_key: bytes
    server_key: bytes


def with_password(user: User, plugin: str, password: str) -> User:
    """Return `user` with a new password for both protocols."""
    auth_string = make_auth_string(plugin, password)
    attributes = {name: value for name, value in user.attributes.items() if name != _ATTRIBUTE}
    if password:
        salt = secrets.token_bytes(SALT_BYTES)
        key = hashlib.pbkdf2_hmac("sha256", _normalize(password).encode(), salt, ITERATIONS)
        stored_key = hashlib.sha256(hmac.digest(key, b"Client Key", "sha256")).digest()
        parts = (_digest(auth_string), salt, stored_key, hmac.digest(key, b"Server Key", "sha256"))
        attributes[_ATTRIBUTE] = ":".join(part.hex() for part in parts)
    return dataclasses.replace(
        user, plugin=plugin, auth_string=auth_string, attributes=attributes, password_expired=False
    )


def find_verifier(user: User) -> Verifier | None:
    digest, *parts = map(bytes.fromhex, user.attributes.get(_ATTRIBUTE, "").split(":"))
    return Verifier(*parts) if digest == _digest(user.auth_string) else None


def _digest(auth_string: str) -> bytes:
    return hashlib.sha256(auth_string.encode(errors="replace")).digest()


def _normalize(password: str) -> str:
    """Apply SASLprep (RFC 4013). Like PostgreSQL's clients, use a password that it prohibits unchanged."""
    spaced = (" " if stringprep.in_table_c12(character) else character for character in password)
    text = "".join(character for character in spaced if not stringprep.in_table_b1(character))
    if not text or any(is_prohibited(character) for character in text for is_prohibited in _PROHIBITED):
        return password
    right_to_left = [stringprep.in_table_d1(character) for character in text]
    if any(right_to_left) and (any(map(stringprep.in_table_d2, text)) or not (right_to_left[0] and right_to_left[-1])):
        return password
    return unicodedata.normalize("NFKC", text)
