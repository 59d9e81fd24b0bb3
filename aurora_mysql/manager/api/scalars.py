"""Convert the scalar values of requests and responses."""

from __future__ import annotations

import base64
from datetime import UTC, datetime

from botocore.model import Shape

from aurora_mysql.manager.core.errors import InvalidParameter

_MAX_DEPTH = 16
_INTEGER_BITS = {"integer": 32, "long": 64}


def check_depth(path: str) -> None:
    """Raise InvalidParameter if a recursive shape is nested too deeply at `path`."""
    if path.count(".") > _MAX_DEPTH:
        raise InvalidParameter(f"Parameters may be nested at most {_MAX_DEPTH} levels deep.")


def check_integer(shape: Shape, value: int, path: str) -> int:
    """Return `value` if the shape's type can hold it. Raises InvalidParameter."""
    limit = 1 << _INTEGER_BITS[shape.type_name] - 1
    if isinstance(value, bool) or not -limit <= value < limit:
        raise InvalidParameter(f"{path} is not a valid {shape.type_name}.")
    return value


def to_datetime(value: datetime | float | str) -> datetime:
    """Return a time, which may be given as Unix seconds or in ISO 8601, in UTC."""
    if isinstance(value, str):
        value = datetime.fromisoformat(value)
    if isinstance(value, datetime):
        return value.astimezone(UTC) if value.tzinfo else value.replace(tzinfo=UTC)
    return datetime.fromtimestamp(value, UTC)


def parse_scalar(shape: Shape, text: str, path: str) -> str | bytes | float | datetime:
    """Return the value that `text` stands for. Raises InvalidParameter."""
    kind = shape.type_name
    try:
        if kind == "boolean":
            return {"true": True, "false": False}[text.lower()]
        if kind in ("integer", "long"):
            return check_integer(shape, int(text), path)
        if kind in ("float", "double"):
            return float(text)
        if kind == "timestamp":
            return to_datetime(text)
        return base64.b64decode(text, validate=True) if kind == "blob" else text
    except (KeyError, ValueError, OverflowError):
        raise InvalidParameter(f"{path} is not a valid {kind}.") from None
