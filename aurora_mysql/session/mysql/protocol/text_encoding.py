"""Encode strings in the client's character set, and convert the other values that the core can't encode itself."""

from __future__ import annotations

from datetime import datetime, time, timedelta
from decimal import Decimal


def convert_value(codec: str, value: object) -> object:
    """Return the bytes of a string. For another value, return the equivalent of exactly a type that tables store."""
    if isinstance(value, str):
        return encode_str(value, codec)
    if isinstance(value, Decimal):
        return Decimal(value)
    if isinstance(value, datetime):
        return datetime.combine(value.date(), value.time())
    if isinstance(value, timedelta):
        return timedelta(value.days, value.seconds, value.microseconds)
    if isinstance(value, time):
        return timedelta(hours=value.hour, minutes=value.minute, seconds=value.second, microseconds=value.microsecond)
    return bytes(value) if isinstance(value, memoryview) else encode_str(str(value), codec)


def encode_str(value: str, codec: str) -> bytes:
    """Encode in the client's character set. Unsupported characters become '?', escape surrogates their bytes."""
    try:
        return value.encode(codec)
    except UnicodeEncodeError:
        if codec == "utf-8":
            return value.encode(codec, "surrogateescape" if _only_escapes(value) else "replace")
        return value.encode(codec, "replace")


def _only_escapes(value: str) -> bool:
    return all("\udc80" <= c <= "\udcff" for c in value if "\ud800" <= c <= "\udfff")
