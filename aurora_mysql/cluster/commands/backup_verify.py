"""The `backup verify` command, which restores from a bucket alone into a temporary directory."""

from __future__ import annotations

import argparse
import importlib
import json
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from aurora_mysql.backup.history import TimeNotRetainedError
from aurora_mysql.backup.survey import list_damage
from aurora_mysql.backup.times import format_instant, parse_instant
from aurora_mysql.cluster.commands.bucket import add_bucket_options, has_bucket_options, to_backend
from aurora_mysql.cluster.commands.subcommands import add_action
from aurora_mysql.cluster.state.bucket_source import BucketSource
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.store import CheckpointStore

#: This module loads DuckDB, which the other commands don't need.
_VERIFICATION_MODULE = "aurora_mysql.cluster.commands.restored_state"


class BackupVerifyCommand:
    def __init__(self, load_config: Callable[[argparse.Namespace], ClusterConfig]) -> None:
        self._load_config = load_config

    def add_to(self, command: Callable[..., argparse.ArgumentParser]) -> None:
        parser = command("backup", None, "Test the backups in a bucket.")
        text = "Restore from the bucket alone to a temporary place, read every table, and report the time reached."
        verify = add_action(parser.add_subparsers(required=True, metavar="ACTION"), "verify", text, self.verify)
        verify.add_argument("--from", dest="source", metavar="URL", help="the bucket (default: the cluster's)")
        state = verify.add_mutually_exclusive_group()
        state.add_argument("--to", metavar="TIME", help="restore this time instead of the last commit")
        state.add_argument("--snapshot", metavar="NAME", help="restore this snapshot instead of the last commit")
        verify.add_argument("--all-snapshots", action="store_true", help="also restore every snapshot")
        verify.add_argument("--source-key", default="", help="the current location of the key, if it has moved")
        text = "directory with room for one copy of the data (default: $TMPDIR or /tmp)"
        verify.add_argument("--temp-dir", type=Path, metavar="DIR", help=text)
        verify.add_argument("--json", action="store_true", help="print JSON")
        add_bucket_options(verify)

    def verify(self, options: argparse.Namespace) -> int:
        """Verify the states, and return 1 if the bucket has any damage."""
        began_s, verification = time.monotonic(), importlib.import_module(_VERIFICATION_MODULE)
        is_latest = options.to is None or options.to.strip().lower() == "now"
        until_us = None if is_latest else parse_instant(options.to, time.time_ns() // 1000)
        backend, moved_key, problems = self._find_bucket(options)
        results: list[dict[str, str | int | None]] = []
        with _make_directory(options.temp_dir) as temporary:
            source = BucketSource(backend, Path(temporary), moved_key)
            problems += list_damage(source.store, has_archive=source.has_archive)
            if source.has_lost_settings:
                problems.append("the bucket has lost recovery.json, which has the settings and the keyrings")
            names = [None if options.snapshot is None else source.find_snapshot(options.snapshot).name]
            names += [one.name for one in source.store.snapshots() if options.all_snapshots and one.name not in names]
            for name in names:
                label = f"snapshot {name}" if name else "the last commit" if is_latest else f"the time {options.to}"
                try:
                    opened = source.open(name, until_us)
                    with _make_directory(Path(temporary)) as directory:
                        state = verification.verify_state(opened.point, Path(directory), opened.root)
                except TimeNotRetainedError:
                    raise
                except StorageError as error:
                    problems.append(f"{label} can't be restored: {error}")
                    continue
                reached, counts = format_instant(state.time_us), {"tables": state.tables, "rows": state.rows}
                results.append({"snapshot": name, "lsn": state.lsn, "time": reached, **counts})
                if not options.json:
                    print(f"{label}: restored to {reached}; tables: {state.tables}, rows: {state.rows}", flush=True)
        elapsed_s = round(time.monotonic() - began_s, 1)
        if options.json:
            document = {"url": backend.url, "restored": results, "problems": problems, "elapsed_s": elapsed_s}
            print(json.dumps(document, indent=2))
        else:
            for problem in problems:
                print(f"aurora-mysql: {problem}", file=sys.stderr)
            print(f"the backup in {backend.url} is {'damaged' if problems else 'ok'}; took {elapsed_s} s")
        return 1 if problems else 0

    def _find_bucket(self, options: argparse.Namespace) -> tuple[ChunkBackend, str, list[str]]:
        """Return the bucket, a key to try besides the one that its keyring names, and a conflict with the cluster."""
        if options.source is not None:
            return to_backend(options.source, options), options.source_key, []
        if has_bucket_options(options):
            raise ConfigError("the bucket's options need --from")
        config = self._load_config(options)
        directory = DataDir(config.data_dir)
        state = directory.load()
        if not (backend := state.medium).url:
            raise ConfigError("this cluster has no bucket: name one with --from, or test a restore with `restore`")
        summary = CheckpointStore(directory.root / "volume", state.cluster_id, backend=backend).record.read_summary()
        conflicts = [f"nothing is backed up, because {summary.conflict}"] if summary and summary.conflict else []
        return backend, options.source_key or config.encryption_key or config.chunk_store_key, conflicts


def _make_directory(parent: Path | None) -> tempfile.TemporaryDirectory[str]:
    try:
        return tempfile.TemporaryDirectory(prefix="aurora-verify-", dir=parent)
    except OSError as error:
        raise ConfigError(f"{parent or 'the temporary directory'} can't be used: {error.strerror}") from None
