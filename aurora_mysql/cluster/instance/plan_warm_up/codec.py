"""Encodes shapes for an instance's file and for other instances. docs/internals/formats.md has the format."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NotRequired, TypedDict

import msgpack
import zstandard

from aurora_mysql.encryption.encrypted_bytes import decrypt_bytes, encrypt_bytes
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import StorageError
from aurora_mysql.sql.context.shape_list import MAX_BYTES, Sample, SessionKind, Shape

MAX_ENCODED_BYTES = 4 * MAX_BYTES
_MAGIC = b"AMSHAPE1"
_PURPOSE = "statement shapes"
#: Surrogates in a statement's text hold binary data.
_UNICODE_ERRORS = "surrogatepass"


class _ShapeDocument(TypedDict):
    """The keys are stored and sent between processes, and must not change."""

    id: bytes
    pattern: bytes
    account: tuple[str, str]
    roles: tuple[tuple[str, str], ...]
    database: str
    variables: tuple[tuple[str, str | int | None], ...]
    deprecates_eof: bool
    reads_lock: bool
    is_postgresql: bool
    sql: str
    execution: bytes
    types: tuple[int, ...]
    is_folded: bool
    listed_s: float
    used_s: float
    uses: int
    #: Release 0.6 omits this key, and its samples have the clients' strings.
    is_redacted: NotRequired[bool]


def encode_shapes(shapes: Iterable[Shape], root: RootKey | None) -> bytes:
    # Each shape is packed separately, so that the event loop gets the GIL in between.
    packer = msgpack.Packer(unicode_errors=_UNICODE_ERRORS)
    packed = b"".join([packer.pack(_to_document(shape)) for shape in shapes])
    body = zstandard.ZstdCompressor(level=1, write_checksum=True).compress(packed)
    return _MAGIC + (body if root is None else encrypt_bytes(root, _PURPOSE, body, _MAGIC))


def decode_shapes(data: bytes, root: RootKey | None) -> list[Shape]:
    """Return the shapes. Raises StorageError, whose message quotes no data."""
    if not data.startswith(_MAGIC):
        raise StorageError("its format is unknown")
    stored = data.removeprefix(_MAGIC)
    body = stored if root is None else decrypt_bytes(root, _PURPOSE, stored, _MAGIC)
    if body is None:
        raise StorageError("it is damaged, or encrypted with another key")
    sessions: dict[SessionKind, SessionKind] = {}
    try:
        if not 0 <= zstandard.frame_content_size(body) <= MAX_ENCODED_BYTES:
            raise StorageError("its size is invalid")
        unpacker = msgpack.Unpacker(use_list=False, unicode_errors=_UNICODE_ERRORS)
        unpacker.feed(zstandard.decompress(body))
        return [_from_document(document, sessions) for document in unpacker]
    except (zstandard.ZstdError, msgpack.UnpackException, ValueError, KeyError, TypeError, OverflowError):
        raise StorageError("it is damaged") from None


def _to_document(shape: Shape) -> _ShapeDocument:
    sample = shape.sample
    return {
        "id": shape.id,
        "pattern": shape.pattern,
        "account": sample.session.account,
        "roles": sample.session.roles,
        "database": sample.session.database,
        "variables": sample.session.variables,
        "deprecates_eof": sample.session.deprecates_eof,
        "reads_lock": sample.session.reads_lock,
        "is_postgresql": sample.session.is_postgresql,
        "sql": sample.sql,
        "execution": sample.execution,
        "types": sample.types,
        "is_folded": sample.is_folded,
        "listed_s": shape.listed_s,
        "used_s": shape.used_s,
        "uses": shape.uses,
        "is_redacted": shape.is_redacted,
    }


def _from_document(stored: _ShapeDocument, sessions: dict[SessionKind, SessionKind]) -> Shape:
    session = SessionKind(
        stored["account"],
        stored["roles"],
        stored["database"],
        stored["variables"],
        stored["deprecates_eof"],
        stored["reads_lock"],
        stored.get("is_postgresql", False),
    )
    sample = Sample(
        sessions.setdefault(session, session),
        _expect(stored["sql"], str),
        _expect(stored["execution"], bytes),
        tuple(stored["types"]),
        stored["is_folded"],
    )
    return Shape(
        _expect(stored["id"], bytes),
        _expect(stored["pattern"], bytes),
        sample,
        float(stored["listed_s"]),
        float(stored["used_s"]),
        max(int(stored["uses"]), 1),
        is_redacted=stored.get("is_redacted", False),
    )


def _expect[T](value: Any, kind: type[T]) -> T:
    if not isinstance(value, kind):
        raise TypeError(kind)
    return value
