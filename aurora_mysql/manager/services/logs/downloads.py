"""The RDS actions on an instance's log files. A file is found by comparing names, never by a caller's path."""

from __future__ import annotations

from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.logs.access import read_logs
from aurora_mysql.manager.services.logs.local_reads import describe_files, download
from aurora_mysql.manager.services.logs.portions import MAX_PORTION_BYTES
from aurora_mysql.manager.services.rds.names import INSTANCE_RESOURCE
from aurora_mysql.manager.services.rds.records import find_instance

SERVICE = Service("rds")


def _find_instance(call: Call) -> tuple[ClusterRef, str]:
    manager = call.manager
    attributes = find_instance(manager, manager.document, call.params["DBInstanceIdentifier"])["attributes"]
    return manager.clusters[attributes["DBClusterIdentifier"]], attributes["DBInstanceIdentifier"]


def _require_answer[R](instance: str, answers: list[R]) -> R:
    """Return the answer of the machine that has the instance's logs. Raises ApiError."""
    if not answers:
        raise ApiError("DBInstanceNotReadyFault", f"{instance} has not started yet, or its machine does not answer.")
    return answers[0]


@SERVICE.action(
    "DescribeDBLogFiles",
    "DBInstanceIdentifier FilenameContains FileLastWritten FileSize MaxRecords Marker",
    INSTANCE_RESOURCE,
)
async def describe_db_log_files(call: Call) -> Params:
    params, (cluster, instance) = call.params, _find_instance(call)
    answers = await read_logs(call.manager, cluster, describe_files, instance=instance)
    files = [
        file
        for file in _require_answer(instance, answers)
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
    cluster, instance = _find_instance(call)
    name, marker = params["LogFileName"], params.get("Marker", "")
    answers = await read_logs(call.manager, cluster, download, instance=instance, name=name, marker=marker, lines=lines)
    return _require_answer(instance, answers)
