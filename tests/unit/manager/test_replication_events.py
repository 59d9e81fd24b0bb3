"""Each error that stops replication from an external source is reported as one event."""

from __future__ import annotations

from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.observer import Observer
from tests.support.local_api import NEW_CLUSTER, open_api


def test_each_stop_is_one_event_and_a_retry_is_none(tmp_path, monkeypatch):
    writer = {"id": "one", "role": "writer", "state": "available"}

    async def call(*_, **__):
        return {"instances": [writer], "volume": None}

    monkeypatch.setattr(ClusterRef, "call", call)
    with open_api(tmp_path) as api:
        api.call("rds:CreateDBCluster", DBClusterIdentifier="shop", **NEW_CLUSTER)
        cluster = api.manager.clusters["shop"]
        missing_log = (13114, True, 1)
        for error in (None, missing_log, None, missing_log, (2003, False, 2), (1062, True, 3), (1062, True, 4)):
            writer["replication_error"] = error and dict(zip(("number", "is_stopped", "time_s"), error, strict=True))
            api.run(api.manager.get_component(Observer).fetch(cluster))
            for step in hooks.CLUSTER_STEPS:
                api.run(step(api.manager, cluster))
        events = api.call("rds:DescribeEvents", EventCategories=["failure"])["Events"]
        assert [event["Message"] for event in events] == [
            f"Replication from the source has stopped with error {number}. See SHOW REPLICA STATUS"
            for number in (13114, 1062, 1062)
        ]
