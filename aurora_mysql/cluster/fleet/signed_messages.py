"""Authenticate the requests between peers, and their answers, with the secret of `[machines] secret_file`.

A new machine has no certificate that the others know, so the TLS connection only encrypts. Each message has an HMAC
that also covers the fingerprint of the server's certificate, so a server in the middle can't pass the message on, and
the client's nonce, so an old answer can't be repeated. The secret itself is never sent.
"""

from __future__ import annotations

import hmac
import json
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, TypedDict

from aurora_mysql.errors import ConfigError

#: A server that pretends to be a peer gets one HMAC, against which it can test guesses without limit.
MIN_SECRET_CHARS = 32
WRONG_SECRET = "the secret is wrong: all machines need the same content in [machines] secret_file"
_MAX_FILE_BYTES = 4096

Direction = Literal["request", "answer"]


class SignedMessage(TypedDict):
    """`body` is a JSON object as text. An answer repeats the `nonce` of its request."""

    nonce: str
    body: str
    proof: str


class WrongSecretError(ConfigError):
    """A message was not signed with this machine's secret."""


def read_secret(path: str) -> bytes:
    """Return the secret without surrounding white space. Raises ConfigError."""
    try:
        with Path(path).open("rb") as file:
            secret = file.read(_MAX_FILE_BYTES).strip()
    except OSError as error:
        raise ConfigError(f"[machines] secret_file {path} can't be read: {error.strerror}") from None
    if len(secret) < MIN_SECRET_CHARS:
        raise ConfigError(
            f"[machines] secret_file {path} has fewer than {MIN_SECRET_CHARS} characters:"
            " `openssl rand -hex 32` prints a good secret"
        )
    return secret


@dataclass(frozen=True, slots=True)
class Exchange:
    """This is one request and its answer, on a connection to the server with the certificate `fingerprint`."""

    secret: bytes = field(repr=False)
    fingerprint: str
    nonce: str = field(default_factory=lambda: secrets.token_hex(16))

    def sign(self, direction: Direction, document: Mapping[str, object]) -> SignedMessage:
        body = json.dumps(document)
        return {"nonce": self.nonce, "body": body, "proof": self._compute_proof(direction, body)}

    def verify(self, direction: Direction, message: object) -> Any:
        """Return the document in a message that has come from the network. Raises WrongSecretError."""
        match message:
            case {"body": str(body), "proof": str(proof)} if proof.isascii():
                if hmac.compare_digest(proof, self._compute_proof(direction, body)):
                    return json.loads(body)
        raise WrongSecretError(WRONG_SECRET)

    def _compute_proof(self, direction: Direction, body: str) -> str:
        signed = json.dumps(["aurora-mysql peers 1", direction, self.fingerprint, self.nonce, body])
        return hmac.digest(self.secret, signed.encode(), "sha256").hex()


def open_request(secret: bytes, fingerprint: str, message: object) -> tuple[Exchange, Any]:
    """Return the exchange that a request begins, and the request's document. Raises WrongSecretError."""
    match message:
        case {"nonce": str(nonce)}:
            exchange = Exchange(secret, fingerprint, nonce)
            return exchange, exchange.verify("request", message)
    raise WrongSecretError(WRONG_SECRET)
