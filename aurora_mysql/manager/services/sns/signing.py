"""The key that signs messages, and its certificate. They are part of the state, so that all managers use the same."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from aurora_mysql.manager.tables.notifications import Signer

SIGNER: Final = "sns.signer"
#: By SignatureVersion.
DIGESTS = {"1": hashes.SHA1(), "2": hashes.SHA256()}
_SIGNED_FIELDS = ("Message", "MessageId", "Subject", "SubscribeURL", "Timestamp", "Token", "TopicArn", "Type")
_VALIDITY = timedelta(days=100 * 365)


def generate_signer() -> Signer:
    """Return the content of the table SIGNER. This takes up to a second."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "aurora-mysql notifications")])
    start = datetime.now(UTC) - timedelta(days=1)
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
    certificate = builder.not_valid_before(start).not_valid_after(start + _VALIDITY).sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    return {
        "key": key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()).decode(),
        "certificate": certificate.public_bytes(pem).decode(),
    }


def sign(body: Mapping[str, object], key_pem: str) -> str:
    """Return the Signature of a message's JSON fields, as SNS computes it."""
    text = "".join(f"{name}\n{body[name]}\n" for name in _SIGNED_FIELDS if name in body)
    signature = _load_key(key_pem).sign(text.encode(), padding.PKCS1v15(), DIGESTS[str(body["SignatureVersion"])])
    return base64.b64encode(signature).decode()


@lru_cache(maxsize=1)
def _load_key(pem: str) -> rsa.RSAPrivateKey:
    # Validating our own key would block the event loop.
    key = serialization.load_pem_private_key(pem.encode(), None, unsafe_skip_rsa_key_validation=True)
    assert isinstance(key, rsa.RSAPrivateKey)
    return key
