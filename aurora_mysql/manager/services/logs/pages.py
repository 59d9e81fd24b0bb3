"""Cut the events of several streams into pages of limited size and effort, and merge the pages of several machines."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from aurora_mysql.manager.services.logs.stream import Event, LogStream, Position, Scan
from aurora_mysql.query_logs.batches import EVENT_OVERHEAD_BYTES, MAX_BATCH_BYTES

#: One request examines about this much text on each machine. A search continues with the next page.
MAX_SCANNED_BYTES = 8 << 20


#: A :class:`Page` as it is sent between managers, which get lists in place of its tuples.
PageFields = tuple[Sequence[tuple[int, str, Position, bytes]], Mapping[str, Position], int | None]


class Page(NamedTuple):
    """The matching events, and the positions at which the streams continue.

    `next_ms` is the time of the first event that was not examined, or None if the scan is complete.
    """

    events: list[Event]
    positions: dict[str, Position]
    next_ms: int | None

    @classmethod
    def from_fields(cls, fields: PageFields) -> Page:
        """Return the page that another manager has sent, with lists in the place of tuples."""
        events = [
            Event(time_ms, stream, (file, section, index), message)
            for time_ms, stream, (file, section, index), message in fields[0]
        ]
        return cls(
            events, {name: (file, section, index) for name, (file, section, index) in fields[1].items()}, fields[2]
        )


def read_page(
    streams: Sequence[LogStream],
    scan: Scan,
    positions: Mapping[str, Position],
    limit: int,
    matches: Callable[[bytes], bool],
) -> Page:
    """Return up to `limit` events of the streams in order of time, starting at `positions`. Raises OSError."""
    scans = [stream.scan(scan, positions.get(stream.name)) for stream in streams]
    events, reached, scanned_bytes, page_bytes = list[Event](), dict(positions), 0, 0
    for event in heapq.merge(*scans, reverse=not scan.is_forward):
        size = len(event.message) + EVENT_OVERHEAD_BYTES
        if len(events) == limit or scanned_bytes > MAX_SCANNED_BYTES or page_bytes + size > MAX_BATCH_BYTES:
            return Page(events, reached, event.time_ms)
        reached[event.stream] = event.next_position if scan.is_forward else event.position
        scanned_bytes += size
        if matches(event.message):
            events.append(event)
            page_bytes += size
    return Page(events, reached, None)


def merge_pages(pages: Sequence[Page], limit: int, *, is_forward: bool) -> Page:
    """Return one page for pages of different streams. It ends where the first of them has stopped examining."""
    if len(pages) == 1:
        return pages[0]
    sign, events, page_bytes = 1 if is_forward else -1, list[Event](), 0
    stops_ms = [page.next_ms for page in pages if page.next_ms is not None]
    next_ms = min(stops_ms, key=lambda time_ms: sign * time_ms, default=None)
    merged = list(heapq.merge(*(page.events for page in pages), reverse=not is_forward))
    for event in merged:
        page_bytes += len(event.message) + EVENT_OVERHEAD_BYTES
        is_early = next_ms is not None and sign * event.time_ms > sign * next_ms
        if is_early or len(events) == limit or page_bytes > MAX_BATCH_BYTES:
            next_ms = event.time_ms
            break
        events.append(event)
    positions = {name: position for page in pages for name, position in page.positions.items()}
    for event in reversed(merged[len(events) :]):
        positions[event.stream] = event.position if is_forward else event.next_position
    return Page(events, positions, next_ms)
