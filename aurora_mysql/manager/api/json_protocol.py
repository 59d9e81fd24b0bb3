"""The JSON, REST-JSON and CBOR protocols. They share a structure, and differ in how they carry times and bytes."""

from __future__ import annotations

import base64
import json
import math
from typing import Any

import cbor2
from botocore.model import Shape

from aurora_mysql.manager.api.scalars import check_depth, check_integer, parse_scalar, to_datetime
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params


def decode_body(shape: Shape, body: bytes, *, is_cbor: bool) -> Params:
    """Return the parameters in a request's body. Raises InvalidParameter."""
    try:
        document = {} if not body else cbor2.loads(body) if is_cbor else json.loads(body)
    except (ValueError, RecursionError, cbor2.CBORError):
        document = None
    if not isinstance(document, dict):
        raise InvalidParameter(f"The body is not a {'CBOR map' if is_cbor else 'JSON object'}.")
    return {} if shape is None else dict(_Decoder(len(body) + 1).decode(shape, document, ""))


class _Decoder:
    """Converts a parsed body. CBOR can refer to one value many times, so the number of values needs a limit."""

    def __init__(self, max_values: int) -> None:
        self._values_left = max_values

    def decode(self, shape: Shape, value: Any, path: str) -> Any:
        """Convert times and bytes. Most values of the wrong type are left for the validation to report."""
        self._values_left -= 1 + (len(value) if isinstance(value, str | bytes) else 0)
        if self._values_left < 0:
            raise InvalidParameter("The body refers to shared values too often.")
        if getattr(shape, "is_document_type", False):
            return value
        kind = shape.type_name
        if kind == "structure" and isinstance(value, dict):
            check_depth(path)
            if unknown := value.keys() - shape.members.keys():
                raise InvalidParameter(f"Unknown parameter {path}{str(unknown.pop())[:100]}.")
            present = ((name, item) for name, item in value.items() if item is not None)
            return {name: self.decode(shape.members[name], item, f"{path}{name}.") for name, item in present}
        if kind == "list" and isinstance(value, list):
            return [self.decode(shape.member, item, path) for item in value]
        if kind == "map" and isinstance(value, dict):
            return {self.decode(shape.key, k, path): self.decode(shape.value, v, path) for k, v in value.items()}
        return _decode_scalar(shape, value, path.rstrip("."))


def _decode_scalar(shape: Shape, value: Any, path: str) -> object:
    kind = shape.type_name
    try:
        if kind == "timestamp":
            return to_datetime(value)
        if kind in ("blob", "float", "double") and isinstance(value, str):
            return parse_scalar(shape, value, path)
        if kind in ("float", "double"):
            return float(value)
        if kind in ("integer", "long") and isinstance(value, int):
            return check_integer(shape, value, path)
        if isinstance(value, str):
            value.encode()  # JSON can contain half of a surrogate pair, which handlers could not pass on
    except (TypeError, ValueError, OverflowError, OSError):
        raise InvalidParameter(f"{path} is not a valid {kind}.") from None
    if isinstance(value, str | bytes | int | float):
        return value
    raise InvalidParameter(f"{path} is not a valid {kind}.")


def encode_body(shape: Shape, result: Params, *, is_cbor: bool, **extra: str) -> bytes:
    """Return the body of a response. `extra` has members that are not in the shape."""
    document = ({} if shape is None else _encode(shape, result, is_cbor)) | extra
    return cbor2.dumps(document) if is_cbor else json.dumps(document).encode()


def _encode(shape: Shape, value: Any, is_cbor: bool) -> Any:
    kind = shape.type_name
    if value is None:
        return None
    if kind == "structure" and not shape.is_document_type:
        return {k: _encode(shape.members[k], item, is_cbor) for k, item in value.items() if item is not None}
    if kind == "list":
        return [_encode(shape.member, item, is_cbor) for item in value]
    if kind == "map":
        return {key: _encode(shape.value, item, is_cbor) for key, item in value.items()}
    if kind == "timestamp":
        seconds = round(to_datetime(value).timestamp(), 3)
        return cbor2.CBORTag(1, seconds) if is_cbor else seconds
    if kind in ("float", "double"):
        return float(value) if is_cbor or math.isfinite(value) else json.dumps(value)
    return base64.b64encode(value).decode() if kind == "blob" and not is_cbor else value
