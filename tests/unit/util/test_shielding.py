"""Test that work outlives a cancelled caller, and that only its unexpected failures are errors."""

import asyncio

import pytest

from aurora_mysql.util.shielding import run_shielded


@pytest.mark.parametrize(("error", "level"), [(OSError("closed"), "INFO"), (KeyError("a bug"), "ERROR")])
def test_a_failure_after_the_cancellation_is_logged_once(caplog, error, level):
    caplog.set_level("INFO")

    async def main():
        has_begun, may_fail = asyncio.Event(), asyncio.Event()

        async def fail():
            has_begun.set()
            await may_fail.wait()
            raise error

        work = asyncio.create_task(fail())
        caller = asyncio.create_task(run_shielded(work, OSError))
        await has_begun.wait()
        caller.cancel()
        await asyncio.wait([caller])
        may_fail.set()
        await asyncio.wait([work])
        assert caller.cancelled() and not work.cancelled()

    asyncio.run(main())
    assert [record.levelname for record in caplog.records] == [level]
