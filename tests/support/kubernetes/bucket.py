"""An S3 bucket that the node's pods can reach: SeaweedFS, in the node's namespaces."""

from __future__ import annotations

import datetime
import json

from tests.support.cluster import wait_for
from tests.support.kubernetes.namespaces import Namespaces
from tests.support.kubernetes.node import NODE_ADDRESS
from tests.support.kubernetes.release import STEP_S, Release

BUCKET_URL = "s3://backups"
ENDPOINT = f"http://{NODE_ADDRESS}:8333"
_KEY_ID = "tester"
_SECRET = "not-a-real-secret"
CREDENTIALS = f"AWS_ACCESS_KEY_ID={_KEY_ID}\nAWS_SECRET_ACCESS_KEY={_SECRET}\n"


def start_bucket(namespaces: Namespaces) -> None:
    identity = {"name": "tester", "credentials": [{"accessKey": _KEY_ID, "secretKey": _SECRET}], "actions": ["Admin"]}
    namespaces.write_file("/opt/s3.json", json.dumps({"identities": [identity]}))
    namespaces.run("mkdir /var/lib/seaweedfs")
    namespaces.start(
        *("weed", "server", "-dir=/var/lib/seaweedfs", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-volume.max=100"),
        *("-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=1024"),
        *("-s3", f"-s3.ip.bind={NODE_ADDRESS}", "-s3.config=/opt/s3.json", "-s3.port.iceberg=0"),
    )
    log = namespaces.root / "var/log/weed.log"
    wait_for(lambda: b"Start Seaweed S3 API" in log.read_bytes(), 180, "SeaweedFS", every_s=0.5)
    namespaces.run(
        f"echo s3.bucket.create -name {BUCKET_URL.removeprefix('s3://')} | weed shell -master=127.0.0.1:9333"
    )


def prepare_values(release: Release) -> list[str]:
    """Create the Secret with the credentials, and return the chart's values for the bucket, except its URL."""
    release.create_secret("bucket", {"credentials": CREDENTIALS})
    values = {"existingSecret": "bucket", "endpoint": ENDPOINT, "region": "us-east-1", "allowHttp": "true"}
    return [f"backup.{name}={value}" for name, value in values.items()]


def wait_for_backup(release: Release) -> None:
    """Wait until the bucket has all commits so far."""
    now = datetime.datetime.now(datetime.UTC)

    def is_complete() -> bool:
        until = release.read_status()["volume"]["archive"]["complete_until"]
        return until is not None and datetime.datetime.fromisoformat(until) > now

    wait_for(is_complete, STEP_S, "the backup", every_s=2)
