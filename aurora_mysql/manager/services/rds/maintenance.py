"""Keep some changes of clusters and instances pending, and apply them in the maintenance window.

A record's `pending` has the parameters that wait. `windows_set_s` has the time at which the user set each window.
"""

from __future__ import annotations

import asyncio
import logging
import time
from typing import Literal

from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES
from aurora_mysql.manager.core.context import Manager, Service
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.engines import covers_version
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.time_windows import (
    DEFAULTS,
    MAINTENANCE_WINDOW,
    Window,
    parse_window,
    try_parse_window,
)
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord
from aurora_mysql.manager.tables.document import Document

log = logging.getLogger(__name__)

#: By parameter that can wait, its attribute, which is also its member in PendingModifiedValues.
_DEFERRABLE = {
    "NewDBClusterIdentifier": "DBClusterIdentifier",
    "EnableIAMDatabaseAuthentication": "IAMDatabaseAuthenticationEnabled",
    "EngineVersion": "EngineVersion",
    "NewDBInstanceIdentifier": "DBInstanceIdentifier",
    "DBInstanceClass": "DBInstanceClass",
}
#: After these errors, a change is tried again while its window is open.
_TEMPORARY_CODES = ("InvalidDBClusterStateFault", "InvalidDBInstanceStateFault", "ServiceUnavailable")
_INTERVAL_S = 5.0
_Table = Literal["rds.instances", "rds.clusters"]
_TABLES: tuple[_Table, ...] = (INSTANCES, CLUSTERS)


def split_changes(document: Document, record: ClusterRecord | InstanceRecord, params: Params) -> Params:
    """Return the parameters of a Modify request that apply now, and store the others in the record's `pending`.

    A request for the current value cancels the pending one. `ApplyImmediately` also applies the pending changes.
    """
    params = {name: value for name, value in params.items() if value != "" or name not in _DEFERRABLE}
    params |= {name: value.lower() for name, value in params.items() if name in _DEFERRABLE and name.startswith("New")}
    requested = record.pop("pending", {}) | {name: value for name, value in params.items() if name in _DEFERRABLE}
    changes = {name: value for name, value in requested.items() if not _is_current(record, name, value)}
    has_window = MAINTENANCE_WINDOW in params or _find_own_window(document, record) is not None
    if params.get("ApplyImmediately"):
        pending = {}
    elif "ApplyImmediately" in params or has_window:
        pending = changes
    else:
        pending = {name: value for name, value in changes.items() if name not in params}
    if pending:
        record["pending"] = pending
    others = {name: value for name, value in params.items() if name not in _DEFERRABLE}
    return others | {name: value for name, value in changes.items() if name not in pending}


def _is_current(record: ClusterRecord | InstanceRecord, name: str, value: object) -> bool:
    current = record["attributes"].get(_DEFERRABLE[name])
    return covers_version(str(value), str(current)) if name == "EngineVersion" else value == current


def _find_own_window(document: Document, record: ClusterRecord | InstanceRecord) -> Window | None:
    """Return the window that the user has set for the resource or else for its cluster, or None."""
    for one in (record, document[CLUSTERS][record["attributes"]["DBClusterIdentifier"]]):
        text = one["attributes"][MAINTENANCE_WINDOW]
        is_set = MAINTENANCE_WINDOW in one.get("windows_set_s", ()) or text != DEFAULTS[MAINTENANCE_WINDOW]
        if is_set and (window := try_parse_window(MAINTENANCE_WINDOW, text)) is not None:
            return window
    return None


def list_due(document: Document, now_s: float) -> list[tuple[_Table, str]]:
    """Return the table and the name of each resource whose pending changes are due."""
    default = parse_window(MAINTENANCE_WINDOW, "")
    return [
        (table, name)
        for table in _TABLES
        for name, record in document[table].items()
        if "pending" in record
        if (_find_own_window(document, record) or default).is_open(now_s)
    ]


async def _apply_due_changes(manager: Manager) -> None:
    while True:
        revision = manager.store.revision
        await asyncio.gather(*(apply_pending(manager, *due) for due in list_due(manager.document, time.time())))
        await manager.store.wait_for_change(revision, _INTERVAL_S)


async def apply_pending(manager: Manager, table: _Table, name: str) -> None:
    kind = "Cluster" if table == CLUSTERS else "Instance"
    try:
        await manager.invoke(None, "rds", f"ModifyDB{kind}", {f"DB{kind}Identifier": name, "ApplyImmediately": True})
    except ApiError as error:
        if error.code in _TEMPORARY_CODES:
            log.debug("the pending changes of %s wait: %s", name, error.message)
            return
        async with manager.store.change() as document:
            if (record := document[table].get(name)) is not None and "pending" in record:
                del record["pending"]
                message = f"The pending modifications were dropped: {error.message}"
                record_event(document, f"db-{kind.lower()}", name, ["failure", "maintenance"], message)


def _note_windows[R: (ClusterRecord, InstanceRecord)](change: hooks.Change[R], kind: str, name: str) -> None:
    for window in DEFAULTS.keys() & change.params.keys():
        if try_parse_window(window, change.params[window]) is not None:
            change.record.setdefault("windows_set_s", {})[window] = time.time()
        else:
            message = f"{window} is not in a form such as {DEFAULTS[window]}, so the default window applies"
            record_event(change.document, kind, name, ["notification"], message)


def describe_pending(record: ClusterRecord | InstanceRecord) -> Params:
    return {_DEFERRABLE[name]: value for name, value in record.get("pending", {}).items()}


hooks.CLUSTER_CHECKS.append(
    lambda change: _note_windows(change, "db-cluster", change.record["attributes"]["DBClusterIdentifier"])
)
hooks.INSTANCE_CHECKS.append(
    lambda change: _note_windows(change, "db-instance", change.record["attributes"]["DBInstanceIdentifier"])
)
SERVICE = Service("rds", tasks=[_apply_due_changes])
