"""Test the control RPC: calls are independent, and a slow response does not close the connection."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError, ControlServer, NoResponseError

TOKEN = "secret"


class SlowHandler:
    """A handler that answers `slow` only after `go` is set."""

    def __init__(self) -> None:
        self.asked, self.go = asyncio.Event(), asyncio.Event()

    async def handle(self, request: Request[object]) -> object:
        op, args = request.op, request.args
        if op == "slow":
            self.asked.set()
            await self.go.wait()
        if op == "refused":
            raise ControlError("no")
        if op == "broken":
            raise ZeroDivisionError("a bug")
        return [op, args]


def run(test: Callable[[SlowHandler, ControlServer, ControlClient], Awaitable[None]]) -> None:
    async def body() -> None:
        slow = SlowHandler()
        server = ControlServer(slow.handle, TOKEN)
        client = await ControlClient.connect(await server.start(), TOKEN)
        try:
            async with asyncio.timeout(20):
                await test(slow, server, client)
        finally:
            client.close()
            await server.stop()

    asyncio.run(body())


def test_a_call_does_not_wait_for_another() -> None:
    async def test(slow: SlowHandler, server: ControlServer, client: ControlClient) -> None:
        first = asyncio.create_task(client.call(Request("slow", {"of": 1}), timeout_s=20))
        await slow.asked.wait()
        assert await client.call(Request("quick", {"of": 2})) == ["quick", {"of": 2}]
        slow.go.set()
        assert await first == ["slow", {"of": 1}]

    run(test)


def test_late_response_is_dropped_and_the_connection_stays_usable() -> None:
    async def test(slow: SlowHandler, server: ControlServer, client: ControlClient) -> None:
        with pytest.raises(NoResponseError, match=r"slow: no answer within 0\.05 s"):
            await client.call(Request("slow"), timeout_s=0.05)
        slow.go.set()
        assert await client.call(Request("quick", {"of": 2})) == ["quick", {"of": 2}]

    run(test)


def test_a_call_that_is_cancelled_does_not_disturb_others() -> None:
    async def test(slow: SlowHandler, server: ControlServer, client: ControlClient) -> None:
        first = asyncio.create_task(client.call(Request("slow"), timeout_s=20))
        await slow.asked.wait()
        first.cancel()
        assert await client.call(Request("quick")) == ["quick", {}]

    run(test)


def test_handler_errors_are_returned_to_the_caller() -> None:
    async def test(slow: SlowHandler, server: ControlServer, client: ControlClient) -> None:
        for op, text in (("refused", "^no$"), ("broken", "internal error: a bug")):
            with pytest.raises(ControlError, match=text) as caught:
                await client.call(Request(op))
            assert not isinstance(caught.value, NoResponseError)

    run(test)


def test_calls_fail_when_the_server_stops() -> None:
    async def test(slow: SlowHandler, server: ControlServer, client: ControlClient) -> None:
        first = asyncio.create_task(client.call(Request("slow"), timeout_s=20))
        await slow.asked.wait()
        await server.stop()
        for call in (first, client.call(Request("quick"))):
            with pytest.raises(NoResponseError, match="the process disconnected"):
                await call

    run(test)


def test_calls_fail_when_the_client_closes() -> None:
    async def test(slow: SlowHandler, server: ControlServer, client: ControlClient) -> None:
        first = asyncio.create_task(client.call(Request("slow"), timeout_s=20))
        await slow.asked.wait()
        client.close()
        for call in (first, client.call(Request("quick"))):
            with pytest.raises(NoResponseError, match="the process disconnected"):
                await call

    run(test)


def test_wrong_token_is_refused() -> None:
    async def test(slow: SlowHandler, server: ControlServer, client: ControlClient) -> None:
        assert server._server is not None
        port = server._server.sockets[0].getsockname()[1]
        other = await ControlClient.connect(port, "guessed")
        with pytest.raises(NoResponseError, match="the process disconnected"):
            await other.call(Request("quick"))
        other.close()

    run(test)


def test_a_connection_timeout_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(asyncio, "open_connection", lambda *_, **__: asyncio.Event().wait())
    with pytest.raises(ControlError, match=r"control port 0: timeout$"):
        asyncio.run(ControlClient.connect(0, TOKEN, timeout_s=0))
