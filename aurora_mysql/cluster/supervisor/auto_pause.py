"""Pause an idle cluster, and finish its resumption. docs/internals/design/cluster.md describes the steps."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import signal
import sys
import time
from collections.abc import Callable

from aurora_mysql.cluster.process.instance_rpc import PauseRpc, SettingsRpc
from aurora_mysql.cluster.process.measurement import Measurement
from aurora_mysql.cluster.process.methods import Request, Send
from aurora_mysql.cluster.process.paused_state import OpenListener, PausedState, compute_settings_digest
from aurora_mysql.cluster.process.rpc import ControlError, Handlers
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.process.status_document import InstanceStatus, StatusDocument, VolumeDocument
from aurora_mysql.cluster.process.supervisor_rpc import AutoPauseRpc, SupervisorRpc
from aurora_mysql.cluster.router.registry import list_routers
from aurora_mysql.cluster.state.auto_pause import (
    AUTO_PAUSE,
    PAUSE_SETTINGS,
    PAUSED,
    Activity,
    PauseSettings,
    PauseStatus,
)
from aurora_mysql.cluster.state.security_groups import API_RULES, FILE_RULES
from aurora_mysql.cluster.supervisor.listener_store import ListenerStore
from aurora_mysql.cluster.supervisor.pause_policy import IdleTimer, choose_interval_s
from aurora_mysql.cluster.supervisor.supervisor import Supervisor
from aurora_mysql.errors import AuroraError

log = logging.getLogger(__name__)

#: After this time the status shows why the cluster is not ready, and requests no longer wait for it.
_RESUME_TIMEOUT_S = 60.0
_RETURN_TIMEOUT_S, _ANSWER_TIMEOUT_S, _POLL_S = 10.0, 5.0, 0.02
#: These requests only observe the cluster.
_PASSIVE = (SupervisorRpc.volume, SupervisorRpc.measure, SupervisorRpc.is_ready, SettingsRpc.reload_settings)


class AutoPause:
    """Stands between the supervisor's control server and `handle`. Requests count as activity, like clients.

    Args:
        module: the module that the supervisor's fork server loads.
        paused: what the process has inherited, if it is resuming.
    """

    def __init__(
        self, supervisor: Supervisor, handle: Send, stop: asyncio.Event, module: str, paused: PausedState | None
    ) -> None:
        self._supervisor, self._handle, self._stop, self._module = supervisor, handle, stop, module
        self._group = supervisor.group
        self._timer, self._requests = IdleTimer(time.monotonic()), 0
        self._status = PauseStatus(state="active", delay_s=None, reasons=[], is_overdue=False, paused_s=0, resumed_s=0)
        self._manager_reasons: list[str] = []
        self._bucket_losses = [] if paused is None else paused.bucket_losses
        #: The status document while the cluster isn't active.
        self._document: StatusDocument
        self._active = asyncio.Event()
        self._store: ListenerStore | None = None
        if paused is None:
            self._active.set()
        else:
            self._document, self._store = paused.status, ListenerStore(supervisor.directory.run, paused.listeners)
            self._status["state"], self._status["paused_s"] = "resuming", paused.status[AUTO_PAUSE]["paused_s"]
            self._group.is_resuming = True
        self._status_handlers = Handlers(SupervisorRpc.status.bind(self._report_status))
        self._own_handlers = Handlers(AutoPauseRpc.delay_pause.bind(self._delay_pause))
        self._pausing_handlers = Handlers(
            SupervisorRpc.volume.bind(self._report_last_volume), SupervisorRpc.measure.bind(_measure_nothing)
        )
        supervisor.managed.watch(PAUSE_SETTINGS, self._apply_settings)

    def _apply_settings(self, settings: PauseSettings | None) -> None:
        self._status["delay_s"] = None if settings is None else float(settings["delay_s"])
        self._status["reasons"] = self._manager_reasons = [] if settings is None else list(settings["reasons"])
        self._status["is_overdue"], self._timer.active_s = False, time.monotonic()

    async def handle[R](self, request: Request[R]) -> R:
        """Serve a control request. One that needs the instances waits until they run."""
        if request.op in self._status_handlers:
            return await self._status_handlers.handle(request)
        if request.op in self._pausing_handlers and self._status["state"] == "pausing":
            return await self._pausing_handlers.handle(request)
        if request.is_for(SupervisorRpc.volume):
            await self._active.wait()
        is_from_router = request.is_for(SupervisorRpc.routes) and request.args.get("pid")  # only a router has a pid
        if request.is_for(*_PASSIVE) or is_from_router:
            return await self._handle(request)
        self._requests += 1
        try:
            await self._active.wait()
            return await (self._own_handlers.handle if request.op in self._own_handlers else self._handle)(request)
        finally:
            self._requests -= 1
            self._timer.active_s = time.monotonic()

    async def _delay_pause(self, duration_s: float) -> None:
        self._timer.delayed_until_s = time.monotonic() + duration_s

    async def _report_status(self, is_routine: bool = False) -> StatusDocument:
        request = SupervisorRpc.status(is_routine=is_routine)
        document = await self._handle(request) if self._active.is_set() else self._document
        is_shown = self._status["delay_s"] is not None or self._status["paused_s"]
        return {**document, AUTO_PAUSE: self._status} if is_shown else document

    async def _report_last_volume(self) -> VolumeDocument | None:
        return self._document["volume"]

    async def run(self) -> None:
        """Watch the cluster until cancelled, or until this process is replaced."""
        while True:
            try:
                if self._status["state"] == "resuming":
                    await self._finish_resuming()
                await asyncio.sleep(choose_interval_s(self._status["delay_s"] or _RESUME_TIMEOUT_S))
                if self._status["delay_s"] is not None and await self._is_idle(PauseRpc.report_activity()):
                    await self._try_pause()
            except (AuroraError, OSError) as error:
                log.warning("the cluster did not pause: %s", error)
                self._timer.active_s = time.monotonic()

    # -- pausing --------------------------------------------------------------------------------------------------

    async def _is_idle(self, request: Request[Activity]) -> bool:
        """Send `request` to the processes that serve clients, and return whether the cluster may pause now."""
        supervisor = self._supervisor
        if supervisor.fleet is None:
            names = [*self._group.members, *list_routers(supervisor.directory)]
        else:
            names = []  # the manager's reason says that it never pauses
        answers = await asyncio.gather(*(try_call_process(supervisor.directory, name, request) for name in names))
        activities = {
            name: answer or Activity(connections=0, opened=0, reasons=[f"{name} does not report its activity"])
            for name, answer in zip(names, answers, strict=True)
        }
        reasons, is_due = [*self._manager_reasons, *self._timer.observe(activities, time.monotonic())], self._is_due()
        is_steady = supervisor.is_settled or supervisor.fleet is not None  # the reasons of a start pass by themselves
        self._status["reasons"], self._status["is_overdue"] = reasons, is_due and is_steady and bool(reasons)
        return is_due and not reasons and supervisor.is_settled

    def _is_due(self) -> bool:
        delay_s = self._status["delay_s"]
        return delay_s is not None and self._timer.is_due(delay_s, time.monotonic()) and not self._requests

    async def _try_pause(self) -> None:
        supervisor = self._supervisor
        # The digest comes first, so that any change that the checks below have missed resumes the cluster.
        digest = await asyncio.to_thread(compute_settings_digest, supervisor.directory.root)
        await supervisor.managed.reload()
        async with self._group.exclusive():
            store = self._store = ListenerStore(supervisor.directory.run)
            try:
                # No client can come in once the listeners are lent, so the second report is final.
                if await self._is_idle(PauseRpc.lend_listeners()) and await self._is_idle(PauseRpc.report_activity()):
                    store.collect()
                    document = await self._handle(SupervisorRpc.status())
                    if document["volume"] is not None and self._is_due():
                        await self._pause(store, document, digest)
            finally:
                if self._status["state"] == "active":
                    log.info("the pause was cancelled, because the cluster is in use again")
                    store.end_loans()
                    await _wait_until(lambda: not store.listeners, _RETURN_TIMEOUT_S)
                    self._close_store()

    async def _pause(self, store: ListenerStore, document: StatusDocument, digest: str) -> None:
        """Stop the processes and replace this one. Return if the cluster is needed again before that, or must stop."""
        supervisor = self._supervisor
        log.info("pausing the cluster, which has been idle for %g s", self._status["delay_s"])
        self._document, self._status["state"] = _describe_paused(document), "pausing"
        self._active.clear()
        try:
            await supervisor.stop_processes()
            self._status["paused_s"] = time.time()
            await self._replace_process(store, digest)
        finally:
            self._status["state"], self._group.is_resuming = "resuming", True
            if not (self._stop.is_set() or supervisor.suspended):
                supervisor.start_processes()

    async def _replace_process(self, store: ListenerStore, digest: str) -> None:
        supervisor, directory = self._supervisor, self._supervisor.directory
        groups = {source: supervisor.managed.read(source) for source in (API_RULES, FILE_RULES)}
        state = PausedState(
            command=sys.orig_argv,
            module=self._module,
            data_dir=str(directory.root),
            log_path=str(directory.log("supervisor")),
            log_bytes=self._group.config.log_bytes,
            token=directory.token(),
            control=OpenListener("127.0.0.1", 0, supervisor.control.get_descriptor()),
            listeners=store.listeners,
            rules={source: list(group["rules"]) for source, group in groups.items() if group is not None},
            settings_digest=digest,
            status={**self._document, AUTO_PAUSE: {**self._status, "state": "paused"}},
            bucket_interval_s=self._group.config.bucket_check_interval_s,
            bucket_losses=self._bucket_losses,
        )
        # A handler would lose a signal that arrives just before the exec. There is nothing left to stop gracefully.
        handlers = {number: signal.signal(number, signal.SIG_DFL) for number in (signal.SIGTERM, signal.SIGINT)}
        try:
            await asyncio.sleep(_POLL_S)
            await _wait_until(lambda: self._requests > 0 or not supervisor.control.connections, _ANSWER_TIMEOUT_S)
            if not (self._requests or self._stop.is_set()) and compute_settings_digest(directory.root) == digest:
                log.info("the cluster is paused")
                state.pause()
        finally:
            for number, handler in handlers.items():
                signal.signal(number, handler)

    # -- resuming -------------------------------------------------------------------------------------------------

    async def _finish_resuming(self) -> None:
        supervisor = self._supervisor
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(supervisor.ready.wait(), _RESUME_TIMEOUT_S)
        self._status["state"], self._status["resumed_s"], self._group.is_resuming = "active", time.time(), False
        self._active.set()
        # A slow start still gets its clients, but an instance that can't start must not keep them waiting forever.
        await _wait_until(supervisor.ready.is_set, self._group.config.warm_timeout_s)
        self._close_store()
        self._timer.active_s = time.monotonic()
        if not supervisor.ready.is_set():
            raise ControlError("it has not finished resuming")
        log.info("the cluster has resumed")

    def _close_store(self) -> None:
        store, self._store = self._store, None
        if store is not None:
            store.close()


def _describe_paused(document: StatusDocument) -> StatusDocument:
    """Return the status of the cluster without its processes. The roles and the volume stay as they are."""
    instances: list[InstanceStatus] = [
        {**one, "state": PAUSED, "pid": None, "lag_ms": None, "warm_percent": None} for one in document["instances"]
    ]
    router = document["router"]
    return {
        **document,
        "instances": instances,
        "router": None if router is None else {**router, "state": PAUSED, "pid": None},
    }


async def _measure_nothing(local: bool = False) -> dict[str, Measurement]:
    """Return the measurements of a cluster whose instances are stopping for a pause."""
    return {}


async def _wait_until(is_done: Callable[[], bool], timeout_s: float) -> None:
    deadline_s = time.monotonic() + timeout_s
    while not is_done() and time.monotonic() < deadline_s:
        await asyncio.sleep(_POLL_S)
