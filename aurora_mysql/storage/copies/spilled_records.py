"""The records of a commit that is too large for memory. The log reads each only while a copy writes it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import final, overload


@final
class SpilledRecords(Sequence[bytes]):
    """Payloads whose sizes are known without I/O. Reading one blocks, and may raise OSError."""

    def __init__(self, sizes: Sequence[int], read: Callable[[int], bytes]) -> None:
        self.sizes, self._read = sizes, read

    def __len__(self) -> int:
        return len(self.sizes)

    @overload
    def __getitem__(self, index: int) -> bytes: ...
    @overload
    def __getitem__(self, index: slice) -> list[bytes]: ...
    def __getitem__(self, index: int | slice) -> bytes | list[bytes]:
        numbers = range(len(self))[index]
        return self._read(numbers) if isinstance(numbers, int) else list(map(self._read, numbers))


def measure_records(parts: Sequence[bytes]) -> int:
    """Return the size of a commit's payloads, without I/O."""
    return sum(parts.sizes if type(parts) is SpilledRecords else map(len, parts))
