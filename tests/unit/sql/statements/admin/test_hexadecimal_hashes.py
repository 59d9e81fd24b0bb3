"""Test password hashes in the hexadecimal form that MySQL prints with print_identified_with_as_hex."""

import pymysql
import pytest

from tests.support.local_server import query, run_local_server


def test_account_with_a_hexadecimal_hash_logs_in_with_the_same_password(tmp_path):
    with run_local_server(tmp_path) as server, server.connect() as admin:
        query(admin, "CREATE USER a IDENTIFIED WITH caching_sha2_password BY 'secret'")
        ((digits,),) = query(admin, "SELECT HEX(authentication_string) FROM mysql.user WHERE user = 'a'")
        query(admin, f"CREATE USER b IDENTIFIED WITH caching_sha2_password AS 0x{digits}")
        with server.connect(user="b", password="secret", database=None) as client:
            assert query(client, "SELECT CURRENT_USER()") == [("b@%",)]
        with pytest.raises(pymysql.MySQLError) as caught:
            query(admin, "ALTER USER b IDENTIFIED WITH caching_sha2_password AS 0xFF")
        assert caught.value.args[0] == 1827
