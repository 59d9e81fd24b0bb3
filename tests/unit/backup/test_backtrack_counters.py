"""A backtrack reuses no AUTO_INCREMENT id, whatever has happened to the table since the target time."""

import asyncio
import time

from aurora_mysql.backup.backtrack import Backtrack
from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.sql.context.process_list import ProcessList
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.statements.show.information_schema.relations import SYSTEM_TABLES
from tests.support.redo_cluster import CLUSTER_ID, Node, new_volume
from tests.support.schema_session import Cluster

CREATE = "CREATE TABLE {t} (id INT AUTO_INCREMENT PRIMARY KEY, v INT)"
INSERT = "INSERT INTO {t} (v) VALUES (0), (0), (0)"
#: For each table, which has the id 1 at the target time: what happens afterwards, and the next id after the backtrack.
CASES = {
    "altered": ([INSERT, "ALTER TABLE {t} ADD z INT"], 5),
    "used_later": (["ALTER TABLE {t} MODIFY v BIGINT", INSERT], 5),
    "dropped": ([INSERT, "DROP TABLE {t}"], 5),
    "truncated": ([INSERT, "TRUNCATE {t}"], 5),
    "recreated": (["DROP TABLE {t}", CREATE, INSERT, "DROP TABLE {t}"], 4),
    "renamed": (["RENAME TABLE {t} TO {t}2", "ALTER TABLE {t}2 ADD z INT", INSERT.replace("{t}", "{t}2")], 5),
    "both_at_once": (["ALTER TABLE {t} ADD z INT, RENAME {t}2", INSERT.replace("{t}", "{t}2")], 5),
    "swapped": (["CREATE TABLE {t}2 LIKE {t}", "RENAME TABLE {t} TO {t}3, {t}2 TO {t}", INSERT], 4),
    "rolled_back": (["ALTER TABLE {t} ADD z INT", "BEGIN", INSERT, "ROLLBACK"], 5),
    "widened": ([INSERT, "ALTER TABLE {t} MODIFY id BIGINT AUTO_INCREMENT", "INSERT INTO {t} VALUES (1e12, 0)"], 5),
    "emptied": (["DROP TABLE {t}"], 2),
    "untouched": ([], 2),
}


class Client:
    def __init__(self, node):
        self.node, self.ctx, cluster = node, SessionContext(1, User("a"), database="d"), Cluster()
        variables = SystemVariables(cluster, node.engine)
        self._executor = Executor(InstanceServices(node.engine, cluster, ProcessList(), variables, SYSTEM_TABLES))

    async def run(self, *statements, t=""):
        return [result for sql in statements async for result in self._executor.execute(self.ctx, sql.format(t=t))]

    async def insert(self, table):
        return (await self.run("INSERT INTO {t} (v) VALUES (0)", t=table))[0].insert_id

    async def backtrack(self, until_us):
        node = self.node
        past = BackupHistory(node.root, CLUSTER_ID, node.engine.visible_lsn)
        backtrack = Backtrack(node.engine, past, node.volume.read, self.ctx, data_dir=node.root, close_sessions=list)
        await backtrack.run(until_us)


def test_ids_continue_after_all_successors_of_a_table(tmp_path):
    async def main():
        new_volume(tmp_path)
        writer, reader = await Node(tmp_path, "instance-1").open(), await Node(tmp_path, "instance-2").open()
        try:
            await writer.promote()
            client, grant = Client(writer), Grant("a", "%", "", "", frozenset({"ALL PRIVILEGES"}), True)
            delta = CatalogDelta(users={("a", "%"): User("a")}, grants={("a", "%", "", ""): grant})
            await writer.engine.schema.commit(client.ctx, delta, ())
            await client.run("CREATE DATABASE d")
            for name in CASES:
                await client.run(CREATE, t=name)
                await client.insert(name)
            await client.run("DELETE FROM emptied")
            target_us = time.time_ns() // 1000
            for name, (statements, _) in CASES.items():
                await client.run(*statements, t=name)
            await client.backtrack(target_us)
            expected = {name: following for name, (_, following) in CASES.items()}

            await reader.receiver.catch_up(writer.engine.visible_lsn)
            tables, peek = reader.engine.catalog.tables, reader.engine.auto_increment.peek
            assert {name: peek(tables["d", name]) for name in CASES} == expected
            assert {name: await client.insert(name) for name in CASES} == expected
            await client.backtrack(target_us)
            assert {name: await client.insert(name) - 1 for name in CASES} == expected
        finally:
            await reader.crash()
            await writer.crash()

    asyncio.run(main())
