"""A deployment of real clusters under writes, schema changes, events, a failover and new guards, in a seeded order."""

from __future__ import annotations

import json
import os
import random
import ssl
import subprocess
import sys
import time
from contextlib import closing
from functools import partial
from unittest import mock

import pymysql
import pytest
from botocore.exceptions import ClientError

from tests.support.blue_green import Application, get_name, wait_for_status
from tests.support.cluster import ROOT, wait_for
from tests.support.console import ConsoleClient, get_administrator_key
from tests.support.deployment_model import CONSTRAINTS, Shop, build_violation
from tests.support.guarded_s3 import refuse, run_guarded_s3
from tests.support.manager import ManagerProcess, connect
from tests.support.object_store import CREDENTIALS

pytestmark = pytest.mark.cluster

SHOP = {"DBClusterIdentifier": "shop"}
STRANGER = "127.5.0.5"
PERIOD_S = 3
TOPOLOGY = "SELECT version, endpoint, port, role, status FROM mysql.rds_topology"
GUARDS = ("VpcSecurityGroups", "DBClusterParameterGroup", "DeletionProtection", "BackupRetentionPeriod", "TagList")
VARIABLES = """
    SELECT @@require_secure_transport, @@server_audit_logging, @@server_audit_events, @@password_history,
        @@GLOBAL.sql_mode, @@binlog_expire_logs_seconds
"""
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname = False
TLS.verify_mode = ssl.CERT_NONE


def run(cluster, *statements):
    with connect(cluster, database="shop", ssl=TLS, read_timeout=90) as connection, connection.cursor() as cursor:
        for sql in statements:
            cursor.execute(sql)
        return list(cursor.fetchall())


class Scenario:
    """One deployment of the cluster shop. `blue` has the endpoints that green takes over."""

    def __init__(self, site, s3, rng):
        self.site = site
        self.s3 = s3
        self.rng = rng
        self.rds = site.client("rds")
        self.blue = site.create_cluster("shop", 2, DatabaseName="shop")
        self.shop = Shop(rng, partial(run, self.blue), self.run_on_green)
        #: The custom endpoints by their only member, and the first due time by recurring event.
        self.endpoints = {}
        self.starts_s = {}
        run(
            self.blue,
            "CREATE TABLE sale (id INT AUTO_INCREMENT PRIMARY KEY, number INT)",
            "CREATE TABLE runs (id INT AUTO_INCREMENT PRIMARY KEY, event VARCHAR(20), time_s BIGINT)",
        )

    def deploy(self):
        """Create green while the bucket refuses new paths."""
        wait_for(lambda: self.has_event("The backups are now in"), 90, "blue's bucket", every_s=0.3)
        own = self.blue["DbClusterResourceId"]
        self.s3.rule = lambda one: refuse(403, "AccessDenied") if one.method == "PUT" and own not in one.path else None
        created = self.rds.create_blue_green_deployment(BlueGreenDeploymentName="a", Source=self.blue["DBClusterArn"])
        self.identifier = created["BlueGreenDeployment"]["BlueGreenDeploymentIdentifier"]
        self.green = self.site.wait_until_available(get_name(self.wait_for("AVAILABLE")["Target"]))

    def wait_for(self, *statuses):
        return wait_for_status(self.rds.describe_blue_green_deployments, self.identifier, *statuses)

    def has_event(self, text):
        return any(text in event["Message"] for event in self.rds.describe_events()["Events"])

    def switch_over(self):
        self.rds.switchover_blue_green_deployment(BlueGreenDeploymentIdentifier=self.identifier)

    def run_on_green(self, *statements):
        gtids = run(self.blue, "SHOW MASTER STATUS")[0][-1]
        has_caught_up = run(self.green, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids}', 60)") == [(0,)]
        assert has_caught_up, run(self.green, "SHOW REPLICA STATUS")
        return run(self.green, *statements)

    def read_status(self, cluster):
        directory = self.site.data_dir / "manager/clusters" / cluster["DbClusterResourceId"]
        command = [sys.executable, "-m", "aurora_mysql.cluster.cli", "status", "--json", "--data-dir", str(directory)]
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        return json.loads(
            subprocess.run(command, capture_output=True, env=environment, cwd=directory, timeout=60).stdout
        )

    def read_guards(self):
        described = self.site.wait_until_available("shop")
        return [described[name] for name in GUARDS], run(self.blue, VARIABLES)

    def add_events(self, name):
        start_s = self.starts_s[name] = int(time.time()) + 10
        schedules = {
            name: f"EVERY {PERIOD_S} SECOND STARTS FROM_UNIXTIME({start_s})",
            f"{name}_daily": "EVERY 1 DAY",
            f"{name}_never": "EVERY 1 MONTH STARTS NOW() - INTERVAL 45 DAY",
        }
        for event, schedule in schedules.items():
            body = f"INSERT INTO runs VALUES (NULL, '{event}', UNIX_TIMESTAMP())"
            run(self.blue, f"CREATE EVENT {event} ON SCHEDULE {schedule} DO {body}")

    def violate(self, error):
        """Give green a constraint, and break it on blue. The switchover is refused until the row is gone."""
        self.shop.add_constraint(error)
        run(self.blue, build_violation(error))
        wait_for(lambda: error in run(self.green, "SHOW REPLICA STATUS")[0], 60, "green to stop", every_s=0.2)
        with pytest.raises(ClientError, match=f"stopped with error {error}"):
            self.switch_over()
        run(self.blue, "DELETE FROM orders WHERE id = 0")
        run(self.green, f"ALTER TABLE orders DROP CONSTRAINT rule_{error}", "START REPLICA")
        self.shop.add_constraint(error)

    def fail_over(self):
        self.rds.failover_db_cluster(**SHOP, TargetDBInstanceIdentifier="shop-2")
        self.add_endpoint("READER", "shop-1")

    def add_reader(self):
        self.rds.create_db_instance(
            **SHOP, DBInstanceIdentifier="shop-3", Engine="aurora-mysql", DBInstanceClass="db.t3.medium"
        )
        self.add_endpoint("ANY", "shop-3")

    def add_endpoint(self, kind, member):
        self.site.wait_until_available("shop", 120)
        endpoint = self.rds.create_db_cluster_endpoint(
            **SHOP, DBClusterEndpointIdentifier=kind, EndpointType=kind, StaticMembers=[member]
        )
        self.endpoints[member] = self.blue | {"Endpoint": endpoint["Endpoint"]}

    def add_security_group(self):
        ec2 = self.site.client("ec2")
        group = ec2.create_security_group(GroupName="local", Description="d")["GroupId"]
        ec2.authorize_security_group_ingress(GroupId=group, IpProtocol="-1", CidrIp="127.0.0.1/32")
        self.rds.modify_db_cluster(**SHOP, VpcSecurityGroupIds=[group])

    def add_parameter_group(self):
        named = {"DBClusterParameterGroupName": "strict"}
        self.rds.create_db_cluster_parameter_group(**named, DBParameterGroupFamily="aurora-mysql8.0", Description="d")
        values = {"require_secure_transport": "ON", "server_audit_logging": "1", "server_audit_events": "CONNECT"}
        parameters = [{"ParameterName": k, "ParameterValue": v, "ApplyMethod": "immediate"} for k, v in values.items()]
        self.rds.modify_db_cluster_parameter_group(**named, Parameters=parameters)
        self.rds.modify_db_cluster(**SHOP, **named)

    def protect_backups(self):
        """Change the retention on both sides. The switchover is refused while green's is shorter."""
        days = self.rng.randint(10, 35)
        green = {"DBClusterIdentifier": self.green["DBClusterIdentifier"]}
        self.rds.modify_db_cluster(**SHOP, DeletionProtection=True, BackupRetentionPeriod=days)
        self.rds.add_tags_to_resource(ResourceName=self.blue["DBClusterArn"], Tags=[{"Key": "tier", "Value": "<b>"}])
        self.rds.modify_db_cluster(**green, BackupRetentionPeriod=self.rng.randint(2, 9))
        with pytest.raises(ClientError, match=r"lose guards of blue: BackupRetentionPeriod\."):
            self.switch_over()
        console = ConsoleClient(self.site).log_in(*get_administrator_key(self.site))
        page = console.request("/console/clusters/shop/deployments").text
        for text in ("Green's lag", "backup is not ready", "DeletionProtection", "&lt;b&gt;", "disabled>Switch over"):
            assert text in page
        self.rds.modify_db_cluster(**green, BackupRetentionPeriod=days)

    def persist_variables(self):
        run(
            self.blue,
            f"SET PERSIST password_history = {self.rng.randint(1, 9)}",
            f"CALL mysql.rds_set_configuration('binlog retention hours', {self.rng.randint(24, 99)})",
        )

    def check_waiting_for_backup(self):
        reason = "Green's backup is not ready: it can't move"
        wait_for(
            lambda: reason in self.wait_for("SWITCHOVER_IN_PROGRESS").get("StatusDetails", ""), 150, reason, every_s=0.3
        )
        health = self.read_status(self.green)["health"]
        assert health["state"] == "degraded" and "can't move to the bucket" in str(health["problems"])

    def check_topology(self, status, **clusters):
        rows = [
            ("1.0", one["Endpoint"], one["Port"], f"BLUE_GREEN_DEPLOYMENT_{role}", status)
            for role, one in clusters.items()
        ]
        assert run(self.blue, TOPOLOGY) == rows

    def check_endpoints(self):
        role = "SELECT @@aurora_server_id, @@innodb_read_only"
        assert run(self.blue, role) == [("shop-2", 0)]
        for member, endpoint in self.endpoints.items():
            assert run(endpoint, role) == [(member, 1)]
        with pytest.raises(pymysql.MySQLError, match="3159"):
            connect(self.blue, ssl_disabled=True)
        with pytest.raises(pymysql.OperationalError):
            connect(self.blue, ssl=TLS, bind_address=STRANGER)

    def check_events(self, name, since_s):
        """After a missed due time, all later runs would seem a period late. After a repeated one, they'd seem early."""

        def find_delays_s():
            times = [
                time_s for (time_s,) in run(self.blue, f"SELECT time_s FROM runs WHERE event = '{name}' ORDER BY 1")
            ]
            delays = [time_s - self.starts_s[name] - number * PERIOD_S for number, time_s in enumerate(times)]
            return times and times[-1] > since_s and delays[-1] < PERIOD_S and delays

        assert min(wait_for(find_delays_s, 60, f"a run of {name} for each due time", every_s=0.3)) >= 0
        assert run(self.blue, f"SELECT event FROM runs WHERE event LIKE '{name}_%'") == [(f"{name}_daily",)]


@pytest.fixture
def scenario(tmp_path, seed):
    with run_guarded_s3() as s3, mock.patch.dict(os.environ, CREDENTIALS):
        config = f"""
            [manager]
            cluster_backups = "s3://{s3.reset().bucket}/clusters"
            [chunk_store]
            endpoint = "{s3.endpoint}"
            allow_http = true
        """
        with closing(ManagerProcess(tmp_path, config=config)) as site:
            yield Scenario(site.start(), s3, random.Random(seed))
            site.assert_clean_log()


@pytest.mark.exhaustive  # test_blue_green.py and the unit tests have switchovers and guards in a fixed order
@pytest.mark.parametrize("seed", range(1, 7))
def test_an_accepted_switchover_keeps_rows_constraints_guards_roles_and_events(scenario):
    shop = scenario.shop
    scenario.add_events("early")
    shop.write()
    scenario.deploy()
    steps = [
        *shop.list_schema_changes(),
        *(partial(scenario.violate, error) for error in CONSTRAINTS),
        partial(scenario.add_events, "late"),
        scenario.fail_over,
        scenario.add_reader,
        scenario.add_security_group,
        scenario.add_parameter_group,
        scenario.protect_backups,
        scenario.persist_variables,
    ]
    for step in scenario.rng.sample(steps, len(steps)):
        step()
        shop.write()
    run(scenario.blue, "SET GLOBAL sql_mode = 'TRADITIONAL'")
    guards = scenario.read_guards()
    scenario.check_topology("AVAILABLE", SOURCE=scenario.blue, TARGET=scenario.green)

    scenario.switch_over()
    scenario.check_waiting_for_backup()
    scenario.check_topology("SWITCHOVER_INITIATED", SOURCE=scenario.blue, TARGET=scenario.green)
    shop.write()
    with Application(partial(connect, scenario.blue, ssl=TLS)) as application:
        application.wait_for_commits()
        scenario.s3.rule = None
        deployment = scenario.wait_for("SWITCHOVER_COMPLETED", "SWITCHOVER_FAILED")
        assert deployment["Status"] == "SWITCHOVER_COMPLETED", deployment
        application.wait_for_commits()
    switched_s = time.time()

    assert scenario.read_guards() == guards
    scenario.check_topology("SWITCHOVER_COMPLETED", TARGET=scenario.green)
    scenario.check_endpoints()
    shop.check(partial(run, scenario.blue))
    numbers = [number for (number,) in run(scenario.blue, "SELECT number FROM sale")]
    assert len(set(numbers)) == len(numbers) and set(application.acknowledged) <= set(numbers)
    status = scenario.read_status(scenario.green)
    assert status["volume"]["archive"]["complete_until"] and "bucket" not in str(status["health"])
    for name in scenario.starts_s:
        scenario.check_events(name, switched_s)
    assert not scenario.has_event("the binary log is not on yet")
