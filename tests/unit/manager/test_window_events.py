"""A shortened restore window is reported as one event, and so is its end."""

from __future__ import annotations

from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.observer import Observer
from tests.support.local_api import NEW_CLUSTER, open_api


def test_each_change_of_the_cause_is_one_event(tmp_path, monkeypatch):
    status = {"instances": [], "volume": None}

    async def call(*_, **__):
        return status

    monkeypatch.setattr(ClusterRef, "call", call)
    with open_api(tmp_path) as api:
        api.call("rds:CreateDBCluster", DBClusterIdentifier="shop", **NEW_CLUSTER)
        cluster = api.manager.clusters["shop"]
        for cause in (None, "redo_limit", "unknown", "redo_limit", "full_disk", None, None):
            status["backup"] = None if cause == "unknown" else {"shortened_by": cause, "earliest_restorable": "T"}
            api.run(api.manager.get_component(Observer).fetch(cluster))
            for step in hooks.CLUSTER_STEPS:
                api.run(step(api.manager, cluster))
        assert [event["Message"] for event in api.call("rds:DescribeEvents", EventCategories=["backup"])["Events"]] == [
            "The redo limit (redo_limit_bytes) has shortened the restore window. The earliest restorable time is T",
            "A full disk has shortened the restore window. The earliest restorable time is T",
            "The restore window is complete again",
        ]
