"""Stores the next GTID of each tag among the counters that commits carry (docs/internals/formats.md).

A tag has a *slot* of five counters: its next number, and its name in four parts. Each tagged commit carries the whole
slot, so a new tag needs no commit of its own, and every instance knows all tags without a query.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator
from typing import NamedTuple

#: The state of the binary log lists all tags for each file.
MAX_TAGS = 256
#: This counter has the number of slots, whose ids follow it. They lie between those of stored and temporary tables.
SLOT_COUNT_ID = 0xFF_FF00_0000
_NAME = struct.Struct("<4Q")
_SLOT_SIZE = 5

#: Each tag with its next number, sorted by tag.
TagNumbers = tuple[tuple[str, int], ...]
GetCounter = Callable[[int], int | None]


class TagSlot(NamedTuple):
    slot: int
    tag: str
    next_number: int

    def to_counters(self) -> dict[int, int]:
        values = self.next_number, *_NAME.unpack(self.tag.encode().ljust(_NAME.size, b"\0"))
        used = {key: value for key, value in zip(_list_ids(self.slot), values, strict=True) if value}
        return {SLOT_COUNT_ID: self.slot + 1, **used}


def read_slots(get_counter: GetCounter) -> Iterator[TagSlot]:
    """Yield the slots that are in use. A slot stays empty if all its commits have failed."""
    for slot in range(get_counter(SLOT_COUNT_ID) or 0):
        number_id, *name_ids = _list_ids(slot)
        if next_number := get_counter(number_id):
            name = _NAME.pack(*(get_counter(key) or 0 for key in name_ids))
            yield TagSlot(slot, name.rstrip(b"\0").decode(), next_number)


def read_tag_numbers(get_counter: GetCounter) -> TagNumbers:
    return tuple(sorted((slot.tag, slot.next_number) for slot in read_slots(get_counter)))


def _list_ids(slot: int) -> range:
    first = SLOT_COUNT_ID + 1 + slot * _SLOT_SIZE
    return range(first, first + _SLOT_SIZE)
