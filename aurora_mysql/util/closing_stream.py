"""An async stream of result batches that releases a resource, such as a cursor or a transaction, when it ends."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable


async def close(rows: object) -> None:
    """Close `rows` if it is an async stream."""
    aclose = getattr(rows, "aclose", None)
    if aclose is not None:
        await aclose()


class ClosingStream[T](AsyncIterator[T]):
    """Yields `batches` and calls `release` exactly once: at the end, after an error, or on close.

    A generator would not do, because its ``finally`` block does not run if it is closed before the first batch.
    """

    __slots__ = ("_batches", "_is_open", "_release")

    def __init__(self, batches: AsyncIterator[T], release: Callable[[], Awaitable[None]]) -> None:
        self._batches, self._release = batches, release
        self._is_open = True

    async def __anext__(self) -> T:
        try:
            return await anext(self._batches)
        except BaseException:  # includes StopAsyncIteration
            await self.aclose()
            raise

    async def aclose(self) -> None:
        """Close the stream and release the resource. This is idempotent."""
        if not self._is_open:
            return
        self._is_open = False
        try:
            await close(self._batches)
        finally:
            await self._release()
