"""An instance's DuckDB file that notices damage in the blocks that DuckDB reads.

DuckDB's errors are no evidence of damage, because they also report failed reads and quote users' values.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from aurora_mysql.errors import CorruptRecordError, DamagedFileError
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.geometry import BLOCK_BYTES, HEADER_BYTES
from replicas.proof import has_valid_checksum


@dataclass(frozen=True, slots=True)
class DamagedBlock:
    """A block that is cut short or fails its checksum. `data` is None if it can't be decrypted."""

    offset: int
    data: bytes | None

    def __str__(self) -> str:
        return f"the instance's file is damaged at offset {self.offset}"


class CheckedFile(BlockFile):
    """Tests the checksum of each block that is read. `on_damage` is called on the reading thread."""

    on_damage: Callable[[DamagedBlock], None] | None = None
    #: A later version of DuckDB may compute checksums in another way, so they count only once one has matched.
    _knows_checksums = False

    def read(self, size: int, offset: int) -> bytes:
        """Read like `BlockFile.read`. Raises DamagedFileError for a damaged block."""
        if offset < HEADER_BYTES or (offset - HEADER_BYTES) % BLOCK_BYTES or size % BLOCK_BYTES:
            return super().read(size, offset)
        try:
            data = super().read(size, offset)
        except CorruptRecordError:
            raise self._report(DamagedBlock(offset, None)) from None
        for begin in range(0, size, BLOCK_BYTES):
            block = data[begin : begin + BLOCK_BYTES]
            if has_valid_checksum(block):
                self._knows_checksums = True
            elif self._knows_checksums or len(block) < BLOCK_BYTES:
                raise self._report(DamagedBlock(offset + begin, block))
        return data

    def _report(self, block: DamagedBlock) -> DamagedFileError:
        if self.on_damage is not None:
            self.on_damage(block)
        return DamagedFileError(str(block))
