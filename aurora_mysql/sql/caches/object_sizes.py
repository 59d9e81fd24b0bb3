"""Measures the memory that a plan or another cached object keeps alive."""

from __future__ import annotations

import gc
import sys
import types
from collections.abc import Collection
from datetime import tzinfo
from enum import Enum
from functools import lru_cache
from typing import Any

from aurora_mysql.catalog.model import Catalog, Column, ColumnType, ForeignKey, Table, View
from aurora_mysql.catalog.stored_programs import Routine, Trigger
from aurora_mysql.engine.engine import Engine
from aurora_mysql.sql.compiler.compiled_query import DeferredQuery
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.registry import Function
from aurora_mysql.sql.parse.trees import Node, detach_node
from aurora_mysql.sql.plan.indexes import TableIndex

#: Types that plans reference but do not own.
_SHARED = (
    type,
    Enum,
    tzinfo,
    types.ModuleType,
    types.BuiltinFunctionType,
    Engine,
    InstanceServices,
    Table,
    View,
    Routine,
    Trigger,
    ForeignKey,
    Column,
    ColumnType,
    TableIndex,
    Function,
    Catalog,
    SessionContext,
    SessionSettings,
)
_LEAVES = frozenset((str, int, bool, types.NoneType))
#: Measuring a plan stops after this many objects.
_MAX_OBJECTS = 500_000


def measure(
    root: object,
    services: InstanceServices | None = None,
    *,
    excluded: Collection[object] = (),
    pinned: Collection[int] | None = None,
) -> int:
    """Return the size in bytes. A plan needs `services`, whose members lead to the whole instance and are skipped.

    With `pinned`, also prepare a plan for caching: detach its syntax tree nodes from their parents, and clear their
    literals unless they are pinned.
    """
    seen = set(map(id, excluded))
    if services is not None:
        seen.update(map(id, vars(services).values()), map(id, vars(services.engine).values()))
    level: list[Any] = [root]
    size_bytes = 0
    while level and len(seen) < _MAX_OBJECTS:
        found = dict(zip(map(id, level), level, strict=True))
        new, owners = found.keys() - seen, list[object]()
        seen |= new
        for obj in map(found.__getitem__, new):
            kind = obj.__class__
            if kind in _LEAVES:
                size_bytes += obj.__sizeof__()  # This is much faster than sys.getsizeof.
            elif kind is DeferredQuery and obj is not root:
                size_bytes += obj.size_bytes
            elif not _is_shared(kind):
                size_bytes += sys.getsizeof(obj)
                if pinned is not None and isinstance(obj, Node):
                    detach_node(obj, pinned)
                owners.append(obj.__closure__ if kind is types.FunctionType else obj)
        level = gc.get_referents(*owners)
    return size_bytes


@lru_cache(1024)
def _is_shared(kind: type) -> bool:
    return issubclass(kind, _SHARED)
