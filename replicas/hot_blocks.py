"""Lets a reader whose disk can't hold the row store cache the blocks that the writer uses, ahead of a failover."""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Callable, Sequence
from contextlib import closing

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rowstore.hot_keys import HotKeys, warm_tables
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.frames import encode_frame, read_frame
from aurora_mysql.util.timers import sleep_aligned
from replicas.peer import Peer

log = logging.getLogger(__name__)

HOT_BLOCKS_LINK = "hot blocks"
_KEYS_FRAME = 1
_INTERVAL_S, _TIMEOUT_S = 20.0, 10.0
_MAX_REQUESTS, _MAX_ANSWER_BYTES = 16, 64 << 20


class HotBlocks:
    """Belongs to the event loop. It answers the other instances, and asks the writer among `list_peers`."""

    def __init__(self, engine: Engine, token: str, list_peers: Callable[[], Sequence[Peer]]) -> None:
        self._row_store, self._token, self._list_peers = engine.row_store, token, list_peers
        self._tasks = {asyncio.create_task(self._follow_regularly(), name="hot-blocks")}

    def accept(self, transport: asyncio.Transport) -> None:
        """Take over a connection whose header has been authenticated."""
        if len(self._tasks) > _MAX_REQUESTS:
            transport.abort()
            return
        transport.set_protocol(asyncio.Protocol())
        task = asyncio.create_task(self._answer(transport), name="send-hot-keys")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: transport.abort())

    async def stop(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _answer(self, transport: asyncio.Transport) -> None:
        keys = await self._row_store.list_hot_keys()
        if not transport.is_closing():
            transport.write(encode_frame(_KEYS_FRAME, {"keys": keys}))
            await asyncio.sleep(_TIMEOUT_S)  # the receiver reads the answer meanwhile

    async def _follow_regularly(self) -> None:
        shared = self._row_store.file.shared
        while shared is not None:
            await sleep_aligned(_INTERVAL_S)
            writer = next((one for one in self._list_peers() if one.is_writer), None)
            if writer is None or not shared.is_overflowing:
                continue
            try:
                async with asyncio.timeout(_TIMEOUT_S):
                    keys = await self._request(writer)
                await warm_tables(self._row_store.list_tables(), keys)
            except (OSError, EOFError, StorageError, KeyError, TypeError, ValueError) as error:
                log.debug("%s has not named its hot blocks: %s", writer.id, type(error).__name__)

    async def _request(self, peer: Peer) -> HotKeys:
        # The gateways pass on a link with these fields.
        route = {"to": "reader", "machine": peer.machine, "instance": peer.id, "link": HOT_BLOCKS_LINK}
        reader, writer = await asyncio.open_connection("127.0.0.1", peer.port)
        with closing(writer):
            writer.write(json.dumps({"token": self._token, **route}).encode() + b"\n")
            keys: HotKeys = (await read_frame(reader, limit_bytes=_MAX_ANSWER_BYTES))[1]["keys"]
            return keys
