"""Convert commits to binary log events and read those back, without a server."""

from dataclasses import replace

from aurora_mysql.binlog import encoder, events
from aurora_mysql.binlog.decoder import EventDecoder
from aurora_mysql.binlog.row_reader import RowReader
from aurora_mysql.catalog.model import BINLOG_STATE_KEY, Catalog
from aurora_mysql.core._native import EventWriter
from aurora_mysql.replication.source.layout import define_state_table
from aurora_mysql.replication.source.transactions import BEGIN, COMMIT, TransactionWriter

STATE_ID = 1_000_000


def split_events(data):
    position = 0
    while position < len(data):
        yield (event := data[position : position + events.HEADER.unpack_from(data, position)[3]])
        position += len(event)


def encode_commit_events(tables, commit, gtids=1):
    """Return the events of a commit that has `gtids` transactions, each with its header."""
    log = EventWriter(bytes(16), 80033, (0, 1), (0, 0), BEGIN, COMMIT)
    named = {(table.database, table.name): table for table in tables}
    catalog = Catalog(tables={**named, BINLOG_STATE_KEY: define_state_table(STATE_ID)})
    TransactionWriter(catalog, log).add(replace(commit, counters={STATE_ID: 1 + gtids}), 1, full_metadata=False)
    return list(split_events(b"".join(data for _, _, data in log.take_chunks(True))))


def list_transactions(tables, commit, gtids=1):
    """Return the rows before and after each change of each transaction, in the order of the log."""
    decoder, transactions = EventDecoder(), []
    description = encoder.encode_format_description("8.0.33")
    next(decoder.decode(encoder.frame_event(events.EventType.FORMAT_DESCRIPTION, description, 0, 1, 0)))
    for data in encode_commit_events(tables, commit, gtids):
        for event in decoder.decode(data):
            if isinstance(event, events.Gtid):
                transactions.append([])
            elif isinstance(event, events.Rows):
                table = next(table for table in tables if table.id == event.table_map.table_id)
                transactions[-1] += RowReader(event.table_map, table).read(event)
    return transactions
