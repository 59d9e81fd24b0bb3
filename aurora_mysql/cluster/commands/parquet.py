"""The `export-parquet` command. It works directly on the data directory, whether or not the cluster is running."""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
import time
import uuid
from pathlib import Path

from aurora_mysql.backup.export import open_export
from aurora_mysql.backup.parquet.job import Job, Report, Source, Target
from aurora_mysql.backup.parquet.launcher import run_export
from aurora_mysql.backup.progress import Progress
from aurora_mysql.cluster.commands.backup import AddCommand, BackupCommands, LoadConfig
from aurora_mysql.cluster.state.cluster_key import open_keyrings, unlock_root
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.buckets.access import is_in_bucket, try_parse_uri
from aurora_mysql.storage.chunks.keyrings import Keyrings


class ParquetCommand:
    def __init__(self, load_config: LoadConfig, backups: BackupCommands) -> None:
        self._load_config, self._backups = load_config, backups

    def add_to(self, command: AddCommand) -> None:
        parser = command("export-parquet", self.export, "Export the cluster's tables, or a snapshot's, to Parquet.")
        parser.add_argument("destination", help="a new directory, or s3://BUCKET/FOLDER with the [s3] settings")
        parser.add_argument("--snapshot", dest="name", metavar="NAME", help="export this snapshot (default: now)")
        text = "export only this database or table; may be repeated"
        parser.add_argument("--only", action="append", default=[], metavar="DATABASE[.TABLE]", help=text)
        text = "have the bucket encrypt the files with this KMS key (default: as the bucket is configured)"
        parser.add_argument("--kms-key", default="", metavar="KEY", help=text)
        text = "directory with room for one copy of the data (default: $TMPDIR or /tmp)"
        parser.add_argument("--temp-dir", type=Path, metavar="DIR", help=text)

    def export(self, options: argparse.Namespace) -> int:
        began_s, config, export_id = time.monotonic(), self._load_config(options), str(uuid.uuid4())
        target = _choose_target(options, config)
        source, root = self._open_cluster(options) if options.name is None else self._open_snapshot(options, config)
        work_dir = (options.temp_dir or Path(tempfile.gettempdir())).absolute() / f"aurora-export-{export_id}"
        print("checking the destination, and then restoring a temporary copy", file=sys.stderr, flush=True)
        job = Job(
            source, target, str(work_dir), export_id, only=tuple(options.only), memory_bytes=config.memory_limit_bytes
        )
        try:
            report = asyncio.run(_run_with_progress(job, root))
        except KeyboardInterrupt:
            raise StorageError(f"the export was interrupted, and {target} is incomplete") from None
        if report.failure:
            raise StorageError(f"the export failed: {report.failure}")
        if report.warning:
            print(f"aurora-mysql: warning: {report.warning}", file=sys.stderr)
        print(f"exported to {target}; tables: {report.tables}, rows: {report.rows}")
        print(f"took {time.monotonic() - began_s:.1f} s")
        return 0

    def _open_cluster(self, options: argparse.Namespace) -> tuple[Source, RootKey | None]:
        directory, history = self._backups.open_history(options)
        source = Source(str(directory.root.absolute()), history.store.cluster_id, history.medium, vdl=history.vdl())
        return source, history.key

    def _open_snapshot(self, options: argparse.Namespace, config: ClusterConfig) -> tuple[Source, RootKey | None]:
        directory, history = self._backups.open_history(options, offline=True)
        known = self._backups.find_api_snapshot(options, directory, history.store)
        if known is not None and known.path is not None and not known.stored_name:
            source, snapshot, keyrings = Source(str(known.path)), open_export(known.path)[0], Keyrings([known.path])
        else:
            name = options.name if known is None else known.stored_name
            source = Source(str(directory.root.absolute()), history.store.cluster_id, history.medium, name)
            snapshot, keyrings = history.store.snapshot(name), open_keyrings(directory)
        return source, unlock_root(keyrings, snapshot.root, key=config.encryption_key) if snapshot.root else None


def _choose_target(options: argparse.Namespace, config: ClusterConfig) -> Target:
    if "://" not in options.destination:
        if options.kms_key:
            raise ConfigError("--kms-key needs a bucket: the files in a directory are not encrypted")
        path = Path(options.destination).resolve()
        if path.is_relative_to(config.data_dir.resolve()):
            raise ConfigError(f"{path} is inside the data directory: specify another directory")
        return Target(str(path))
    name = try_parse_uri(options.destination.removesuffix("/"))
    if name is None or not name.key:
        raise ConfigError("the destination must be a directory or s3://BUCKET/FOLDER")
    medium = DataDir(config.data_dir).load().medium
    if is_in_bucket(name, [medium.url, config.chunk_store_url, config.cluster_backups]):
        raise ConfigError(f"the bucket {name.bucket} holds backups: specify another one")
    return Target(name.key, name.bucket, config.build_bucket_access(medium), options.kms_key)


async def _run_with_progress(job: Job, root: RootKey | None) -> Report:
    progress: Progress | None = None
    shown_rows = 0

    async def show(report: Report) -> None:
        nonlocal progress, shown_rows
        progress = progress or Progress("export", report.total_rows, unit="rows")
        progress.add(report.rows - shown_rows)
        shown_rows = report.rows

    last = await run_export(job, root, show)
    if progress is not None:
        progress.add(max(last.rows - shown_rows, 0))
        progress.finish()
    return last
