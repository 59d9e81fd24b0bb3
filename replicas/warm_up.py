"""Delays a new reader's clients until its row store has the writer's tables."""

from __future__ import annotations

import asyncio
import logging
import time

from aurora_mysql.engine.engine import Engine
from replicas.receiver import Receiver

log = logging.getLogger(__name__)

_POLL_S = 0.02


async def wait_until_warm(engine: Engine, receiver: Receiver, timeout_s: float) -> None:
    """Return when the row store is warm, after `timeout_s`, or when this instance follows no writer."""
    warming, deadline_s = engine.row_store.warming, time.monotonic() + timeout_s
    warming.update()
    while not (warming.is_warm and receiver.knows_stored_tables) and not engine.is_writer and receiver.target[0]:
        if time.monotonic() >= deadline_s:
            log.warning("accepting clients although the row store is only %g%% warm", warming.percent)
            return
        await asyncio.sleep(_POLL_S)
