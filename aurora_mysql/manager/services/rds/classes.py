"""Aurora's instance classes, and the memory and threads that each gets on this machine."""

from __future__ import annotations

import math

from aurora_mysql.cluster.state.managed_overrides import InstanceSize
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.tables.clusters import ClusterAttributes
from aurora_mysql.util.system_cpus import count_cpus
from aurora_mysql.util.system_memory import memory_bytes

SERVERLESS = "db.serverless"
#: An instance of this class keeps the `[engine]` settings. The instances that the command line creates have it.
LOCAL = "db.local"

_GIB_PER_ACU, _ACUS_PER_CPU = 2, 4
_CPUS = {"large": 2, "xlarge": 4, **{f"{factor}xlarge": 4 * factor for factor in (2, 4, 8, 12, 16, 24, 32, 48)}}
#: By family, the GiB per CPU and the CPUs of its largest class.
_FAMILIES = {
    "r5": (8, 96),
    "r6g": (8, 64),
    "r6gd": (8, 64),
    "r6i": (8, 128),
    "r6id": (8, 128),
    "r7g": (8, 64),
    "r7i": (8, 192),
    "r8g": (8, 192),
    "x2g": (16, 64),
}
_BURSTABLE_GIB = {"t3.small": 2, "t3.medium": 4, "t3.large": 8, "t4g.medium": 4, "t4g.large": 8}

#: By name, the GiB and CPUs in AWS.
_SIZES = {f"db.{name}": (gib, 2) for name, gib in _BURSTABLE_GIB.items()} | {
    f"db.{family}.{size}": (gib_per_cpu * cpus, cpus)
    for family, (gib_per_cpu, max_cpus) in _FAMILIES.items()
    for size, cpus in _CPUS.items()
    if cpus <= max_cpus
}
CLASS_NAMES = (*_SIZES, SERVERLESS, LOCAL)


def check_class(name: str, cluster: ClusterAttributes) -> None:
    """Raise InvalidParameter unless an instance of the cluster with these attributes can have the class."""
    if name not in CLASS_NAMES:
        raise InvalidParameter("DBInstanceClass is unknown. DescribeOrderableDBInstanceOptions lists the classes.")
    if name == SERVERLESS and "ServerlessV2ScalingConfiguration" not in cluster:
        raise InvalidParameter(f"Set the cluster's ServerlessV2ScalingConfiguration before you use {SERVERLESS}.")


def compute_resources(name: str, cluster: ClusterAttributes) -> InstanceSize | None:
    """Return the `memory_bytes` and `threads` of a class, at most what the machine has, or None for LOCAL."""
    if name == LOCAL:
        return None
    if name == SERVERLESS:
        capacity = cluster["ServerlessV2ScalingConfiguration"]["MaxCapacity"]
        gib, cpus = capacity * _GIB_PER_ACU, math.ceil(capacity / _ACUS_PER_CPU)
    else:
        gib, cpus = _SIZES[name]
    return {"memory_bytes": min(int(gib * 2**30), memory_bytes()), "threads": min(cpus, count_cpus())}
