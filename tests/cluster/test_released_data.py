"""Test that data stored by released versions opens intact.

`released/<commit>/` holds data directories written by that commit, a test-only key for the encrypted one, and the query
results expected from each. In c48d5da's directory the second instance has no database file, so it replays all redo,
which converts columns to and from DECIMALs of more than 38 digits and rebuilds collation keys.
"""

from __future__ import annotations

import hashlib
import json
import shutil
import tarfile
from pathlib import Path
from typing import Any

import pytest
import zstandard

from aurora_mysql.cluster.state.instance_list import free_port
from tests.support.cluster import Cluster

pytestmark = pytest.mark.cluster

ARCHIVES = sorted((Path(__file__).parent / "released").glob("*/*.tar.zst"))
PASSWORDS = {"admin": "rel-Secret-1", "app": "app-Secret-1", "ro": "ro-Secret-1"}
#: The recorded queries other than table contents, as (user, statements...).
QUERIES = {
    "as app": ("app", "SELECT COUNT(*) FROM shop.orders"),
    "as ro": ("ro", "SELECT COUNT(*) FROM shop.orders"),
    "match": ("admin", "SELECT COUNT(*) FROM shop.orders WHERE MATCH(note) AGAINST ('+order +number' IN BOOLEAN MODE)"),
    "persisted": ("admin", "SELECT @@GLOBAL.max_connections"),
    "sum_up": ("admin", "CALL shop.sum_up(105, @s)", "SELECT @s"),
    "twice": ("admin", "SELECT shop.twice(21)"),
}
#: Which column of SHOW CREATE has the definition.
PROGRAMS = {"PROCEDURE": 2, "FUNCTION": 2, "TRIGGER": 2, "EVENT": 3}


def query_as(cluster: Cluster, user: str, *statements: str, endpoint: str = "cluster") -> tuple[Any, ...]:
    with cluster.connect(endpoint, user=user, password=PASSWORDS[user], autocommit=True) as session:
        cursor = session.cursor()
        for sql in statements:
            cursor.execute(sql)
        return cursor.fetchall()


def quoted(table: str) -> str:
    return "`{}`.`{}`".format(*table.split("."))


def assert_rows(cluster: Cluster, seen: dict[str, Any], endpoint: str) -> None:
    for name, (count, digest) in seen.items():
        if name in QUERIES:
            assert str(query_as(cluster, *QUERIES[name], endpoint=endpoint)[0][0]) == str(count), name
            continue
        lines = sorted(map(repr, query_as(cluster, "admin", f"SELECT * FROM {quoted(name)}", endpoint=endpoint)))
        assert (len(lines), hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]) == (count, digest), name


def definition(cluster: Cluster, name: str) -> Any:
    kind, _, what = name.partition(" ")
    if kind == "GRANTS":
        return sorted(grant for (grant,) in query_as(cluster, "admin", f"SHOW GRANTS FOR {what}"))
    if kind in PROGRAMS:
        return query_as(cluster, "admin", f"SHOW CREATE {kind} shop.{what}")[0][PROGRAMS[kind]]
    return query_as(cluster, "admin", f"SHOW CREATE TABLE {quoted(name)}")[0][1]


def normalize_definition(seen: Any) -> Any:
    """Adjust a recorded definition: the server now prints function arguments as MySQL does."""
    return seen.replace("concat(`c`, '-', `i`)", "concat(`c`,_utf8mb4'-',`i`)") if isinstance(seen, str) else seen


def replace_ports(state_file: Path) -> None:
    """Replace the stored ports with free ones. Editing the JSON keeps the file in its old format."""
    state = json.loads(state_file.read_text())
    for owner in (state, *state["members"]):
        for name in owner.keys() & {"port", "reader_port", "metrics_port"}:
            owner[name] = free_port("127.0.0.1")
    state_file.write_text(json.dumps(state))


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda path: f"{path.parent.name}/{path.name}")
def test_released_data_opens(tmp_path: Path, archive: Path) -> None:
    with zstandard.open(archive) as stream, tarfile.open(fileobj=stream, mode="r|") as files:
        files.extractall(tmp_path)
    name = archive.name.partition(".")[0]
    replace_ports(tmp_path / name / "data" / "cluster.json")
    seen = json.loads(archive.with_name(f"{name}.json").read_text())
    key, config = tmp_path / "local.key", ""
    if name == "sealed":
        shutil.copy(archive.parent / "local.key", key)
        key.chmod(0o600)
        config = f'[encryption]\nenabled = true\nkey = "local:{key}"\n'
    cluster = Cluster(tmp_path / name, readers=1, config=config)
    restored = Cluster(tmp_path / "restored", readers=0, config=config)
    try:
        cluster.start()
        cluster.wait_caught_up()
        for endpoint in ("cluster", "reader"):
            assert_rows(cluster, seen["rows"], endpoint)
        for what, text in seen["text"].items():
            assert definition(cluster, what) == normalize_definition(text), what
        assert query_as(cluster, "admin", "DELETE FROM shop.big", "SELECT COUNT(*) FROM shop.big") == ((0,),)
        assert not [path for path in cluster.data_dir.rglob("*") if path.stat().st_mode & 0o077]
        cluster.assert_clean_logs()

        keys = ("--source-key", f"local:{key}") if config else ()
        done = cluster.cli("snapshot", "restore", "first", str(restored.data_dir), *keys)
        assert done.returncode == 0, done.stderr
        restored.start()
        assert query_as(restored, "admin", "SELECT COUNT(*) > 0 FROM shop.orders") == ((1,),)
        restored.assert_clean_logs()
    finally:
        cluster.close()
        restored.close()
