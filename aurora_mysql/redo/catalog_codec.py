"""Catalogs and catalog deltas as bytes: exact (tuples, frozensets, None for a dropped object) and versioned.

Layout: one format byte, then msgpack. A definition is an extension that holds ``[class number, {field: value}]``
with the fields that differ from their defaults, so a field added later with a default does not break old redo.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any

import msgpack

from aurora_mysql.catalog import accounts, model, partitions, postgresql, stored_programs
from aurora_mysql.errors import CorruptRecordError, VolumeFormatError
from aurora_mysql.redo.values import VALUE_EXTENSIONS, pack_value, unpack_value

#: First byte of every encoded catalog or delta.
FORMAT = 1

_TUPLE, _FROZENSET, _DEFINITION = 1, 2, 3

#: Append only: a class's position + 1 is its number in the format.
_CLASSES: tuple[type, ...] = (
    model.ColumnType,
    model.Column,
    model.IndexPart,
    model.Index,
    model.ForeignKey,
    model.Check,
    model.Table,
    model.View,
    model.Database,
    accounts.User,
    accounts.Grant,
    model.Catalog,
    model.CatalogDelta,
    stored_programs.Creation,
    stored_programs.Routine,
    stored_programs.Trigger,
    stored_programs.Event,
    partitions.Partition,
    partitions.Partitioning,
    model.StoredIn,
    postgresql.PostgresqlColumn,
    postgresql.PostgresqlTrigger,
    postgresql.SequenceState,
    postgresql.PostgresqlObject,
    postgresql.PostgresqlKey,
    postgresql.PostgresqlCheck,
    postgresql.PostgresqlTable,
)
_NUMBER = {cls: i + 1 for i, cls in enumerate(_CLASSES)}
_BY_NUMBER = {i + 1: cls for i, cls in enumerate(_CLASSES)}
_MISSING = object()
#: The attribute in which a table caches its encoding.
_ENCODED = "#encoded"


def _default_of(field: dataclasses.Field[object]) -> object:
    if field.default is not dataclasses.MISSING:
        return field.default
    if field.default_factory is not dataclasses.MISSING:
        return field.default_factory()
    return _MISSING


_FIELDS: dict[type, list[tuple[str, object]]] = {
    cls: [(f.name, _default_of(f)) for f in dataclasses.fields(cls)] for cls in _CLASSES
}


def encode_catalog(catalog: model.Catalog) -> bytes:
    """Encode `catalog` losslessly."""
    return bytes((FORMAT,)) + _pack(catalog)


def decode_catalog(data: bytes) -> model.Catalog:
    """Decode a catalog. Raises CorruptRecordError if malformed, VolumeFormatError if its format is newer."""
    return _decode(data, model.Catalog)


def encode_delta(delta: model.CatalogDelta) -> bytes:
    """Encode `delta` losslessly."""
    return bytes((FORMAT,)) + _pack(delta)


def decode_delta(data: bytes) -> model.CatalogDelta:
    """Decode a delta. Raises CorruptRecordError if malformed, VolumeFormatError if its format is newer."""
    return _decode(data, model.CatalogDelta)


def _decode[T: (model.Catalog, model.CatalogDelta)](data: bytes, kind: type[T]) -> T:
    if not data:
        raise CorruptRecordError("empty catalog record")
    if data[0] > FORMAT:
        raise VolumeFormatError(f"catalog format {data[0]} is newer than this version's {FORMAT}")
    if data[0] != FORMAT:
        raise CorruptRecordError(f"unknown catalog format {data[0]}")
    try:
        value = _unpack(data[1:])
    except (CorruptRecordError, VolumeFormatError):
        raise
    except Exception as error:
        raise CorruptRecordError(f"malformed catalog record: {error}") from error
    if not isinstance(value, kind):
        raise CorruptRecordError(f"expected a {kind.__name__}, found a {type(value).__name__}")
    return value


def _pack(value: object) -> bytes:
    packed: bytes = msgpack.packb(value, default=_encode_extension, strict_types=True)
    return packed


def _unpack(data: bytes) -> Any:
    return msgpack.unpackb(data, ext_hook=_decode_extension, strict_map_key=False)


def _encode_definition(value: object) -> msgpack.ExtType:
    kind = type(value)
    fields = {}
    for name, default in _FIELDS[kind]:
        actual = getattr(value, name)
        if default is _MISSING or actual != default or type(actual) is not type(default):
            fields[name] = actual
    return msgpack.ExtType(_DEFINITION, _pack([_NUMBER[kind], fields]))


def _encode_extension(value: object) -> object:
    kind = type(value)
    if kind is model.Table:
        # Every schema change encodes the whole catalog, and most tables are unchanged, so cache their encodings.
        attributes = vars(value)
        if _ENCODED not in attributes:
            attributes[_ENCODED] = _encode_definition(value)
        return attributes[_ENCODED]
    if kind in _NUMBER:
        return _encode_definition(value)
    if type(value) is tuple:
        return msgpack.ExtType(_TUPLE, _pack(list(value)))
    if isinstance(value, frozenset):
        return msgpack.ExtType(_FROZENSET, _pack(sorted(value)))
    if isinstance(value, (Decimal, date, datetime, timedelta)):
        return pack_value(value)
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, str):
        return str(value)
    if isinstance(value, int):
        return int(value)
    raise TypeError(f"a {kind.__name__} has no place in the catalog")


def _decode_extension(code: int, data: bytes) -> object:
    if code == _TUPLE:
        return tuple(_unpack(data))
    if code == _FROZENSET:
        return frozenset(_unpack(data))
    if code == _DEFINITION:
        number, fields = _unpack(data)
        cls = _BY_NUMBER.get(number)
        if cls is None:
            raise VolumeFormatError(f"catalog class {number} is unknown to this version")
        known = {name for name, _ in _FIELDS[cls]}
        if not known.issuperset(fields):
            raise VolumeFormatError(f"{cls.__name__} has fields unknown to this version: {set(fields) - known}")
        return cls(**fields)
    if code in VALUE_EXTENSIONS:
        return unpack_value(code, data)
    raise CorruptRecordError(f"unknown extension {code} in a catalog record")
