"""An S3 server with one bucket, which the machines of a network reach."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import boto3
from botocore.config import Config

from tests.support.cluster import wait_for
from tests.support.machines.network import CLIENT, Network, address
from tests.support.object_store import BUCKET, CREDENTIALS

STORE = f"http://{address(CLIENT)}:9000"
#: The variables with which a machine reaches the bucket.
ENVIRONMENT = {**CREDENTIALS, "NO_PROXY": "*", "no_proxy": "*"}


@contextmanager
def serve_bucket(network: Network) -> Iterator[None]:
    """Run moto on the clients' host, with an empty bucket."""
    command = network.command(CLIENT, sys.executable, "-m", "moto.server", "-H", address(CLIENT), "-p", "9000")
    create = network.command(CLIENT, "curl", "--silent", "--fail", "--noproxy", "*", "-XPUT", f"{STORE}/{BUCKET}")
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as server:
        try:
            wait_for(lambda: subprocess.run(create, capture_output=True).returncode == 0, 120, "a bucket", every_s=0.2)
            yield
        finally:
            server.kill()


def delete_objects(network: Network, prefix: str) -> int:
    """Delete the objects below `prefix`, and return their number."""
    keys = {name.lower(): value for name, value in CREDENTIALS.items() if "ACCESS_KEY" in name}
    with network.inside():
        bucket = boto3.resource("s3", "us-east-1", endpoint_url=STORE, config=Config(proxies={}), **keys).Bucket(BUCKET)
        return sum(len(answer["Deleted"]) for answer in bucket.objects.filter(Prefix=prefix).delete())
