"""One instance as the supervisor sees it: its process, its control connection, its last heartbeat."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable

from aurora_mysql.cluster.fork_server import ForkServer
from aurora_mysql.cluster.members.child_process import InstanceProcess
from aurora_mysql.cluster.members.exit_reasons import FailureHistory
from aurora_mysql.cluster.members.failover import Activity, Candidate, HangDetector, RestartBackoff, Verdict
from aurora_mysql.cluster.process.instance_report import Heartbeat, InstanceReport
from aurora_mysql.cluster.process.instance_rpc import InstanceAssignment, InstanceRpc, PeerAddress
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.process.status_document import InstanceStatus
from aurora_mysql.cluster.state.config import InstanceSpec
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.session.routing.routes import Target
from aurora_mysql.util.addresses import format_endpoint
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

_MAX_CHECKPOINT_LAG_MS = 60_000


class InstanceHandle:
    """The supervisor's state for one instance. The supervisor sets `is_writer`; `heartbeat` is the last one received.

    Invariant: `control` is connected to `process` or None.
    """

    def __init__(
        self,
        spec: InstanceSpec,
        directory: DataDir,
        *,
        detector: Callable[[], HangDetector],
        forks: ForkServer,
        root: RootKey | None = None,
    ) -> None:
        self.spec = spec
        self._root = root
        self.directory = directory
        self.process: InstanceProcess | None = None
        self.control: ControlClient | None = None
        self.heartbeat: Heartbeat = {}
        self.is_writer = False
        #: With `is_writer`, it only leads a secondary region: it has the volume open, but serves clients as a reader.
        self.is_following = False
        #: The epoch in which this instance is the writer.
        self.epoch = 0
        self.stopping = False
        #: The instance was asked to step down. Its process accepts no more requests, and restarts as a reader.
        self.is_stepping_down = False
        #: The next process gets sessions that an upgrade transfers.
        self.follows_upgrade = False
        #: Returns the instances whose row stores a starting process may copy.
        self.list_peers: Callable[[], list[PeerAddress]] = list
        self.assigned: InstanceAssignment | None = None
        self._adopted = False
        self._link_port = 0
        self.watcher: asyncio.Task[None] | None = None
        self._new_detector, self._forks = detector, forks
        self._detector = detector()
        #: How often the process has exited under this supervisor.
        self.exits = 0
        self.failures = FailureHistory(directory.log(spec.id))
        self._backoff = RestartBackoff()

    @property
    def id(self) -> str:
        return self.spec.id

    @property
    def available(self) -> bool:
        """True if it is connected and can follow a writer or become one. A heartbeat may predate a stop request."""
        is_ending = self.stopping or self.is_stepping_down
        return self.control is not None and not is_ending and self.heartbeat.get("state") == "available"

    @property
    def accepts_writes(self) -> bool:
        return self.is_writer and not self.is_following

    @property
    def is_serving(self) -> bool:
        """True if it accepts clients. A reader does so only after it has caught up (see replicas/catch_up.py)."""
        return self.accepts_writes or (self.available and not self.heartbeat.get("catching_up"))

    @property
    def is_planning(self) -> bool:
        """True if it has just started, and is still planning its stored shapes."""
        return self.heartbeat.get("planning", False)

    @property
    def is_warm(self) -> bool:
        """True unless it is still loading tables or blocks."""
        return bool(self.heartbeat.get("is_warm", True))

    @property
    def has_tables(self) -> bool:
        """True unless its row store lacks tables."""
        return bool(self.heartbeat.get("has_tables", True))

    @property
    def is_overdue(self) -> bool:
        """True if it is healthy, but serves only once its row store is filled, which may take hours."""
        return self.available and bool(self.heartbeat.get("is_overdue"))

    @property
    def checkpoint_rank(self) -> int:
        """See `Checkpointer.rank`. A reader that lags badly would publish nothing new."""
        if not self.is_writer and (self.heartbeat.get("lag_ms") or 0) > _MAX_CHECKPOINT_LAG_MS:
            return 0
        return int(self.heartbeat.get("checkpoint_rank", 1))

    @property
    def is_unknown(self) -> bool:
        """True if the process was adopted and has not answered `hello` with its role yet, so it may be the writer.

        Its first heartbeat can arrive before that answer.
        """
        return self.process is not None and self._adopted and self.control is None

    @property
    def link_target(self) -> Target | None:
        """The address for links from routers and forwarding readers, or None if it should get no statements."""
        if not self._link_port or not self.is_serving or self.stopping or self.is_stepping_down:
            return None
        return Target(self.id, self._link_port)

    def merge_report(self, report: InstanceReport) -> None:
        """Record the status that the instance has sent in a response."""
        self.heartbeat = {**self.heartbeat, **report}
        self._record_role()

    def _record_role(self) -> None:
        # These are remembered, because a delayed heartbeat from before a promotion lacks them.
        if self.heartbeat.get("epoch"):
            self.is_following = self.heartbeat.get("is_following", False)
        self._link_port = self.heartbeat.get("passed_port", self._link_port)

    def candidate(self) -> Candidate:
        lsn = Lsn(self.heartbeat.get("visible_lsn", ZERO_LSN))
        lag_ms = self.heartbeat.get("lag_ms") or 0.0
        return Candidate(self.id, lsn, self.spec.tier, lag_ms, self.is_warm and not self.is_planning, self.has_tables)

    def record_heartbeat(self, heartbeat: Heartbeat) -> None:
        if self.process is None or heartbeat.get("pid") != self.process.pid:
            return
        self.heartbeat = heartbeat
        self._record_role()
        self._detector.record_heartbeat(time.monotonic(), float(heartbeat.get("loop_age_s", 0.0)))

    def check_health(self, now_s: float) -> Verdict:
        """Return the hang detector's verdict at the monotonic time `now_s`."""
        return self._detector.evaluate(now_s, lambda: Activity() if self.process is None else self.process.activity())

    @property
    def check_due_s(self) -> float:
        """The monotonic time from which :meth:`check_health` must be called on every tick."""
        return self._detector.check_due_s

    @property
    def is_responsive(self) -> bool:
        """True if it is connected and its event loop ticked recently, so a request would be answered soon."""
        return self.control is not None and self._detector.is_responsive(time.monotonic())

    async def start(self) -> bool:
        """Adopt the running process, or start one. Return True if it was adopted."""
        self.failures.note_start()
        process_info = self.directory.find_process(self.id)
        self.process = InstanceProcess.adopt(process_info["pid"]) if process_info is not None else None
        adopted = self._adopted = self.process is not None
        if self.process is None:
            self.process = await InstanceProcess.start(self._forks, self.directory, self.id, self._root)
        self._detector = self._new_detector()
        if adopted:  # start the heartbeat timer now, because the process may already be hung
            self._detector.record_heartbeat(time.monotonic(), 0.0)
        self.heartbeat, self.assigned, self.is_stepping_down = {}, None, False
        return adopted

    async def connect(self, heartbeat_port: int, *, timeout_s: float) -> InstanceReport | None:
        """Connect to the process's control server and return its status, or None if the process exits first.

        Raises:
            ControlError: the process has not responded within `timeout_s`.
        """
        process = self.process
        assert process is not None
        deadline_s = time.monotonic() + timeout_s
        while not process.exited.is_set():
            process_info = self.directory.find_process(self.id)
            if process_info is not None and process_info["pid"] == process.pid:
                status = await self._try_hello(process_info["control_port"], heartbeat_port)
                if status is not None:
                    self._detector.record_heartbeat(time.monotonic(), 0.0)
                    return status
            if time.monotonic() > deadline_s:
                raise ControlError(f"instance {self.id} did not come up within {timeout_s:g} s")
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(process.exited.wait(), 0.02)
        return None

    async def _try_hello(self, control_port: int, heartbeat_port: int) -> InstanceReport | None:
        """Send `hello` and return the instance's status, or None if the caller should retry."""
        try:
            client = await ControlClient.connect(control_port, self.directory.token())
        except ControlError as error:
            log.info("instance %s: %s", self.id, error)
            await asyncio.sleep(0.1)
            return None
        try:
            status = await client.call(
                InstanceRpc.hello(
                    heartbeat_port=heartbeat_port, follows_upgrade=self.follows_upgrade, peers=self.list_peers()
                )
            )
        except ControlError as error:
            log.info("instance %s: %s", self.id, error)
            client.close()
            return None
        self.heartbeat, self.control = {}, client
        self.merge_report(status)
        return status

    def forget_key(self) -> None:
        """Drop the reference to the root key. This handle must not start another process afterwards."""
        self._root = None

    def handle_exit(self) -> float:
        """Clear the state of the exited process, and return the seconds to wait before restarting it."""
        assert self.process is not None
        uptime_s = time.monotonic() - self.process.started_s
        if self.control is not None:
            self.control.close()
        self.control, self.process, self.heartbeat, self.is_writer, self.assigned = None, None, {}, False, None
        self._link_port, self.is_following = 0, False
        self.exits += 1
        return self._backoff.next_delay_s(uptime_s)

    def status(self) -> InstanceStatus:
        """Return one entry of `instances` in `aurora-mysql status`."""
        state = self.heartbeat.get("state", "starting") if self.process is not None else "stopped"
        if self.heartbeat.get("catching_up") and not self.accepts_writes:
            state = "starting"
        activity = self.heartbeat.get("row_store")
        if activity == "ready" and state == "starting":
            activity = "waiting"
        status: InstanceStatus = {
            "id": self.id,
            "role": "writer" if self.accepts_writes else "reader",
            "pid": self.process.pid if self.process is not None else None,
            "state": "stopping" if self.stopping and self.process is not None else state,
            "applied_lsn": self.heartbeat.get("applied_lsn", ZERO_LSN),
            "lag_ms": 0.0 if self.accepts_writes else self.heartbeat.get("lag_ms"),
            # An instance that is starting has nothing to load until it has heard from the writer.
            "warm_percent": self.heartbeat.get("warm_percent") if self.is_serving or not self.is_warm else 0.0,
            "is_warm": self.is_warm and self.is_serving,
            "row_store": activity,
            "has_tables": self.has_tables,
            "row_store_cache": self.heartbeat.get("row_store_cache"),
            "unfit_tables": self.heartbeat.get("unfit_tables", []),
            "uncopied_tables": self.heartbeat.get("uncopied_tables", []),
            "is_converted": self.heartbeat.get("is_converted", False),
            "checkpoint_hold": None,
            "checkpoint_problem": self.heartbeat.get("checkpoint_problem"),
            "discarded": self.heartbeat.get("discarded", []),
            "log_problems": self.heartbeat.get("log_problems", []),
            "postgresql_problems": self.heartbeat.get("postgresql_problems", []),
            "memory": self.heartbeat.get("memory"),
            "replication_error": self.heartbeat.get("replication_error") if self.is_writer else None,
            "modes": self.heartbeat.get("modes", []) if self.is_writer else [],
            "engine": self.heartbeat.get("engine"),
            "tier": self.spec.tier,
            "resources": self.heartbeat.get("resources"),
            "endpoint": format_endpoint(self.spec.host, self.spec.port),
            "listens_on": self._list_endpoints(),
        }
        if self.is_writer and self.is_following:
            status["is_leader"] = True
        return status

    def _list_endpoints(self) -> list[str]:
        if self.assigned is None:
            return []
        endpoints = {"cluster": self.assigned["cluster_endpoint"], "reader": self.assigned["reader_endpoint"]}
        return [name for name, is_assigned in endpoints.items() if is_assigned]
