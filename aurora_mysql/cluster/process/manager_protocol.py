"""The messages of the port on which a manager answers other managers, and its own supervisor.

A connection carries the cluster's token on one line, then one request and its answer. Each is a 4-byte length and a
msgpack value: [operation, arguments], and [error or None, result].
"""

from __future__ import annotations

import asyncio
from typing import Any

import msgpack

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import MANAGER_PEERS
from aurora_mysql.network.error_text import describe_error

#: The operation with which a supervisor passes on the request of another region's manager.
REGION_REQUEST = "region_request"
#: This is twice the size limit of the manager's state.
_MAX_MESSAGE_BYTES = 16 << 20
_REGION_TIMEOUT_S = 15.0


def encode_message(value: object) -> bytes:
    body: bytes = msgpack.packb(value, datetime=True, unicode_errors="surrogatepass")
    return len(body).to_bytes(4, "big") + body


async def read_message(reader: asyncio.StreamReader) -> Any:
    size_bytes = int.from_bytes(await reader.readexactly(4), "big")
    if size_bytes > _MAX_MESSAGE_BYTES:
        raise ConnectionError(f"a message of {size_bytes} bytes is too large")
    return msgpack.unpackb(await reader.readexactly(size_bytes), timestamp=3, unicode_errors="surrogatepass")


async def pass_region_request(directory: DataDir, text: str) -> str:
    """Return the answer of this machine's manager to another region's request. Raises ControlError."""
    if not (port := directory.find_control_port(MANAGER_PEERS)):
        raise ControlError("its manager is not running")
    try:
        async with asyncio.timeout(_REGION_TIMEOUT_S):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            try:
                writer.write(directory.token().encode() + b"\n" + encode_message([REGION_REQUEST, text]))
                error, answer = await read_message(reader)
            finally:
                writer.close()
    except (OSError, EOFError) as failure:
        raise ControlError(f"its manager does not answer: {describe_error(failure)}") from None
    if error is not None:
        raise ControlError(error[1])
    return str(answer)
