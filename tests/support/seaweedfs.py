"""A real S3 server for tests: SeaweedFS on free loopback ports, with one bucket, credentials and fsync."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path

from aurora_mysql.cluster.state.instance_list import free_port
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from tests.support.cluster import wait_for

BUCKET = "backups"
#: `scripts/test --system` installs the server here.
WEED = shutil.which("weed", path=f"{sys.prefix}/seaweedfs/bin{os.pathsep}{os.environ.get('PATH', '')}")
_KEY_ID, _SECRET = "tester", "not-a-real-secret"


@dataclass
class Seaweed:
    pid: int
    endpoint: str
    credentials: Path
    master_port: int

    def medium(self, path: str) -> ChunkBackend:
        return ChunkBackend(f"s3://{BUCKET}/{path}", self.endpoint, "us-east-1", True, str(self.credentials))

    @property
    def flags(self) -> list[str]:
        """The options of the commands that name a bucket."""
        where = ["--endpoint", self.endpoint, "--region", "us-east-1", "--allow-http"]
        return [*where, "--credentials-file", str(self.credentials)]

    def format_config(self, path: str) -> str:
        return (
            f'[chunk_store]\nurl = "{self.medium(path).url}"\nendpoint = "{self.endpoint}"\nregion = "us-east-1"\n'
            f'allow_http = true\ncredentials_file = "{self.credentials}"\nupload_interval_s = 1.0\n'
        )

    def vacuum(self, timeout_s: float) -> None:
        """Free the space of deleted objects, which the server does by itself only rarely. Raises OSError."""
        with closing(HTTPConnection("127.0.0.1", self.master_port, timeout=timeout_s)) as master:
            master.request("GET", "/vol/vacuum?garbageThreshold=0.3")
            master.getresponse().read()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Make requests hang. Those that have arrived are carried out afterwards, even if the client has given up."""
        os.kill(self.pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(self.pid, signal.SIGCONT)


@contextmanager
def run_seaweedfs(directory: Path) -> Iterator[Seaweed]:
    directory.mkdir(parents=True)
    identity = {"name": "tester", "credentials": [{"accessKey": _KEY_ID, "secretKey": _SECRET}], "actions": ["Admin"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
    (directory / "credentials").write_text(f"AWS_ACCESS_KEY_ID={_KEY_ID}\nAWS_SECRET_ACCESS_KEY={_SECRET}\n")
    ports: dict[str, int] = {}
    for name in (f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")):
        ports[name] = next(port for _ in range(100) if (port := free_port("127.0.0.1")) not in ports.values())
    command = [WEED, "server", "-s3", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3.config=s3.json"]
    command += ["-master.telemetry=false", "-master.peers=none", "-s3.port.iceberg=0", "-volume.max=100"]
    command += ["-master.volumeSizeLimitMB=1024", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]
    command += [f"-{name}={port}" for name, port in ports.items()]
    with (
        (directory / "log").open("wb") as log,
        subprocess.Popen(command, cwd=directory, stdout=log, stderr=log) as server,
    ):
        try:
            endpoint = f"http://127.0.0.1:{ports['s3.port']}"
            store = Seaweed(server.pid, endpoint, directory / "credentials", ports["master.port"])
            wait_for(lambda: b"Start Seaweed S3 API" in (directory / "log").read_bytes(), 90, "SeaweedFS", every_s=0.1)
            script = f"fs.configure -locationPrefix=/buckets/ -fsync -apply\ns3.bucket.create -name {BUCKET}\n"
            shell = [WEED, "shell", f"-master=127.0.0.1:{ports['master.port']}.{ports['master.port.grpc']}"]
            subprocess.run(shell, input=script.encode(), cwd=directory, stdout=log, stderr=log, timeout=90, check=True)
            yield store
        finally:
            server.kill()
