"""The decisions about global clusters that need no second region: merging, planning and refusing."""

from __future__ import annotations

import copy
import dataclasses
import itertools

import pytest

from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.global_clusters import merging, records, rules
from aurora_mysql.manager.services.global_clusters.merging import list_existing, list_members, merge_tables
from aurora_mysql.manager.services.global_clusters.plan import Kind, Step, choose_step
from aurora_mysql.manager.services.global_clusters.views import find_primary
from aurora_mysql.manager.services.rds.authority import create_identity
from aurora_mysql.manager.services.rds.dns_names import find_naming, list_named_endpoints
from aurora_mysql.manager.services.rds.reconciler.machines.adoption import leave_global_cluster
from aurora_mysql.network.region_map import PrimaryTerm, Region, RegionMap
from tests.support.local_api import NEW_CLUSTER, open_api

SHOP = {"DBClusterIdentifier": "shop"}


def make_member(region, joined_s=1, **changes):
    facts = {"region": region, "home_region": region, "cluster_region": region, "is_seeding": False}
    member = {"facts": facts, "version": 1, "removals": 0, "joined_s": joined_s, "removed_s": 0, "origin": "east"}
    return member | changes


def make_record(created_s=1, settings=(), **members):
    defaults = {"version": 1, "author": "east", "name": "world", "attributes": {}, "deleted_s": 0}
    return {"created_s": created_s, "settings": defaults | dict(settings), "members": members}


def merge_in_every_order(*records_of_regions):
    tables = [{"id": record} for record in records_of_regions]
    before, results = copy.deepcopy(tables), []
    for order in itertools.permutations(tables):
        merged = {}
        for table in (*order, *order):
            merged = merge_tables(merged, table)
        results.append(merged)
    assert tables == before and all(result == results[0] for result in results)
    return results[0]


def test_concurrent_changes_converge():
    east, west = make_member("east"), make_member("west", 2)
    renamed = make_record(settings={"version": 2, "name": "earth"}, east=east, west=west | {"removals": 1})
    rival = make_record(settings={"version": 2, "author": "west", "name": "mars"}, west=west | {"version": 5})
    merged = merge_in_every_order(renamed, rival, make_record(east=east, south=make_member("south", 3)))["id"]
    assert (merged["settings"]["name"], list(list_members(merged))) == ("mars", ["east", "south"])
    assert merged["members"]["west"]["version"] == 5


def test_a_deletion_wins_unless_a_region_has_added_a_member():
    deleted = make_record(settings={"version": 2, "deleted_s": 9})
    assert list_existing(merge_in_every_order(deleted, make_record())) == {}
    assert list(list_existing(merge_in_every_order(deleted, make_record(east=make_member("east"))))) == ["id"]


def test_the_later_of_two_first_members_leaves():
    stranger = make_record(west=make_member("west", 2, origin="west"))
    assert list(list_members(merge_in_every_order(make_record(east=make_member("east")), stranger)["id"])) == ["east"]


def test_the_later_of_two_equal_names_gets_a_suffix():
    first, second = {"cluster-AAAAAAAA": make_record(1)}, {"cluster-BBBBBBBB": make_record(2)}
    merged = merge_tables(first, second)
    assert [one["settings"]["name"] for one in list_existing(merged).values()] == ["world", "world-bbbbbbbb"]
    assert merge_tables(second, first) == merge_tables(second, merged) == merged


def test_only_the_newest_deletions_are_kept():
    table = {str(time_s): make_record(settings={"deleted_s": time_s}) for time_s in range(merging.MAX_DELETED + 2)}
    assert table.keys() - merge_tables(table, {}).keys() == {"1"}  # "0" is not deleted


def test_the_newest_term_names_the_primary():
    record = make_record(east=make_member("east"), west=make_member("west", 2))
    old, new = {"term": [1, 0, "east"]}, {"term": (2, 7, "west")}
    found = [find_primary(record, views) for views in ({}, {"east": old}, {"east": old, "west": new})]
    assert found == [None, "east", "west"]


def plan(own, *, removed=(), left=(), states=None, lsn=9, **membership):
    """Return the step of the member in `own`. The records have `removed` it, and the map says who has `left`."""
    names, noted = ("east", "west"), {"database_id": "db", "generation": 1, "has_regions": True}
    record = make_record(**{name: make_member(name, removals=int(name in removed)) for name in names})
    entries = tuple(Region(name, 1, (), is_removed=name in left) for name in names)
    regions = RegionMap("db", 0, "east", PrimaryTerm(1, 0, "east"), entries, own, 1)
    cluster = {
        "attributes": {"DbClusterResourceId": own},
        "machines": {"is_spread": True},
        "global_cluster": {"cluster_region": own, "is_seeding": False, **noted, **membership},
    }
    rows = zip(names, states or ("writing", "following"), strict=True)
    status = {"list": [{"name": name, "state": state, "lag_ms": 1, "lsn": lsn} for name, state in rows]}
    return choose_step(cluster, record, regions, status)


@pytest.mark.parametrize(
    ("own", "situation", "step"),
    [
        ("east", {}, None),
        ("west", {}, None),
        ("west", {"takeover": {}}, Step(Kind.TAKE_OVER)),
        ("west", {"generation": 0}, Step(Kind.NOTE_TERM)),
        ("west", {"is_seeding": True}, Step(Kind.NOTE_SEEDED)),
        ("west", {"is_seeding": True, "lsn": 0}, None),
        ("west", {"is_seeding": True, "states": ("unreachable", "waiting")}, Step(Kind.NOTE_SEEDED)),
        ("west", {"is_seeding": True, "lsn": 0, "removed": ["west"]}, Step(Kind.FINISH_LEAVING)),
        ("east", {"removed": ["west"]}, Step(Kind.REMOVE_REGION, "west")),
        ("west", {"removed": ["west"]}, Step(Kind.REMOVE_REGION, "west")),
        ("west", {"removed": ["west"], "left": ["west"]}, Step(Kind.PROMOTE)),
        ("west", {"left": ["west"]}, Step(Kind.NOTE_REMOVAL)),
        ("east", {"removed": ["east", "west"], "left": ["west"]}, Step(Kind.FINISH_LEAVING)),
        ("east", {"removed": ["east"]}, Step(Kind.RETURN)),
        ("east", {"removed": ["east"], "states": ("writing", "unreachable")}, None),
    ],
)
def test_the_next_step_of_a_member(own, situation, step):
    assert plan(own, **situation) == step


@pytest.fixture
def api(tmp_path):
    with open_api(tmp_path) as api:
        api.call("rds:CreateDBCluster", **SHOP, **NEW_CLUSTER)
        api.edit_state(lambda document: document[CLUSTERS]["shop"]["attributes"].update(Status="available"))
        yield api


def join(api, **others):
    """Make `shop` a member, as CreateGlobalCluster does on several machines."""

    def edit(document):
        cluster = document[CLUSTERS]["shop"]
        members = {cluster["attributes"]["DbClusterResourceId"]: make_member("east"), **others}
        document[records.GLOBAL_CLUSTERS]["id"] = make_record(**members)
        membership = {"id": "id", "cluster_region": "east", "is_seeding": False, "forwards_writes": False}
        cluster["global_cluster"] = membership | {"home_regions": list(others)}

    api.edit_state(edit)


def test_one_machine_has_no_global_clusters(api):
    with pytest.raises(ApiError, match=r"needs an installation with `\[machines\]`"):
        api.call("rds:CreateGlobalCluster", GlobalClusterIdentifier="world", SourceDBClusterIdentifier="shop")
    with pytest.raises(ApiError, match="needs a cluster that is a part of a global cluster"):
        api.call("rds:ModifyDBCluster", **SHOP, EnableGlobalWriteForwarding=True)
    assert api.call("rds:DescribeGlobalClusters")["GlobalClusters"] == []


@pytest.mark.parametrize(
    ("fields", "attributes", "problem"),
    [
        ({"is_home": True}, {}, "in its configuration file"),
        ({"global_cluster": {}}, {}, "already a part"),
        ({"pending": {"EngineVersion": "8.4"}}, {}, "pending change"),
        ({}, {"MasterUserSecret": {}}, "Secrets Manager"),
        ({}, {"BacktrackWindow": 60}, "BacktrackWindow must be 0"),
    ],
)
def test_some_clusters_cannot_be_the_source(api, fields, attributes, problem):
    document = api.manager.document
    cluster = document[CLUSTERS]["shop"]
    rules.check_source(document, cluster)
    with pytest.raises(ApiError, match=problem):
        rules.check_source(document, cluster | fields | {"attributes": cluster["attributes"] | attributes})


def test_a_member_with_a_secondary_is_protected(api):
    assert records.list_unreplicated(api.manager.document) == ["shop"]
    join(api, west=make_member("west", 2))
    assert records.list_unreplicated(api.manager.document) == []
    for action, params, problem in (
        ("ModifyDBCluster", {"BacktrackWindow": 60}, "can't be backtracked"),
        ("ModifyDBCluster", {"ManageMasterUserPassword": True}, "Secrets Manager"),
        ("DeleteDBCluster", {"SkipFinalSnapshot": True}, "Remove it first"),
    ):
        with pytest.raises(ApiError, match=problem):
            api.call(f"rds:{action}", **SHOP, **params)


def test_a_secondary_counts_as_a_copy_only_once_it_has_the_data(api, monkeypatch):
    join(api, west=make_member("west", 2))
    monkeypatch.setattr(records, "collect_facts", lambda *_: make_member("east")["facts"])
    document = copy.deepcopy(api.manager.document)
    for is_seeding in (True, False):
        document[records.GLOBAL_CLUSTERS]["id"]["members"]["west"]["facts"]["is_seeding"] = is_seeding
        records.update_members(api.manager, document)
        assert records.list_unreplicated(document) == ["shop"] * is_seeding


def test_a_recovered_primary_leaves_its_global_cluster(api):
    join(api, west=make_member("west", 2))
    api.edit_state(lambda document: leave_global_cluster(document, document[CLUSTERS]["shop"]))
    assert list(list_members(api.manager.document[records.GLOBAL_CLUSTERS]["id"])) == ["west"]
    api.call("rds:DeleteDBCluster", **SHOP, SkipFinalSnapshot=True)


def test_deleting_the_only_member_empties_the_global_cluster(api):
    join(api)
    api.call("rds:DeleteDBCluster", **SHOP, SkipFinalSnapshot=True)
    assert list_members(api.manager.document[records.GLOBAL_CLUSTERS]["id"]) == {}


def test_the_global_name_leads_to_the_cluster_endpoint_of_the_own_member(api):
    api.manager.config = dataclasses.replace(api.manager.config, dns_zone="db.test", dns_port=0)
    api.run(create_identity(api.manager))
    join(api)
    names, suffix = list_named_endpoints(api.manager), find_naming(api.manager).suffix
    assert names[f"world.global-{suffix}"].address == names[f"shop.cluster-{suffix}"].address
