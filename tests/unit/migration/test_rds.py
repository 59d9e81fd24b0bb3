"""Test the decisions of a migration from Aurora or RDS that need no server."""

from __future__ import annotations

import pytest

from aurora_mysql.migration.accounts import Account, adapt_statements
from aurora_mysql.migration.checks import check_binary_log
from aurora_mysql.migration.rds import find_write


@pytest.mark.parametrize(
    ("kind", "text", "databases", "is_write"),
    [
        ("Query", "BEGIN", [], False),
        ("Query", "use `mysql`; INSERT INTO mysql.rds_heartbeat2(id, value) values (1,2)", [], False),
        ("Query", "use `mysql`; DROP TABLE shop.t /* INSERT INTO mysql.rds_ */", [], True),
        ("Query", "XA COMMIT X'61',X'',1", ["shop"], True),
        ("Table_map", "table_id: 9 (mysql.rds_heartbeat2)", [], False),
        ("Table_map", "table_id: 9 (mysql2.t)", [], True),
        ("Table_map", "table_id: 9 (shop.t)", ["shop"], True),
        ("Table_map", "table_id: 9 (shop2.t)", ["shop"], False),
    ],
)
def test_only_the_services_writes_and_other_databases_are_ignored(kind, text, databases, is_write):
    assert bool(find_write([("binlog.1", "4", kind, "1", "9", text)], databases)) == is_write


@pytest.mark.parametrize(
    ("held", "revoked", "is_kept"),
    [
        ("INSERT, UPDATE, CREATE USER", "INSERT, UPDATE ON `mysql`", False),
        ("INSERT, UPDATE", "INSERT, UPDATE ON `mysql`", True),
        ("SELECT, INSERT, CREATE USER", "SELECT, INSERT ON `mysql`", True),
        ("INSERT, CREATE USER", "INSERT ON `shop`", True),
    ],
)
def test_a_partial_revoke_is_dropped_only_if_that_gives_no_access(held, revoked, is_kept):
    statements = [f"GRANT {held} ON *.* TO `a`@`%`", f"REVOKE {revoked}.* FROM `a`@`%`"]
    account = Account("a", "%", "", statements, True, False)
    assert adapt_statements(account, {"partial_revokes": "ON"}) == statements[: 1 + is_kept]


def test_the_advice_about_the_binary_log_names_the_parameter_group():
    (finding,) = check_binary_log({"log_bin": "OFF", "binlog_format": "ROW"}, is_replica=False, is_rds=True)
    assert finding.is_problem and "parameter group" in finding.advice
