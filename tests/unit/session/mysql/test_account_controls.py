"""Connection limits, lockout and password lifetimes. The expected errors and texts are those of MySQL 8.0."""

import time

import pymysql
import pytest
from pymysql.constants import CLIENT

from aurora_mysql.catalog.account_controls import DAY_S, has_password_expired
from aurora_mysql.catalog.accounts import User
from tests.support.local_server import query, run_local_server

CREATE = "CREATE USER ann IDENTIFIED WITH mysql_native_password BY 'pw' "


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("controls")) as running:
        yield running


@pytest.fixture
def admin(server):
    with server.connect() as connection:
        yield connection
        server.services.logins.clock = time.time
        query(connection, "DROP USER IF EXISTS ann")
        query(connection, "SET GLOBAL max_user_connections = 0, GLOBAL default_password_lifetime = 0")


def connect(server, password="pw", **options):
    return server.connect(user="ann", password=password, database=None, **options)


def try_logins(server, *passwords):
    """Return the error number of each login, or 0."""
    results = []
    for password in passwords:
        try:
            connect(server, password).close()
            results.append(0)
        except pymysql.MySQLError as error:
            results.append(error.args[0])
    return results


def move_clock(server, ahead_s):
    server.services.logins.clock = lambda: time.time() + ahead_s


def test_the_accounts_limit_overrides_the_global_one(server, admin):
    query(admin, CREATE)
    query(admin, "SET GLOBAL max_user_connections = 1")
    with connect(server):
        assert try_logins(server, "pw", "wrong") == [1203, 1045]
        query(admin, "ALTER USER ann WITH MAX_USER_CONNECTIONS 2")
        with connect(server) as second:
            assert query(second, "SELECT @@max_user_connections, @@global.max_user_connections") == [(2, 1)]
            assert try_logins(server, "pw") == [1226]
            with pytest.raises(pymysql.MySQLError, match="1227"):
                query(second, "ALTER USER ann WITH MAX_USER_CONNECTIONS 0")
        assert try_logins(server, "pw") == [0]


def test_hourly_logins(server, admin):
    query(admin, CREATE + "WITH MAX_CONNECTIONS_PER_HOUR 2")
    for reset in ("FLUSH USER_RESOURCES", "FLUSH PRIVILEGES", "ALTER USER ann WITH MAX_CONNECTIONS_PER_HOUR 2", "DO 1"):
        assert try_logins(server, "pw", "wrong", "pw", "pw") == [0, 1045, 0, 1226]
        query(admin, reset)
    move_clock(server, 3600)
    assert try_logins(server, "pw") == [0]


def test_consecutive_failures_block_the_account(server, admin):
    query(admin, CREATE + "FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME 3")
    for reset in ("ALTER USER ann ACCOUNT UNLOCK", "FLUSH PRIVILEGES", "ALTER USER ann PASSWORD_LOCK_TIME 3"):
        assert try_logins(server, "x", "pw", "x", "x", "pw") == [1045, 0, 1045, 3955, 3955]
        query(admin, reset)
    assert try_logins(server, "x", "x") == [1045, 3955]
    query(admin, "ALTER USER ann IDENTIFIED BY 'pw'")
    move_clock(server, DAY_S)
    with pytest.raises(pymysql.MySQLError, match=r"blocked for 3 day\(s\) \([12] day\(s\) remaining\) due to 2 "):
        connect(server)
    move_clock(server, 3 * DAY_S)
    assert try_logins(server, "pw") == [0]
    query(admin, "ALTER USER ann PASSWORD_LOCK_TIME UNBOUNDED")
    assert try_logins(server, "x", "x") == [1045, 3955]
    move_clock(server, 9999 * DAY_S)
    assert try_logins(server, "pw") == [3955]


def test_a_password_expires_after_its_lifetime(server, admin):
    query(admin, CREATE)
    query(admin, "SET GLOBAL default_password_lifetime = 5")
    move_clock(server, 6 * DAY_S)
    for policy, errno in (("NEVER", 0), ("DEFAULT", 1862), ("INTERVAL 7 DAY", 0), ("INTERVAL 2 DAY", 1862)):
        query(admin, f"ALTER USER ann PASSWORD EXPIRE {policy}")
        assert try_logins(server, "pw") == [errno]
    with pytest.raises(pymysql.MySQLError, match="1820"):
        query(connect(server, client_flag=CLIENT.HANDLE_EXPIRED_PASSWORDS), "SELECT 1")
    assert not has_password_expired(User("stored by an earlier release"), 5, time.time())


def test_controls_are_shown_and_validated(admin):
    limits = "WITH MAX_CONNECTIONS_PER_HOUR 3 MAX_USER_CONNECTIONS 2 PASSWORD EXPIRE INTERVAL 5 DAY"
    lockout = "FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME UNBOUNDED"
    query(admin, f"{CREATE} {limits} {lockout}")
    [(shown,)] = query(admin, "SHOW CREATE USER ann")
    assert f"REQUIRE NONE {limits} ACCOUNT UNLOCK" in shown and shown.endswith(f"CURRENT DEFAULT {lockout}")
    query(admin, "DROP USER ann")
    query(admin, shown)
    assert query(
        admin,
        "SELECT max_connections, max_user_connections, password_lifetime, "
        "password_last_changed > UTC_TIMESTAMP() - INTERVAL 1 MINUTE, "
        "User_attributes->>'$.Password_locking.password_lock_time_days' FROM mysql.user WHERE user = 'ann'",
    ) == [(3, 2, 5, 1, "-1")]
    refused = {"PASSWORD EXPIRE INTERVAL 0 DAY": 1525, "PASSWORD_LOCK_TIME 32768": 1525}
    for option, errno in {**refused, "WITH MAX_QUERIES_PER_HOUR 5": 1235}.items():
        with pytest.raises(pymysql.MySQLError, match=str(errno)):
            query(admin, f"ALTER USER ann {option}")
