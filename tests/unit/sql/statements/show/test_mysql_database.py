"""Test the tables of the mysql database that tools read, and try to write."""

from __future__ import annotations

import pymysql
import pytest

from tests.support.local_server import query, run_local_server


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("mysql")) as server, server.connect() as connection:
        yield connection


@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE mysql.db SET Db = 'new' WHERE Db = 'old'",
        "INSERT INTO mysql.tables_priv (Host, Db) VALUES ('%', 'd')",
        "DELETE FROM mysql.user WHERE User = ''",
        "REPLACE INTO mysql.procs_priv SELECT * FROM mysql.procs_priv",
    ],
)
def test_a_write_to_a_grant_table_names_the_alternative(admin, sql):
    with pytest.raises(pymysql.MySQLError, match=r"1347.*'mysql\.\w+' is read-only.*GRANT"):
        query(admin, sql)


def test_there_are_no_proxy_users(admin):
    assert query(admin, "SELECT Host, User, Proxied_host, Proxied_user, With_grant FROM mysql.proxies_priv") == []


@pytest.mark.parametrize(
    ("zone", "unix_time", "expected"),
    [
        ("Europe/Berlin", 962_409_600, (954_032_400, 7200, 1, "CEST")),
        ("America/New_York", 946_684_800, (941_349_600, -18_000, 0, "EST")),
        ("Asia/Kolkata", 946_684_800, (-764_145_000, 19_800, 0, "IST")),
    ],
)
def test_the_time_zone_tables_give_a_zones_offset(admin, zone, unix_time, expected):
    sql = f"""SELECT Transition_time, `Offset`, Is_DST, Abbreviation
        FROM mysql.time_zone_name JOIN mysql.time_zone USING (Time_zone_id)
        JOIN mysql.time_zone_transition USING (Time_zone_id)
        JOIN mysql.time_zone_transition_type USING (Time_zone_id, Transition_type_id)
        WHERE Name = '{zone}' AND Transition_time <= {unix_time} ORDER BY Transition_time DESC LIMIT 1"""
    assert query(admin, sql) == [expected]
    assert query(admin, "SELECT * FROM mysql.time_zone_leap_second") == []
