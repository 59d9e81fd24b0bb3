"""Calls of the AWS-compatible API on the machines of a fleet."""

from __future__ import annotations

import shlex

import boto3
import pymysql
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.support.cluster import wait_for
from tests.support.manager import query


class Api:
    """Calls the manager of any machine from that machine, with the key that the machine `first` printed.

    `authority` is the file of the certificate that verifies the managers, if they use TLS.
    """

    def __init__(self, fleet, authority=None, first=1):
        self.fleet, self._clients = fleet, {}
        self._authority = authority and str(authority)
        self.variables = self.read_variables(first)

    def read_variables(self, number):
        return dict(shlex.split(line)[1].split("=", 1) for line in self.fleet[number].run("env").splitlines())

    def call(self, number, service, action, **parameters):
        if (number, service) not in self._clients:
            self._clients[number, service] = boto3.client(
                service,
                endpoint_url=self.variables["AWS_ENDPOINT_URL"],
                region_name=self.variables["AWS_DEFAULT_REGION"],
                aws_access_key_id=self.variables["AWS_ACCESS_KEY_ID"],
                aws_secret_access_key=self.variables["AWS_SECRET_ACCESS_KEY"],
                verify=self._authority,
                config=Config(retries={"total_max_attempts": 1}, proxies={}),
            )
        with self.fleet.network.inside(number):
            return getattr(self._clients[number, service], action)(**parameters)

    def retry(self, number, service, action, **parameters):
        """Repeat a call until a manager leads."""

        def attempt():
            try:
                return self.call(number, service, action, **parameters)
            except ClientError as error:
                if error.response["ResponseMetadata"]["HTTPStatusCode"] != 503:
                    raise
                return None

        return wait_for(attempt, 60, f"a leader to answer {action}", every_s=0.3)

    def wait_for_instances(self, number, states, name="shop"):
        def find_states():
            filters = [{"Name": "db-cluster-id", "Values": [name]}]
            found = self.retry(number, "rds", "describe_db_instances", Filters=filters)["DBInstances"]
            return [instance["DBInstanceStatus"] for instance in found]

        wait_for(lambda: find_states() == states, 120, f"instances that are {states}", every_s=0.5)
        return self.call(number, "rds", "describe_db_clusters", DBClusterIdentifier=name)["DBClusters"][0]

    def wait_for_cluster(self, number, name):
        def find_status():
            found = self.retry(number, "rds", "describe_db_clusters", DBClusterIdentifier=name)
            return found["DBClusters"][0]["Status"]

        wait_for(lambda: find_status() == "available", 120, f"the cluster {name}", every_s=0.3)

    def wait_for_snapshot(self, number, name):
        def find_status():
            found = self.retry(number, "rds", "describe_db_cluster_snapshots", DBClusterSnapshotIdentifier=name)
            return found["DBClusterSnapshots"][0]["Status"].replace("creating", "")

        assert wait_for(find_status, 120, f"the snapshot {name}", every_s=0.3) == "available"

    def query(self, number, cluster, sql, endpoint="Endpoint"):
        def attempt():
            try:
                with self.fleet.network.inside(number):
                    return [query(cluster, sql, endpoint)]
            except pymysql.OperationalError as error:
                if error.args[0] not in (1053, 2003, 2006, 2013):
                    raise
                return []

        return wait_for(attempt, 60, f"an answer on machine {number}", every_s=0.2)[0]
