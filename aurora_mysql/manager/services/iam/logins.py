"""Derive the managed settings with which a cluster's instances check IAM logins. iam/login_tokens.py has the format."""

from __future__ import annotations

from aurora_mysql.cluster.state.managed_settings import SettingsName
from aurora_mysql.iam.document import LoginSettings
from aurora_mysql.iam.login_tokens import CONNECT, SETTINGS_NAME
from aurora_mysql.manager.core.clusters import INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Manager, Service
from aurora_mysql.manager.core.tags import get_tags_by_arn
from aurora_mysql.manager.services.rds.custom_endpoints import list_custom_endpoints
from aurora_mysql.manager.services.rds.dns_names import list_named_endpoints
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util.addresses import format_endpoint


def derive_settings(manager: Manager, cluster: ClusterRef) -> LoginSettings | None:
    attributes = cluster.attributes
    if not attributes.get("IAMDatabaseAuthenticationEnabled"):
        return None
    names = [f"{cluster.identifier}.cluster-", f"{cluster.identifier}.cluster-ro-"]
    endpoints = []
    for identifier, record in manager.document[INSTANCES].items():
        if record["attributes"]["DBClusterIdentifier"] == cluster.identifier:
            names.append(f"{identifier}.")
            if endpoint := record["attributes"].get("Endpoint"):
                endpoints.append((endpoint["Address"], endpoint["Port"]))
    for custom in list_custom_endpoints(manager.document, cluster.identifier):
        names.append(f"{custom['DBClusterEndpointIdentifier']}.cluster-custom-")
        endpoints.append((custom["Endpoint"], attributes["Port"]))
    hosts = [name for name, one in list_named_endpoints(manager).items() if one.cluster == cluster.identifier]
    if cluster.is_home and manager.has_several_machines:
        hosts += _list_machine_hosts(cluster)
    return {
        "region": manager.region,
        "resource_id": cluster.resource_id,
        # Each instance adds the cluster, reader and routing endpoints from its configuration.
        "addresses": [format_endpoint(host, port) for host, port in endpoints],
        "hosts": hosts,
        "names": [name.lower() for name in names],
        "identities": manager.identities.extract(CONNECT),
        "tags": get_tags_by_arn(manager.document).get(attributes["DBClusterArn"], {}),
    }


def _list_machine_hosts(cluster: ClusterRef) -> list[str]:
    """Return the hosts whose gateways may bring a client to this machine's instances."""
    machines = NodeDirectory(cluster.directory.root).roster.machines
    return [format_endpoint(machine.address, 0).removesuffix(":0") for machine in machines]


SERVICE = Service("iam")
SERVICE.add_settings(SettingsName[LoginSettings](SETTINGS_NAME), derive_settings)
