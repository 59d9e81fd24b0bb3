"""The encoder process, which converts redo to binary log events without taking time from the writer's event loop."""

from __future__ import annotations

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.redo.catalog_codec import decode_catalog
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.replication.source.encoder import LogEncoder
from aurora_mysql.replication.source.messages import Start
from aurora_mysql.replication.worker_process import ParentPipe


def _rewind_catalog(start: Start, pipe: ParentPipe) -> Catalog:
    catalog, assembler, inverses = decode_catalog(start.catalog), CommitAssembler(start.directory), []
    while records := pipe.receive():
        for commit in map(assembler.feed, records):
            if commit is not None and commit.schema is not None and commit.schema.before is not None:
                inverses.append(commit.schema.before)
    for inverse in reversed(inverses):
        catalog = catalog.apply(inverse)
    return catalog


def main() -> None:
    pipe = ParentPipe()
    start: Start = pipe.receive()
    encoder = LogEncoder(_rewind_catalog(start, pipe), start.progress, start.file, pipe.send, start.directory)
    while True:
        encoder.encode(pipe.receive())


if __name__ == "__main__":
    main()
