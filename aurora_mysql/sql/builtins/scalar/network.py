"""Functions of IP addresses and UUIDs."""

from __future__ import annotations

import ipaddress
import re
import uuid

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.conversions import make_text
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.definitions import defines
from aurora_mysql.sql.functions.parameters import BYTES, INT, STRING
from aurora_mysql.sql.functions.registry import builtin, random_function
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable, ResultCharset

_UUID = re.compile(r"\{?[0-9a-fA-F]{8}-?(?:[0-9a-fA-F]{4}-?){3}[0-9a-fA-F]{12}\}?")
_OCTETS = re.compile(r"[0-9]{1,3}(\.[0-9]{1,3}){3}")
_ZERO_GROUPS = re.compile(r"(?:^|:)(0(?::0)*)(?::|$)")
_MAPPED_PREFIX = bytes(10) + b"\xff\xff"
#: The most characters of an invalid value that an error message quotes.
_MAX_QUOTED_CHARS = 128


@builtin("inet_aton", args=(STRING,), returns=types.UINT)
def inet_aton(address: str) -> int | None:
    parts = address.split(".")
    if len(parts) > 4 or not all(re.fullmatch("0*[0-9]{1,3}", part) and int(part[-3:]) < 256 for part in parts):
        return None
    octets = [int(part[-3:]) for part in parts]
    return int.from_bytes(bytes(octets[:-1] + [0] * (4 - len(octets)) + octets[-1:]), "big")


@builtin("inet_ntoa", args=(INT,), returns=types.STRING, max_length=31)
def inet_ntoa(number: int) -> str | None:
    return str(ipaddress.IPv4Address(number)) if 0 <= number < 2**32 else None


@builtin("inet6_aton", args=(STRING,), returns=types.BINARY, max_length=16)
def inet6_aton(address: str) -> bytes | None:
    prefix, colon, last = address.rpartition(":")
    if _OCTETS.fullmatch(last):  # Unlike Python, MySQL accepts leading zeros.
        address = prefix + colon + ".".join(str(int(octet)) for octet in last.split("."))
    try:
        return None if "%" in address else ipaddress.ip_address(address).packed
    except ValueError:
        return None


@builtin("inet6_ntoa", args=(BYTES,), returns=types.STRING, max_length=39)
def inet6_ntoa(data: bytes) -> str | None:
    """Format an address. Unlike Python, MySQL abbreviates a single zero group, and shows an embedded IPv4 address."""
    if len(data) != 16:
        return str(ipaddress.IPv4Address(data)) if len(data) == 4 else None
    if data[:12] == _MAPPED_PREFIX or (not any(data[:12]) and any(data[12:14])):
        return f"::{'ffff:' if data[10] else ''}{ipaddress.IPv4Address(data[12:])}"
    text = ":".join(f"{int(group, 16):x}" for group in data.hex(":", 2).split(":"))
    gap = max(_ZERO_GROUPS.finditer(text), key=lambda match: len(match[1]), default=None)
    return text if gap is None else f"{text[: gap.start()]}::{text[gap.end() :]}"


@defines("inet6_ntoa")
def _define_inet6_ntoa(_: SessionSettings, e: FunctionCall) -> Expr | None:
    """Return NULL for anything but a binary string."""
    return None if e.args[0].type.kind == "binary" else make_text(make_constant(None))


@builtin("is_ipv4", args=(STRING,), returns=types.BOOL)
def is_ipv4(address: str) -> bool:
    return len(inet6_aton(address) or b"") == 4


@builtin("is_ipv6", args=(STRING,), returns=types.BOOL)
def is_ipv6(address: str) -> bool:
    return len(inet6_aton(address) or b"") == 16


@builtin("is_ipv4_compat", args=(BYTES,), returns=types.BOOL)
def is_ipv4_compat(data: bytes) -> bool:
    return len(data) == 16 and data[:12] == bytes(12) and data[12:] > b"\0\0\0\1"


@builtin("is_ipv4_mapped", args=(BYTES,), returns=types.BOOL)
def is_ipv4_mapped(data: bytes) -> bool:
    return len(data) == 16 and data[:12] == _MAPPED_PREFIX


@random_function(
    "uuid",
    returns=types.STRING,
    max_length=36,
    sql="CAST(uuid() AS VARCHAR)",
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.SYSTEM,
)
def uuid_() -> str:
    return str(uuid.uuid4())


@builtin("is_uuid", args=(STRING,), returns=types.BOOL)
def is_uuid(value: str) -> bool:
    return _UUID.fullmatch(value) is not None


@builtin("uuid_to_bin", args=(STRING, INT), returns=types.BINARY, max_length=16)
def uuid_to_bin(value: str, swap: int = 0) -> bytes:
    if _UUID.fullmatch(value) is None:
        raise mysql_error(ER.WRONG_VALUE_FOR_TYPE, "string", value[:_MAX_QUOTED_CHARS], "uuid_to_bin")
    data = uuid.UUID(value).bytes
    return data[6:8] + data[4:6] + data[0:4] + data[8:] if swap else data


@builtin("bin_to_uuid", args=(BYTES, INT), returns=types.STRING, max_length=36)
def bin_to_uuid(data: bytes, swap: int = 0) -> str:
    if len(data) != 16:
        raise mysql_error(ER.WRONG_VALUE_FOR_TYPE, "string", data[:_MAX_QUOTED_CHARS].decode("latin1"), "bin_to_uuid")
    return str(uuid.UUID(bytes=data[4:8] + data[2:4] + data[0:2] + data[8:] if swap else data))
