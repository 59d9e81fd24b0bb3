"""Describes a violation of a foreign key that a later row of the statement or transaction may still resolve."""

from __future__ import annotations

from typing import NamedTuple

from aurora_mysql.catalog.model import ForeignKey, Table
from aurora_mysql.redo.record import KeyValues


class PostponedKey(NamedTuple):
    """A row of `child` has `values` that no parent has. `is_orphan` is False if the parent was changed or deleted.

    A later violation has a higher `number`.
    """

    child: Table
    key: ForeignKey
    values: KeyValues
    is_orphan: bool
    number: int
