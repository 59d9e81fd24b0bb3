"""Sends the changes of the list of shapes to other instances. docs/internals/formats.md describes the messages."""

from __future__ import annotations

import asyncio
import json
import logging
import secrets
from collections.abc import Mapping, Sequence
from contextlib import closing
from typing import TypedDict

from aurora_mysql.cluster.instance.plan_warm_up.codec import MAX_ENCODED_BYTES, decode_shapes, encode_shapes
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.frames import encode_frame, read_frame
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.shape_list import Shape, ShapeList
from aurora_mysql.util.timers import sleep_aligned
from replicas.peer import Peer

log = logging.getLogger(__name__)

#: The `link` of a request's header.
SHAPES_LINK = "statement shapes"
_CHANGES = 1
#: The sender answers as soon as its list has changed, and otherwise after this many checks.
_MAX_CHECKS = 10
_CHECK_INTERVAL_S = 1.0
_TIMEOUT_S = 20.0
_MAX_REQUESTS = 32
_SLICE_SHAPES = 500


class _Changes(TypedDict):
    """The body of the answer. The keys are sent between processes, and must not change."""

    list_id: str
    revision: int
    catalog_version: int
    shapes: bytes


async def add_in_slices(shapes: ShapeList, added: Sequence[Shape]) -> None:
    for count, shape in enumerate(added, 1):
        shapes.add(shape)
        if count % _SLICE_SHAPES == 0:
            await asyncio.sleep(0)


class ShapeExchange:
    """Answers and makes the requests of one instance."""

    def __init__(self, services: InstanceServices, token: str, root: RootKey | None) -> None:
        self._shapes = services.shapes
        self._engine = services.engine
        self._token = token
        self._root = root
        #: Revisions start again in each process.
        self._list_id = secrets.token_hex(8)
        #: The id and the revision of the list that this instance has last received.
        self._received = ("", 0)
        self._tasks: set[asyncio.Task[None]] = set()

    def accept(self, transport: asyncio.Transport, header: Mapping[str, object]) -> None:
        """Take over a connection whose header has been authenticated."""
        revision = header.get("revision") if header.get("list_id") == self._list_id else -1
        if len(self._tasks) >= _MAX_REQUESTS or not isinstance(revision, int):
            transport.abort()
            return
        transport.set_protocol(asyncio.Protocol())
        task = asyncio.create_task(self._answer(transport, revision), name="send-shapes")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: transport.abort())

    async def stop(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _answer(self, transport: asyncio.Transport, known_revision: int) -> None:
        for _ in range(_MAX_CHECKS):
            if self._shapes.revision > known_revision or transport.is_closing():
                break
            await sleep_aligned(_CHECK_INTERVAL_S)
        changed = [shape for shape in self._shapes if shape.revision > known_revision]
        changes: _Changes = {
            "list_id": self._list_id,
            "revision": self._shapes.revision,
            "catalog_version": self._engine.catalog.version,
            "shapes": await asyncio.to_thread(encode_shapes, changed, self._root),
        }
        if not transport.is_closing():
            transport.write(encode_frame(_CHANGES, changes))
        for _ in range(_MAX_CHECKS):  # the receiver closes the connection when it has read the answer
            if not transport.is_closing():
                await asyncio.sleep(_CHECK_INTERVAL_S)

    async def try_fetch(self, peer: Peer) -> bool:
        """Wait for the next changes of a peer's list, and add them to this instance's."""
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                changes = await self._request(peer)
            if changes["catalog_version"] > self._engine.catalog.version:
                return False  # shapes whose tables are still missing here would be removed as invalid
            await add_in_slices(self._shapes, await asyncio.to_thread(decode_shapes, changes["shapes"], self._root))
            self._received = (changes["list_id"], changes["revision"])
        except (OSError, EOFError, StorageError, KeyError, TypeError) as error:
            log.debug("%s has not sent its statement shapes: %s", peer.id, type(error).__name__)
            return False
        return True

    async def _request(self, peer: Peer) -> _Changes:
        # The gateways pass on a link with these fields.
        route = {"to": "reader", "machine": peer.machine, "instance": peer.id, "link": SHAPES_LINK}
        header = {"token": self._token, **route, "list_id": self._received[0], "revision": self._received[1]}
        reader, writer = await asyncio.open_connection("127.0.0.1", peer.port)
        with closing(writer):
            writer.write(json.dumps(header).encode() + b"\n")
            changes: _Changes = (await read_frame(reader, limit_bytes=MAX_ENCODED_BYTES))[1]
            return changes
