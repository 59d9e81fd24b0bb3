"""Apply the values of an instance's parameter groups, which the manager publishes as managed settings."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.cluster.state.group_parameters import ParameterSettings, ParameterValue
from aurora_mysql.query_logs.service import QueryLogs
from aurora_mysql.session.mysql.server import SqlServer
from aurora_mysql.sql.context.variables.tls_policy import OFFERED, TlsPolicy
from aurora_mysql.sql.context.variables.variable_definitions import ALWAYS_PERSISTED

#: Instances must agree on these. A failover to one that has not restarted would otherwise delete the binary log, and
#: the router could negotiate TLS settings that the writer refuses.
_NEVER_DEFERRED = {"binlog_format", *ALWAYS_PERSISTED, *OFFERED}


class GroupParameters:
    """Passes the managed settings `parameters` to the system variables.

    The settings have an entry `cluster`, and in `instances` an entry for each instance with a group of its own, or with
    its own results of formulas. An entry has the `values` of variables, and lists as `deferred` the variables whose
    last change waits for a restart.

    Attributes:
        pending: the variables that a restart would change.
    """

    def __init__(self, server: SqlServer, query_logs: QueryLogs, instance_id: str) -> None:
        self._server, self._query_logs, self._instance_id = server, query_logs, instance_id
        self._applied: dict[str, ParameterValue] | None = None
        self.pending: list[str] = []

    def apply(self, settings: ParameterSettings | None) -> None:
        settings = settings or {}
        entry = settings.get("instances", {}).get(self._instance_id) or settings.get("cluster", {})
        wanted = entry.get("values", {})
        values = dict(wanted)
        if self._applied is not None:
            for name in set(entry.get("deferred", ())) - _NEVER_DEFERRED:
                values.pop(name, None)
                if name in self._applied:
                    values[name] = self._applied[name]
        self._applied = values
        self.pending = [name for name in entry.get("deferred", ()) if values.get(name) != wanted.get(name)]
        server, variables = self._server, self._server.services.variables
        self._query_logs.set_group_upload(bool(values.get("server_audit_logs_upload")))
        variables.set_parameters(values, forwards_writes=settings.get("forwards_writes", False))
        requires_tls = bool(variables.global_value("require_secure_transport"))
        server.settings = replace(server.settings, require_secure_transport=requires_tls)
        if server.services.certificate is not None:
            server.services.certificate.restrict(TlsPolicy.from_parameters(values))
