"""Two regions whose managers are linked, for the API's global clusters."""

from __future__ import annotations

import json
import subprocess
import sys
from contextlib import closing, contextmanager

import pytest
from botocore.exceptions import ClientError

from tests.support.certificate_files import write_certificate
from tests.support.cluster import wait_for
from tests.support.machines.api import Api
from tests.support.machines.fleet import Fleet
from tests.support.machines.regions import wait_following

EAST, WEST = 1, 2
REGIONS = {EAST: "us-east-1", WEST: "eu-west-1"}
MYSQL = {"Engine": "aurora-mysql"}


class Region:
    """The RDS API and the clusters of one machine."""

    def __init__(self, fleet, number, authority=None):
        self.fleet, self.number, self.host = fleet, number, fleet[number]
        wait_for(lambda: self.host.cli("env").returncode == 0, 60, "the manager")
        self.api = Api(fleet, authority, first=number)

    def __call__(self, action, **parameters):
        return self.api.retry(self.number, "rds", action, **parameters)

    def refusal(self, action, **parameters):
        with pytest.raises(ClientError) as caught:
            self(action, **parameters)
        return str(caught.value)

    def choose_key(self):
        return {"KmsKeyId": f"local:{self.host.config.with_name(f'{REGIONS[self.number]}.key')}"}

    def cluster(self, name):
        return self("describe_db_clusters", DBClusterIdentifier=name)["DBClusters"][0]

    def add_instance(self, cluster, engine=MYSQL):
        names = {"DBClusterIdentifier": cluster, "DBInstanceIdentifier": f"{cluster}-1"}
        self("create_db_instance", **names, **engine, DBInstanceClass="db.t3.medium")

    def wait_for_instance(self, cluster):
        self.api.wait_for_instances(self.number, ["available"], cluster)

    def wait_for_cluster(self, cluster):
        self.api.wait_for_cluster(self.number, cluster)

    def query(self, cluster, sql, endpoint="Endpoint"):
        return self.api.query(self.number, self.cluster(cluster), sql, endpoint)

    def describe(self, name="world"):
        return self("describe_global_clusters", GlobalClusterIdentifier=name)["GlobalClusters"][0]

    def find_global_writer(self, name="world"):
        """Return the instance to which this region's global writer endpoint leads."""
        described = self.describe(name)
        local = self("describe_db_clusters")["DBClusters"]
        [port] = (one["Port"] for one in local if one.get("GlobalClusterIdentifier") == name)
        return self.api.query(self.number, described | {"Port": port}, "SELECT @@aurora_server_id")[0][0]

    def wait_for_problem(self, text=""):
        """Wait until a problem of the installation's health contains `text`, or without it until there is none."""
        seen = []

        def has_problem():
            seen[:] = json.loads(self.host.run("status", "--json"))["health"]["problems"]
            return any(text in problem for problem in seen) if text else not seen

        try:
            wait_for(has_problem, 60, f"the problem {text!r}", every_s=0.5)
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen}") from None

    def wait_for_roles(self, roles, name="world"):
        """Wait until the members, by identifier, are "writer" or have these values of SynchronizationStatus."""
        seen = {}

        def has_roles():
            found = self.describe(name)
            seen.clear()
            for one in found["GlobalClusterMembers"]:
                role = "writer" if one["IsWriter"] else one["SynchronizationStatus"]
                seen[one["DBClusterArn"].rpartition(":")[2]] = role
            return seen == roles and found["Status"] == "available"

        try:
            wait_for(has_roles, 90, f"the roles {roles}", every_s=0.3)
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen}, {self.events()}") from None

    def events(self):
        return [event["Message"] for event in self("describe_events")["Events"]]


@contextmanager
def start_regions(directory, *, size=1, authority=None, has_default_keys=False):
    """Yield both regions, as their first machines see them. The further machines are 3, 5, ... and 4, 6, ...

    With `authority`, the files of a certificate and its key, the managers listen on the machines' addresses.
    """
    with closing(Fleet(directory)) as fleet:
        for first, region in REGIONS.items():
            key = directory / f"{region}.key"
            subprocess.run([sys.executable, "-m", "aurora_mysql.cluster.cli", "key", "create", str(key)], check=True)
            for number in range(first, 2 * size + 1, 2):
                settings = f'[failover]\nmachine_timeout_s = 3\n[manager]\nenabled = true\nregion = "{region}"\n'
                if authority is not None:
                    host = fleet[number].address
                    files = write_certificate(directory / f"manager-{number}", host, issuer=authority)
                    settings += f'host = "{host}"\ntls_cert = "{files[0]}"\ntls_key = "{files[1]}"\n'
                if has_default_keys:
                    settings += f'[encryption]\nkey = "local:{key}"\n'
                fleet[number].config = directory / f"{region}-{number}.toml"
                fleet[number].config.write_text(fleet.config.read_text() + settings)
        fleet.bootstrap("--region", "east")
        fleet.join(*range(3, 2 * size, 2))
        fleet.join(*range(WEST, 2 * size + 1, 2), arguments=("--region", "west"))
        wait_following(fleet[EAST], fleet[WEST])
        yield tuple(Region(fleet, number, authority and authority[0]) for number in REGIONS)
