"""A reader copies a peer's row store over a real socket, and falls back when that fails."""

import asyncio
import itertools
import json
import logging
import random
import sys
from contextlib import closing
from dataclasses import replace
from itertools import cycle, product
from types import SimpleNamespace

import pytest

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rowstore import load_policy, saved_state
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.rowstore.store_file import NEWEST, open_store
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from replicas import store_transfer, warm_up
from replicas.build_lock import BuildLock
from replicas.local_store_copy import copy_running
from replicas.store_transfer import Peer, StoreSender
from replicas.warm_up import WarmUp
from tests.support.engine_world import until
from tests.support.exhaustive import mark_variants
from tests.support.restartable import with_restartable

ROWS = 1500
RECEIVER = SimpleNamespace(knows_stored_tables=True, target=(1, 1))


@pytest.fixture(autouse=True)
def small_limits(monkeypatch, caplog):
    caplog.set_level(logging.INFO)
    monkeypatch.setattr(load_policy, "LARGE_TABLE_ROWS", 100)
    monkeypatch.setattr(store_transfer, "_STEP_BYTES", 16 << 10)
    for name in ("_RETRY_S", "_WITHDRAW_AFTER_S", "_FILL_POLL_S", "_COLD_CHECK_INTERVAL_S"):
        monkeypatch.setattr(warm_up, name, 0.001)


async def insert(writer, keys):
    await writer.run("INSERT INTO t VALUES " + ", ".join(f"({n}, {n % 7}, 'secret {n}')" for n in keys))
    await writer.load()
    flush(writer)


def flush(writer):
    writer.engine.row_store.file.flush(writer.engine.row_store.file.store, NEWEST)


class Pair:
    """A writer that sends its store, and a new reader. `loads` has the tables that the reader has built."""

    def __init__(self, writer, reader, port):
        self.writer, self.reader, self.warming = writer, reader, reader.row_store.warming
        self.warm_up, self.loads = WarmUp(reader, "token", 0.001), []
        self.warm_up.peers, self.asked = [Peer("first", port)], ""
        load = reader.row_store.loader._load
        reader.row_store.loader._load = lambda stored: self.loads.append(stored.keys.table.name) or load(stored)

    async def follow(self):
        volume = self.writer.volume
        commits = map(CommitAssembler().feed, volume.read(self.reader.visible_lsn + 1, volume.vdl))
        await self.reader.ingest(list(filter(None, commits)), volume.vdl)

    async def assert_filled(self):
        self.warming.update()
        if self.warm_up._task is None:
            self.warm_up.start(self.warm_up.peers)
        self.warm_up.mark_current()
        await until(lambda: self.warming.is_warm and not self.warming.needs_file.is_set())
        theirs = self.writer.get_stored()
        ours = self.reader.row_store.table(theirs.keys.table.id)
        await self.writer.settle()
        await self.reader.row_store.loader.wait_until_idle()
        for index in range(len(theirs.layout.indexes)):
            expected, found = (list(one.scan(index, [((), ())], NEWEST, 10**6)) for one in (theirs, ours))
            assert found == expected and len(found) >= ROWS
        assert not self.reader.row_store.file.incoming_path.exists()
        await until(lambda: not self.writer.engine.row_store.saver.is_held)


def with_pair(tmp_path, work, root_key=None, **reader_options):
    async def main(writer):
        await writer.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s VARCHAR(20), KEY (k))")
        await insert(writer, range(ROWS))
        sender = StoreSender(writer.engine.row_store)

        async def accept(stream, connection):
            header = json.loads(await stream.readline())
            pair.asked = header.get("instance")
            sender.accept(connection.transport, header)

        redo = RedoSource(writer.volume.id, writer.volume.read, has_peers=True)
        options = replace(writer.options, **reader_options)
        reader = await Engine.open(tmp_path / "r", instance_id="r", options=options, bootstrap=bootstrap, redo=redo)
        with closing(await asyncio.start_server(accept, "127.0.0.1", 0)) as server:
            pair = Pair(writer, reader, server.sockets[0].getsockname()[1])
            try:
                await pair.follow()
                await work(pair)
            finally:
                await pair.warm_up.stop()
                await sender.stop()
                await reader.close()

    with_restartable(tmp_path / "w", main, root_key=root_key)


def before_each_part(monkeypatch, action):
    send_part = store_transfer._Channel.send_part

    async def send(*arguments):
        await action()
        await send_part(*arguments)

    monkeypatch.setattr(store_transfer._Channel, "send_part", send)


def test_an_encrypted_store_is_copied_while_it_changes(tmp_path, monkeypatch):
    async def work(pair):
        rng, progress = random.Random(1), []

        async def change():
            await pair.writer.run(f"UPDATE t SET k = k + 1 WHERE id % 50 = {rng.randrange(50)}")
            if len(progress) == 2:
                await pair.writer.run("ALTER TABLE t ADD KEY (s)")
            flush(pair.writer)
            await pair.writer.save()
            await pair.follow()
            if progress:  # the socket's buffer could otherwise take the whole file before the reader has a part
                await until(lambda: pair.warming.copied_share)
            pair.warming.update()
            progress.append((pair.warming.activity, pair.warming.percent))

        before_each_part(monkeypatch, change)
        await pair.assert_filled()
        assert pair.loads == [] and any(activity == "copying" and percent > 0 for activity, percent in progress)
        assert b"secret" not in pair.reader.row_store.file.path.read_bytes()

    with_pair(tmp_path, work, RootKey.generate())


PEER_FAULTS = ("disconnects", "revokes", "lacks redo", "has a damaged header")


@pytest.mark.parametrize(
    ("fault", "has_second_peer"),
    mark_variants(product(PEER_FAULTS, [False, True]), default=list(zip(PEER_FAULTS, cycle([False, True])))),
)
def test_a_failed_copy_falls_back_to_another_peer_or_a_build(fault, has_second_peer, tmp_path, monkeypatch, caplog):
    async def work(pair):
        writer, store = pair.writer, pair.writer.engine.row_store

        async def fail():
            if pair.asked != "first":
                return
            await writer.run("UPDATE t SET k = k + 1 WHERE id = 1")
            await pair.follow()
            if fault == "disconnects":
                raise ConnectionResetError
            if fault == "revokes":
                store.saver.revoke("a test")
            elif fault == "lacks redo":
                writer.volume.records.clear()
            else:
                with store.file.path.open("r+b") as file:
                    file.write(bytes(8192))

        before_each_part(monkeypatch, fail)
        pair.warm_up.peers += [replace(pair.warm_up.peers[0], id="second")] * has_second_peer
        await pair.assert_filled()
        assert pair.loads == ([] if has_second_peer else ["t"])
        assert ("copied the row store of second" in caplog.text) == has_second_peer

    with_pair(tmp_path, work)


def test_a_copy_needs_no_redo_from_before_a_restore(tmp_path, monkeypatch):
    async def work(pair):
        async def change():
            await pair.writer.run("UPDATE t SET k = k + 1 WHERE id = 1")
            await pair.follow()

        pair.writer.volume.records.clear()
        before_each_part(monkeypatch, change)
        await pair.assert_filled()
        assert pair.loads == []

    with_pair(tmp_path, work)


def test_the_copy_begins_before_the_reader_has_replayed_the_redo(tmp_path):
    async def work(pair):
        await pair.writer.run("DELETE FROM t WHERE id = 1", "ALTER TABLE t ADD c INT", "INSERT INTO t (id) VALUES (-1)")
        await pair.writer.settle()
        table = pair.writer.get_stored().keys.table
        await until(pair.writer.engine.row_store.prepare_indexes(table, [["c"]]))
        pair.warm_up.start(pair.warm_up.peers)
        await until(lambda: pair.warming.activity == "catching up")
        await pair.follow()
        await pair.assert_filled()
        assert pair.loads == [] and not pair.reader.row_store.table(table.id).copy.last_layout.more_indexes

    with_pair(tmp_path, work)


@pytest.mark.parametrize("reason", ["its file has format", "it has closed the connection", "it has stopped responding"])
def test_a_peer_of_another_release_or_a_silent_one_leads_to_a_build(reason, tmp_path, monkeypatch, caplog):
    accept, silent = StoreSender.accept, []

    def answer(sender, transport, header):
        if "format" in reason:
            accept(sender, transport, {**header, "format": 0})
        elif "closed" in reason:
            transport.abort()
        else:
            silent.append(transport.get_extra_info("socket").dup())
            transport.abort()

    async def work(pair):
        await pair.assert_filled()
        assert pair.loads == ["t"] and f"can't be copied: {reason}" in caplog.text

    monkeypatch.setattr(StoreSender, "accept", answer)
    monkeypatch.setattr(store_transfer, "_OFFER_TIMEOUT_S", 0.05 if "stopped" in reason else 60)
    with_pair(tmp_path, work)
    for connection in silent:
        connection.close()


def test_a_file_that_does_not_fit_is_not_copied(tmp_path, caplog):
    async def work(pair):
        await pair.assert_filled()
        assert pair.loads == ["t"] and "can't be copied: it doesn't fit" in caplog.text

    with_pair(tmp_path, work, cache_file_bytes=0)


def test_a_lease_ends_when_the_file_grows_too_much(tmp_path, monkeypatch):
    monkeypatch.setattr(saved_state, "_MIN_GROWTH_BYTES", 0)

    async def work(pair):
        store = pair.writer.engine.row_store
        async with store.saver.hold() as lease:
            async with store.saver.hold():
                pass
            assert store.saver.is_held
            await pair.writer.run("ALTER TABLE t ADD wide MEDIUMBLOB")
            keys = itertools.count()
            while store.file.size_bytes <= 2 * lease.size_bytes:
                value = random.Random(key := next(keys)).randbytes(100_000).hex()
                await pair.writer.run(f"UPDATE t SET wide = x'{value}' WHERE id % 300 = {key}")
                await pair.writer.settle()
                flush(pair.writer)
            with pytest.raises(StorageError, match="grown too much"):
                lease.check()
            assert not store.saver.is_held

    with_pair(tmp_path, work)


def test_a_lease_ends_when_a_flush_needs_the_space_of_the_saved_state(tmp_path, monkeypatch):
    async def work(pair):
        store = pair.writer.engine.row_store
        async with store.saver.hold() as lease:
            native, keys = store.file.store, itertools.count()
            monkeypatch.setattr(store.file, "update_limit", lambda _: 0)
            native.set_file_limit(native.file_bytes + (256 << 10))
            table = native.create_table((["int", "bytes"], 2, [], [[(0, None)]], []))
            table.finish_load(0)
            await pair.writer.run("DROP TABLE t")
            await pair.writer.settle()
            while not native.is_erased:
                table.apply((), [(key := next(keys), random.Random(key).randbytes(4000))], 1, 1)
                native.flush(1 << 40)
            with pytest.raises(StorageError, match="needed the space"):
                lease.check()

    with_pair(tmp_path, work)


@pytest.mark.parametrize("does_builder_fail", [False, True])
def test_an_instance_waits_for_the_builder_on_its_machine(does_builder_fail, tmp_path, caplog):
    async def work(pair):
        builder, (peer,) = BuildLock(tmp_path / "lock"), pair.warm_up.peers
        assert builder.try_acquire()
        pair.warm_up = WarmUp(pair.reader, "token", 60, BuildLock(tmp_path / "lock"))
        pair.warm_up.start([replace(peer, has_tables=False)])
        pair.warm_up.mark_current()
        await pair.warm_up.wait_until_warm(RECEIVER, pytest.fail)
        assert "waiting for the row store of another instance" in caplog.text and pair.loads == []
        if does_builder_fail:
            builder.release()
        else:
            pair.warm_up.peers = [peer]
        await pair.assert_filled()
        assert pair.loads == (["t"] if does_builder_fail else [])
        builder.release()

    with_pair(tmp_path, work)


def test_a_clone_gets_no_state_that_is_later_than_itself(tmp_path):
    async def work(pair):
        file, port = pair.writer.engine.row_store.file, pair.warm_up.peers[0].port

        async def copy(newest):
            await asyncio.to_thread(copy_running, file.path, tmp_path / "copy", port, "token", newest, lambda: None)
            await until(lambda: not pair.writer.engine.row_store.saver.is_held)
            store = open_store((tmp_path / "copy").open("r+b"), None, 1 << 20)
            store.read_saved()
            return store.get_position()

        first = file.position
        assert await copy(first) == first
        await insert(pair.writer, [-1])
        assert await copy(first) == await copy((sys.maxsize, first[1])) == first
        assert await copy(file.position) == file.position != first
        with pytest.raises(StorageError, match="later than the clone"):
            await copy(first)

    with_pair(tmp_path, work)


def test_a_reader_waits_for_large_tables_only_while_a_peer_has_them(tmp_path):
    async def work(pair):
        overdue = asyncio.Queue()
        waiting = asyncio.create_task(pair.warm_up.wait_until_warm(RECEIVER, lambda: overdue.put(1)))
        await overdue.get()
        assert not waiting.done() and not pair.warming.has_tables
        (peer,) = pair.warm_up.peers
        pair.warm_up.peers = [replace(peer, has_tables=False)]
        await waiting
        pair.warm_up.peers = [peer]
        await pair.warm_up.wait_until_cold()
        await pair.assert_filled()
        await pair.warm_up.wait_until_warm(RECEIVER, pytest.fail)
        assert pair.warming.has_tables and not pair.warm_up.is_overdue

    with_pair(tmp_path, work)


def test_a_file_that_is_lost_later_is_copied_from_another_peer(tmp_path, caplog):
    async def work(pair):
        pair.warm_up.peers += [replace(pair.warm_up.peers[0], id="second")]
        await pair.assert_filled()
        file = pair.reader.row_store.file
        file.on_failure(file.store, StorageError("page 7 is damaged"))
        await pair.assert_filled()
        assert pair.loads == [] and "copied the row store of second" in caplog.text

    with_pair(tmp_path, work)
