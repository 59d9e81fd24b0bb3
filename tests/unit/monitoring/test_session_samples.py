"""What the load sampler keeps of a statement that has not ended."""

import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.monitoring.session_samples import describe_unfinished
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statistics.statement_recorder import StatementRecorder


def describe(sql):
    ctx = SessionContext(1, User("app"))
    return describe_unfinished(ctx, StatementRecorder().begin(ctx, "Query", sql))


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
