"""Record MySQL 8.4's answers to the cases of this folder: ``python -m tests.golden.mysql84.record``."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from tests.rig import golden
from tests.rig.servers import Session
from tests.support.access import grant_cases
from tests.support.mysql_server import MySql84Server, temporary_mysql

FILES = sorted(Path(__file__).parent.glob("*.sql"))
PRIVILEGES = Path(__file__).with_name("privileges.txt")

if __name__ == "__main__":
    with temporary_mysql(kind=MySql84Server) as server:
        for path in FILES:
            with closing(Session(server.address, "root", "")) as session:
                golden.record(session, path)
        grant_cases.record(server.port, [PRIVILEGES])
