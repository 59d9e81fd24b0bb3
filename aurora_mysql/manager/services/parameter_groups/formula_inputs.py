"""Find the values of the variables in formulas for an instance."""

from __future__ import annotations

from aurora_mysql.manager.services.parameter_groups.formulas import Inputs
from aurora_mysql.manager.services.rds.classes import LOCAL, compute_resources
from aurora_mysql.manager.tables.clusters import ClusterAttributes
from aurora_mysql.util.system_cpus import count_cpus
from aurora_mysql.util.system_memory import memory_bytes

#: A volume has no fixed size, and the API reports 1 GiB, as Aurora does.
_STORAGE_BYTES = 1 << 30
_DEFAULT_PORT = 3306


def build_inputs(instance_class: str = LOCAL, cluster: ClusterAttributes | None = None) -> Inputs:
    """Return the inputs for an instance of the cluster with these attributes. LOCAL stands for the whole machine."""
    cluster = cluster or {}
    size = compute_resources(instance_class, cluster)
    if size is None:
        size = {"memory_bytes": memory_bytes(), "threads": count_cpus()}
    return Inputs(size["memory_bytes"], size["threads"], _STORAGE_BYTES, cluster.get("Port") or _DEFAULT_PORT)
