"""Test logins with IAM tokens on a real cluster."""

from __future__ import annotations

import subprocess
import sys
from contextlib import closing

import mysql.connector
import pymysql
import pytest

from tests.support.cluster import ROOT, wait_for
from tests.support.iam import create_user, format_policy, format_trust, sign_token
from tests.support.manager import MASTER_PASSWORD, MASTER_USER, ManagerProcess, query

pytestmark = pytest.mark.cluster

TLS = {"ssl": {"verify_mode": "none"}}


class Logins:
    """Logs in to a cluster as `app`, and remembers the tokens."""

    def __init__(self, manager, cluster):
        self.manager, self.cluster, self.port = manager, cluster, cluster["Port"]
        self._logs = manager.data_dir / "manager" / "clusters" / cluster["DbClusterResourceId"] / "log"
        self._rds, self.tokens = {}, []

    def generate(self, key, host=None, user="app"):
        if key not in self._rds:
            self._rds[key] = self.manager.client("rds", *key)
        return self._rds[key].generate_db_auth_token(host or self.cluster["Endpoint"], self.port, user)

    def log_in(self, token, host=None, options=TLS):
        self.tokens.append(token)
        cluster = self.cluster | {"Endpoint": host or self.cluster["Endpoint"]}
        assert query(cluster, "SELECT CURRENT_USER()", user="app", password=token, **options) == [("app@%",)]

    def read_logs(self):
        return "".join(path.read_text(errors="replace") for path in self._logs.rglob("*") if path.is_file())

    def assert_refused(self, reason, token, host=None, options=TLS):
        before = self.read_logs().count(reason)
        with pytest.raises(pymysql.OperationalError) as caught:
            self.log_in(token, host, options)
        assert caught.value.args[0] == 1045
        wait_for(lambda: self.read_logs().count(reason) > before, 5, f"{reason!r} in the log")


def test_iam_login(tmp_path):
    with closing(ManagerProcess(tmp_path)) as manager:
        cluster = manager.start().create_cluster("shop", instances=2)
        iam, rds, logins = manager.client("iam"), manager.client("rds"), Logins(manager, cluster)
        query(cluster, "CREATE USER app IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'")
        _, _, _, region, account, *_ = cluster["DBClusterArn"].split(":")
        allow = format_policy(
            "rds-db:connect", f"arn:aws:rds-db:{region}:{account}:dbuser:{cluster['DbClusterResourceId']}/app"
        )
        key = create_user(iam, "ann", allow)
        token = logins.generate(key)
        logins.assert_refused("is not enabled", token)
        rds.modify_db_cluster(DBClusterIdentifier="shop", EnableIAMDatabaseAuthentication=True, ApplyImmediately=True)

        routing = cluster["Endpoint"].removesuffix("1") + "3"
        instances = [instance["Endpoint"]["Address"] for instance in rds.describe_db_instances()["DBInstances"]]
        wait_for(
            lambda: query(cluster, "SELECT 1 FROM mysql.user WHERE user = 'app'", "ReaderEndpoint"), 10, "the account"
        )
        options = {"DBClusterIdentifier": "shop", "DBClusterEndpointIdentifier": "any", "EndpointType": "ANY"}
        custom = rds.create_db_cluster_endpoint(**options)["Endpoint"]
        for host in (cluster["Endpoint"], cluster["ReaderEndpoint"], routing, custom, *instances):
            logins.log_in(logins.generate(key, host), host)
        for name in ("shop.cluster-x", "shop.cluster-ro-x", "any.cluster-custom-x", "shop-2.x"):
            logins.log_in(logins.generate(key, f"{name}.{region}.rds.amazonaws.com"))
        for host in (cluster["Endpoint"], routing):
            logins.assert_refused("does not use TLS", token, host, {"ssl_disabled": True})
            check_change_user(host, cluster["Port"], token, logins.generate(key, user="other"))

        expired = sign_token(key, f"{cluster['Endpoint']}:{cluster['Port']}", "Action=connect&DBUser=app", age_s=901)
        logins.assert_refused("Signature expired", expired)
        logins.assert_refused("another database user", logins.generate(key, user="other"))
        logins.assert_refused("not an endpoint", logins.generate(key, f"other.cluster-x.{region}.rds.amazonaws.com"))
        iam.put_user_policy(UserName="ann", PolicyName="no", PolicyDocument=format_policy("rds-db:*", effect="Deny"))
        logins.assert_refused("don't allow", token, routing)
        iam.delete_user_policy(UserName="ann", PolicyName="no")
        logins.log_in(token)
        check_group_with_condition(iam, logins, token, (cluster["Endpoint"], routing))

        trust = format_trust(f"arn:aws:iam::{account}:user/ann")
        role = iam.create_role(RoleName="job", AssumeRolePolicyDocument=trust)["Role"]
        iam.put_role_policy(RoleName="job", PolicyName="own", PolicyDocument=allow)
        session = manager.client("sts", *key).assume_role(RoleArn=role["Arn"], RoleSessionName="night")["Credentials"]
        role_token = logins.generate((session["AccessKeyId"], session["SecretAccessKey"], session["SessionToken"]))
        iam.update_access_key(AccessKeyId=manager.variables["AWS_ACCESS_KEY_ID"], Status="Inactive")
        lines = manager.cli("env", "--reset-key").stdout.splitlines()
        manager.variables = dict(line.removeprefix("export ").split("=", 1) for line in lines)
        manager.client("iam").update_access_key(UserName="ann", AccessKeyId=key[0], Status="Inactive")
        manager.kill()
        for host in instances:
            logins.assert_refused("unknown or inactive", token, host)
            logins.log_in(role_token, host)
        logs = logins.read_logs() + manager.logs()
        assert not [text for text in ("X-Amz-", *(token[-64:] for token in logins.tokens)) if text in logs]


def check_group_with_condition(iam, logins, token, hosts):
    policy = format_policy("rds-db:connect", effect="Deny", condition={"NotIpAddress": {"aws:SourceIp": "127.0.0.77"}})
    iam.create_group(GroupName="office")
    iam.put_group_policy(GroupName="office", PolicyName="only", PolicyDocument=policy)
    iam.add_user_to_group(GroupName="office", UserName="ann")
    for host in hosts:
        logins.log_in(token, host, TLS | {"bind_address": "127.0.0.77"})
        logins.assert_refused("/app from 127.0.0.78", token, host, TLS | {"bind_address": "127.0.0.78"})
    iam.remove_user_from_group(GroupName="office", UserName="ann")


def check_change_user(host, port, token, wrong_token):
    options = {"user": MASTER_USER, "password": MASTER_PASSWORD, "use_pure": True}
    with closing(mysql.connector.connect(host=host, port=port, **options)) as connection:
        connection.cmd_change_user("app", token)
        assert connection.info_query("SELECT CURRENT_USER()") == ("app@%",)
        with pytest.raises(mysql.connector.Error, match="1045"):
            connection.cmd_change_user("app", wrong_token)


def test_only_the_manager_imports_botocore():
    modules = "aurora_mysql.cluster.cli, aurora_mysql.cluster.supervisor.supervisor, aurora_mysql.cluster.instance_main"
    code = f"import sys, {modules}; sys.exit('botocore' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], cwd=ROOT, timeout=120).returncode == 0
