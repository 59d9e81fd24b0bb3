"""Answer the writer's requests of a blue/green deployment: where blue's binary log ends, and what that log omits."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.process.instance_rpc import LogPosition
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import Commit
from aurora_mysql.replication.source.store import load_unlogged

#: The counters must fit in one message of the control protocol.
MAX_COUNTERS = 20_000


async def read_log_position(instance: InstanceContext, with_counters: bool) -> LogPosition:
    """Raises ControlError unless this instance is the writer, and logs its commits with their columns' names."""
    engine, binlog = instance.engine, instance.replication and instance.replication.binlog
    metadata = instance.server.services.variables.global_value("binlog_row_metadata")
    if not (binlog and binlog.is_readable and metadata == "FULL"):
        raise ControlError("the binary log is not on yet")
    try:
        # This comes first, so that a change in between counts as later than the position.
        unlogged = await load_unlogged(engine)
    except MySQLError as error:
        raise ControlError(f"ERROR {error.errno}: {error.message}") from None
    listed = _list_counters(engine) if with_counters else ()
    counters = {key: value for key, number in listed if (value := engine.auto_increment.counters.get(number))}
    if len(counters) > MAX_COUNTERS:
        raise ControlError(f"the cluster has more than {MAX_COUNTERS} AUTO_INCREMENT counters and sequences")
    return LogPosition(lsn=engine.visible_lsn, gtids=binlog.get_executed_gtids(), unlogged=unlogged, counters=counters)


async def raise_counters(engine: Engine, counters: Mapping[str, int]) -> bool:
    """Keep this cluster from generating values that another has handed out, even if no logged row has them."""
    own = engine.auto_increment.counters
    raised = {
        number: value
        for key, number in _list_counters(engine)
        if (value := counters.get(key, 0)) > (own.get(number) or 0)
    }
    try:
        if raised:
            await engine.commit_log.commit(Commit(counters=raised))
    except MySQLError as error:
        raise ControlError(f"ERROR {error.errno}: {error.message}") from None
    return True


def _list_counters(engine: Engine) -> Iterator[tuple[str, int]]:
    """Yield a key that all copies of the cluster share, and the local id, of each counter."""
    for key, table in engine.catalog.tables.items():
        if table.auto_increment_column is not None:
            yield _hash_name(key), table.id
    for stored in engine.catalog.objects.values():
        if stored.sequence is not None:
            yield _hash_name(stored.key), stored.sequence.counter_id


def _hash_name(name: tuple[str, ...]) -> str:
    return hashlib.blake2b(json.dumps(name).encode(), digest_size=8).hexdigest()
