"""Map the offsets of a DuckDB file to its pages and chunks.

Page 0 has the file's three headers, and page n is DuckDB's block n - 1. The cache holds whole pages. Chunks begin at
multiples of 1 MiB, as in every release, so one page in four lies in two chunks.
"""

from __future__ import annotations

from aurora_mysql.storage.chunks.codec import CHUNK_BYTES

HEADER_BYTES = 3 * 4096
BLOCK_BYTES = 256 << 10
BLOCKS_PER_CHUNK = CHUNK_BYTES // BLOCK_BYTES


def locate_page(page: int) -> int:
    """Return the offset at which `page` begins."""
    return HEADER_BYTES + (page - 1) * BLOCK_BYTES if page else 0


def list_pages(begin: int, end: int) -> range:
    """Return the pages that overlap the range of offsets."""
    return range(_find_page(begin), _find_page(end - 1) + 1) if begin < end else range(0)


def list_chunks(begin: int, end: int) -> range:
    """Return the positions of the chunks that overlap the range of offsets."""
    return range(begin // CHUNK_BYTES, (end - 1) // CHUNK_BYTES + 1) if begin < end else range(0)


def list_chunks_of_page(page: int, size_bytes: int) -> range:
    """Return the positions of the chunks that overlap `page` in a file of `size_bytes`."""
    return list_chunks(locate_page(page), min(locate_page(page + 1), size_bytes))


def _find_page(offset: int) -> int:
    return 0 if offset < HEADER_BYTES else (offset - HEADER_BYTES) // BLOCK_BYTES + 1
