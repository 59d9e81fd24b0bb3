"""The RDS actions that turn a cluster's Data API on and off."""

from __future__ import annotations

from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.rds.attributes import check_http_endpoint
from aurora_mysql.manager.services.rds.names import find_resources, resolve_name

SERVICE = Service("rds")

_RESOURCE = find_resources("cluster", "ResourceArn")


@SERVICE.action("EnableHttpEndpoint", "ResourceArn", _RESOURCE)
async def enable_http_endpoint(call: Call) -> Params:
    return await _set_enabled(call, True)


@SERVICE.action("DisableHttpEndpoint", "ResourceArn", _RESOURCE)
async def disable_http_endpoint(call: Call) -> Params:
    return await _set_enabled(call, False)


async def _set_enabled(call: Call, is_enabled: bool) -> Params:
    arn = call.params["ResourceArn"]
    async with call.manager.store.change() as document:
        record = document[CLUSTERS].get(resolve_name(call.manager, "cluster", arn))
        if record is None:
            raise ApiError("ResourceNotFoundFault", f"DBCluster {arn[:200]} not found.")
        record["attributes"]["HttpEndpointEnabled"] = is_enabled
        check_http_endpoint(record["attributes"])
    return {"ResourceArn": record["attributes"]["DBClusterArn"], "HttpEndpointEnabled": is_enabled}
