"""Connects an instance's load sampler to its history file, with the settings of the configuration and the manager."""

from __future__ import annotations

import asyncio
import logging

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.state.managed_overrides import LOAD, choose_load_retention_s
from aurora_mysql.load_history.history_file import locate_file
from aurora_mysql.load_history.writer import HistoryWriter
from aurora_mysql.monitoring.load_sampler import LoadSampler
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.util.threads import NoThreadError

log = logging.getLogger(__name__)

#: A stopping instance waits this long for the disk.
_STOP_TIMEOUT_S = 3.0


class LoadRecording:
    """Samples an instance from its creation until :meth:`stop`."""

    def __init__(self, instance: InstanceContext, services: InstanceServices) -> None:
        self._config, self._instance_id = config, name = instance.config, instance.spec.id
        path = locate_file(instance.directory.load_histories, name)
        self._writer = HistoryWriter(path, instance.root, config.load_retention_s, config.load_history_bytes)
        self.sampler = LoadSampler(services, name, self._writer.add)
        # The writer deletes what has expired when it starts, so it must know the manager's retention by then.
        instance.managed.watch(LOAD, self._apply_settings)
        try:
            self._writer.start()
            self.sampler.start()
        except NoThreadError as error:
            log.warning("the load is not sampled: %s", error)

    def _apply_settings(self, settings: dict[str, float] | None) -> None:
        self._writer.retention_s = choose_load_retention_s(self._config, settings, self._instance_id)

    async def stop(self) -> None:
        self.sampler.stop()
        await asyncio.to_thread(self._writer.stop, _STOP_TIMEOUT_S)
