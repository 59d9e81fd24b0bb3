"""Replaces the only row of a stopped cluster's table by a computed table, in the newest checkpoint."""

from __future__ import annotations

import io
from base64 import b64decode, b64encode
from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, to_manifest_name
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.chunk_set import get_owner
from aurora_mysql.storage.chunks.codec import PLAIN_CHUNKS, name_part, pack_part
from tests.support.computed.bucket import ComputedBucket
from tests.support.computed.run_format import (
    Descriptor,
    build_file,
    encode_files,
    encode_number,
    read_number,
    read_only_file,
    read_only_value,
)
from tests.support.computed.table import FILE_BYTES, FILE_PARTS, TRUE_FILES, ComputedTable

_PAGE_FILES = 1024


def _store_file(bucket: ComputedBucket, entries: Sequence[tuple[bytes, bytes]]) -> Descriptor:
    descriptor, content = build_file(entries)
    name = name_part(descriptor.salt.hex(), 0)
    bucket.store_chunk(name, pack_part(content, name, is_required=True))
    return descriptor


def _store_page(bucket: ComputedBucket, members: Sequence[Descriptor]) -> tuple[Descriptor, str]:
    """Return the page and the name of its index chunk."""
    index = b"".join(sorted(one.salt + FILE_PARTS.to_bytes(4) for one in members))
    name = PLAIN_CHUNKS.name(index)
    bucket.store_chunk(name, PLAIN_CHUNKS.pack(index, name))
    own = _store_file(bucket, [(one.last_key, encode_number(at) + one.encode()) for at, one in enumerate(members)])
    numbers = len(members), False, sum(one.sum for one in members) % 2**64, len(members) * FILE_BYTES
    summary = b"".join(map(encode_number, numbers)) + bytes.fromhex(name)
    plain_bytes = sum(one.plain_bytes for one in members)
    return replace(own, first_key=members[0].first_key, plain_bytes=plain_bytes, summary=summary), name


def enlarge_checkpoint(store: CheckpointStore, bucket: ComputedBucket, size_bytes: float) -> ComputedTable:
    """The cluster has one table, with the first row of a computed one."""
    checkpoint = store.all()[0]

    def read_value(file: Descriptor) -> bytes:
        name = name_part(file.salt.hex(), 0)
        return read_only_value(file, lambda *part: store.chunks.read_part(name, *part, is_checked=True))

    root = io.BytesIO(b64decode(checkpoint.runs.root))
    version, old_manifest = read_number(root), read_only_file(root)
    manifest = io.BytesIO(content := read_value(old_manifest))
    (salt,) = set(map(get_owner, checkpoint.runs.files)) - {old_manifest.salt.hex()}
    # The run has added one key and replaced no bytes. Its list of one file follows.
    manifest.seek((start := content.index(b"\2\0\1\2" + bytes.fromhex(salt))) + 2)
    old_file = read_only_file(manifest)
    table = bucket.table = ComputedTable(size_bytes, old_file.first_key[0])
    assert [bytes(one) for one in table.build_rows(0, 1)] == [old_file.first_key, read_value(old_file)]

    starts = [*range(0, table.files - TRUE_FILES, _PAGE_FILES), table.files - TRUE_FILES]
    ranges = map(range, starts, [*starts[1:], table.files], strict=True)
    pages, index = zip(*(_store_page(bucket, list(map(table.describe, files))) for files in ranges), strict=True)
    run = encode_number(2 * table.rows) + b"\0" + encode_files(pages)
    new_manifest = _store_file(bucket, [(b"", content[:start] + run + manifest.read())])
    runs = replace(
        checkpoint.runs,
        root=b64encode(encode_number(version) + encode_files([new_manifest])).decode(),
        files=tuple(name_part(one.salt.hex(), 1) for one in (*pages, new_manifest)),
        index=index,
        size_bytes=table.files * FILE_BYTES,
    )
    name = to_manifest_name(checkpoint.lsn)
    store.manifests.drop(CHECKPOINTS, lambda key: name not in key)
    store.manifests.write(CHECKPOINTS, name, replace(checkpoint, runs=runs))
    return table
