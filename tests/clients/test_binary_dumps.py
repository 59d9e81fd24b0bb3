"""Move every character set between MySQL and a cluster with the tools that dump over a binary connection."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from aurora_mysql.catalog.collations.charsets import CHARSETS
from tests.support.charset_codes import list_table_statements, list_values
from tests.support.cluster import PASSWORD, ROOT, Cluster
from tests.support.exhaustive import mark_variants
from tests.support.local_server import query
from tests.support.mysql_server import MISSING, MySqlServer, find_programs, temporary_mysql

pytestmark = [
    pytest.mark.client,
    pytest.mark.skipif(not MySqlServer.available(), reason=MISSING),
    pytest.mark.skipif(shutil.which("mydumper") is None, reason="needs mydumper"),
]

#: Examples of the codes that Unicode can't tell from others, or doesn't have.
UNSTORABLE = {"cp932": "8790", "eucjpms": "ADF0", "gb18030": "8431A530", "ucs2": "D83DDE00"}
#: Release 0.6 wrote these dumps of `OLD_ROWS`.
OLD_DUMPS = Path(__file__).with_name("binary_dumps_0.6")
OLD_ROWS = [
    (1, "4DFC6C6C6572", "CDA8D6AA", "CFF0E8E2E5F2", "00E9", "E9", "F09F918D", "00FF275CC3A9"),
    (2, "C3BC", "C3ABE95C", "", "00610062", "61", "", "C3A9"),
]


class Server(NamedTuple):
    port: int
    user: str
    password: str
    connect: Callable[..., Any]

    def run(self, program: str | Path, *arguments: str | Path, data: bytes | None = None) -> bytes:
        options = [] if str(program) in ("mydumper", "myloader") else ["--no-defaults"]
        options += ["--host=127.0.0.1", f"--port={self.port}", f"--user={self.user}"]
        environment = {**os.environ, "MYSQL_PWD": self.password}
        done = subprocess.run([program, *options, *arguments], input=data, capture_output=True, env=environment)
        assert done.returncode == 0 and b"CRITICAL" not in done.stderr, done.stderr[-2000:]
        return done.stdout

    def query(self, sql: str) -> list[tuple[Any, ...]]:
        with self.connect() as connection:
            return query(connection, sql)

    def read_bytes(self, database: str) -> dict[str, list[tuple[Any, ...]]]:
        with self.connect(database=database) as connection:
            return {
                name: query(connection, f"SELECT id, HEX(v), HEX(t) FROM `{name}` ORDER BY id") for name in CHARSETS
            }


@pytest.fixture(scope="module")
def mysql() -> Iterator[Server]:
    with temporary_mysql(["--skip-log-bin"]) as running:
        with running.connect() as connection:
            query(connection, "CREATE DATABASE source")
            for sql in ("USE source", *list_table_statements()):
                query(connection, sql)
        yield Server(running.port, "root", "", running.connect)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("dumps"), readers=1)) as running:
        running.start()
        yield running
        running.assert_clean_logs()


def connect_to(cluster: Cluster, endpoint: str = "cluster") -> Server:
    return Server(cluster.endpoints[endpoint][1], "admin", PASSWORD, partial(cluster.connect, endpoint))


def copy_with_mydumper(source: Server, database: str, target: Server, name: str, directory: Path) -> None:
    source.run("mydumper", f"--database={database}", f"--outputdir={directory}", "--threads=2")
    target.run("myloader", f"--database={name}", f"--directory={directory}", "--threads=2")


def copy_with_mysqldump(source: Server, database: str, target: Server, name: str, directory: Path) -> None:
    programs, options = find_programs(), ("--default-character-set=binary", "--single-transaction")
    dump = source.run(programs / "mysqldump", *options, "--set-gtid-purged=OFF", database)
    target.query(f"CREATE DATABASE {name}")
    target.run(programs / "mysql", "--default-character-set=binary", "--binary-mode", name, data=dump)


@pytest.mark.parametrize("copy", [copy_with_mydumper, copy_with_mysqldump])
def test_every_character_set_keeps_its_bytes(mysql: Server, cluster: Cluster, copy: Any, tmp_path: Path) -> None:
    expected, name, ours = mysql.read_bytes("source"), copy.__name__, connect_to(cluster)
    copy(mysql, "source", ours, name, tmp_path / "there")
    assert ours.read_bytes(name) == expected
    copy(ours, name, mysql, name, tmp_path / "back")
    assert mysql.read_bytes(name) == expected
    cluster.wait_caught_up()
    for endpoint in ("reader", "routing"):
        with cluster.connect(endpoint, database=name) as connection:
            query(connection, "SET NAMES binary")
            for charset in ("latin1", "gbk", "utf16") * 4:
                rows = query(connection, f"SELECT t FROM {charset} ORDER BY id")
                assert [data for (data,) in rows] == list_values(charset)


@pytest.mark.parametrize("copy", [copy_with_mydumper, copy_with_mysqldump])
@pytest.mark.parametrize("charset", mark_variants(UNSTORABLE, default=["cp932"]))
def test_a_load_fails_for_a_code_that_would_change(
    mysql: Server, cluster: Cluster, copy: Any, charset: str, tmp_path: Path
) -> None:
    name = f"{copy.__name__}_{charset}"
    mysql.query(f"CREATE DATABASE {name}")
    mysql.query(f"CREATE TABLE {name}.t (s VARCHAR(9) CHARSET {charset})")
    mysql.query(f"INSERT INTO {name}.t VALUES (x'{UNSTORABLE[charset]}')")
    with pytest.raises(AssertionError, match=f"storing the {charset} code"):
        copy(mysql, name, connect_to(cluster), name, tmp_path / "there")


@pytest.mark.parametrize("tool", ["mydumper", "mysqldump", "mariadb-dump"])
def test_the_manuals_command_repairs_a_dump_of_an_earlier_release(
    mysql: Server, cluster: Cluster, tool: str, tmp_path: Path
) -> None:
    (command,) = re.findall(r"^LC_ALL=C sed .*", (ROOT / "docs/operate/migrating.md").read_text(), re.M)
    directory = shutil.copytree(OLD_DUMPS / tool, tmp_path / "dump")
    subprocess.run(command, shell=True, cwd=tmp_path, check=True)
    name = "old_" + tool.replace("-", "_")
    for server in (connect_to(cluster), mysql):
        if tool == "mydumper":
            server.run("myloader", f"--database={name}", f"--directory={directory}")
        else:
            server.query(f"CREATE DATABASE {name}")
            server.run(find_programs() / "mysql", name, data=(directory / "d.sql").read_bytes())
        assert (
            server.query(f"SELECT id, HEX(l), HEX(g), HEX(c), HEX(w), HEX(e), HEX(u), HEX(b) FROM {name}.t") == OLD_ROWS
        )
