"""The part of a manifest that names the files of the runs.

The core groups remote files into *pages* (core/native/src/runs/manifest_page.rs). A page is a file too, and has an
index chunk with the names of its members. Two states share their equal pages, so comparing them costs what has changed.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.chunks.chunk_set import count_parts, group_parts, list_parts
from aurora_mysql.storage.chunks.codec import CHUNK_BYTES
from aurora_mysql.storage.chunks.index import ReadIndex, decode_part, refuse_read

#: A comparison of sizes reads at most this many index chunks. With more, each page is a small part of the difference.
_MAX_WEIGHED_PAGES = 64


@dataclass(frozen=True, slots=True)
class SharedRuns:
    """The row store's tables, shortly before the `base_lsn` of their checkpoint. The field names are stored.

    The methods that read index chunks block, and raise StorageError.

    Attributes:
        root: what the core needs to open them, in Base64. It has no user data, and is empty in a pin.
        files: the pages, and the files that are in no page (chunk_set.py).
        redo: the chunks of the redo that brings them to `base_lsn`.
        index: the index chunks of the pages.
        has_all_tables: they are the checkpoint's only form of the rows. It is False in a pin.
        size_bytes: the size of all their files.
    """

    root: str
    files: tuple[str, ...] = ()
    redo: tuple[str, ...] = ()
    index: tuple[str, ...] = ()
    has_all_tables: bool = False
    size_bytes: int = 0
    read_index: ReadIndex = field(default=refuse_read, compare=False, repr=False)

    @property
    def listed_names(self) -> tuple[str, ...]:
        return (*self.files, *self.redo, *self.index)

    def estimate_parts(self) -> int:
        """Return the number of the files' parts, which is exact without pages. This reads nothing."""
        return max(sum(map(count_parts, self.files)), self.size_bytes // CHUNK_BYTES if self.index else 0)

    def iter_files(self) -> Iterator[str]:
        yield from self.files
        for name in self.index:
            yield from decode_part(self.read_index(name))

    def iter_parts(self) -> Iterator[str]:
        return list_parts(self.iter_files())

    def iter_chunks(self) -> Iterator[str]:
        return itertools.chain(self.index, self.redo, self.iter_parts())

    def select_new_files(self, base: SharedRuns | None) -> set[str]:
        """Return the files that `base` lacks. One that is also in a page of both may be among them."""
        base = base or SharedRuns("")
        files = set(self.files)
        for name in set(self.index).difference(base.index):
            files.update(decode_part(self.read_index(name)))
        files.difference_update(base.files)
        for name in set(base.index).difference(self.index) if files else ():
            with suppress(StorageError):  # the members then count as new
                files.difference_update(decode_part(base.read_index(name)))
        return files

    def encode(self) -> dict[str, object]:
        names = ("root", "files", "redo", *(("index",) if self.index else ()), "has_all_tables", "size_bytes")
        return {name: getattr(self, name) for name in names}

    @classmethod
    def decode(cls, values: dict[str, Any], read_index: ReadIndex) -> SharedRuns:
        """Raise KeyError, TypeError or ValueError unless `values` are those of :meth:`encode`, or list all `parts`."""
        files = group_parts(values["parts"]) if "parts" in values else tuple(values["files"])
        redo, index = tuple(values["redo"]), tuple(values.get("index", ()))
        has_all_tables, size_bytes = values.get("has_all_tables", False), values.get("size_bytes", 0)
        return cls(values["root"], files, redo, index, has_all_tables, size_bytes, read_index)


def weigh_differences(states: Sequence[SharedRuns]) -> list[dict[str, int]]:
    """Return what each state has beyond the pages and files that all share, with its size in chunks."""
    common = set(states[0].listed_names).intersection(*(one.listed_names for one in states)) if states else set()
    readers = {name: one.read_index for one in states for name in one.index if name not in common}
    members = {name: decode_part(read(name)) for name, read in readers.items() if len(readers) <= _MAX_WEIGHED_PAGES}
    weighed = []
    for one in states:
        pages = [name for name in one.index if name not in common]
        files = itertools.chain(one.files, *(members.get(name, ()) for name in pages))
        weights = {file: count_parts(file) for file in files if file not in common} | dict.fromkeys(one.redo, 1)
        if pages and not members:
            weights |= dict.fromkeys(pages, one.estimate_parts() // len(one.index))
        weighed.append(weights)
    return weighed
