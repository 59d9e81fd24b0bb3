"""Real instances on a computed table: the steps of scripts/bench/terabytes and of its test, with a model."""

from __future__ import annotations

import json
import random
import shutil
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from aurora_mysql.storage.checkpoints.store import CheckpointStore
from tests.support.cluster import Cluster, ask_process, wait_for
from tests.support.computed.bucket import ComputedBucket, run_computed_bucket
from tests.support.computed.checkpoint import enlarge_checkpoint
from tests.support.computed.table import DEFINITION, FILE_ROWS, FIRST_ID, TRUE_FILES, compute_row, to_id
from tests.support.local_server import query

TIMEOUT_S = 600
#: The steps take their own checkpoints. The proof runs, but too slowly to reach its end.
CONFIG = """[engine]
memory_bytes = "512M"
disk_cache_bytes = "2G"
[volume]
checkpoint_interval_s = 86400.0
proof_bytes_per_s = "1M"
"""
_ROWS_PER_UPDATE, _RANGE_ROWS = 50_000, 50

Row = tuple[int, int, bytes]


class Scenario:
    """A writer and a reader. The methods that return a number return the seconds that their step has taken."""

    def __init__(self, directory: Path, bucket: ComputedBucket, cluster: Cluster) -> None:
        self.directory, self.bucket, self.cluster, self._chance = directory, bucket, cluster, random.Random(1)
        #: The rows that differ from the computed ones, apart from the `_raised` positions, whose `v` is higher by 1.
        self._changes: dict[int, Row | None] = {}
        self._raised = range(0)

    def create(self, size_bytes: float) -> None:
        cluster = self.cluster
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query(f"CREATE TABLE d.t {DEFINITION}")
        cluster.query("INSERT INTO d.t VALUES ({}, {}, x'{}')".format(*_to_text(compute_row(FIRST_ID))))
        wait_for(lambda: self.take_checkpoint() and self.open_store().all()[0].has_only_runs, 60, "runs")
        cluster.stop()
        self.table = enlarge_checkpoint(self.open_store(), self.bucket, size_bytes)

    def open_store(self) -> CheckpointStore:
        cluster_id = json.loads((self.cluster.data_dir / "cluster.json").read_text())["cluster_id"]
        return CheckpointStore(self.cluster.data_dir / "volume", cluster_id, backend=self.bucket.backend)

    def start_empty(self) -> float:
        """Start the stopped cluster without the instances' files, and read a row on each."""
        shutil.rmtree(self.cluster.data_dir / "instances")
        began_s = time.monotonic()
        self.cluster.start(timeout_s=TIMEOUT_S)
        for endpoint in ("instance-1", "instance-2"):
            self.check_rows(self.cluster, endpoint, 1)
        return time.monotonic() - began_s

    def take_checkpoint(self) -> float:
        writer, began_s = self.cluster.writer(), time.monotonic()
        ask_process(self.cluster.data_dir, writer, "checkpoint", TIMEOUT_S)
        return time.monotonic() - began_s

    def take_snapshot(self, name: str) -> float:
        return self.run_command("snapshot", "create", name)

    def run_command(self, *arguments: str) -> float:
        began_s, done = time.monotonic(), self.cluster.cli(*arguments, timeout_s=TIMEOUT_S)
        assert done.returncode == 0, done.stderr
        return time.monotonic() - began_s

    def expect(self, row_id: int) -> Row | None:
        position, is_odd = divmod(row_id - FIRST_ID, 2)
        if row_id in self._changes or is_odd or not 0 <= position < self.table.rows:
            return self._changes.get(row_id)
        _, value, pad = compute_row(row_id)
        return row_id, value + (position in self._raised), pad

    def _choose_id(self) -> int:
        """Return the id of a changed row, of one at a boundary of files or pages, or of any."""
        chance, rows = self._chance, self.table.rows
        boundary = chance.randrange(0, rows + 1, FILE_ROWS * chance.choice((1, 1024)))
        positions = [boundary, chance.randrange(rows), rows - chance.randrange(TRUE_FILES * FILE_ROWS)]
        changed = [chance.choice(list(self._changes))] if self._changes else []
        return chance.choice([*map(to_id, positions), *changed])

    def check_rows(self, cluster: Cluster, endpoint: str, count: int) -> None:
        """Compare `count` lookups, and a range in each direction for every fourth, with the model."""
        with cluster.connect(endpoint, read_timeout=TIMEOUT_S, autocommit=True) as session:
            for number in range(1, count + 1):
                row_id = self._choose_id()
                found = query(session, f"SELECT * FROM d.t WHERE id = {row_id}")
                assert found == list(filter(None, [self.expect(row_id)])), (row_id, found)
                if number % 4 == 0:
                    first, last = row_id - _RANGE_ROWS, row_id + _RANGE_ROWS
                    rows = list(filter(None, map(self.expect, range(first, last + 1))))
                    sql = f"SELECT * FROM d.t WHERE id BETWEEN {first} AND {last} ORDER BY id"
                    assert query(session, sql) == rows == query(session, f"{sql} DESC")[::-1], row_id

    def check_instances(self, count: int) -> None:
        self.cluster.wait_caught_up(TIMEOUT_S)
        for endpoint in ("instance-1", "instance-2"):
            self.check_rows(self.cluster, endpoint, count)

    def change_rows(self, count: int) -> None:
        """Update, insert and delete rows anywhere in the table."""
        with self.cluster.connect(read_timeout=TIMEOUT_S, autocommit=True) as session:
            for _ in range(count):
                row_id, share = self._choose_id(), self._chance.random()
                if share < 0.2 or (row := self.expect(row_id)) is None:
                    row_id |= 1
                    row = compute_row(row_id)
                    query(session, "REPLACE INTO d.t VALUES ({}, {}, x'{}')".format(*_to_text(row)))
                elif share < 0.4:
                    row = None
                    query(session, f"DELETE FROM d.t WHERE id = {row_id}")
                else:
                    row = row_id, row[1] + 100, row[2]
                    query(session, f"UPDATE d.t SET v = v + 100 WHERE id = {row_id}")
                self._changes[row_id] = row

    def merge_into_base(self) -> None:
        """Update a quarter of the last page's rows, and wait until a checkpoint has a base without their files.

        No other rows may have changed, because a merge with the whole base would not be due.
        """
        first = self.table.rows - 5 * FILE_ROWS
        self._raised = range(first, first + TRUE_FILES // 4 * FILE_ROWS)
        self.cluster.query("CREATE DATABASE e")
        self.take_checkpoint()  # the writer now merges the shared runs
        with self.cluster.connect(read_timeout=TIMEOUT_S, autocommit=True) as session:
            for start in self._raised[::_ROWS_PER_UPDATE]:
                end = min(start + _ROWS_PER_UPDATE, self._raised.stop)
                query(session, f"UPDATE d.t SET v = v + 1 WHERE id >= {to_id(start)} AND id < {to_id(end)}")
        store, replaced = self.open_store(), self.table.get_salt(first // FILE_ROWS).hex()

        def is_merged() -> bool:
            self.cluster.query("DROP DATABASE e")
            self.cluster.query("CREATE DATABASE e")
            self.take_checkpoint()
            return not any(file.startswith(replaced) for file in store.all()[0].runs.iter_files())

        wait_for(is_merged, TIMEOUT_S, "the merge of the base", every_s=3)

    def fail_over(self) -> float:
        writer, began_s = self.cluster.writer(), time.monotonic()
        self.cluster.kill(writer)
        wait_for(lambda: self.cluster.writer() != writer, TIMEOUT_S, "a failover")
        self.check_rows(self.cluster, self.cluster.writer(), 1)
        took_s = time.monotonic() - began_s
        self.cluster.wait_all_available(TIMEOUT_S)
        return took_s

    def clone(self, count: int) -> float:
        began_s = time.monotonic()
        self.run_command("clone", str(self.directory / "new" / "data"))
        return self._check_new_cluster(began_s, count)

    def restore(self, count: int) -> float:
        """Restore the time before some changes."""
        instant, earlier = self.cluster.query("SELECT UNIX_TIMESTAMP(NOW(6))")[0][0], dict(self._changes)
        self.change_rows(20)
        later, self._changes = self._changes, earlier
        # The lookups prefer the changed rows, also those that have changed only later.
        self._changes = {row_id: self.expect(row_id) for row_id in later}
        began_s = time.monotonic()
        self.run_command("restore", "--to", str(instant), "--target-dir", str(self.directory / "new" / "data"))
        took_s, self._changes = self._check_new_cluster(began_s, count), later
        return took_s

    def _check_new_cluster(self, began_s: float, count: int) -> float:
        """Return the time until its first row. It must also take a checkpoint of its own, and start from that."""
        changes, source = dict(self._changes), self.cluster
        with closing(Cluster(self.directory / "new", readers=0, config=CONFIG)) as new:
            new.start(timeout_s=TIMEOUT_S)
            self.check_rows(new, "cluster", 1)
            took_s, self.cluster = time.monotonic() - began_s, new
            if count:
                self.change_rows(count // 4)
                self.take_checkpoint()
                new.stop()
                shutil.rmtree(new.data_dir / "instances")
                new.start(timeout_s=TIMEOUT_S)
                self.check_rows(new, "cluster", count)
            new.assert_clean_logs()
        self.cluster, self._changes = source, changes
        shutil.rmtree(self.directory / "new")
        return took_s


def _to_text(row: Row) -> tuple[int, int, str]:
    return row[0], row[1], row[2].hex()


@contextmanager
def create_scenario(directory: Path, size_bytes: float) -> Iterator[Scenario]:
    """Yield a stopped cluster with a table of this size."""
    with (
        run_computed_bucket(directory) as bucket,
        closing(Cluster(directory / "source", readers=1, config=CONFIG + bucket.config)) as cluster,
    ):
        scenario = Scenario(directory, bucket, cluster)
        scenario.create(size_bytes)
        yield scenario
