"""Serve `aurora-mysql env --reset-key`. Its request is a file, so only the owner of the data directory can make it."""

from __future__ import annotations

import asyncio
import logging

from aurora_mysql.manager.core.administrator import ADMINISTRATOR, reset_administrator
from aurora_mysql.manager.core.context import Manager, Service
from aurora_mysql.util.timers import sleep_aligned

log = logging.getLogger(__name__)

_CHECK_INTERVAL_S = 1.0


async def serve_requests(manager: Manager) -> None:
    path = manager.directory.key_reset_path
    while True:
        if await asyncio.to_thread(path.exists):
            await reset_administrator(manager)
            log.warning("the access keys and policies of the IAM user %s have been reset", ADMINISTRATOR)
            await asyncio.to_thread(path.unlink, missing_ok=True)
        await sleep_aligned(_CHECK_INTERVAL_S)


SERVICE = Service("iam", tasks=[serve_requests])
