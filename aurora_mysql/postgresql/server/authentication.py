"""Authenticate a PostgreSQL client as one of the cluster's accounts.

An unknown user goes through the same SCRAM exchange as a known one. Only IAM accounts, and accounts without a SCRAM
verifier, are asked for a cleartext password, and only inside TLS.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import re
import secrets
from base64 import b64decode, b64encode

from aurora_mysql.catalog import passwords
from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.scram import ITERATIONS, SALT_BYTES, Verifier, find_verifier
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.iam.request_context import Origin
from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.errors import PgError, protocol_violation
from aurora_mysql.postgresql.server.channel import Channel
from aurora_mysql.session.mysql.auth_plugins import xor
from aurora_mysql.session.mysql.server import SqlServer
from aurora_mysql.session.mysql.session_setup import display_host

_OK, _CLEARTEXT, _SASL, _SASL_CONTINUE, _SASL_FINAL = 0, 3, 10, 11, 12
_MECHANISM = "SCRAM-SHA-256"
_CLIENT_FIRST = re.compile(rb"(?P<header>[ny],,)(?P<bare>n=[^,]*,r=(?P<nonce>[^,]+).*)")
_CLIENT_FINAL = re.compile(rb"(?P<signed>c=(?P<header>[^,]+),r=(?P<nonce>[^,]+)),p=(?P<proof>[A-Za-z0-9+/]{43}=)")
_TLS_HINT = "IAM tokens, and passwords that were set as a hash or by an earlier release, need a TLS connection."


async def authenticate(server: SqlServer, channel: Channel, name: str, address: str) -> User:
    """Run the exchange and return the account. Raises PgError or MySQLError."""
    host, is_secure = display_host(address), channel.tls is not None
    if server.settings.require_secure_transport and not is_secure:
        raise mysql_error(ER.SECURE_TRANSPORT_REQUIRED)
    account = server.authenticator.resolve_account(name, address, host)
    is_verified = await _verify(server, channel, name, address, account)
    if account is not None:
        server.services.logins.record_attempt(account, host, is_verified)
    if account is None or not is_verified or (account.require_ssl and not is_secure):
        raise PgError("28P01", f'password authentication failed for user "{name}"', hint="" if is_secure else _TLS_HINT)
    if account.locked:
        raise mysql_error(ER.ACCOUNT_HAS_BEEN_LOCKED, name, host)
    if server.services.logins.has_password_expired(account):
        raise mysql_error(ER.MUST_CHANGE_PASSWORD_LOGIN)
    _send(channel, _OK)
    return account


async def _verify(server: SqlServer, channel: Channel, name: str, address: str, account: User | None) -> bool:
    iam = server.authenticator.plugins.iam
    if account is not None and account.plugin in passwords.PASSWORD_PLUGINS:
        if not account.auth_string:
            return True
        if (verifier := find_verifier(account)) is not None:
            return await _run_scram(channel, verifier)
        if channel.tls is not None:
            password = (await _ask(channel, _CLEARTEXT)).removesuffix(b"\0")
            return await asyncio.to_thread(_matches_hash, account, password)
    elif account is not None and account.plugin == iam.name and channel.tls is not None:
        token = messages.Reader(await _ask(channel, _CLEARTEXT)).read_string()
        return iam.accepts(name, token, Origin(address, is_secure=True))
    # Like a real salt, the decoy's is the same in every attempt.
    salt = hmac.digest(server.settings.cluster_token.encode(), b"SCRAM decoy " + name.encode(), "sha256")[:SALT_BYTES]
    await _run_scram(channel, Verifier(salt, secrets.token_bytes(32), b""))
    return False


def _matches_hash(account: User, password: bytes) -> bool:
    if account.plugin == passwords.CACHING_SHA2:
        return passwords.verify_sha2(password, account.auth_string)
    candidate = passwords.native_auth_string(messages.decode_text(password))
    return hmac.compare_digest(candidate.encode(), account.auth_string.upper().encode(errors="replace"))


async def _run_scram(channel: Channel, verifier: Verifier) -> bool:
    reader = messages.Reader(await _ask(channel, _SASL, _MECHANISM.encode() + b"\0\0"))
    mechanism, first = reader.read_string(), _CLIENT_FIRST.fullmatch(reader.read(reader.read_int(4)))
    if mechanism != _MECHANISM or first is None:
        raise protocol_violation("malformed SCRAM message")
    nonce = first["nonce"] + b64encode(secrets.token_bytes(18))
    challenge = b"r=%b,s=%b,i=%d" % (nonce, b64encode(verifier.salt), ITERATIONS)
    final = _CLIENT_FINAL.fullmatch(await _ask(channel, _SASL_CONTINUE, challenge))
    if final is None or (final["header"], final["nonce"]) != (b64encode(first["header"]), nonce):
        raise protocol_violation("malformed SCRAM message")
    transcript = b",".join((first["bare"], challenge, final["signed"]))
    client_key = xor(b64decode(final["proof"]), hmac.digest(verifier.stored_key, transcript, "sha256"))
    if not hmac.compare_digest(hashlib.sha256(client_key).digest(), verifier.stored_key):
        return False
    _send(channel, _SASL_FINAL, b"v=" + b64encode(hmac.digest(verifier.server_key, transcript, "sha256")))
    return True


def _send(channel: Channel, code: int, data: bytes = b"") -> None:
    channel.send(messages.encode(b"R", code.to_bytes(4) + data))


async def _ask(channel: Channel, code: int, data: bytes = b"") -> bytes:
    _send(channel, code, data)
    await channel.flush()
    kind, body = await channel.receive()
    if kind != b"p":
        raise protocol_violation("expected a password response")
    return body
