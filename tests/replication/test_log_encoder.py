"""The conversion of redo to binary log events, without a server."""

import random

import pytest
import zstandard

from aurora_mysql.binlog import events
from aurora_mysql.binlog.decoder import EventDecoder
from aurora_mysql.catalog.model import BINLOG_STATE_KEY, Catalog, Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.engine.gtid_tags import TagSlot
from aurora_mysql.redo.codec import decode_body, encode_commit
from aurora_mysql.redo.record import Commit, RowsBefore, TableChange, diff_rows
from aurora_mysql.redo.spilled_changes import ChangeSpool
from aurora_mysql.replication.source.encoder import LogEncoder
from aurora_mysql.replication.source.layout import LogFile, Progress, define_state_table, omit_defaults
from aurora_mysql.replication.source.messages import Batch, LogOptions, RedoRecord
from tests.support.row_events import encode_commit_events, list_transactions, split_events

COLUMNS = tuple(Column(name, ColumnType("int")) for name in ("id", "a", "b"))
INDEXES = tuple(Index(name, (IndexPart(c.name),), True) for name, c in zip(("PRIMARY", "a", "b"), COLUMNS, strict=True))
TABLE = Table(1, "d", "t", COLUMNS, INDEXES)


def make_rows(generator):
    return {row[0]: row for row in zip(*(generator.sample(range(8), 6) for _ in COLUMNS), strict=True)}


@pytest.mark.parametrize("seed", range(30))
@pytest.mark.parametrize("spills", [False, True])
def test_no_step_of_the_row_order_violates_a_unique_key(seed, spills, tmp_path):
    generator = random.Random(seed)
    rows, wanted = make_rows(generator), make_rows(generator)
    deleted = [row for key, row in rows.items() if key not in wanted]
    before = RowsBefore([diff_rows(rows[key], row) if key in rows else None for key, row in wanted.items()], deleted)
    change = TableChange(1, list(wanted.values()), [row[:1] for row in deleted], before)
    commit = Commit(changes=[change])
    if spills:
        pairs = zip(change.upserts, before.upserts, strict=True)
        parts = [TableChange(1, [row], (), RowsBefore([old])) for row, old in pairs]
        parts.append(TableChange(1, (), change.deletes, RowsBefore(None, deleted)))
        spool = ChangeSpool(tmp_path, 0)
        assert encode_commit_events([TABLE], Commit(changes=[spool.add(change)])) == encode_commit_events(
            [TABLE], commit
        )
        commit = Commit(changes=list(map(spool.add, parts)))
    for old, new in list_transactions([TABLE], commit)[0]:
        if old is not None:
            assert rows.pop(old[0]) == old
        if new is not None:
            assert not any(row[column] == new[column] for row in rows.values() for column in range(3))
            rows[new[0]] = new
    assert rows == wanted


def test_the_gtids_of_failed_commits_become_empty_transactions():
    catalog = Catalog(tables={("d", "t"): TABLE, BINLOG_STATE_KEY: define_state_table(2)})
    outputs, options = [], LogOptions(1, False, 1 << 20)
    encoder = LogEncoder(catalog, Progress("11111111-2222-3333-4444-555555555555", 0, 1, 0, 0), None, outputs.append)
    (payload,) = encode_commit(Commit(changes=[TableChange(1, [(1, 2, 3)], (), RowsBefore())], counters={2: 4}))
    encoder.encode(Batch([], options, rotates=True))
    encoder.encode(Batch([RedoRecord(7, 1, True, payload)], options))
    data = b"".join(zstandard.decompress(chunk.data) for output in outputs for chunk in output.chunks)
    decoder, decoded, position = EventDecoder(), [], events.FIRST_POSITION
    while position < len(data):
        decoded += decoder.decode(data[position : position + events.HEADER.unpack_from(data, position)[3]])
        position = decoded[-1].header.end_position
    kinds = [event.number if isinstance(event, events.Gtid) else type(event).__name__ for event in decoded[2:]]
    assert kinds == [1, "Query", "Query", 2, "Query", "Query", 3, "Query", "Ignored", "Ignored", "Rows", "Xid"]
    assert outputs[-1].progress[1:] == (7, 4, 1, len(data), ())


def test_a_stored_value_that_mysql_cannot_hold_becomes_an_incident_and_the_log_continues(tmp_path):
    table = Table(1, "d", "t", (COLUMNS[0], Column("j", ColumnType("json"))), INDEXES[:1])
    rows = [(1, f'{{"{"k" * 70000}": 1}}'), (2, "1")]
    commit = Commit(changes=[TableChange(1, rows, (), RowsBefore(), b"\0\0\1\0")])
    kinds = [events.EventType(event[4]).name for event in encode_commit_events([table], commit, 2)]
    assert kinds == ["GTID", "INCIDENT", "GTID", "QUERY", "ROWS_QUERY", "TABLE_MAP", "WRITE_ROWS", "XID"]
    spilled = Commit(changes=[ChangeSpool(tmp_path, 0).add(TableChange(1, rows, (), RowsBefore()))])
    assert [events.EventType(event[4]).name for event in encode_commit_events([table], spilled)] == kinds[:2]


def test_each_transaction_of_a_group_has_its_own_gtid():
    other = Table(2, "d", "u", COLUMNS, INDEXES)
    changes = [
        TableChange(1, [(1, 1, 1), (2, 2, 2)], [(3,)], RowsBefore([None, (1, 5)], [(3, 3, 3)]), b"\2\0\0\0\1\0"),
        TableChange(2, [(4, 4, 4)], (), RowsBefore(), b"\0\0"),
    ]
    (payload,) = encode_commit(Commit(changes=changes))
    assert list_transactions([TABLE, other], decode_body(payload[1], payload[2:]), 4) == [
        [],  # the GTID of a commit that has failed
        [(None, (1, 1, 1)), (None, (4, 4, 4))],
        [((2, 5, 2), (2, 2, 2))],
        [((3, 3, 3), None)],
    ]


def test_each_tag_has_its_own_numbers_and_a_new_encoder_continues_them():
    catalog = Catalog(tables={("d", "t"): TABLE, BINLOG_STATE_KEY: define_state_table(2)}, major_version="8.4")
    outputs = []
    options = LogOptions(1, False, 1 << 20)
    progress = Progress("11111111-2222-3333-4444-555555555555", 0, 1, 0, 0)
    LogEncoder(catalog, progress, None, outputs.append).encode(Batch([], options, rotates=True))
    # The commits of a:2 and of the tag in slot 1 have failed.
    slots = TagSlot(0, "a", 2), None, TagSlot(2, "b" * 32, 2), TagSlot(0, "a", 4)
    for lsn, slot in enumerate(slots, 1):
        counters = {2: 2} if slot is None else slot.to_counters()
        (payload,) = encode_commit(Commit(changes=[TableChange(1, [(1, 2, 3)], (), RowsBefore())], counters=counters))
        encoder = LogEncoder(catalog, outputs[-1].progress, outputs[0].new_files[0], outputs.append)
        encoder.encode(Batch([RedoRecord(lsn, 1, True, payload)], options))
    data = b"".join(zstandard.decompress(chunk.data) for output in outputs for chunk in output.chunks)
    decoder = EventDecoder()
    decoded = [event for raw in split_events(data[events.FIRST_POSITION :]) for event in decoder.decode(raw)]
    gtids = [(one.source[37:], one.number, one.sequence_number) for one in decoded if isinstance(one, events.Gtid)]
    assert gtids == [("a", 1, 1), ("", 1, 2), ("b" * 32, 1, 3), ("a", 2, 4), ("a", 3, 5)]


def test_a_log_of_engine_version_80_has_only_the_fields_that_earlier_releases_know():
    for kind, fields in ((Progress, ("id", 1, 2, 3, 4)), (LogFile, (1, 2, 3, 4))):
        assert omit_defaults(kind(*fields)) == kind(*fields).__reduce_ex__(5)[1] == fields
