"""The Data API, through boto3 and against a real cluster."""

import asyncio
import json
from dataclasses import replace
from functools import partial

import pymysql
import pytest
from botocore.exceptions import ClientError

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.data_api import sessions
from tests.support.cluster import wait_for
from tests.support.manager import query

PASSWORD = "data-password"


class DataApi:
    def __init__(self, manager, cluster, secret_arn):
        self.manager, self.cluster = manager, cluster
        self.target = {"resourceArn": cluster["DBClusterArn"], "secretArn": secret_arn}
        self.client = manager.client("rds-data")

    def call(self, action, **params):
        return getattr(self.client, action)(**{**self.target, **params})

    def execute(self, sql, **params):
        return self.call("execute_statement", sql=sql, database="data_api", **params)


def store_login(manager, name, user, password=PASSWORD):
    text = json.dumps({"username": user, "password": password})
    return manager.client("secretsmanager").create_secret(Name=name, SecretString=text)["ARN"]


@pytest.fixture(scope="module")
def api(manager, shared_cluster):
    run, rds = partial(query, shared_cluster), manager.client("rds")
    run("CREATE DATABASE data_api")
    run("CREATE TABLE data_api.t (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20) UNIQUE)")
    run(f"CREATE USER data_api IDENTIFIED BY '{PASSWORD}' REQUIRE SSL")
    run("GRANT ALL ON data_api.* TO data_api")
    api = DataApi(manager, shared_cluster, store_login(manager, "data-api/app", "data_api"))
    rds.enable_http_endpoint(ResourceArn=shared_cluster["DBClusterArn"])
    yield api
    rds.disable_http_endpoint(ResourceArn=shared_cluster["DBClusterArn"])
    with refused("HttpEndpointNotEnabled"):
        api.execute("SELECT 1")
    run("DROP DATABASE data_api")
    run("DROP USER data_api")


def refused(pattern):
    return pytest.raises(ClientError, match=pattern)


def text(name, value, hint=None):
    return {"name": name, "value": {"stringValue": value}, **({"typeHint": hint} if hint else {})}


def test_values_survive_both_protocols(api):
    columns = {
        "BOOLEAN": ({"booleanValue": True}, None),
        "BIGINT": ({"longValue": -(2**63)}, None),
        "BIGINT UNSIGNED": ({"stringValue": str(2**64 - 1)}, None),
        "FLOAT": ({"doubleValue": 0.1}, None),
        "DOUBLE": ({"doubleValue": 1e-300}, None),
        "DECIMAL(30,2)": ({"stringValue": "12345678901234567890.10"}, "DECIMAL"),
        "DATE": ({"stringValue": "2024-02-29"}, "DATE"),
        "TIME(3)": ({"stringValue": "23:59:01.250"}, "TIME"),
        "TIME": ({"stringValue": "-100:00:00"}, None),
        "DATETIME": ({"stringValue": "2024-02-29 00:00:00"}, "TIMESTAMP"),
        "JSON": ({"stringValue": '{"a": 1}'}, "JSON"),
        "VARCHAR(40)": ({"stringValue": "é😀'); DROP TABLE t; -- \\ :c0 ?"}, None),
        "BLOB": ({"blobValue": b"\0\xff"}, None),
        "BIT(9)": ({"longValue": 257}, None),
        "INT": ({"isNull": True}, None),
    }
    api.execute(f"CREATE TABLE kinds ({', '.join(f'c{i} {kind}' for i, kind in enumerate(columns))})")
    parameters = [
        {"name": f"c{i}", "value": value, **({"typeHint": hint} if hint else {})}
        for i, (value, hint) in enumerate(columns.values())
    ]
    placeholders = ", ".join(f":c{i}" for i in range(len(columns)))
    written = api.execute(f"INSERT INTO kinds VALUES ({placeholders})", parameters=parameters)
    assert written["numberOfRecordsUpdated"] == 1 and "records" not in written
    expected = [[value for value, _ in columns.values()]]
    assert api.execute("SELECT * FROM kinds WHERE c1 = :c1", parameters=parameters)["records"] == expected
    read = api.execute("SELECT * FROM kinds", includeResultMetadata=True)
    assert read["records"] == expected
    names = ["BIT", *(kind.partition("(")[0] for kind in list(columns)[1:])]
    assert [column["typeName"] for column in read["columnMetadata"]] == names
    assert [(read["columnMetadata"][i]["precision"], read["columnMetadata"][i]["scale"]) for i in (5, 11)] == [
        (30, 2),
        (40, 0),
    ]
    formatted = api.execute(
        "SELECT c0, c12, c14, 1.50 AS d, ':a' /* :b */ AS s, CONCAT(:a, :a) AS twice FROM kinds",
        parameters=[text("a", "x")],
        formatRecordsAs="JSON",
        resultSetOptions={"decimalReturnType": "DOUBLE_OR_LONG"},
    )["formattedRecords"]
    assert json.loads(formatted) == [{"c0": True, "c12": "AP8=", "c14": None, "d": 1.5, "s": ":a", "twice": "xx"}]


def test_transactions_and_batches(api):
    count = partial(query, api.cluster, "SELECT COUNT(*) FROM data_api.t")
    insert = "INSERT INTO t (name) VALUES (:name)"
    for end, rows in (("rollback_transaction", 0), ("commit_transaction", 2)):
        inside = {"transactionId": api.call("begin_transaction", database="data_api")["transactionId"]}
        sets = [[text("name", "a")], [text("name", "b")]]
        results = api.call("batch_execute_statement", sql=insert, parameterSets=sets, **inside)["updateResults"]
        ids = api.execute("SELECT id FROM t ORDER BY name", **inside)["records"]
        assert [result["generatedFields"] for result in results] == ids
        with refused(r"DatabaseErrorException.*Error code: 1062; SQLState: 23000$"):
            api.execute(insert, parameters=sets[0], **inside)
        with refused("UnsupportedResult"):
            api.execute("SELECT REPEAT('x', 600000) FROM t", **inside)
        assert count() == [(0,)]
        api.call(end, **inside)
        assert count() == [(rows,)]
        with refused("TransactionNotFound"):
            api.call(end, **inside)


def test_bad_requests(api):
    with refused("near 'y, :p' at line 1"):
        api.execute("SELECT :p FROM t x y, :p", parameters=[text("p", "t%")])
    with refused("BadRequest.*Cannot find parameter: b"):
        api.execute("SELECT :a, :b", parameters=[text("a", "x")])
    with refused("BadRequest.*as DATE"):
        api.execute("SELECT :a", parameters=[text("a", "soon", "DATE")])
    for sql in ("SELECT 1; SELECT 2", "SELECT ':a"):
        with refused("Error code: 1064"):
            api.execute(sql, parameters=[text("a", "x")])
    with refused("UnsupportedResult"):
        api.execute("SELECT REPEAT('x', 9000000)")
    with refused("Error code: 3948"):
        api.execute("LOAD DATA LOCAL INFILE 'rows.csv' INTO TABLE t")


def test_the_secret_decides_the_account(api):
    with refused("Error code: 1142"):
        api.execute("SELECT * FROM mysql.user")
    other = store_login(api.manager, "data-api/wrong", "data_api", "wrong")
    with refused("Error code: 1045"):
        api.execute("SELECT 1", secretArn=other)
    transaction = api.call("begin_transaction")["transactionId"]
    with refused("TransactionNotFound"):
        api.call("commit_transaction", transactionId=transaction, secretArn=other)
    api.call("commit_transaction", transactionId=transaction)
    with refused("InvalidSecret"):
        api.execute("SELECT 1", secretArn=store_login(api.manager, "data-api/invalid", None))


def test_the_caller_needs_permission_to_read_the_secret(api):
    def allow(name, action, resource):
        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, "Resource": resource}]}
        iam.put_user_policy(UserName="data-api", PolicyName=name, PolicyDocument=json.dumps(policy))

    iam = api.manager.client("iam")
    iam.create_user(UserName="data-api")
    key = iam.create_access_key(UserName="data-api")["AccessKey"]
    client = api.manager.client("rds-data", key["AccessKeyId"], key["SecretAccessKey"])
    allow("data", "rds-data:*", api.target["resourceArn"])
    with refused("AccessDenied.*secretsmanager:GetSecretValue"):
        client.execute_statement(**api.target, sql="SELECT 1")
    allow("secret", "secretsmanager:GetSecretValue", api.target["secretArn"])
    assert client.execute_statement(**api.target, sql="SELECT 1")["records"] == [[{"longValue": 1}]]


def test_security_groups_do_not_apply(api):
    ec2 = api.manager.client("ec2")
    modify = partial(api.manager.client("rds").modify_db_cluster, DBClusterIdentifier="shared")
    group = ec2.create_security_group(GroupName="data-api", Description="Has no rules")["GroupId"]
    modify(VpcSecurityGroupIds=[group])
    try:
        with pytest.raises(pymysql.OperationalError):
            query(api.cluster, "SELECT 1")
        assert api.execute("SELECT 1")["records"] == [[{"longValue": 1}]]
    finally:
        modify(VpcSecurityGroupIds=[entry["VpcSecurityGroupId"] for entry in api.cluster["VpcSecurityGroups"]])
    ec2.delete_security_group(GroupId=group)


def test_sessions_are_bounded_in_number_and_time(api, monkeypatch):
    resource_id = api.cluster["DbClusterResourceId"]
    directory = DataDir(ManagerDir(DataDir(api.manager.data_dir)).clusters / resource_id)
    login = sessions.Login(ClusterRef("shared", resource_id, directory, False, {}), "", (("data_api", PASSWORD),), "")
    monkeypatch.setattr(sessions, "MAX_SESSIONS", 1)

    def wait_for_no_session():
        count = "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'data_api'"
        return asyncio.to_thread(wait_for, lambda: query(api.cluster, count) == [(0,)], 20, "the session to end")

    async def run():
        pool = sessions.Sessions(None)
        transaction = await pool.begin(replace(login, credentials=(("data_api", "before"), *login.credentials)))
        with pytest.raises(ApiError, match="too many"):
            await pool.begin(login)
        monkeypatch.setattr(sessions, "STATEMENT_TIMEOUT_S", 0.05)
        with pytest.raises(ApiError, match="timed out"):
            await pool.run(login, transaction, lambda client: client.query("SELECT SLEEP(600)"))
        await wait_for_no_session()
        slow = "CREATE TABLE data_api.late AS SELECT SLEEP(0.2) AS n"
        with pytest.raises(ApiError, match="timed out"):
            await pool.run(login, None, lambda client: client.query(slow), continues_after_timeout=True)
        await wait_for_no_session()
        assert query(api.cluster, "SELECT * FROM data_api.late") == [(0,)]
        monkeypatch.setattr(sessions, "IDLE_TIMEOUT_S", 0.05)
        transaction = await pool.begin(login)
        await wait_for_no_session()
        with pytest.raises(ApiError, match="not found"):
            await pool.run(login, transaction, lambda client: client.query("COMMIT"))

    asyncio.run(run())


def test_read_only_and_offline_mode_apply(api):
    api.execute("SELECT 1")
    try:
        query(api.cluster, "SET GLOBAL read_only = ON")
        with refused("--read-only option"):
            api.execute("INSERT INTO t (name) VALUES ('refused')")
        query(api.cluster, "SET GLOBAL offline_mode = ON")
        with refused("offline mode"):
            api.execute("SELECT 1")
    finally:
        query(api.cluster, "SET GLOBAL read_only = OFF, offline_mode = OFF")
