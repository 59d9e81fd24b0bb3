"""Test the events other than rows against recordings of real servers."""

import pytest

from aurora_mysql.binlog import encoder, events
from aurora_mysql.binlog.charsets import find_charset
from aurora_mysql.binlog.events import CHECKSUM_BYTES, HEADER_BYTES, EventType
from aurora_mysql.binlog.gtid import pack_uuid
from aurora_mysql.binlog.query_settings import OPTION_NO_FOREIGN_KEY_CHECKS
from aurora_mysql.binlog.wire import BinlogError
from aurora_mysql.core._native import EventWriter
from aurora_mysql.replication.source.transactions import BEGIN, COMMIT
from tests.support.binlog_recordings import RECORDED_KINDS, UUID, decode_all, load_recordings


def find(kind, script, wanted):
    return decode_all(load_recordings(kind)[script], wanted)


def decode_body(event_type, body, flags=0):
    description = load_recordings("mysql")["changes"][0]
    return decode_all([description, encoder.frame_event(event_type, body, 0, 1, 500, flags)])[1]


def test_encoded_events_are_what_mysql_writes():
    stream = load_recordings("mysql")["changes"]
    description, previous, gtid, _, _, _, xid, *_, rotate = decoded = decode_all(stream)
    major, minor, patch = map(int, description.server_version.split("."))
    version, start = major * 10000 + minor * 100 + patch, previous.header.end_position
    log = EventWriter(pack_uuid(gtid.source), version, (start, gtid.number), (0, 0), BEGIN, COMMIT)
    others = [(data[4], data[19:-4], int.from_bytes(data[17:19], "little")) for data in stream[3:7]]
    log.add_transaction(others, gtid.header.timestamp_s * 10**6, gtid.header.server_id, gtid.commit_time_us, False)
    assert log.take_chunks(True)[0][2].startswith(stream[2]) and log.offset == xid.header.end_position
    for event, body in (
        (description, encoder.encode_format_description(description.server_version)),
        (previous, encoder.encode_previous_gtids(previous.gtids)),
        (rotate, encoder.encode_rotate(rotate.file)),
    ):
        timestamp_s, event_type, server_id, _, end_position, flags = event.header
        framed = encoder.frame_event(event_type, body, timestamp_s, server_id, end_position, flags)
        assert framed == stream[decoded.index(event)]


@pytest.mark.parametrize("kind", RECORDED_KINDS)
def test_query_settings(kind):
    *_, alter, grant = queries = find(kind, "settings", events.Query)
    settings = alter.settings
    assert (alter.database, alter.sql[:11], alter.header.timestamp_s) == ("d", b"ALTER TABLE", 1700000000)
    assert settings.sql_mode == "ANSI_QUOTES,NO_ZERO_DATE"
    assert (settings.time_zone, settings.microseconds, settings.auto_increment) == ("+02:00", 250000, (3, 2))
    assert list(map(find_charset, settings.collation_ids)) == ["latin1", "latin1", "utf8mb4"]
    assert settings.flags2 & OPTION_NO_FOREIGN_KEY_CHECKS
    assert grant.settings.invoker == ("source_admin", "%")
    for query in queries:
        copy = decode_body(EventType.QUERY, encoder.encode_query(query.database, query.sql, query.settings))
        assert (copy.database, copy.sql, copy.settings) == (query.database, query.sql, query.settings)


@pytest.mark.parametrize("kind", RECORDED_KINDS)
def test_xa_and_statement_data(kind):
    [prepare] = find(kind, "xa", events.XaPrepare)
    assert (prepare.is_one_phase, prepare.xa_id) == (False, (7, b"g", b"b"))
    assert len(find(kind, "statement", events.StatementData)) == 1


def test_mariadb_events():
    [(previous,)] = [event.gtids for event in find("mariadb", "xa", events.MariadbGtidList)]
    prepare, commit = find("mariadb", "xa", events.MariadbGtidEvent)
    assert prepare.gtid == previous._replace(number=previous.number + 1)
    assert prepare.xa_id == commit.xa_id == (7, b"g", b"b")
    assert [query.settings.is_uncommitted_alter for query in find("mariadb", "two-phase", events.Query)] == [
        True,
        False,
    ]
    [query] = find("mariadb", "compressed query", events.Query)
    assert (query.header.type, query.sql) == (EventType.MARIADB_COMPRESSED_QUERY, b"CREATE TABLE z (a INT)")


def test_tagged_gtids():
    [gtid] = find("newest", "tag", events.Gtid)
    assert (gtid.source, gtid.number, gtid.original_commit_time_us) == (f"{UUID}:tag_1", 2**62, 5)
    [previous] = find("newest", "vector", events.PreviousGtids)
    assert previous.gtids.contains(gtid.source, gtid.number)
    assert previous.gtids.encode() == load_recordings("newest")["vector"][1][HEADER_BYTES:-CHECKSUM_BYTES]


def test_a_table_with_an_unsupported_type_can_be_skipped():
    [rows] = find("newest", "vector", events.Rows)
    assert (str(rows.table_map.formats[0]), find_charset(rows.table_map.collation_ids[1])) == ("vector", "utf8mb4")


def test_anonymous_gtid():
    clock = {"last_committed": 1, "sequence_number": 2, "commit_time_us": 9, "original_commit_time_us": 8}
    times = (9 | events.HAS_ORIGINAL_TIME).to_bytes(7, "little") + (8).to_bytes(7, "little")
    body = events.GTID_FIELDS.pack(0, b"", 0, 2, 1, 2) + times + b"\x50" + (80033).to_bytes(4, "little")
    event = decode_body(EventType.ANONYMOUS_GTID, body)
    assert event == events.Gtid(event.header, None, 0, **clock)


def test_heartbeats_and_incidents():
    old = decode_body(EventType.HEARTBEAT, encoder.encode_heartbeat("b.1"))
    new = decode_body(EventType.HEARTBEAT_V2, b"\1\3b.1\2\3\xfc\xf4\1\0")
    assert (old.file, old.position) == (new.file, new.position) == ("b.1", 500)
    assert decode_body(EventType.INCIDENT, b"\1\0\4lost").message == "lost"


@pytest.mark.parametrize("checksums", [True, False])
def test_checksums_are_optional(checksums):
    rotate = encoder.frame_event(EventType.ROTATE, encoder.encode_rotate("b.1"), 0, 1, 0, checksum=checksums)
    body = encoder.encode_format_description("8.0.33", checksums=checksums)
    stream = [rotate, encoder.frame_event(EventType.FORMAT_DESCRIPTION, body, 0, 1, 0), rotate]
    assert [event.file for event in decode_all(stream, events.Rotate)] == ["b.1", "b.1"]


def test_an_unknown_event_must_be_ignorable():
    assert isinstance(decode_body(99, b"?", events.IGNORABLE), events.Ignored)
    with pytest.raises(BinlogError, match="ends at position 500: event type 99 is not supported"):
        decode_body(99, b"?")
