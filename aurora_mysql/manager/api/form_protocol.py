"""The query and ec2 protocols: a form in the request, and XML in the response."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable
from typing import Any
from xml.sax.saxutils import escape

from botocore.model import OperationModel, Shape

from aurora_mysql.manager.api.scalars import check_depth, parse_scalar, to_datetime
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params

#: XML 1.0 can't represent these characters.
_NOT_IN_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")
_MAX_NAME_PARTS = 16


def decode_form(shape: Shape, pairs: Iterable[tuple[str, str]], *, is_ec2: bool) -> Params:
    """Return the parameters in a form's name-value pairs. Raises InvalidParameter."""
    tree: dict[str, Any] = {}
    for name, value in pairs:
        if name in ("Action", "Version") or name.startswith("X-Amz-"):
            continue
        node = tree
        for part in name.split(".", _MAX_NAME_PARTS):
            node = node.setdefault(part or ".", {})
        node[""] = value
    return {} if shape is None else dict(_decode(shape, tree, "", is_ec2))


def _decode(shape: Shape, node: dict[str, Any], path: str, is_ec2: bool) -> Any:
    children = {name: child for name, child in node.items() if name}
    if node.get("") and shape.type_name in ("structure", "list", "map"):
        raise InvalidParameter(f"{path.rstrip('.')} is a {shape.type_name}, so it can't have a single value.")
    if shape.type_name == "structure":
        check_depth(path)
        members = {_get_form_name(name, member, is_ec2): name for name, member in shape.members.items()}
        if unknown := children.keys() - members.keys():
            raise InvalidParameter(f"Unknown parameter {path}{min(unknown)[:100]}.")
        return {
            members[key]: _decode(shape.members[members[key]], child, f"{path}{key}.", is_ec2)
            for key, child in children.items()
        }
    if shape.type_name == "list":
        return [_decode(shape.member, item, path, is_ec2) for item in _list_items(children, path)]
    if shape.type_name == "map":
        key, value = shape.key.serialization.get("name", "key"), shape.value.serialization.get("name", "value")
        return {
            item.get(key, {}).get("", ""): _decode(shape.value, item.get(value, {}), path, is_ec2)
            for item in _list_items(children, path)
        }
    if children:
        raise InvalidParameter(f"Unknown parameter {path}{min(children)[:100]}.")
    return parse_scalar(shape, node.get("", ""), path.rstrip("."))


def _list_items(children: dict[str, Any], path: str) -> list[dict[str, Any]]:
    """Return the numbered children. Clients differ in the name, such as `member` or `Tag`, that precedes the number."""
    if len(children) == 1 and not (name := next(iter(children))).isdigit():
        children = children[name]
    if not all(re.fullmatch(r"[0-9]{1,6}", number) for number in children):
        raise InvalidParameter(f"The items of {path.rstrip('.')} must be numbered.")
    return [children[number] for number in sorted(children, key=int)]


def _get_form_name(name: str, member: Shape, is_ec2: bool) -> str:
    name = member.serialization.get("name", name)
    return str(member.serialization.get("queryName", name[0].upper() + name[1:]) if is_ec2 else name)


def encode_result(operation: OperationModel, result: Params, request_id: str, *, is_ec2: bool) -> bytes:
    shape = operation.output_shape
    content = "" if shape is None else _encode_content(shape, result)
    if is_ec2:
        body = _tag("requestId", request_id) + (content or _tag("return", "true"))
    else:
        body = "" if shape is None else _tag(shape.serialization["resultWrapper"], content)
        body += _tag("ResponseMetadata", _tag("RequestId", request_id))
    namespace = operation.service_model.metadata["xmlNamespace"]
    return f'<{operation.name}Response xmlns="{namespace}">{body}</{operation.name}Response>'.encode()


def encode_error(code: str, message: str, status: int, request_id: str, *, is_ec2: bool) -> bytes:
    error = _tag("Code", _escape(code)) + _tag("Message", _escape(message))
    if is_ec2:
        return _tag("Response", _tag("Errors", _tag("Error", error)) + _tag("RequestID", request_id)).encode()
    error = _tag("Type", "Sender" if status < 500 else "Receiver") + error
    return _tag("ErrorResponse", _tag("Error", error) + _tag("RequestId", request_id)).encode()


def _encode_content(shape: Shape, value: Any) -> str:
    kind = shape.type_name
    if kind == "structure":
        present = ((name, shape.members[name], item) for name, item in value.items() if item is not None)
        return "".join(_tag(m.serialization.get("name", name), _encode_content(m, item)) for name, m, item in present)
    if kind == "list":
        name = shape.member.serialization.get("name", "member")
        return "".join(_tag(name, _encode_content(shape.member, item)) for item in value)
    if kind == "map":
        entries = (_tag("key", _escape(k)) + _tag("value", _encode_content(shape.value, v)) for k, v in value.items())
        return "".join(_tag("entry", entry) for entry in entries)
    if kind == "timestamp":
        return to_datetime(value).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    if kind == "boolean":
        return "true" if value else "false"
    return base64.b64encode(value).decode() if kind == "blob" else _escape(str(value))


def _tag(name: str, content: str) -> str:
    return f"<{name}>{content}</{name}>"


def _escape(text: str) -> str:
    return escape(_NOT_IN_XML.sub("\ufffd", text), {"\r": "&#13;"})
