"""Add and remove readers as the `[auto_scaling]` section of the configuration asks. This needs no manager."""

from __future__ import annotations

import asyncio
import logging
import math
import re
import secrets
import time
from collections.abc import Callable

from aurora_mysql.cluster.members.scaling import INTERVAL_S, Capacity, LoadHistory, Metric, Policy, Rules, decide
from aurora_mysql.cluster.process.methods import Send
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.config import LAST_TIER, ClusterConfig
from aurora_mysql.errors import AuroraError

log = logging.getLogger(__name__)

#: The id marks a reader as auto scaling's own, for a later supervisor and for the other machines too.
_OWN_ID = re.compile(r"auto-scaling-[0-9a-f]{8}")
_RETRY_S = 10.0


def read_rules(config: ClusterConfig) -> Rules | None:
    """Return the configured rules, or None if auto scaling is off."""
    targets: dict[Metric, float] = {"cpu": config.target_cpu_percent, "connections": config.target_connections}
    policies = [
        Policy(metric, target, config.scale_out_cooldown_s, config.scale_in_cooldown_s, config.disable_scale_in)
        for metric, target in targets.items()
        if target
    ]
    return Rules(config.min_readers, config.max_readers, policies) if policies else None


class AutoScaler:
    """Measures the cluster and changes its readers through the supervisor's requests.

    Args:
        list_readers: returns the ids of all readers, or None unless this machine has the writer and is ready. Only one
            machine acts at a time for that reason.
    """

    def __init__(
        self,
        rules: Rules,
        request: Send,
        list_readers: Callable[[], list[str] | None],
    ) -> None:
        self._rules, self._request, self._list_readers = rules, request, list_readers
        self._history = LoadHistory()
        self._scaled_out_s = self._scaled_in_s = -math.inf

    async def run(self) -> None:
        while True:
            await asyncio.sleep(INTERVAL_S)
            try:
                await self.step()
            except AuroraError as error:
                log.warning("auto scaling failed, and tries again in %g s: %s", _RETRY_S, error)
                await asyncio.sleep(_RETRY_S)
            except Exception:
                log.exception("auto scaling failed unexpectedly")
                await asyncio.sleep(_RETRY_S)

    async def step(self) -> None:
        measurements = {} if self._list_readers() is None else await self._request(SupervisorRpc.measure())
        now_s, readers = time.monotonic(), self._list_readers()
        self._history.record(now_s, measurements)
        if readers is None or not measurements:
            return
        own = [name for name in readers if _OWN_ID.fullmatch(name) and name in measurements]
        is_changing = any(one["state"] != "available" for one in measurements.values())
        capacity = Capacity(len(readers), len(own), is_changing, now_s - self._scaled_out_s, now_s - self._scaled_in_s)
        decision = decide(self._rules, capacity, self._history.samples)
        if decision is None:
            return
        log.info("auto scaling from %d to %d readers: %s", len(readers), len(readers) + decision.change, decision.cause)
        for _ in range(decision.change):
            await self._request(SupervisorRpc.instance_add(id=f"auto-scaling-{secrets.token_hex(4)}", tier=LAST_TIER))
            self._scaled_out_s = time.monotonic()
        for _ in range(-decision.change):
            await self._request(SupervisorRpc.instance_remove(id=own.pop(), only_reader=True))
            self._scaled_in_s = time.monotonic()
