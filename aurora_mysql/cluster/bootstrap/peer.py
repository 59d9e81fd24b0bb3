"""Wait until this machine may found the cluster or has joined it. decision.py has the rules."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import math
import time
from collections.abc import Callable
from dataclasses import dataclass

from aurora_mysql.cluster.bootstrap import backups
from aurora_mysql.cluster.bootstrap.client import PeerClient
from aurora_mysql.cluster.bootstrap.decision import Answers, Found, Join, Wait, decide
from aurora_mysql.cluster.bootstrap.server import WaitingServer
from aurora_mysql.cluster.bootstrap.unfinished import UnfinishedAttempt
from aurora_mysql.cluster.fleet import join as joining
from aurora_mysql.cluster.fleet.forced_recovery import is_recovery_unfinished
from aurora_mysql.cluster.fleet.join import Admission, NodeOptions
from aurora_mysql.cluster.fleet.peer_messages import Phase
from aurora_mysql.cluster.fleet.region_join import without_other_bucket
from aurora_mysql.cluster.fleet.sidecars import SIDECARS
from aurora_mysql.cluster.fleet.signed_messages import read_secret
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.peer_list import parse_addresses, parse_peers
from aurora_mysql.cluster.state.waiting_reason import WaitingReason
from aurora_mysql.errors import AuroraError, ConfigError
from aurora_mysql.network import certificates
from aurora_mysql.network.addresses import is_local_address
from aurora_mysql.network.node_directory import NodeDirectory

_ROUND_INTERVAL_S = 0.5
_REPEAT_REASON_S = 30.0


class StoppedError(AuroraError):
    """The machine was told to stop before it had a cluster."""


@dataclass(frozen=True, slots=True)
class Founding:
    """This machine becomes the cluster's first, with the options `own`. If it has no data, it uses `cluster_id`.

    With `admission`, the cluster is a new region of an existing global database.
    """

    own: NodeOptions
    cluster_id: str
    admission: Admission | None = None


class PeerBootstrap:
    """Runs once, before the supervisor. The caller excludes other processes from the directory.

    Args:
        report: prints a line for the operator.
    """

    def __init__(
        self, config: ClusterConfig, directory: DataDir, stop: asyncio.Event, report: Callable[[str], None]
    ) -> None:
        self._config = config
        self._directory = directory
        self._stop = stop
        self._report = report
        self._peers = parse_peers(config.peers)
        self._node_dir = NodeDirectory(directory.root)
        self._attempt = UnfinishedAttempt(directory)
        self._reason_file = WaitingReason(directory)
        self._reason = ""
        self._admission: Admission | None = None
        self._reported_s = -math.inf

    async def run(self, own: NodeOptions, *, may_create: bool) -> Founding | None:
        """Return None once this machine is a member, or what the caller needs to make it the first one.

        Raises:
            AuroraError: the machine can't take part, or a restore has failed.
            StoppedError: `stop` was set.
        """
        self._attempt.undo()
        has_data = self._directory.exists()
        is_member = has_data and self._node_dir.exists
        if has_data:
            self._attempt.finish()
        else:
            self._directory.check_unused()
            self._directory.exclude_from_git()
        if is_member and not self._node_dir.has_expired:
            if len(self._node_dir.roster.machines) == 1 and self._needs_bucket():
                async with WaitingServer(self._config, self._peers, self._node_dir.own_machine.address, "founding"):
                    await self._adopt_bucket()
            return None
        read_secret(self._config.secret_file)  # a member needs no secret, so only now is a bad one an error
        if is_member:
            old = self._node_dir.own_machine
            own = NodeOptions(old.address, old.name, old.zone, old.region)
        own = dataclasses.replace(own, address=await self._find_own_address(own.address))
        is_founder = has_data and not is_member
        try:
            joining.check_address(self._config, own.address)
        except ConfigError as error:
            hint = "to run a separate cluster beside that of [machines] peers, start it with --port 0"
            raise ConfigError(f"{error}; {hint}" if is_founder else str(error)) from None
        phase: Phase = "expired" if is_member else "founding" if is_founder else "empty"
        async with WaitingServer(self._config, self._peers, own.address, phase) as server:
            with self._reason_file.published():
                if not await self._wait(server, own, phase, may_create=may_create and not is_member):
                    return None
                server.set_phase("founding")
                return await self._prepare_founding(own)

    async def _find_own_address(self, given: str) -> str:
        if given:
            if given not in self._peers:
                raise ConfigError(f"this machine's address, {given}, is not in [machines] peers")
            return given
        are_local = await asyncio.gather(*map(is_local_address, self._peers))
        local = [peer for peer, is_local in zip(self._peers, are_local, strict=True) if is_local]
        if not local:
            raise ConfigError(
                "none of [machines] peers is an address of this machine: correct its entry, or add one."
                f" The list has {', '.join(self._peers)}"
            )
        if len(local) > 1:
            raise ConfigError(f"{' and '.join(local)} are all addresses of this machine: choose one with --address")
        return local[0]

    async def _wait(self, server: WaitingServer, own: NodeOptions, phase: Phase, *, may_create: bool) -> bool:
        """Return True when this machine may found the cluster, and False when it has joined."""
        others = [peer for peer in self._peers if peer != own.address]
        is_founder = phase == "founding"
        earlier: Answers = {}
        while True:
            client = PeerClient(read_secret(self._config.secret_file), self._config.machine_port)
            answers = await client.fetch_states(others)
            match decide(self._peers, own.address, answers, earlier, has_data=is_founder, region=own.region):
                case Found():
                    reason = "" if is_founder else await self._describe_obstacle(may_create=may_create)
                    if not (reason or is_founder) and self._config.primary_peers:
                        reason = await self._try_found_region(client, own)
                    if not reason:
                        return True
                case Join() as step:
                    server.set_phase("joining")
                    if not (reason := await self._try_join(client, step, own)):
                        return self._admission is not None
                    server.set_phase(phase)
                case Wait(reason):
                    pass
            self._note_reason(reason)
            earlier = answers
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._stop.wait(), _ROUND_INTERVAL_S)
            self._check_stop()

    async def _describe_obstacle(self, *, may_create: bool) -> str:
        if not may_create:
            return "all other peers are empty, but this machine was started to join an existing cluster"
        own_id = self._attempt.read_cluster_id()
        is_restoring = bool(self._config.restore_from)
        if is_restoring and self._config.primary_peers:
            return "a secondary gets its data from the primary: remove [chunk_store] restore_from, or primary_peers"
        return await asyncio.to_thread(
            backups.describe_used_bucket, self._config.medium, own_id, is_restoring=is_restoring
        )

    async def _try_join(self, client: PeerClient, step: Join, own: NodeOptions) -> str:
        """Return an empty string after joining, and otherwise the reason for the failure."""
        state = self._directory.load() if self._directory.exists() else None
        if state is None:
            joining.check_no_manager_state(self._directory)
        elif state.cluster_id != step.cluster_id:
            raise ConfigError(f"{self._directory.root} is of another cluster than the peers: use an empty directory")
        key = certificates.new_key()
        request = joining.build_request(self._config, own, key)
        request["position"] = self._peers.index(own.address)
        try:
            response = await client.join(step.address, request)
        except ConfigError as error:
            return f"{step.address} has not admitted this machine: {error}"
        if "founding" in response:
            if state is not None:
                raise ConfigError(f"{self._directory.root} is of a region that was removed: use an empty directory")
            self._admission = Admission(response, key)
            return ""
        if state is not None and response["roster"]["version"][0] != self._node_dir.roster.version[0]:
            # A region that release 0.6 has promoted keeps its id, but reuses LSNs that these files may have.
            self._node_dir.mark_removed(has_expired=False)
            self._node_dir.check_member()
        self._attempt.begin()
        state = joining.install_response(self._config, self._directory, response, key, state)
        self._attempt.finish()
        self._report(f"joined as {state.machine}")
        return ""

    async def _try_found_region(self, client: PeerClient, own: NodeOptions) -> str:
        """Ask the machines of `primary_peers` to admit this region. Return an empty string, or why none has."""
        key, refusals = certificates.new_key(), []
        request = joining.build_request(self._config, own, key)
        request |= {"position": self._peers.index(own.address), "is_first": True}
        for address in parse_addresses(self._config.primary_peers):
            try:
                state = (await client.fetch_states([address]))[address]
                if isinstance(state, str) or state.get("region") in (None, own.region):
                    raise ConfigError(state if isinstance(state, str) else "it is not a member of another region")
                self._admission = Admission(await client.join(address, request), key)
                return ""
            except ConfigError as error:
                refusals.append(f"{address}: {error}")
        return f"no machine of [machines] primary_peers has admitted region {own.region}; {'; '.join(refusals)}"

    async def _prepare_founding(self, own: NodeOptions) -> Founding:
        config = self._config
        cluster_id = self._attempt.begin()
        if config.restore_from and not self._directory.exists() and self._admission is None:
            self._note_reason(f"this machine restores the cluster from {config.restore_from}")
            staging_dir = self._attempt.staging_dir
            for line in await asyncio.to_thread(
                backups.restore, config, self._directory, staging_dir, self._check_stop
            ):
                self._report(line)
        if self._directory.exists() and self._needs_bucket():
            await self._adopt_bucket()
        name, zone = joining.choose_defaults(self._peers.index(own.address))
        return Founding(
            dataclasses.replace(own, name=own.name or name, zone=own.zone or zone), cluster_id, self._admission
        )

    def _needs_bucket(self) -> bool:
        """Return True for a stopped cluster that lacks the configured bucket, as after a restore or a recovery."""
        directory = self._directory
        state = directory.load()
        if state.medium.url or state.name != self._config.name or is_recovery_unfinished(directory):
            return False  # the start reports the last two
        is_running = any(map(directory.find_process, (*SIDECARS, *(spec.id for spec in state.members))))
        return bool(without_other_bucket(self._config, self._node_dir.regions).medium.url) and not is_running

    async def _adopt_bucket(self) -> None:
        await asyncio.to_thread(backups.move_to_bucket, self._directory, self._config.medium, self._check_stop)

    def _check_stop(self) -> None:
        if self._stop.is_set():
            raise StoppedError("stopped before this machine had a cluster")

    def _note_reason(self, reason: str) -> None:
        now_s = time.monotonic()
        if reason and (reason != self._reason or now_s - self._reported_s >= _REPEAT_REASON_S):
            self._report(f"waiting: {reason}")
            self._reason_file.write(reason)
            self._reason = reason
            self._reported_s = now_s
