"""Test that SHOW CREATE finds every account, and keeps the collation of a database."""

from __future__ import annotations

from pathlib import Path

import pytest

from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import answer


@pytest.mark.parametrize(
    ("target", "options", "expected"),
    [
        ("USER ''@'localhost'", "", "USER ``@`localhost` "),
        ("USER u@'LocalHost'", "", "USER `u`@`localhost` "),
        ("DATABASE e", "COLLATE utf8mb3_unicode_ci", "utf8mb3 COLLATE utf8mb3_unicode_ci */"),
        ("DATABASE e", "CHARACTER SET latin1", "latin1 */"),
    ],
)
def test_created_object_is_shown(tmp_path: Path, target: str, options: str, expected: str) -> None:
    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        await answer(executor, session, f"CREATE {target} {options}")
        (row,) = await answer(executor, session, f"SHOW CREATE {target}")
        assert expected in row[-1]

    with_session(tmp_path, work)
