"""A disposable cluster that an application's tests can start, reset and fail over."""

from __future__ import annotations

import json
import os
import secrets
import tomllib
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Self

from aurora_mysql.testing.admin import Account, AdminSession
from aurora_mysql.testing.endpoint import Endpoint
from aurora_mysql.testing.process import ClusterError, ClusterProcess, wait_until

if TYPE_CHECKING:
    from aurora_mysql.cluster.process.status_document import Endpoints, StatusDocument

#: The account for tests. It is not the administrator, so `reset` still works after a test has altered or dropped it.
_TEST_USER = "test"
#: A role without privileges, which is renamed to test whether the readers have caught up.
_MARKER_ROLE = "replication_marker"


class TemporaryCluster:
    """A real cluster on free loopback ports, with its files in a temporary directory.

    Use it as a context manager, or call :meth:`start` and :meth:`close`. If the process that started the cluster exits
    or is killed first, the cluster's processes and files are removed anyway. The methods are not thread-safe.

    Args:
        readers: The number of reader instances. :meth:`failover` needs at least one.
        database: The name of the empty database that the endpoints connect to.
        engine_version: "8.0" or "8.4". The default is that of `config`, or 8.0.
        lower_case_table_names: With 1, the case of database and table names is ignored. The default is that of
            `config`, or 0.
        config: The contents of a configuration file, in TOML.
        parent_dir: Where to create the temporary directory. The default is the system's location for temporary files.
        timeout_s: The limit for each wait and each command, after which ClusterError is raised.
    """

    def __init__(
        self,
        *,
        readers: int = 1,
        database: str = "test",
        engine_version: str | None = None,
        lower_case_table_names: int | None = None,
        config: str = "",
        parent_dir: str | os.PathLike[str] | None = None,
        timeout_s: float = 60.0,
    ) -> None:
        self._start_options = [f"--readers={readers}"]
        if engine_version is not None:
            self._start_options.append(f"--engine-version={engine_version}")
        if lower_case_table_names is not None:
            self._start_options.append(f"--lower-case-table-names={int(lower_case_table_names)}")
        self._database = database
        self._config = config
        self._parent_dir = None if parent_dir is None else Path(parent_dir)
        self._timeout_s = timeout_s
        self._password = secrets.token_hex(16)
        self._admin_password = secrets.token_hex(16)
        self._process: ClusterProcess | None = None
        #: The "endpoints" object of `aurora-mysql status --json`.
        self._addresses: Endpoints = {"cluster": "", "reader": "", "instances": {}, "metrics": {}}
        #: One session for each instance, by instance id.
        self._sessions: dict[str, AdminSession] = {}
        self._initial_variables: dict[str, str] = {}
        self._initial_accounts: set[Account] = set()
        self._initial_test_user: list[tuple[object, ...]] = []
        self._marker: Account = (_MARKER_ROLE, "initial")

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def start(self) -> None:
        """Create the cluster and wait until it is ready. If that fails, clean up and raise ClusterError."""
        if self._process is not None:
            raise ClusterError("the cluster is already running")
        self._process = ClusterProcess(
            start_options=self._start_options,
            config=self._config,
            admin_password=self._admin_password,
            parent_dir=self._parent_dir,
        )
        try:
            self._process.wait_until_ready(self._timeout_s)
            self._discover_instances()
            writer = self._sessions[self.writer_id()]
            self._initial_variables = writer.read_variables()
            self._create_test_user(writer)
            self._initial_accounts = writer.list_accounts()
            writer.query("CREATE ROLE %s@%s", *self._marker)
            self.reset()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Kill the cluster's processes and delete its files. Do nothing if the cluster is not running."""
        process, self._process = self._process, None
        try:
            self._close_sessions()
        finally:
            if process is not None:
                process.close()

    @property
    def writer(self) -> Endpoint:
        """The cluster endpoint, which always leads to the current writer."""
        return self._make_endpoint(self._addresses["cluster"])

    @property
    def reader(self) -> Endpoint:
        """The reader endpoint, which leads to any reader, or to the writer if there are no readers."""
        return self._make_endpoint(self._addresses["reader"])

    @property
    def routing(self) -> Endpoint:
        """The routing endpoint, which runs writes on the writer and reads on the readers."""
        self._require_process()
        if not self._addresses["routing"]:
            raise ClusterError("the configuration turns the routing endpoint off")
        return self._make_endpoint(self._addresses["routing"])

    @property
    def data_dir(self) -> Path:
        """The cluster's data directory. The logs are in its subdirectory `log`."""
        return self._require_process().data_dir

    def run(self, *arguments: str) -> str:
        """Run an `aurora-mysql` command on this cluster and return its output. Raise ClusterError if it fails."""
        output = self._require_process().run(arguments, self._timeout_s)
        if arguments[:1] == ("reader",):
            self._discover_instances()
            self._wait_for_endpoints()
        return output

    def writer_id(self) -> str:
        """Wait until the cluster has one writer and all instances accept connections. Return the writer's id."""
        self._require_process()
        writers: list[str] = []

        def is_available() -> bool:
            roles = {name: session.read_role() for name, session in self._sessions.items()}
            writers[:] = [name for name, role in roles.items() if role == "writer"]
            return len(writers) == 1 and None not in roles.values()

        wait_until(is_available, self._timeout_s, "a writer and all readers to be available")
        return writers[0]

    def failover(self, *, crash: bool = False) -> str:
        """Promote a reader and return its id once it accepts writes and the old writer serves the reader endpoint.

        By default this is a planned failover, in which open transactions get `drain_timeout_s` to finish. With `crash`
        the writer is killed without warning. In both cases its client connections are closed.
        """
        old_id = self.writer_id()
        if len(self._sessions) < 2:
            raise ClusterError("a failover needs at least one reader")
        self._wait_for_endpoints()
        if crash:
            self._sessions[old_id].crash_instance()
        else:
            self.run("failover")
        wait_until(lambda: self.writer_id() != old_id, self._timeout_s, "a reader to be promoted")
        self._wait_for_endpoints()
        self.wait_for_readers()
        return self.writer_id()

    def wait_for_readers(self) -> None:
        """Wait until every reader shows all transactions that were committed before this call."""
        self._wait_for_readers(self._sessions[self.writer_id()])

    def reset(self) -> None:
        """Return the cluster to its state after :meth:`start`, on the writer and on all readers.

        Close all client connections, restore global and persisted variables, drop all databases, users and roles that
        tests have created, and restore the test database and the test account. The endpoints stay the same.
        """
        writer = self._sessions[self.writer_id()]
        for session in self._sessions.values():
            session.kill_other_sessions()
        writer.query("RESET PERSIST")
        # Variables come before accounts, because a role in `mandatory_roles` can't be dropped.
        writer.restore_variables(self._initial_variables)
        writer.drop_databases()
        writer.drop_accounts(keep={*self._initial_accounts, self._marker})
        writer.create_database(self._database)
        # Recreating the user every time would double the duration of a reset.
        if writer.describe_user(_TEST_USER) != self._initial_test_user:
            self._create_test_user(writer)
        # A SET PERSIST that has not yet reached a reader would otherwise overwrite the restored value.
        self._wait_for_readers(writer)
        for session in self._sessions.values():
            if session is not writer:
                session.restore_variables(self._initial_variables)

    def _create_test_user(self, writer: AdminSession) -> None:
        writer.recreate_user(_TEST_USER, self._password)
        self._initial_test_user = writer.describe_user(_TEST_USER)

    def _wait_for_endpoints(self) -> None:
        """Wait until the cluster endpoint leads to the writer, and the reader endpoint to all readers and only to them.

        The supervisor learns from a periodic heartbeat that a restarted reader is available. Until then, that reader
        can't be promoted, and the writer may still serve the reader endpoint in its place.
        """

        def are_assigned() -> bool:
            instances = self._read_status()["instances"]
            expected = {"writer": ["cluster"] if len(instances) > 1 else ["cluster", "reader"], "reader": ["reader"]}
            return all(i["state"] == "available" and i["listens_on"] == expected[i["role"]] for i in instances)

        wait_until(are_assigned, self._timeout_s, "all instances to serve their endpoints")

    def _wait_for_readers(self, writer: AdminSession) -> None:
        """Rename the marker role and wait until all readers show the new name. Readers apply commits in order.

        A row in a table would do too, but it needs a database that the application's tests could see or drop.
        """
        readers = [session for session in self._sessions.values() if session is not writer]
        if not readers:
            return
        marker = (_MARKER_ROLE, secrets.token_hex(8))
        writer.query("RENAME USER %s@%s TO %s@%s", *self._marker, *marker)
        self._marker = marker
        wait_until(
            lambda: all(reader.has_account(marker) for reader in readers), self._timeout_s, "the readers to catch up"
        )

    def _read_status(self) -> StatusDocument:
        status: StatusDocument = json.loads(self.run("status", "--json"))
        return status

    def _discover_instances(self) -> None:
        self._close_sessions()
        self._addresses = self._read_status()["endpoints"]
        admin_user = tomllib.loads(self._config).get("admin", {}).get("user", "admin")
        for name, address in self._addresses["instances"].items():
            endpoint = replace(self._make_endpoint(address), user=admin_user, password=self._admin_password)
            self._sessions[name] = AdminSession(endpoint, self._timeout_s)

    def _close_sessions(self) -> None:
        while self._sessions:
            self._sessions.popitem()[1].close()

    def _make_endpoint(self, address: str) -> Endpoint:
        self._require_process()
        host, _, port = address.rpartition(":")
        return Endpoint(host.strip("[]"), int(port), _TEST_USER, self._password, self._database)

    def _require_process(self) -> ClusterProcess:
        if self._process is None:
            raise ClusterError("the cluster is not running: use it in a `with` statement, or call start()")
        return self._process
