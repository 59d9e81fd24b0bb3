"""Found a region: its first machine asks an existing region for admission, and creates an empty cluster of its own.

The regions share the certificate authority, so that their gateways can connect. The new cluster has its own id, key
and bucket, and its first leader fetches a seed.
"""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Collection

from aurora_mysql.cluster.fleet.fleet_rpc import JoinRequest, JoinResponse
from aurora_mysql.cluster.fleet.join import (
    NOT_READY,
    Admission,
    check_release,
    choose_defaults,
    choose_free_name,
    read_files,
)
from aurora_mysql.cluster.state.cluster_key import open_keyrings
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.guards import parse_guards, read_guards, write_guards
from aurora_mysql.cluster.state.key_files import KEY_FILES, reencrypt_key_file
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.network import certificates
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.region_map import Region, RegionMap
from aurora_mysql.network.roster import ZONES, Machine, Roster, check_names
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.util.durable_files import write_durably
from aurora_mysql.util.formats import FormatState


def describe_absent(region: str, *, is_primary: bool) -> str:
    """Return why a machine can't join a region that has no reachable leader."""
    first = "run `aurora-mysql region promote` in another region, and then" if is_primary else "run"
    return f"region {region} {NOT_READY}. If it is lost for good, {first} `aurora-mysql region remove {region}`"


def enroll_region(
    directory: DataDir, state: ClusterState, root: RootKey | None, regions: RegionMap, request: JoinRequest
) -> tuple[RegionMap, JoinResponse]:
    """Return the map with a new region of one machine, and that machine's answer. This blocks. Raises ConfigError."""
    check_release(request, state)
    if root is None and request.get("is_encrypted"):  # after a switchover, this region would store its commits
        raise ConfigError("an unencrypted cluster can't have an encrypted secondary: remove [encryption] there")
    node_dir, region, address = NodeDirectory(directory.root), request["region"], request["address"]
    position = request.get("position")
    default_name, zone = (choose_free_name(_list_names(regions)), ZONES[0])
    if position is not None:
        default_name, zone = choose_defaults(position)
    name, zone = request["name"] or default_name, request["zone"] or zone
    check_names(name, region, zone)
    authority = node_dir.read_file("authority.pem"), node_dir.read_file("authority.key")
    certificate = certificates.issue_certificate(*authority, request["key"], name, address)
    machine = Machine(name, address, int(request["port"]), zone, region, certificates.fingerprint(certificate))
    earlier = (one.incarnation + 1 for one in regions.regions if one.name == region)
    entry = Region(region, max((time.time_ns() // 1000, *earlier)), (machine,))
    regions = regions.with_region(entry)
    # Clients must not notice which region serves them.
    keys = {name: reencrypt_key_file(text, root, None) for name, text in read_files(directory, KEY_FILES).items()}
    return regions, {
        "name": name,
        "certificate": certificate,
        "roster": Roster((0, 0, 0), name, region, (machine,), (name,) * len(ZONES)).to_json(),
        "cluster_id": "",
        "medium": ChunkBackend().to_json(),
        "root_key_id": "",
        "formats": state.formats.to_json(),
        "files": read_files(directory, ["machine/authority.*"]) | keys,
        "founding": {
            "regions": regions.view_from(entry).to_json(),
            "password": directory.read_initial_password(root),
            "key": "" if root is None else open_keyrings(directory).newest(root.id).key,
            "guards": read_guards(directory, root).to_json(),
        },
    }


def _list_names(regions: RegionMap) -> Collection[str]:
    return {machine.name for region in regions.members for machine in region.machines}


def adapt_config(config: ClusterConfig, admission: Admission) -> ClusterConfig:
    """Return the founder's settings, with which it is encrypted if the primary is, and shares no region's bucket."""
    founding = admission.response["founding"]
    if founding["key"] and not config.encrypted:
        config = dataclasses.replace(config, encrypted=True, encryption_key=founding["key"])
    return without_other_bucket(config, RegionMap.from_json(founding["regions"]))


def without_other_bucket(config: ClusterConfig, regions: RegionMap | None) -> ClusterConfig:
    """Ignore `[chunk_store]` if it is another region's, as it is in a file that all machines share."""
    if regions is None or not regions.is_other_bucket(config.medium.identity):
        return config
    config = dataclasses.replace(config, chunk_store_url="", chunk_store_endpoint="", chunk_store_region="")
    return dataclasses.replace(config, chunk_store_allow_http=False, chunk_store_credentials_file="", chunk_store_ca="")


def install_region(directory: DataDir, state: ClusterState, root: RootKey | None, admission: Admission) -> None:
    """Make a new cluster, which has no data yet, the admitted region. The caller saves `state` afterwards."""
    response, node_dir = admission.response, NodeDirectory(directory.root)
    node_dir.directory.mkdir(exist_ok=True)
    # The map is first, because a cluster without it would accept writes.
    node_dir.save_regions(RegionMap.from_json(response["founding"]["regions"]))
    for name, text in response["files"].items():
        write_durably(
            directory.root / name, (reencrypt_key_file(text, None, root) if name in KEY_FILES else text).encode()
        )
    node_dir.write_files({"own.pem": response["certificate"], "own.key": admission.key})
    node_dir.save(response["name"], Roster.from_json(response["roster"]))
    state.machine = response["name"]
    state.formats = FormatState.from_json(response["formats"], "the primary region")


def install_guards(directory: DataDir, root: RootKey | None, admission: Admission) -> None:
    """Give the region the security groups and parameters that the primary has now."""
    write_guards(directory, root, parse_guards(admission.response["founding"]["guards"]))
