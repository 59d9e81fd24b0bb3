"""The generated private keys for TLS and logins, which a cluster's root key encrypts."""

from __future__ import annotations

import re

from cryptography.hazmat.primitives import serialization

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError

#: The files in the data directory, of which the first also has a certificate.
KEY_FILES = ("server.pem", "login-key.pem")
_PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?-----END [A-Z ]*PRIVATE KEY-----\n?", re.DOTALL)


def derive_password(root: RootKey | None) -> bytes | None:
    return None if root is None else root.derive("key files", b"").hex().encode()


def reencrypt_key_file(text: str, source: RootKey | None, target: RootKey | None) -> str:
    """Return a file's content with its private key under another root key, or under none. Raises ConfigError."""
    password = derive_password(target)
    encryption = serialization.NoEncryption() if password is None else serialization.BestAvailableEncryption(password)

    def convert(found: re.Match[str]) -> str:
        key = serialization.load_pem_private_key(found[0].encode(), derive_password(source))
        return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption).decode()

    try:
        return _PRIVATE_KEY.sub(convert, text)
    except (ValueError, TypeError) as error:
        raise ConfigError(f"a generated private key can't be read: {error}") from None
