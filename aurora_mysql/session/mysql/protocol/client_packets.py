"""Client packets of the login: handshake response, TLS request, COM_CHANGE_USER."""

from __future__ import annotations

import struct
from dataclasses import dataclass, field
from functools import lru_cache

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.session.mysql.protocol import constants
from aurora_mysql.session.mysql.protocol.charsets import charset_of_collation
from aurora_mysql.session.mysql.protocol.wire import Reader, malformed

#: Enough for any client. Further attributes are ignored, as in MySQL.
MAX_ATTRIBUTES = 64
_MAX_CACHED_BYTES = 1024
#: The capabilities, the client's own packet limit, the collation and a filler.
_FIXED_FIELDS = struct.Struct("<I4xB23x")


@dataclass(slots=True)
class LoginRequest:
    """A client's credentials and options. `plugin` is its authentication plugin, or '' if it names none."""

    user: str
    auth_response: bytes
    database: str
    plugin: str
    collation_id: int
    capabilities: int
    attributes: dict[str, str] = field(default_factory=dict)


def is_tls_request(payload: bytes) -> bool:
    """Return True for an SSLRequest, which is only the fixed-size part of a handshake response."""
    return len(payload) == 32 and bool(int.from_bytes(payload[:4], "little") & constants.CLIENT_SSL)


def parse_login(payload: bytes, server_capabilities: int) -> LoginRequest:
    """Parse a HandshakeResponse41.

    Raises:
        MySQLError: 1043 for any other packet, including the protocol before 4.1.
    """
    start = payload.find(b"\0", _FIXED_FIELDS.size) + 1
    is_short = len(payload) <= _MAX_CACHED_BYTES
    if not start:
        raise malformed()
    capabilities, collation_id = _FIXED_FIELDS.unpack_from(payload)
    if not capabilities & constants.CLIENT_PROTOCOL_41:
        raise mysql_error(ER.HANDSHAKE_ERROR)
    capabilities &= server_capabilities | constants.CLIENT_SSL
    reader = Reader(payload, start)
    if capabilities & constants.CLIENT_PLUGIN_AUTH_LENENC:
        response = reader.lenenc_bytes()
    elif capabilities & constants.CLIENT_SECURE_CONNECTION:
        response = reader.take(reader.uint(1))
    else:
        response = reader.null_terminated()
    user, database, plugin, attributes = (_parse_short_names if is_short else _parse_names)(
        payload[_FIXED_FIELDS.size : start - 1], payload[reader.pos :], capabilities, collation_id
    )
    return LoginRequest(user, response, database, plugin, collation_id, capabilities, attributes.copy())


def _parse_names(
    user: bytes, rest: bytes, capabilities: int, collation_id: int
) -> tuple[str, str, str, dict[str, str]]:
    """Decode the user, and the database, the plugin and the attributes in the `rest` of a handshake response."""
    reader, codec = Reader(rest), charset_of_collation(collation_id).codec
    database = ""
    if capabilities & constants.CLIENT_CONNECT_WITH_DB and reader.remaining:
        database = reader.null_terminated_or_rest().decode(codec, "replace")
    plugin = ""
    if capabilities & constants.CLIENT_PLUGIN_AUTH and reader.remaining:
        plugin = reader.null_terminated_or_rest().decode("ascii", "replace")
    attributes = _parse_attributes(reader) if capabilities & constants.CLIENT_CONNECT_ATTRS else {}
    return user.decode(codec, "replace"), database, plugin, attributes


#: A client process sends the same names with each of its connections.
_parse_short_names = lru_cache(maxsize=1024)(_parse_names)


def parse_change_user(payload: bytes, capabilities: int, collation_id: int) -> LoginRequest:
    """Parse COM_CHANGE_USER. `payload` starts after the command byte.

    Raises:
        MySQLError: 1835 if it is malformed.
    """
    reader = Reader(payload)
    codec = charset_of_collation(collation_id).codec
    user = reader.null_terminated().decode(codec, "replace")
    if capabilities & constants.CLIENT_SECURE_CONNECTION:
        response = reader.take(reader.uint(1))
    else:
        response = reader.null_terminated()
    database = reader.null_terminated_or_rest().decode(codec, "replace")
    plugin = ""
    attributes: dict[str, str] = {}
    if reader.remaining >= 2:
        collation_id = reader.uint(2)
        if capabilities & constants.CLIENT_PLUGIN_AUTH and reader.remaining:
            plugin = reader.null_terminated_or_rest().decode("ascii", "replace")
        if capabilities & constants.CLIENT_CONNECT_ATTRS:
            attributes = _parse_attributes(reader)
    return LoginRequest(user, response, database, plugin, collation_id, capabilities, attributes)


def _parse_attributes(reader: Reader) -> dict[str, str]:
    """Parse the optional connection attributes. A length that overruns the packet is an error."""
    block = reader.lenenc_bytes() if reader.remaining else b""
    attributes: dict[str, str] = {}
    reader = Reader(block)
    while reader.remaining:
        key = reader.lenenc_bytes().decode("utf-8", "replace")
        value = reader.lenenc_bytes().decode("utf-8", "replace")
        if len(attributes) < MAX_ATTRIBUTES:
            attributes[key] = value
    return attributes
