"""The RDS actions on an instance's log files. A file is found by comparing names, never by a caller's path."""

from __future__ import annotations

from typing import Any

from aurora_mysql.manager.core.context import Call, Params, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.logs.access import read_logs
from aurora_mysql.manager.services.logs.portions import MAX_PORTION_BYTES
from aurora_mysql.manager.services.rds.names import INSTANCE_RESOURCE
from aurora_mysql.manager.services.rds.records import find_instance

SERVICE = Service("rds")


async def _read_instance(call: Call, read: str, **arguments: Any) -> Any:
    manager = call.manager
    attributes = find_instance(manager, manager.document, call.params["DBInstanceIdentifier"])["attributes"]
    cluster, instance = manager.clusters[attributes["DBClusterIdentifier"]], attributes["DBInstanceIdentifier"]
    if not (results := await read_logs(manager, cluster, read, instance=instance, **arguments)):
        raise ApiError("DBInstanceNotReadyFault", f"{instance} has not started yet, or its machine does not answer.")
    return results[0]


@SERVICE.action(
    "DescribeDBLogFiles",
    "DBInstanceIdentifier FilenameContains FileLastWritten FileSize MaxRecords Marker",
    INSTANCE_RESOURCE,
)
async def describe_db_log_files(call: Call) -> Params:
    params = call.params
    files = [
        file
        for file in await _read_instance(call, "describe_files")
        if params.get("FilenameContains", "") in file["LogFileName"]
        and file["LastWritten"] >= params.get("FileLastWritten", 0)
        and file["Size"] > params.get("FileSize", -1)
    ]
    return paginate(params, "DescribeDBLogFiles", files, by_members("LogFileName"))


@SERVICE.action("DownloadDBLogFilePortion", "DBInstanceIdentifier LogFileName Marker NumberOfLines", INSTANCE_RESOURCE)
async def download_db_log_file_portion(call: Call) -> Params:
    params, lines = call.params, min(call.params.get("NumberOfLines", 0), MAX_PORTION_BYTES)
    if lines < 0:
        raise InvalidParameter("NumberOfLines must not be negative.")
    return dict(
        await _read_instance(call, "download", name=params["LogFileName"], marker=params.get("Marker", ""), lines=lines)
    )
