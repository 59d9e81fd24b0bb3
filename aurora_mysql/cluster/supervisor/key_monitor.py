"""Check the encryption key periodically. Suspend the cluster while the key is unavailable, and resume it afterwards."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable

from aurora_mysql.cluster.process.status_document import EncryptionStatus
from aurora_mysql.cluster.state.cluster_key import open_keyrings, unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.supervisor.key_policy import INACCESSIBLE, KeyCheckResult, KeyPolicy
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError, KeyUnreachableError, StorageError

log = logging.getLogger(__name__)


class KeyMonitor:
    """Monitors the key for the supervisor of an encrypted cluster.

    Args:
        stop: stops every instance gracefully.
        resume: restarts the instances with the given root key.
    """

    def __init__(
        self,
        config: ClusterConfig,
        directory: DataDir,
        state: ClusterState,
        *,
        stop: Callable[[], Awaitable[None]],
        resume: Callable[[RootKey], Awaitable[None]],
    ) -> None:
        self._config, self._directory, self._state = config, directory, state
        self._stop, self._resume = stop, resume
        self._policy = KeyPolicy(config.key_check_interval_s, config.key_grace_s)
        self.reason = ""

    @property
    def stopped(self) -> bool:
        """True while the cluster is suspended because its key is unavailable."""
        return self._policy.stopped

    async def run(self) -> None:
        while True:
            await asyncio.sleep(self._policy.wait_s())
            root, answer = await asyncio.to_thread(self._check_key)
            decision = self._policy.decide(answer, time.monotonic())
            if decision == "stop":
                log.error("suspending the cluster: %s", self.reason)
                await self._stop()
                log.error("the cluster is suspended; it resumes automatically when its key is available again")
            elif decision == "resume" and root is not None:
                log.warning("the key is available again; resuming the cluster")
                await self._resume(root)

    def _check_key(self) -> tuple[RootKey | None, KeyCheckResult]:
        """Try to unlock the root key. The keyring is read every time, because the key may have been rotated."""
        try:
            root = unlock_cluster(self._directory, self._state, key=self._config.encryption_key)
        except AuroraError as error:
            # An unreadable keyring does not mean that the key was revoked.
            unreachable = isinstance(error, KeyUnreachableError | StorageError)
            self._set_reason(str(error))
            return None, "unreachable" if unreachable else "refused"
        self._set_reason("")
        return root, "usable"

    def _set_reason(self, reason: str) -> None:
        if reason and reason != self.reason:
            log.warning("%s", reason)
        self.reason = reason

    def document(self) -> EncryptionStatus:
        """Return the `encryption` object of `aurora-mysql status`."""
        try:
            key = open_keyrings(self._directory).newest(self._state.root_key_id).key
        except StorageError:
            key = ""
        state = INACCESSIBLE if self.stopped else "available"
        return {"enabled": True, "key": key, "state": state, "reason": self.reason}
