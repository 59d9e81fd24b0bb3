"""Test that a session's settings are interned and follow its variables."""

from __future__ import annotations

import datetime as dt
from pathlib import Path

from aurora_mysql.catalog.accounts import User
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.context.variables.variable_definitions import DEFAULT_SQL_MODE
from aurora_mysql.sql.executor.executor import Executor
from tests.support.schema_session import SchemaSession, with_session


def test_equal_settings_are_one_object() -> None:
    default = SessionSettings.from_variables({})
    others = {SessionSettings.from_variables({"group_concat_max_len": n}) for n in range(2000, 2300)}
    assert len(others) == 300 and default not in others
    assert SessionSettings.from_variables({"sql_mode": DEFAULT_SQL_MODE, "wait_timeout": 5}) is default
    assert SessionSettings.from_variables({"group_concat_max_len": 2000}) in others


def test_traditional_is_strict_without_being_expanded_first() -> None:
    settings = SessionSettings.from_variables({"sql_mode": "TRADITIONAL"})
    assert settings.strict and not settings.date_rules.zero
    assert not SessionSettings.from_variables({"sql_mode": ""}).strict


def test_transferred_session_derives_settings_from_variables() -> None:
    ctx = SessionContext(1, User("app"), variables={"sql_mode": "NO_BACKSLASH_ESCAPES", "time_zone": "+02:00"})
    assert not ctx.settings.backslash_escapes
    assert ctx.settings.tzinfo.utcoffset(None) == dt.timedelta(hours=2)


def test_reset_takes_the_current_global_values(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine)
        executor, ctx = Executor(schema.services), schema.ctx
        await executor.run(ctx, executor.planning.split(ctx, "SET sql_mode = '', GLOBAL time_zone = '+02:00'")[0])
        assert (ctx.settings.strict, ctx.settings.zone_name) == (False, "UTC")
        await executor.reset_session(ctx)
        assert (ctx.settings.strict, ctx.settings.zone_name) == (True, "+02:00")

    with_session(tmp_path, work)
