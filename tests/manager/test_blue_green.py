"""Blue/green deployments of a real cluster, under writes. The tests share the cluster and must run in order."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import closing

import pymysql
import pytest
from botocore.exceptions import ClientError

from aurora_mysql.cluster.commands.restored_state import verify_state
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.snapshots import SourceCluster
from tests.support.blue_green import Application, get_name, wait_for_status
from tests.support.cluster import ROOT, wait_for
from tests.support.console import ConsoleClient, get_administrator_key
from tests.support.dns_client import DNS_SETTINGS, NameClient
from tests.support.manager import MASTER_PASSWORD, ManagerProcess

pytestmark = pytest.mark.cluster

MODES = "SELECT @@read_only, @@super_read_only, @@log_bin, @@server_id, @@event_scheduler"
EVENTS = "SELECT status FROM information_schema.events ORDER BY event_name"
ACCOUNTS = "SELECT user FROM mysql.user WHERE user LIKE 'rdsrepl%'"


class Site(ManagerProcess):
    def describe(self, **parameters):
        return self.client("rds").describe_blue_green_deployments(**parameters)

    def find(self, name):
        return self.client("rds").describe_db_clusters(DBClusterIdentifier=name)["DBClusters"][0]

    def connect(self, name):
        return self.names.connect(self.find(name)["Endpoint"], self.port)

    def query(self, name, sql):
        return self.names.query(self.find(name)["Endpoint"], self.port, sql)

    def deploy(self, name):
        """Return the identifier of a new deployment of shop, and the name of its green cluster."""
        source = self.wait_until_available("shop")["DBClusterArn"]
        created = self.client("rds").create_blue_green_deployment(BlueGreenDeploymentName=name, Source=source)
        identifier = created["BlueGreenDeployment"]["BlueGreenDeploymentIdentifier"]
        return identifier, get_name(wait_for_status(self.describe, identifier, "AVAILABLE")["Target"])

    def compare(self, name):
        url = f"mysql://admin@{self.names.resolve(self.find(name)['Endpoint'])}:{self.port}"
        environment = {**os.environ, "PYTHONPATH": str(ROOT), "AURORA_MYSQL_SOURCE_PASSWORD": MASTER_PASSWORD}
        command = [sys.executable, "-m", "aurora_mysql.cluster.cli", "compare", url, "--jobs", "1"]
        return subprocess.run(command, capture_output=True, text=True, env=environment, timeout=120)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with closing(Site(tmp_path_factory.mktemp("deployments"), config=f"[manager]\n{DNS_SETTINGS}")) as site:
        ec2 = site.start().client("ec2")
        group = ec2.create_security_group(GroupName="local", Description="d")["GroupId"]
        ec2.authorize_security_group_ingress(GroupId=group, IpProtocol="-1", CidrIp="127.0.0.1/32")
        cluster = site.create_cluster("shop", DatabaseName="shop", StorageEncrypted=True, VpcSecurityGroupIds=[group])
        site.names, site.port, site.endpoint = NameClient(site.data_dir), cluster["Port"], cluster["Endpoint"]
        site.query("shop", "CREATE TABLE shop.sale (id INT AUTO_INCREMENT PRIMARY KEY, number INT, note VARCHAR(9))")
        site.query("shop", "CREATE TABLE shop.ticket (id INT AUTO_INCREMENT PRIMARY KEY)")
        site.query("shop", "CREATE EVENT shop.nightly ON SCHEDULE EVERY 1 DAY DO SET @ran = 1")
        yield site
        site.assert_clean_log()


def list_numbers(site, name):
    return [number for (number,) in site.query(name, "SELECT number FROM shop.sale ORDER BY id")]


def test_a_switchover_under_writes_loses_no_commit(site):
    rds, modes = site.client("rds"), site.query("shop", MODES)
    custom = rds.create_db_cluster_endpoint(
        DBClusterIdentifier="shop", DBClusterEndpointIdentifier="all", EndpointType="ANY", StaticMembers=["shop-1"]
    )
    with Application(lambda: site.names.connect(site.endpoint, site.port)) as application:
        application.wait_for_commits()
        identifier, green = site.deploy("add-column")
        site.query("shop", "CREATE USER driver")
        site.query("shop", "GRANT SELECT ON mysql.rds_topology TO driver")
        listed = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'mysql' AND table_name = 'rds_topology'"
        assert site.query("shop", listed) == [(1,)]
        endpoints = [(site.endpoint,), (site.find(green)["Endpoint"],)]
        wait_for(lambda: site.query(green, "SELECT endpoint FROM mysql.rds_topology") == endpoints, 30, "the topology")
        changes = "ADD price INT NOT NULL DEFAULT 7 AFTER id, MODIFY number BIGINT, MODIFY note VARCHAR(300)"
        site.query(green, f"ALTER TABLE shop.sale {changes}")
        site.query(
            "shop", "CREATE EVENT shop.once ON SCHEDULE AT NOW() + INTERVAL 1 SECOND ON COMPLETION PRESERVE DO DO 1"
        )
        site.query(green, "SET GLOBAL wait_timeout = 777, sql_require_primary_key = 1, collation_server = latin1_bin")
        site.query("shop", "SET PERSIST wait_timeout = 888")
        # Green must restart to get this class.
        rds.modify_db_instance(DBInstanceIdentifier="shop-1", DBInstanceClass="db.t3.large", ApplyImmediately=True)
        site.wait_until_available("shop")
        wait_for(lambda: site.query("shop", EVENTS)[1] == ("DISABLED",), 30, "the event to complete")
        with site.connect("shop") as session, session.cursor() as cursor:
            for sql in ("BEGIN", "INSERT INTO shop.ticket VALUES (), ()", "ROLLBACK"):
                cursor.execute(sql)
        application.wait_for_commits()
        compared = site.compare(green)
        assert compared.returncode == 0 and "the source lacks column shop.sale.price" in compared.stdout, compared
        rds.switchover_blue_green_deployment(BlueGreenDeploymentIdentifier=identifier)
        deployment = wait_for_status(site.describe, identifier, "SWITCHOVER_COMPLETED", "SWITCHOVER_FAILED")
        assert (get_name(deployment["Source"]), get_name(deployment["Target"])) == ("shop-old1", "shop"), deployment
        application.wait_for_commits(30)
    for name in ("shop", "shop-old1"):
        site.wait_until_available(name)
    numbers, old_numbers = list_numbers(site, "shop"), list_numbers(site, "shop-old1")
    assert len(set(numbers)) == len(numbers) and set(application.acknowledged) <= set(numbers)
    assert numbers[: len(old_numbers)] == old_numbers and len(numbers) > len(old_numbers)
    assert site.query("shop", "SELECT DISTINCT price FROM shop.sale") == [(7,)]
    assert site.names.query(custom["Endpoint"], site.port, "SELECT @@aurora_server_id, @@read_only") == [("shop-1", 0)]
    assert site.query("shop-old1", "SELECT @@aurora_server_id, @@super_read_only") == [("shop-1-old1", 1)]
    assert site.query("shop", MODES) == modes
    assert site.query("shop", EVENTS) == [("ENABLED",), ("DISABLED",)]
    kept = "SELECT @@wait_timeout, @@sql_require_primary_key, @@collation_server"
    assert site.query("shop", kept) == [(777, 1, "latin1_bin")]
    site.query("shop", "SET GLOBAL wait_timeout = 888, sql_require_primary_key = 0, collation_server = DEFAULT")
    assert site.query("shop", "SHOW REPLICA STATUS") == site.query("shop", ACCOUNTS) == []
    site.query("shop", "INSERT INTO shop.ticket VALUES ()")
    assert site.query("shop", "SELECT id FROM shop.ticket") == [(3,)]
    rds.delete_blue_green_deployment(BlueGreenDeploymentIdentifier=identifier)
    rds.delete_db_cluster(DBClusterIdentifier="shop-old1", SkipFinalSnapshot=True, DeleteDBInstances=True)


def test_a_verification_counts_no_internal_tables(site, tmp_path):
    directory = DataDir(site.data_dir / "manager/clusters" / site.find("shop")["DbClusterResourceId"])
    history = SourceCluster(directory, None, "").open_history()
    with history.at(None) as point:
        assert verify_state(point, tmp_path, history.key, ClusterConfig()).tables == 2


def test_a_difference_an_open_write_and_an_unlogged_change_are_reported(site):
    rds, modes = site.client("rds"), site.query("shop", MODES)
    identifier, green = site.deploy("second")
    console = ConsoleClient(site).log_in(*get_administrator_key(site))
    site.query(green, "ALTER TABLE shop.sale ADD INDEX (number), ADD CONSTRAINT positive CHECK (price > 0)")
    page = console.request("/console/clusters/shop/deployments").text
    assert green in page and "settings</dt><dd>0<" in page and "definitions</dt><dd>2<" in page, page
    assert "shop.sale</td><td>different indexes<" in page and "shop.positive</td><td>only on green<" in page
    site.query(green, "DELETE FROM shop.sale ORDER BY id LIMIT 1")
    compared = site.compare(green)
    assert compared.returncode == 1 and "shop.sale differs" in compared.stdout, compared

    with site.connect(green) as session, session.cursor() as cursor:
        cursor.execute("BEGIN")
        cursor.execute("INSERT INTO shop.ticket VALUES (100)")
        assert console.run("shop", "switch-over", deployment=identifier, confirmed="1")[0] == 200
        wait_for(lambda: "Green has an open write" in str(site.describe()), 60, "the reason", every_s=0.2)
        with site.connect("shop") as other, other.cursor() as unlogged:
            unlogged.execute("LOCK TABLES shop.ticket WRITE")
            session.rollback()
            wait_for(lambda: "locked for writing" in str(site.describe()), 60, "the next reason", every_s=0.2)
            unlogged.execute("SET sql_log_bin = 0")
            unlogged.execute("INSERT INTO shop.ticket VALUES ()")
        failed = wait_for_status(site.describe, identifier, "SWITCHOVER_FAILED", "INVALID_CONFIGURATION")
    assert "sql_log_bin = 0 (the last was shop.ticket at" in failed["StatusDetails"]
    with pytest.raises(ClientError, match=r"InvalidBlueGreenDeploymentStateFault.*can't be replicated"):
        rds.switchover_blue_green_deployment(BlueGreenDeploymentIdentifier=identifier)
    directory = site.data_dir / "manager/clusters" / site.find("shop")["DbClusterResourceId"]
    reset = [sys.executable, "-m", "aurora_mysql.cluster.cli", "password", "reset", "--data-dir", str(directory)]
    subprocess.run(reset, check=True, cwd=directory, env={**os.environ, "PYTHONPATH": str(ROOT)}, timeout=60)
    with pytest.raises(ClientError, match=r"`password reset`.*the last was account admin"):
        rds.switchover_blue_green_deployment(BlueGreenDeploymentIdentifier=identifier)
    rds.modify_db_cluster(DBClusterIdentifier="shop", MasterUserPassword=MASTER_PASSWORD)

    assert console.run("shop", "delete-deployment", deployment=identifier, confirmed="1")[0] == 200
    site.wait_until_available("shop")
    assert site.query("shop", MODES) == modes and site.query("shop", ACCOUNTS) == []


@pytest.mark.exhaustive  # tests/unit/manager/test_blue_green.py crashes after every request by default
def test_a_manager_that_is_killed_while_blue_is_read_only_completes_the_switchover(site):
    identifier, green = site.deploy("third")
    with Application(lambda: site.names.connect(site.endpoint, site.port), 1_000_000) as application:
        application.wait_for_commits()
    # With this lock, green can't store that its replication has stopped, so the switchover waits at that step.
    with site.connect(green) as session, session.cursor() as cursor, site.connect("shop") as blue:
        position = site.query("shop", "SHOW MASTER STATUS")[0][-1]
        cursor.execute("SELECT WAIT_FOR_EXECUTED_GTID_SET(%s)", [position])
        cursor.execute("FLUSH TABLES WITH READ LOCK")
        site.client("rds").switchover_blue_green_deployment(BlueGreenDeploymentIdentifier=identifier)
        is_read_only = "SELECT 1 FROM DUAL WHERE @@super_read_only"
        wait_for(lambda: blue.cursor().execute(is_read_only), 60, "blue to be read-only", every_s=0.02)
        site.kill()
    site.start()
    wait_for_status(site.describe, identifier, "SWITCHOVER_COMPLETED")
    site.wait_until_available("shop")
    assert set(application.acknowledged) <= set(list_numbers(site, "shop"))
    site.query("shop", "INSERT INTO shop.ticket VALUES ()")
    with pytest.raises(pymysql.MySQLError, match="1290"):
        site.query(get_name(site.describe()["BlueGreenDeployments"][0]["Source"]), "DELETE FROM shop.ticket")
