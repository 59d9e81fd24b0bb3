"""System variables of one instance and its sessions."""

from __future__ import annotations

import datetime as dt
import logging
import math
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from aurora_mysql.catalog.collations.charsets import get_charset, get_collation
from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.catalog.model import Catalog, VariableValue
from aurora_mysql.catalog.password_policy import PasswordPolicy
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context import fd_limit
from aurora_mysql.sql.context.cluster_view import ClusterView
from aurora_mysql.sql.context.gtid_next import requests_tag, validate_gtid_next
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variable_rules import check_changeable, is_in_transaction
from aurora_mysql.sql.context.variables import password_variables
from aurora_mysql.sql.context.variables.log_variables import split_list
from aurora_mysql.sql.context.variables.password_variables import COMPONENT_SWITCH, LENGTH, POLICY_PREFIX
from aurora_mysql.sql.context.variables.postgresql_parameters import PostgresqlParameters
from aurora_mysql.sql.context.variables.variable_definitions import (
    IGNORED,
    READ_CONSISTENCY,
    VARIABLES,
    Effect,
    list_variables,
)
from aurora_mysql.sql.context.variables.variable_values import Warn, validate_value, warn_if_deprecated
from aurora_mysql.sql.result import Value

if TYPE_CHECKING:
    from aurora_mysql.engine.engine import Engine

log = logging.getLogger(__name__)

#: Marks the settings of mysql.rds_set_configuration among the catalog's persisted variables.
RDS_SETTING_PREFIX = "rds:"
RETENTION_KEY = RDS_SETTING_PREFIX + "binlog retention hours"
_CHARSET_PAIRS = {"character_set_server", "collation_server", "character_set_connection", "collation_connection"}
_DIAGNOSTIC_COUNTS = ("warning_count", "error_count")
#: These describe a session's earlier statements, or may change only outside a transaction.
_SITUATIONAL = frozenset((
    *_DIAGNOSTIC_COUNTS, "last_insert_id", "identity", "insert_id", "pseudo_thread_id", "timestamp",
    "gtid_next", "sql_log_bin", "xa_detach_on_prepare", READ_CONSISTENCY,
))  # fmt: skip


class SystemVariables:
    """The global variables of an instance, and access to the session values in each SessionContext.

    Globals last until the instance exits, except that SET PERSIST stores them in the catalog for all instances.
    A persisted value overrides a parameter group's, which overrides the configuration's.
    `settings` holds fields of the cluster configuration, and `initial` the variables that start with another value
    than their default.
    """

    def __init__(
        self,
        cluster: ClusterView,
        engine: Engine,
        settings: Mapping[str, Any] | None = None,
        initial: Mapping[str, VariableValue] | None = None,
    ) -> None:
        settings = settings or {}
        self._engine = engine
        #: Incremented on every change of a global value.
        self.version = 0
        self._globals: dict[str, Value] = {name: variable.default for name, variable in VARIABLES.items()}
        for name, field in (
            ("max_connections", "max_connections"),
            ("max_allowed_packet", "max_allowed_packet_bytes"),
            ("connect_timeout", "connect_timeout_s"),
            ("require_secure_transport", "require_secure_transport"),
            ("default_authentication_plugin", "default_authentication_plugin"),
        ):
            if field in settings:
                value = settings[field]
                self._globals[name] = math.ceil(value) if isinstance(value, float) else value
        limit = fd_limit.get_max_connections()
        if limit is not None and self._globals["max_connections"] > limit:
            log.warning("max_connections reduced to %d by the file descriptor limit (ulimit -Hn)", limit)
            self._globals["max_connections"] = limit
        self._globals["secure_file_priv"] = settings.get("secure_file_dir") or None
        self._globals["socket"] = settings.get("socket", "")
        self._globals.update(password_variables.select_configured(settings))
        self._globals.update(initial or {})
        if (plugin := self._globals["default_authentication_plugin"]) != "caching_sha2_password":
            self._globals["authentication_policy"] = f"*:{plugin},,"
        self._definitions = list_variables(MYSQL_80)
        self._configured = dict(self._globals)
        self._assigned: dict[str, VariableValue] = {}
        self._forced: Mapping[str, Value] = {}
        self._parameters: Mapping[str, VariableValue] = {}
        self._configured_postgresql = PostgresqlParameters.from_settings(settings)
        #: The parameters of the PostgreSQL endpoint. Watchers are told when they change.
        self.postgresql = self._configured_postgresql
        self._forwards_by_default = False
        self._watchers: list[Callable[[], None]] = []
        self._persisted: Mapping[str, VariableValue] = {}
        #: The catalog that `_persisted` and `_properties` come from.
        self._catalog: Catalog | None = None
        self._properties = _list_properties(Catalog())
        #: Cached (version, values) that new sessions inherit.
        self._inherited: tuple[int, dict[str, VariableValue]] = -1, {}
        self._computed: dict[str, Callable[[], Value]] = {
            "hostname": lambda: cluster.hostname,
            "port": lambda: cluster.port,
            "server_uuid": lambda: cluster.cluster_id,
            "aurora_server_id": lambda: cluster.server_id,
            "aurora_cluster_id": lambda: cluster.cluster_id,
            "datadir": lambda: str(engine.directory) + "/",
            "innodb_read_only": lambda: not cluster.is_writer(),
            "read_only": lambda: not cluster.is_writer() or engine.write_guard is not None,
            "binlog_expire_logs_seconds": self.get_binlog_retention_s,
            "mandatory_roles": lambda: engine.catalog.globals.get("mandatory_roles", ""),
            "innodb_buffer_pool_size": lambda: self._parameters.get(
                "innodb_buffer_pool_size", engine.options.row_store_bytes
            ),
            "aurora_duckdb_memory_limit": lambda: engine.options.memory_limit_bytes,
            "aurora_duckdb_threads": lambda: engine.options.duckdb_threads,
        }
        engine.copy_keeper.get_pinned = lambda: str(self.global_value("aurora_pinned_tables"))

    def compute_with(self, name: str, compute: Callable[[], Value]) -> None:
        """Make clients read a variable from `compute`. :meth:`global_value` still returns the assigned value."""
        self._computed[name] = compute

    def watch(self, callback: Callable[[], None]) -> None:
        """Call `callback` after each SET GLOBAL, and as soon as a SET PERSIST reaches this instance."""
        self._watchers.append(callback)
        self._engine.on_persisted = self._apply_persisted

    def set_parameters(self, parameters: Mapping[str, VariableValue], *, forwards_writes: bool = False) -> None:
        """Replace the validated values of the instance's parameter groups. Only those that differ are assigned.

        With `forwards_writes`, the read consistency is SESSION unless `parameters` has a value for it.
        """
        self._load_persisted()
        self._forwards_by_default = forwards_writes and READ_CONSISTENCY not in parameters
        if self._forwards_by_default:
            parameters = {**parameters, READ_CONSISTENCY: "SESSION"}
        if "binlog_format" in parameters:  # this parameter turns the binary log on and off in Aurora
            parameters = {"log_bin": parameters["binlog_format"] != "OFF", **parameters}
        if parameters.get("super_read_only"):
            parameters = {**parameters, "read_only": True}
        if parameters.get("character_set_client_handshake") is False:
            parameters = {**parameters, "skip_character_set_client_handshake": True}
        for name in parameters.keys() & _CHARSET_PAIRS:
            parameters = {**_with_dependent(name, parameters[name]), **parameters}
        previous, self._parameters = self._parameters, parameters
        self.postgresql = self._configured_postgresql.override(parameters)
        for name in (previous.keys() | parameters.keys()) & VARIABLES.keys():
            if previous.get(name) != parameters.get(name) and name not in self._persisted:
                self._globals[name] = parameters.get(name, self._configured[name])
                if name.startswith(POLICY_PREFIX) and LENGTH not in self._assigned:
                    self._globals[LENGTH] = self._get_stored_value(LENGTH)  # an earlier count may have raised it
        self._globals["require_secure_transport"] |= self._configured["require_secure_transport"]
        if (limit := fd_limit.get_max_connections()) is not None:
            self._globals["max_connections"] = min(self._globals["max_connections"], limit)
        self._handle_global_change()

    def force(self, values: Mapping[str, Value]) -> None:
        """Replace the global values that override all others. A variable that is released gets its stored value."""
        if values != self._forced:
            self._load_persisted()
            for name in self._forced.keys() - values.keys():
                self._globals[name] = self._get_stored_value(name)
            self._forced = values
            self._handle_global_change()

    def _get_stored_value(self, name: str) -> Value:
        return self._persisted.get(name, self.get_configured_value(name))

    def get_configured_value(self, name: str) -> Value:
        """Return the value that the parameter groups or else the configuration give a variable."""
        return self._parameters.get(name, self._configured[name])

    def load_password_policy(self) -> PasswordPolicy | None:
        """Return the policy for new passwords, if there is one. Raises 1024 if its dictionary can't be read."""
        return password_variables.load_policy(password_variables.collect_policy_variables(self.global_value))

    def is_hidden(self, name: str) -> bool:
        """Return True for a variable of the validate_password component while that is off."""
        return name.startswith(POLICY_PREFIX) and not self.global_value(COMPONENT_SWITCH)

    def list_assigned(self) -> dict[str, VariableValue]:
        """Return the values of SET GLOBAL that are in effect, and that a restart would lose."""
        return {
            name: value
            for name, value in self._assigned.items()
            if self.global_value(name) == value != self._get_stored_value(name)
        }

    @property
    def is_read_consistency_implied(self) -> bool:
        """True if new sessions have a read consistency only because the cluster has write forwarding enabled."""
        is_session = self.global_value(READ_CONSISTENCY) == "SESSION"
        return self._forwards_by_default and is_session and READ_CONSISTENCY not in self._persisted

    def _apply_persisted(self, changes: Mapping[str, VariableValue]) -> None:
        """Apply a commit's values, including one that was persisted before and overridden by SET GLOBAL since."""
        self._load_persisted()
        self._globals.update({name: v for name, v in changes.items() if name in VARIABLES and v is not None})
        self._handle_global_change()

    def refuse_writes(self, reason: str) -> None:
        """Make the engine refuse all writes until the process exits, and `read_only` show that."""
        self._engine.refuse_writes(reason)
        self._handle_global_change()

    def _handle_global_change(self) -> None:
        self._globals.update({**self._forced, **self._properties})
        if not self._globals[COMPONENT_SWITCH]:  # the values of SET GLOBAL end with the component
            for name in password_variables.POLICY_DEFAULTS:
                self._assigned.pop(name, None)
                self._globals[name] = self._get_stored_value(name)
        self._adjust_password_length()
        self._engine.native.take_back_all()
        self.version += 1
        self._engine.locks.native.set_deadlock_detection(bool(self._globals["innodb_deadlock_detect"]))
        for callback in self._watchers:
            callback()

    def _adjust_password_length(self) -> None:
        """Raise the length to the number of required characters. As in MySQL, it stays there if that number falls."""
        self._globals[LENGTH] = password_variables.build_rules(self._globals).min_chars

    def _load_persisted(self) -> None:
        """Apply the values that the catalog has received since the last call, mostly from SET PERSIST."""
        catalog = self._engine.catalog
        if catalog is self._catalog:
            return
        self._catalog = catalog
        if (properties := _list_properties(catalog)) != self._properties:
            self._properties = properties
            self._load_definitions(catalog.engine_version)
            self._globals.update(properties)
            self.version += 1
        persisted = catalog.globals
        if persisted is self._persisted:
            return
        for name, value in persisted.items():
            if name in VARIABLES and self._persisted.get(name) != value:
                self._globals[name] = value
                self.version += 1
        self._persisted = persisted
        self._globals.update(self._forced)
        self._adjust_password_length()
        self._engine.locks.native.set_deadlock_detection(bool(self._globals["innodb_deadlock_detect"]))

    def _load_definitions(self, version: EngineVersion) -> None:
        """Switch to the variables of an engine version. A new default replaces no value that a user has chosen."""
        previous = self._definitions
        self._definitions = list_variables(version)
        for name in previous.keys() & self._definitions.keys():
            if self._configured[name] == previous[name].default != self._definitions[name].default:
                self._configured[name] = self._definitions[name].default
                if name not in self._assigned:
                    self._globals[name] = self._get_stored_value(name)

    def validate_persisted(self, name: str, value: Value, ctx: SessionContext) -> dict[str, VariableValue]:
        """Return the values that SET PERSIST stores (a `value` of None means DEFAULT). Raises SET GLOBAL's errors."""
        if name in VARIABLES and not VARIABLES[name].dynamic:
            raise mysql_error(ER.INCORRECT_GLOBAL_LOCAL_VAR, name, "non persistent read only")
        return _with_dependent(name, self.validate(name, value, ctx, "global"))

    def begin_session(self, ctx: SessionContext) -> None:
        """Copy the current non-default global values into a new session. Later changes to them don't affect it."""
        self._load_persisted()
        if self._inherited[0] != self.version:
            self._inherited = self.version, self._collect_inherited()
        ctx.set_variables(self._inherited[1])
        ctx.autocommit = bool(self._globals["autocommit"])

    def _collect_inherited(self) -> dict[str, VariableValue]:
        return {
            name: self._globals[name]
            for name, variable in VARIABLES.items()
            if variable.scope == "both" and self._globals[name] != variable.default and name != "autocommit"
        }

    def global_value(self, name: str) -> Value:
        """Return the value of a global variable, which must exist."""
        if self._engine.catalog is not self._catalog:
            self._load_persisted()
        return self._globals[name]

    def get_binlog_retention_s(self) -> int:
        """Return how long closed binary log files are kept, or 0 for ever. Aurora's setting overrides MySQL's."""
        hours = self._engine.catalog.globals.get(RETENTION_KEY)
        return int(hours * 3600 if hours else self.global_value("binlog_expire_logs_seconds"))

    @property
    def max_connections(self) -> int:
        return int(self.global_value("max_connections"))

    def session_value(self, name: str, ctx: SessionContext) -> Value:
        """Return a session value faster than :meth:`get`. `name` is a lower-case variable without special handling."""
        self._load_persisted()
        return ctx.variables.get(name, VARIABLES[name].default)

    def get(self, name: str, ctx: SessionContext, scope: str | None = None) -> Value:
        """Return the value of ``@@name``, with Booleans as 1 or 0.

        Raises:
            MySQLError: 1193 for an unknown variable, 1238 if it does not have `scope`.
        """
        name = name.lower()
        value = self._value(name, ctx, scope.lower() if scope else None)
        return int(value) if isinstance(value, bool) else value

    def is_replayable(self, name: str) -> bool:
        """Return True if reading and setting a variable depend only on stored variables, the catalog and the role."""
        if name in ("read_only", "innodb_read_only"):
            return True
        return name in VARIABLES and name not in self._computed and name not in _SITUATIONAL

    def has_stable_type(self, name: str) -> bool:
        """Return True if all values of the variable (lower case) have one type, so plans that read it can be cached."""
        if name in self._computed:
            return True
        variable = VARIABLES.get(name)
        if variable is None or name in _DIAGNOSTIC_COUNTS:  # the core doesn't keep the previous diagnostics
            return False
        if isinstance(variable.default, bool | str):
            return True
        # An integer beyond 2**63 is unsigned.
        return isinstance(variable.default, int) and (variable.high < 2**63 or variable.effect is Effect.READ_ONLY)

    def _value(self, name: str, ctx: SessionContext, scope: str | None) -> Value:
        if name in self._computed:
            return ctx.client.dialled_port if name == "port" and ctx.client.dialled_port else self._computed[name]()
        self._load_persisted()
        variable = self._definitions.get(name)
        if variable is None or self.is_hidden(name):
            raise mysql_error(ER.UNKNOWN_SYSTEM_VARIABLE, name)
        if scope == "session" and variable.scope == "global":
            raise mysql_error(ER.INCORRECT_GLOBAL_LOCAL_VAR, name, "GLOBAL")
        if scope == "global" or variable.scope == "global":
            if variable.scope == "session":
                raise mysql_error(ER.INCORRECT_GLOBAL_LOCAL_VAR, name, "SESSION")
            return self._globals[name]
        if name == "autocommit":
            return ctx.autocommit
        if name in ("last_insert_id", "identity"):
            return ctx.last_insert_id
        if name in _DIAGNOSTIC_COUNTS:
            conditions = (*ctx.statement.previous_warnings, *ctx.warnings)
            return sum(name == "warning_count" or condition.level == "Error" for condition in conditions)
        if name == "pseudo_thread_id":
            return ctx.connection_id
        if name == "timestamp" and not ctx.variables.get("timestamp"):
            return dt.datetime.now(dt.UTC).timestamp()
        if name in ("character_set_database", "collation_database"):
            database = self._engine.catalog.databases.get(ctx.database)
            if database is not None:
                return database.charset if name == "character_set_database" else database.collation
            return self._globals[name]
        return ctx.get_variable(name)

    def all(self, scope: str, ctx: SessionContext) -> Iterator[tuple[str, Value]]:
        """Yield (name, value) for every variable that has `scope` ('GLOBAL' or 'SESSION')."""
        self._load_persisted()
        for name in self._computed:
            yield name, self._value(name, ctx, None)
        for name, variable in self._definitions.items():
            if name in self._computed or self.is_hidden(name):
                continue
            if scope == "SESSION" and variable.scope != "global":
                yield name, ctx.autocommit if name == "autocommit" else ctx.get_variable(name)
            elif variable.scope != "session":
                yield name, self._globals[name]

    def set(self, name: str, value: Value, ctx: SessionContext, scope: str) -> None:
        """Set a variable. See :meth:`validate` for the arguments and errors."""
        name = name.lower()
        value = self.validate(name, value, ctx, scope)
        if scope == "global":
            self._globals.update(_with_dependent(name, value))
            self._assigned.update(_with_dependent(name, value))
            self._handle_global_change()
        elif name == "autocommit":
            ctx.autocommit = bool(value)
        elif name in ("last_insert_id", "identity"):
            ctx.last_insert_id = int(value)
        else:
            ctx.set_variables(_with_dependent(name, value))

    def validate(self, name: str, value: Value, ctx: SessionContext, scope: str) -> Value:
        """Return the value that an assignment would store, and give its warnings.

        `name` is in lower case, and `scope` is 'global' or 'session'. None means DEFAULT, and 'NULL' means NULL.

        Raises:
            MySQLError: 1193, 1238 (read-only), 1228/1229 (wrong scope), 1231/1232 (wrong value), 1298 (time zone), or
                the error for a variable that can't change in the session's transaction or stored program.
        """
        self._load_persisted()
        variable = self._definitions.get(name)
        if variable is None and name not in self._computed:
            raise mysql_error(ER.UNKNOWN_SYSTEM_VARIABLE, name)
        if variable is None or not variable.dynamic:
            raise mysql_error(ER.INCORRECT_GLOBAL_LOCAL_VAR, name, "read only")
        if scope == "global" and variable.scope == "session":
            raise mysql_error(ER.LOCAL_VARIABLE, name)
        if scope == "session" and variable.scope == "global":
            raise mysql_error(ER.GLOBAL_VARIABLE, name)
        if value is None:
            value = variable.default if scope == "global" else self._globals[name]
        else:
            value = validate_value(name, variable, value, ctx.warn)
            if variable.effect is IGNORED or (name == "gtid_next" and not requests_tag(value, self._engine.catalog)):
                self._warn_if_changed(name, value, ctx, scope)
            elif name == "optimizer_switch":
                value = _merge_switches(value, self._value(name, ctx, scope), variable.default, ctx.warn)
        if name == "gtid_next":
            value = validate_gtid_next(value, ctx, self._engine)
        if scope == "session":
            check_changeable(name, ctx)
        self._check_session_state(name, value, ctx, scope)
        warn_if_deprecated(name, value, ctx.warn)
        if self._forced.get(name, value) != value:
            ctx.warn("Warning", ER.NOT_SUPPORTED_YET, f"A blue/green deployment overrides {name} until it ends")
        if name == "log_output" and not set(split_list(value.upper())) <= {"FILE", "NONE"}:
            ctx.warn("Warning", ER.NOT_SUPPORTED_YET, "The slow and general logs are written only to files")
        if name == "max_connections" and (limit := fd_limit.get_max_connections()) is not None and value > limit:
            ctx.warn(
                "Warning",
                ER.TRUNCATED_WRONG_VALUE,
                f"Truncated incorrect {name} value: '{value}'; file descriptors allow {limit}",
            )
            return limit
        return value

    def _check_session_state(self, name: str, value: Value, ctx: SessionContext, scope: str) -> None:
        """Raise an error if the session's transaction or table locks rule out this value."""
        if name == "read_only" or (name == "super_read_only" and value != self._globals[name]):
            if ctx.table_locks or is_in_transaction(ctx):
                raise mysql_error(ER.LOCK_OR_ACTIVE_TRANSACTION)
        elif scope == "session" and name == "autocommit":
            if ctx.xa is not None and value and not ctx.autocommit:
                raise mysql_error(ER.XAER_RMFAIL, ctx.xa.state)
        elif scope == "session" and name == READ_CONSISTENCY:
            switches_forwarding = bool(value) != bool(ctx.variables.get(name))
            if switches_forwarding and is_in_transaction(ctx):
                raise mysql_error(ER.CANT_CHANGE_TX_CHARACTERISTICS)

    def _warn_if_changed(self, name: str, value: Value, ctx: SessionContext, scope: str) -> None:
        """Warn that an ignored variable has no effect, unless `value` describes what the server does anyway."""
        actual = VARIABLES[name].default
        if name in ("character_set_database", "collation_database", "pseudo_thread_id"):
            actual = self._value(name, ctx, scope)
        if not set(split_list(str(value).lower())) <= set(split_list(str(actual).lower())):
            ctx.warn("Warning", ER.NOT_SUPPORTED_YET, f"The variable '{name}' has no effect in aurora-mysql")


def _list_properties(catalog: Catalog) -> dict[str, Value]:
    """Return the variables that describe the cluster's data, and that no setting or parameter overrides."""
    version = catalog.engine_version
    return {
        "version": version.server_version,
        "innodb_version": version.server_version,
        "aurora_version": version.aurora_version,
        "lower_case_table_names": int(catalog.lower_case_table_names),
    }


def _merge_switches(text: str, current: str, default: str, warn: Warn) -> str:
    """Return optimizer_switch's `current` value with the changes in `text`, such as ``mrr=off,semijoin=default``."""
    defaults = dict(item.split("=") for item in split_list(default))
    changes = [item.partition("=")[::2] for item in split_list(text.lower().replace(" ", ""))]
    earlier = [] if ("default", "") in changes else [item.partition("=")[::2] for item in split_list(current)]
    switches = defaults | {name: state for name, state in earlier if name in defaults}
    for name, state in changes:
        if name in defaults and state in ("on", "off", "default"):
            switches[name] = defaults[name] if state == "default" else state
        elif name != "default":
            error = mysql_error(ER.WRONG_VALUE_FOR_VAR, "optimizer_switch", f"{name}={state}"[:200])
            warn("Warning", error.errno, error.message)
    return ",".join(f"{name}={state}" for name, state in switches.items())


def _with_dependent(name: str, value: Value) -> dict[str, VariableValue]:
    """Return the assignments that setting a variable makes, including those to the variables that must match it."""
    if name in ("character_set_server", "character_set_connection"):
        return {name: value, name.replace("character_set", "collation"): get_charset(value).default_collation}
    if name in ("collation_server", "collation_connection"):
        return {name: value, name.replace("collation", "character_set"): get_collation(value).charset}
    if (name, value) in (("super_read_only", True), ("read_only", False)):
        return {"read_only": value, "super_read_only": value}
    return {name: value}
