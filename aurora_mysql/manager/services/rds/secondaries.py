"""Tell whether a cluster follows the primary of another region, and refuse what its role rules out."""

from __future__ import annotations

from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.region_map import RegionMap


def read_regions(cluster: ClusterRef) -> RegionMap | None:
    """Return this machine's copy of the cluster's map of the regions, if it has one. Raises ConfigError."""
    return NodeDirectory(cluster.directory.root).regions


def is_secondary(cluster: ClusterRef) -> bool:
    """Return whether the cluster may not write. The home cluster can be a secondary too."""
    regions = read_regions(cluster)
    return regions is not None and not (regions.is_member and regions.term.region == regions.own)


def is_seeding(record: ClusterRecord) -> bool:
    """Return whether the cluster is a new secondary that doesn't have the primary's data yet."""
    return "global_cluster" in record and record["global_cluster"]["is_seeding"]


def refuse_member(record: ClusterRecord, refused: str, code: str = "InvalidDBClusterStateFault") -> None:
    """Raise ApiError for a member of a global cluster. `refused` completes "so it can't"."""
    if "global_cluster" in record:
        name = record["attributes"]["DBClusterIdentifier"]
        raise ApiError(code, f"DBCluster {name} is a part of a global cluster, so it can't {refused}.")
