"""The router process: it listens on the routing endpoint and follows the supervisor's routes."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal

from setproctitle import getproctitle, setproctitle

from aurora_mysql.cluster.process.instance_rpc import PauseRpc, RouterRpc, SettingsRpc
from aurora_mysql.cluster.process.issued_certificate import follow_issued_certificate
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError, ControlServer, Handlers
from aurora_mysql.cluster.process.security_rules import follow_security_groups
from aurora_mysql.cluster.process.server_options import build_server_options
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.router.registry import ROUTES_WAIT_S, format_retired_name
from aurora_mysql.cluster.state.auto_pause import Activity
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ROUTER, DataDir
from aurora_mysql.cluster.state.group_parameters import PARAMETERS, ParameterSettings
from aurora_mysql.cluster.state.identity import IDENTITY, Identity, IdentitySettings
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.session.routing.router import Router
from aurora_mysql.session.routing.routes import Routes
from aurora_mysql.sql.context.variables.tls_policy import TlsPolicy
from aurora_mysql.util.addresses import format_endpoint

log = logging.getLogger(__name__)

_RECONNECT_S = 0.05


class RouterService:
    """Runs a :class:`Router` until SIGTERM, or until it is retired and its last client has disconnected.

    Create it on the running loop. The constructor raises ConfigError if the TLS certificate can't be used.
    """

    def __init__(self, directory: DataDir, config: ClusterConfig, root: RootKey | None) -> None:
        self._directory, self._token = directory, directory.token()
        self._host, self._port = config.routing_host, directory.load().routing_port
        self._router = Router(build_server_options(directory, config, root))
        self._managed = ManagedSettings(directory, root)
        follow_security_groups(self._managed, self._router.firewall)
        follow_issued_certificate(self._managed, self._router.certificate)
        self._managed.watch(PARAMETERS, self._apply_parameters)
        self._routes: Routes | None = None
        self._name = ROUTER
        self._retired = asyncio.Event()
        self._moved = asyncio.Event()
        self._managed.watch(IDENTITY, self._set_identity)
        self.handlers = Handlers(
            RouterRpc.status.bind(self._report),
            RouterRpc.retire.bind(self._retire),
            SettingsRpc.reload_settings.bind(self._managed.reload),
            PauseRpc.report_activity.bind(self._report_activity),
            PauseRpc.lend_listeners.bind(self._lend_listeners),
        )

    async def run(self) -> None:
        """Take over the routing endpoint from the previous router, if one runs, and serve it.

        Raises:
            ConfigError: the address can't be bound.
        """
        stop = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
        control = ControlServer(self.handlers.handle, self._token)
        control_port = await control.start()
        self._moved.clear()
        await self._listen()
        self._directory.register_process(ROUTER, control_port, address=[self._host, self._port])
        await self._managed.reload()  # changes before the registration were not announced to this process
        works = (stop.wait(), self._wait_until_drained(), self._follow_routes(), self._follow_renames(control_port))
        tasks = [asyncio.create_task(work) for work in works]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            await done.pop()
        finally:
            for task in tasks:
                task.cancel()
            self._router.close()
            await control.stop()
        # Otherwise the file stays, because `stop` waits for the exit of the process that it names.
        if not stop.is_set():
            (self._directory.run / f"{self._name}.json").unlink(missing_ok=True)
        log.info("stopped")

    def _apply_parameters(self, settings: ParameterSettings | None) -> None:
        values = (settings or {}).get("cluster", {}).get("values", {})
        self._router.restrict_tls(TlsPolicy.from_parameters(values))

    def _set_identity(self, settings: IdentitySettings | None) -> None:
        if (identity := Identity.from_settings(settings)) is not None and identity.routing_host != self._host:
            self._host = identity.routing_host
            self._router.disconnect_clients()  # they have asked for a name that may now be another cluster's
            self._moved.set()

    async def _follow_renames(self, control_port: int) -> None:
        """Listen on each new address, as soon as the cluster that had it has released it."""
        while await self._moved.wait():
            self._moved.clear()
            if self._retired.is_set():
                continue
            self._router.stop_listening()
            try:
                await self._router.listen(self._host, self._port)
                self._directory.register_process(ROUTER, control_port, address=[self._host, self._port])
            except OSError as error:
                log.debug("cannot move to %s yet: %s", self._host, error)
                self._moved.set()
                await asyncio.sleep(_RECONNECT_S)

    async def _listen(self) -> None:
        # This comes last in the start, because the port refuses clients between the next two steps.
        await try_call_process(self._directory, ROUTER, RouterRpc.retire())
        try:
            await self._router.listen(self._host, self._port)
        except OSError as error:
            address = format_endpoint(self._host, self._port)
            raise ConfigError(f"cannot listen on {address} (routing endpoint): {error.strerror}") from None

    async def _report(self) -> dict[str, int]:
        return self._router.report()

    async def _report_activity(self) -> Activity:
        # The writer counts the connections that have ended.
        return Activity(connections=self._router.client_count, opened=0, reasons=[])

    async def _lend_listeners(self) -> Activity:
        self._router.listeners.lend()
        return await self._report_activity()

    async def _retire(self) -> bool:
        if not self._retired.is_set():
            self._name, run = format_retired_name(os.getpid()), self._directory.run
            (run / f"{ROUTER}.json").rename(run / f"{self._name}.json")
            self._router.stop_listening()
            self._retired.set()
        return True

    async def _wait_until_drained(self) -> None:
        await self._retired.wait()
        log.info("retired; serving the remaining clients until they disconnect")
        setproctitle(f"{getproctitle()} (retired)")
        await self._router.wait_until_empty()

    async def _follow_routes(self) -> None:
        """Apply the routes of whichever supervisor is running. Without one, the last routes stay in use."""
        while True:
            try:
                if (supervisor := self._directory.find_process("supervisor")) is not None:
                    client = await ControlClient.connect(supervisor["control_port"], self._token)
                    with contextlib.closing(client):
                        await self._poll_routes(client)
            except (ControlError, OSError) as error:
                log.debug("no routes from the supervisor: %s", error)
            await asyncio.sleep(_RECONNECT_S)

    async def _poll_routes(self, supervisor: ControlClient) -> None:
        while True:
            applied = None if self._routes is None else self._routes.to_json()
            request = SupervisorRpc.routes(pid=os.getpid(), applied=applied)
            answer = await supervisor.call(request, timeout_s=2 * ROUTES_WAIT_S)
            if answer is not None and (routes := Routes.from_json(answer)) != self._routes:
                self._routes = routes
                self._router.set_routes(routes)
