"""Test the manager's store when its file can't be written."""

from __future__ import annotations

import asyncio
import shutil

import pytest

from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.store import Store


def test_a_change_that_cannot_be_stored_is_refused_and_forgotten(tmp_path):
    directory = tmp_path / "manager"
    directory.mkdir()
    store = Store(directory / "state", None)

    async def add(name):
        async with store.change() as document:
            document.setdefault("users", {})[name] = {"name": name}

    async def main():
        await add("before")
        shutil.rmtree(directory)
        directory.touch()
        with pytest.raises(ApiError, match="can't be stored") as caught:
            await add("refused")
        assert caught.value.status == 503 and list(store.document["users"]) == ["before"]
        directory.unlink()
        directory.mkdir()
        await add("after")

    asyncio.run(main())
    assert list(Store(directory / "state", None).document["users"]) == ["before", "after"]
