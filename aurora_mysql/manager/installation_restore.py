"""Bring the manager and the API's clusters back from the bucket, after the loss of all machines.

This only prepares the records. The manager then creates each cluster like any restored one, under its old name, from a
path that it only reads.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Iterator, Mapping
from typing import Any

from aurora_mysql.cluster.state.bucket_source import format_restore_command
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.installation import find_bucket
from aurora_mysql.cluster.state.manager_dir import ManagerContent
from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.services.backups.buckets import RETIRED_BUCKETS
from aurora_mysql.manager.services.backups.records import SNAPSHOTS
from aurora_mysql.manager.services.rds.reconciler.machines.adoption import displace_instances, leave_bucket
from aurora_mysql.manager.services.rds.reconciler.machines.plan import list_kept
from aurora_mysql.manager.services.rds.records import list_instances
from aurora_mysql.manager.state_transfer import restore_state
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import Document, format_document, parse_document
from aurora_mysql.storage.checkpoints.backend import ChunkBackend


def restore_installation(
    content: ManagerContent, home: DataDir | None, service: ChunkBackend, until_us: int | None
) -> list[str]:
    """Write the manager's state into `home`, and return what becomes of each cluster and snapshot of the API.

    Without `home`, nothing is written or restored. `service` has the settings with which the bucket is reached.

    Raises:
        AuroraError, OSError: the state can't be written.
    """
    document = parse_document(json.dumps(content["tables"]))
    notes, restored = list(_describe_snapshots(document, service)), []
    for name, record in document[CLUSTERS].items():
        if record["is_home"]:
            continue
        bucket, status = find_bucket(record), record["attributes"]["Status"]
        if bucket is None:
            notes.append(f"warning: the API's cluster {name} is not restored, because it had no backups in a bucket")
        elif not (record.get("is_in_bucket") or "previous_bucket" in record):
            # Such a path may have only the start of the log, which would pass for the database.
            notes.append(
                f"warning: the API's cluster {name} is not restored, because its backups were still moving to the"
                f" bucket. `{format_restore_command(_reach(bucket, service), name)}` may restore an early state"
            )
        elif home is None or "machines" not in record or status == "deleting":
            command = format_restore_command(_reach(bucket, service), name)
            notes.append(f"warning: the API's cluster {name} is not restored; `{command}` restores it")
        else:
            started = ", and starts it although it was stopped" if status in ("stopping", "stopped") else ""
            notes.append(f"the manager restores the API's cluster {name} from {bucket['url']}{started}")
            _prepare_cluster(document, record, until_us)
            restored.append(name)
            if "global_cluster" in record:
                notes.append(f"warning: {name} is restored as an independent cluster, outside its global cluster")
    if home is not None:
        restore_state({**content, "tables": json.loads(format_document(document))}, home, restored)
    return notes


def _reach(bucket: Mapping[str, Any], service: ChunkBackend) -> ChunkBackend:
    """Use today's settings, since the lost machines' files of credentials and certificates may be elsewhere now."""
    return dataclasses.replace(service, url=bucket["url"])


def _describe_snapshots(document: Document, service: ChunkBackend) -> Iterator[str]:
    buckets = {
        record["attributes"]["DbClusterResourceId"]: find_bucket(record) for record in document[CLUSTERS].values()
    }
    buckets |= {resource_id: entry["bucket"] for resource_id, entry in document[RETIRED_BUCKETS].items()}
    homes = {one["attributes"]["DbClusterResourceId"] for one in document[CLUSTERS].values() if one["is_home"]}
    buckets |= dict.fromkeys(homes, service.to_dict())
    for name, record in document[SNAPSHOTS].items():
        attributes = record["attributes"]
        if attributes["SnapshotType"] != "manual" or attributes["Status"] != "available":
            continue
        bucket = record.get("bucket") or buckets.get(attributes["DbClusterResourceId"])
        if "stored_name" in record and bucket is not None:
            command = format_restore_command(_reach(bucket, service), name, record["stored_name"])
            yield f"warning: the API no longer has the snapshot {name}; `{command}` restores it"
        else:
            yield f"warning: the snapshot {name} is not restored, because it was not in a bucket"


def _prepare_cluster(document: Document, record: ClusterRecord, until_us: int | None) -> None:
    """Make the record that of a cluster that is yet to be restored from its bucket."""
    leave_bucket(record)
    record["attributes"]["Status"] = "creating"
    record["source"] = {"kind": "bucket", "until_us": until_us}
    record["machines"] |= {
        "is_spread": False,
        "is_restored": True,
        "founder": "",
        "cluster_id": "",
        "token": "",
        "token_until_s": 0,
    }
    record.pop("last_writer", None)
    record.pop("dropped_snapshots", None)
    instances = list_kept(list_instances(document, record["attributes"]["DBClusterIdentifier"]))
    displace_instances(instances, None)
    for instance in instances:
        instance["attributes"]["DBInstanceStatus"] = "creating"
        instance.pop("restart", None)
