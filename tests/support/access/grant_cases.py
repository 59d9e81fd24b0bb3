"""Run the scripts of account statements in tests/golden/grants, which contain MySQL's answers.

A case starts with ``== title``. Each step is ``account: statement``, followed by its indented answer: the error, the
warnings, the rows, and the lines that SHOW GRANTS has gained (+) or lost (-) for any account. If our answer is known to
differ, it follows MySQL's on lines that start with ``~``. `scripts/access --record-grants` rewrites MySQL's answers.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import pymysql

from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS
from aurora_mysql.sql.access.privileges import (
    STATIC_PRIVILEGES,
    list_dynamic_privileges,
)
from tests.support.local_server import query

FILES = sorted((Path(__file__).parents[2] / "golden/grants").glob("*.txt"))
_SETUP = (
    "CREATE DATABASE shop",
    "CREATE TABLE shop.t (a INT, b INT)",
    "CREATE VIEW shop.v AS SELECT a FROM shop.t",
    "CREATE PROCEDURE shop.p() DO 1",
    "CREATE USER ann, bob",
    "CREATE ROLE r, s",
)
_BUILT_IN = "^(admin|root|mysql[.].*|AWS_.*|rds_superuser_role)$"
_ACCOUNTS = f"SELECT user, host FROM mysql.user WHERE user NOT RLIKE '{_BUILT_IN}' ORDER BY 1, 2"


@dataclass
class Step:
    account: str
    sql: str
    recorded: list[str] = field(default_factory=list)
    known_difference: list[str] = field(default_factory=list)


def read_cases(path: Path) -> dict[str, list[Step]]:
    cases: dict[str, list[Step]] = {}
    for line in filter(None, path.read_text().splitlines()):
        if line.startswith("== "):
            steps = cases[line[3:]] = []
        elif line.startswith("  ~ "):
            steps[-1].known_difference.append(line[4:])
        elif line.startswith("    "):
            steps[-1].recorded.append(line[4:])
        else:
            steps.append(Step(*line.split(": ", 1)))
    return cases


def record(port: int, files: Sequence[Path] = FILES) -> None:
    """Rewrite the answers of all cases with those of the MySQL server on `port`."""
    with pymysql.connect(host="127.0.0.1", port=port, user="root") as root:
        query(root, "CREATE USER IF NOT EXISTS admin")
        query(root, "GRANT ALL ON *.* TO admin WITH GRANT OPTION")
    for path in files:
        lines = []
        for title, steps in read_cases(path).items():
            lines.append(f"== {title}")
            for step, answer in zip(steps, run_case(port, steps), strict=True):
                lines.append(f"{step.account}: {step.sql}")
                lines += [f"    {line}" for line in answer] + [f"  ~ {line}" for line in step.known_difference]
            lines.append("")
        path.write_text("\n".join(lines))


def run_case(port: int, steps: list[Step]) -> list[list[str]]:
    """Return the answer to each step. An account's session lasts from its first step to its step ``reconnect``."""

    def connect(user: str) -> pymysql.Connection:
        return pymysql.connect(host="127.0.0.1", port=port, user=user, autocommit=True, ssl_disabled=True)

    admin, sessions, answers = connect("admin"), {}, []
    try:
        for sql in _SETUP:
            query(admin, sql)
        before = _list_grants(admin)
        for step in steps:
            if step.sql == "reconnect":
                sessions.pop(step.account).close()
                answers.append([])
                continue
            if step.account not in sessions:
                sessions[step.account] = connect(step.account)
            answer = _run(sessions[step.account], step.sql)
            after = before if step.sql.startswith(("SELECT", "SHOW")) else _list_grants(admin)
            answer += [f"- {line}" for line in sorted(before - after)] + [
                f"+ {line}" for line in sorted(after - before)
            ]
            answers.append(answer)
            before = after
    finally:
        query(admin, "SET GLOBAL mandatory_roles = '', GLOBAL activate_all_roles_on_login = OFF")
        query(admin, "DROP DATABASE IF EXISTS shop")
        for account in query(admin, _ACCOUNTS):
            query(admin, f"DROP USER {admin.escape(account[0])}@{admin.escape(account[1])}")
        for connection in (admin, *sessions.values()):
            connection.close()
    return answers


def _run(connection: pymysql.Connection, sql: str) -> list[str]:
    try:
        rows = query(connection, sql)
    except pymysql.MySQLError as error:
        return [f"error {error.args[0]}"]
    warnings = [f"{level.lower()} {number}" for level, number, _ in query(connection, "SHOW WARNINGS")]
    return [*warnings, *("row " + " | ".join(map(str, row)).rstrip() for row in rows)]


def _list_grants(admin: pymysql.Connection) -> set[str]:
    """Return the lines of SHOW GRANTS for all accounts. MySQL spells out a global ALL PRIVILEGES, and we don't."""
    lines = set()
    for user, host in query(admin, _ACCOUNTS):
        for (line,) in query(admin, f"SHOW GRANTS FOR {admin.escape(user)}@{admin.escape(host)}"):
            if line.startswith("GRANT ALL PRIVILEGES ON *.*"):
                lines |= {line.replace("ALL PRIVILEGES", kind) for kind in ("<all static>", "<all dynamic>")}
            else:
                line = line.replace(", ".join(STATIC_PRIVILEGES), "<all static>")
                for version in ENGINE_VERSIONS.values():
                    dynamic = list_dynamic_privileges(version)
                    line = line.replace(",".join(sorted(dynamic)), "<all dynamic>")
                lines.add(line)
    return {line.replace("@`%`", "").replace("`", "") for line in lines}
