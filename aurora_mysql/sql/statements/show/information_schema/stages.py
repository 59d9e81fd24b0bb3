"""The performance_schema tables through which tools follow a schema change."""

from __future__ import annotations

from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import InstanceServices, Rows
from aurora_mysql.sql.context.session import SessionContext

#: The instruments, all of which are always on, with their PROPERTIES.
_INSTRUMENTS = {
    "stage/sql/altering table": "progress",
    "stage/sql/copy to tmp table": "progress",
    "wait/lock/metadata/sql/mdl": "",
}


def _list_stages(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (session.connection_id, 0, None, f"stage/sql/{session.activity.state}", "", None, None, None,
         stage.completed, stage.estimated, None, None)
        for session in services.processes
        if (stage := session.activity.stage) is not None
    ]  # fmt: skip


def _list_instruments(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [(name, "YES", "YES", properties, None, 0, None) for name, properties in _INSTRUMENTS.items()]


ROW_SOURCES: dict[str, Rows] = {"events_stages_current": _list_stages, "setup_instruments": _list_instruments}
