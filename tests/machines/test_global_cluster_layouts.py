"""The API's global clusters on three machines in each region, and in the two regions of the last release."""

from __future__ import annotations

from contextlib import closing

import pytest
from botocore.exceptions import ClientError

from aurora_mysql.encryption.local_key import create_key_file
from tests.support.cluster import wait_for
from tests.support.installation import install
from tests.support.machines.fleet import Fleet
from tests.support.machines.global_clusters import EAST, MYSQL, WEST, Region, start_regions
from tests.support.machines.regions import wait_following
from tests.support.manager import MASTER_PASSWORD, MASTER_USER
from tests.support.skips import needs_programs

pytestmark = [pytest.mark.cluster, pytest.mark.fault, pytest.mark.exhaustive]

WORLD = {"GlobalClusterIdentifier": "world"}
ITEMS = "SELECT id FROM shop.item ORDER BY id"


def create_shop(region):
    master = {"MasterUsername": MASTER_USER, "MasterUserPassword": MASTER_PASSWORD}
    region("create_db_cluster", DBClusterIdentifier="shop", DatabaseName="shop", **MYSQL, **master)
    region.add_instance("shop")
    region.wait_for_instance("shop")
    region.query("shop", "CREATE TABLE shop.item AS SELECT 1 AS id")


def add_secondary(east, west):
    east("create_global_cluster", **WORLD, SourceDBClusterIdentifier="shop")
    west("create_db_cluster", DBClusterIdentifier="copy", **WORLD, **MYSQL)
    west.add_instance("copy")
    west.wait_for_instance("copy")
    west.wait_for_roles({"shop": "writer", "copy": "connected"})


def test_a_region_of_three_machines_takes_over_from_a_destroyed_one(tmp_path):
    with start_regions(tmp_path, size=3) as (east, west):
        create_shop(east)
        add_secondary(east, west)
        follower = Region(west.fleet, WEST + 2)
        follower.query("copy", "INSERT INTO shop.item VALUES (2)")
        wait_for(lambda: follower.query("copy", ITEMS, "ReaderEndpoint") == [(1,), (2,)], 30, "the row")
        for number in (1, 3, 5):
            east.fleet[number].kill()
        follower("failover_global_cluster", **WORLD, TargetDbClusterIdentifier="copy", AllowDataLoss=True)
        follower.wait_for_roles({"shop": "pending-resync", "copy": "writer"})
        follower.query("copy", "INSERT INTO shop.item VALUES (3)")
        assert (follower.find_global_writer(), west.query("copy", ITEMS)) == ("copy-1", [(1,), (2,), (3,)])
        follower("remove_from_global_cluster", **WORLD, DbClusterIdentifier="shop")
        follower.wait_for_roles({"copy": "writer"})
        west.wait_for_problem("region east has no copy of the API's clusters: copy")


@needs_programs("git")
def test_a_cluster_of_the_last_release_gets_a_secondary_in_the_converted_region(
    tmp_path, installed_release, working_tree
):
    create_key_file(key := tmp_path / "cluster.key")
    config = f'[failover]\nmachine_timeout_s = 5\n[encryption]\nkey = "local:{key}"\n[manager]\nenabled = true\n'
    with closing(Fleet(tmp_path, config)) as fleet:
        for number in (EAST, WEST):
            install(installed_release, tmp_path / f"site-{number}")
            fleet[number].environment = {"PYTHONPATH": str(tmp_path / f"site-{number}"), "PYTHONSAFEPATH": "1"}
        fleet.bootstrap("--region", "east")
        fleet.join(WEST, arguments=("--region", "west"))
        east = Region(fleet, EAST)
        create_shop(east)
        wait_for((fleet[WEST].data_dir / "manager/state").exists, 60, "the second region's copy of the state")
        for number in (EAST, WEST):
            install(working_tree, tmp_path / f"site-{number}")
            fleet[number].run("upgrade")
        wait_following(fleet[EAST], fleet[WEST], 120)
        assert (fleet[WEST].data_dir / "manager-before-region/state").exists()
        assert east.query("shop", ITEMS) == [(1,)]
        west = Region(fleet, WEST)
        assert "shop" not in [one["DBClusterIdentifier"] for one in west("describe_db_clusters")["DBClusters"]]
        with pytest.raises(ClientError, match="InvalidClientTokenId"):
            east.api.retry(WEST, "rds", "describe_db_clusters")
        assert "Give each its own" in east.refusal("create_global_cluster", **WORLD, SourceDBClusterIdentifier="shop")

        fleet[WEST].run("stop")
        fleet[WEST].config = tmp_path / "west.toml"
        fleet[WEST].config.write_text(f'{fleet.config.read_text()}region = "eu-west-1"\n')
        fleet[WEST].begin()
        fleet[WEST].wait_ready()
        add_secondary(east, west := Region(fleet, WEST))
        assert west.query("copy", ITEMS, "ReaderEndpoint") == [(1,)]
