"""A backtrack that the manager resumes never rewinds the cluster a second time."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.store import Store
from aurora_mysql.manager.services.backups import backtracks
from aurora_mysql.manager.services.rds import hooks

DONE = {"state": "done", "before": "2026-01-31T12:00:00.000000Z"}


class StoreOwner:
    def __init__(self, store):
        self.store = store

    @property
    def document(self):
        return self.store.document


@pytest.mark.parametrize(
    ("epoch", "known", "status", "starts"),
    [(1, {}, "completed", 1), (1, {"b": DONE}, "completed", 0), (2, {}, "failed", 0)],
    ids=["never arrived", "already done", "writer changed"],
)
def test_resuming(tmp_path, monkeypatch, epoch, known, status, starts):
    manager, started, requests = StoreOwner(Store(tmp_path / "state", RootKey.generate())), [], dict(known)

    async def call(_process, request, **_):
        if request.op == "backtrack":
            started.append(request.args["id"])
            requests[request.args["id"]] = DONE
        return {"epoch": epoch, "requests": requests}

    async def resume():
        async with manager.store.change() as document:
            entry = {"attributes": {"BacktrackIdentifier": "b", "Status": "applying"}, "until_us": 5, "epoch": 1}
            document[CLUSTERS]["c"] = {"backtracks": [entry]}
        cluster = SimpleNamespace(identifier="c", attributes={"MasterUsername": "admin"}, call=call)
        await hooks.OPERATIONS["backtrack"](manager, cluster, {})

    monkeypatch.setattr(backtracks, "wait_for_readers", lambda _: asyncio.sleep(0))
    asyncio.run(resume())
    [entry] = manager.document[CLUSTERS]["c"]["backtracks"]
    assert (entry["attributes"]["Status"], len(started)) == (status, starts)
