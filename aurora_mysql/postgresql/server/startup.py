"""Read a client's first messages: the request for TLS, and then its startup parameters or a cancel request."""

from __future__ import annotations

from typing import NamedTuple

from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.server.channel import Channel
from aurora_mysql.session.tls import TlsContext

_EXTENSION_PREFIX = "_pq_."


class LoginRequest(NamedTuple):
    user: str
    database: str
    settings: dict[str, str]


class CancelRequest(NamedTuple):
    key: bytes


async def read_request(channel: Channel, tls: TlsContext | None) -> LoginRequest | CancelRequest:
    negotiable = {messages.TLS_REQUEST, messages.GSS_REQUEST}
    while True:
        reader = messages.Reader(await channel.receive_startup())
        code = reader.read_int(4)
        if code == messages.CANCEL_REQUEST:
            return CancelRequest(reader.read(8))
        if code not in negotiable:
            return _read_login(channel, code, reader)
        negotiable.remove(code)
        if code == messages.TLS_REQUEST and tls is not None:
            channel.start_tls(tls)
        else:
            channel.send(b"N")
            await channel.flush()


def _read_login(channel: Channel, version: int, reader: messages.Reader) -> LoginRequest:
    if version >> 16 != messages.PROTOCOL_VERSION >> 16:
        raise unsupported(f"frontend protocol {version >> 16}.{version & 0xFFFF}", "Use protocol 3.0.")
    settings = {name: reader.read_string() for name in iter(reader.read_string, "")}
    extensions = [name for name in settings if name.startswith(_EXTENSION_PREFIX)]
    if extensions or version != messages.PROTOCOL_VERSION:
        header = messages.PROTOCOL_VERSION.to_bytes(4) + len(extensions).to_bytes(4)
        channel.send(messages.encode(b"v", header + b"".join(map(messages.encode_string, extensions))))
    if settings.pop("replication", "0").lower() not in ("0", "false", "off", "no"):
        raise unsupported("replication")
    user, database = settings.pop("user", ""), settings.pop("database", "")
    if not user:
        raise PgError("28000", "no PostgreSQL user name specified in startup packet")
    return LoginRequest(user, database or user, {name: settings[name] for name in settings if name not in extensions})
