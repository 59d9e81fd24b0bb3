"""Test that dumps from other servers load unchanged and then give the same query results as MySQL 8.0.

`dumps/*.sql` are unedited dumps, with routines and events, of `dumps/shop.txt` on MySQL 8.0 or MariaDB.
`dumps/answers.json` holds MySQL's results for some queries on that database.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.rig.servers import Session
from tests.support.cluster import PASSWORD, Cluster

pytestmark = [pytest.mark.client, pytest.mark.skipif(shutil.which("mysql") is None, reason="needs the mysql client")]

DUMPS = Path(__file__).with_name("dumps")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("dumps"), readers=0)) as found:
        found.start()
        found.query("CREATE USER root@localhost ACCOUNT LOCK")  # the definer
        found.query("GRANT ALL ON shop.* TO root@localhost")
        yield found
        found.assert_clean_logs()


@pytest.mark.parametrize(
    ("dump", "charset"),
    [
        # The harder case is a client with another character set than the dump.
        pytest.param(
            path,
            charset,
            id=f"{path.stem}-{charset}",
            marks=pytest.mark.exhaustive if ("latin1" in path.stem) == (charset == "latin1") else (),
        )
        for path in sorted(DUMPS.glob("*.sql"))
        for charset in ("utf8mb4", "latin1")
    ],
)
def test_a_dump_loads(cluster: Cluster, dump: Path, charset: str) -> None:
    cluster.query("DROP DATABASE IF EXISTS shop")
    host, port = cluster.endpoints["cluster"]
    command = ["mysql", "--no-defaults", "--comments", f"--default-character-set={charset}", "-uadmin"]
    done = subprocess.run(
        [*command, f"--host={host}", f"--port={port}"],
        input=dump.read_bytes(),
        capture_output=True,
        env={**os.environ, "MYSQL_PWD": PASSWORD},
    )
    assert done.returncode == 0, done.stderr[-1000:].decode(errors="replace")
    with closing(Session(cluster.address(), "admin", PASSWORD)) as session:
        session.enter("shop")
        for sql, expected in json.loads((DUMPS / "answers.json").read_text()):
            found = session.run(sql)
            assert (found.error or found.rows) == expected, sql
