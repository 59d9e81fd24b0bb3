"""Test the text that is logged for MySQL 8.0 and 8.4 alike. tests/replication/test_mysql_84.py runs it on both."""

import pytest

from aurora_mysql.replication.portable_sql import make_portable, restore_original


@pytest.mark.parametrize(
    "sql",
    [
        "grant set_user_id, SELECT ON *.* TO u",
        "GRANT FLUSH_PRIVILEGES ON *.* TO u WITH GRANT OPTION",
        "CREATE VIEW v AS SELECT Manual+1 FROM t",
        "CREATE PROCEDURE p() BEGIN start slave UNTIL master_log_pos = 4; SHOW BINARY LOG STATUS; END",
    ],
)
def test_a_cluster_runs_what_the_client_wrote(sql):
    logged = make_portable(sql, stores_text=sql.startswith("CREATE"))
    assert logged != sql == restore_original(logged)


@pytest.mark.parametrize(
    "sql",
    [
        "GRANT set_user_id TO u",
        "GRANT SELECT (set_user_id) ON d.t TO u",
        "CREATE VIEW v AS SELECT 'SHOW MASTER STATUS', t.manual, `qualify`, start slave, master_id FROM t",
        "CREATE VIEW v AS SELECT MAX(a) start FROM t",
        "CREATE PROCEDURE p() ANALYZE TABLE t UPDATE HISTOGRAM ON a MANUAL UPDATE",
    ],
)
def test_names_and_strings_stay_as_they_are(sql):
    assert make_portable(sql, stores_text=sql.startswith("CREATE")) == sql


def test_a_reserved_qualifier_is_quoted_unless_a_plain_name_follows():
    assert make_portable("GRANT ALL ON manual.* TO u", stores_text=False) == "GRANT ALL ON `manual`.* TO u"
    logged = make_portable("RENAME TABLE manual.`a` TO manual.b, d. manual TO `d`.qualify", stores_text=False)
    assert logged == "RENAME TABLE `manual`.`a` TO manual.b, d. `manual` TO `d`.qualify"


def test_only_known_pairs_are_restored():
    sql = "DROP VIEW /*!80200 #old*/b/*!99999\na*/"
    assert restore_original(sql) == sql
