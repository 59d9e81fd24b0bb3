"""Test what the load sampler keeps of a statement that has not ended."""

import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.monitoring.session_samples import describe_unfinished
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statistics.statement_recorder import StatementRecorder


def describe(sql, python_reason=None):
    ctx = SessionContext(1, User("app"))
    running = StatementRecorder().begin(ctx, "Query", sql)
    ctx.activity.python_reason = python_reason
    return describe_unfinished(ctx, running)


@pytest.mark.parametrize(
    "sql",
    [
        "CREATE USER a IDENTIFIED BY 'hunter2'",
        "CREATE USER a IDENTIFIED BY hunter2",
        "CREATE USER a IDENTIFIED 'hunter2'",
        "SET PASSWORD = hunter2",
    ],
)
def test_a_password_is_masked_even_if_the_statement_will_prove_invalid(sql):
    record = describe(sql)
    assert "hunter2" not in record.text + record.digest.text


def test_other_statements_keep_their_values():
    assert describe("SELECT 'hunter2'").text == "SELECT 'hunter2'"


def test_only_a_final_reason_for_running_in_python_is_kept():
    assert describe("SELECT 1", PythonReason.NOT_CACHED).python_reason is None
    assert describe("SELECT 1", PythonReason.TOO_LARGE).python_reason is PythonReason.TOO_LARGE
