"""Make a table of the cluster equal to the source's snapshot.

No progress is stored. A later attempt compares the rows that it finds with its own snapshot and keeps the equal chunks,
so neither an unknown commit outcome nor writes to the source can make it wrong.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from aurora_mysql.errors import ER
from aurora_mysql.migration.chunks import Chunks, choose_chunks, compute_checksums, find_differing_chunks
from aurora_mysql.migration.client import Client, MigrationError, StatementError
from aurora_mysql.migration.inventory import Column, Table
from aurora_mysql.migration.output import Progress
from aurora_mysql.migration.row_format import RowFormat, may_be_inexact

#: The amount of data in one transaction.
_FILE_BYTES = 24 << 20
#: Rows are converted in batches that fit into the processor's cache.
_BATCH_BYTES = 256 << 10
#: From this size on, rebuilding a table with its unique keys costs less than checking them during the load.
_LATE_UNIQUE_KEY_ROWS = 5_000_000
_UNIQUE_KEY = re.compile(r"^  (UNIQUE KEY (`(?:[^`]|``)+`) .*?),?$", re.M)
_ADVICE = "Correct it on the source or --exclude the table, and run the command again"


class TableCopier:
    """Copies tables. Each table has one loader, because a vectorized load locks the table."""

    def __init__(self, progress: Progress) -> None:
        self._progress = progress
        self.kept_rows: dict[Table, int] = {}

    def copy_table(self, source: Client, cluster: Client, table: Table) -> None:
        condition = self._delete_stale_rows(source, cluster, table)
        _drop_unique_keys(cluster, table)
        cluster.run("SET max_error_count = 65535")
        row_format = RowFormat(table)
        batches = source.stream_values(row_format.build_select(condition), _BATCH_BYTES)
        with ThreadPoolExecutor(1) as reader:
            rows, parts = _read_file(batches, row_format)
            while rows:
                upcoming = reader.submit(_read_file, batches, row_format)
                inserted = cluster.load(row_format.build_load(), parts)
                _check_warnings(cluster, table)
                if inserted != rows:
                    raise MigrationError(f"the cluster has stored {inserted} of {rows} rows")
                self._progress.add(rows)
                rows, parts = upcoming.result()
        _verify_text(source, cluster, table)
        _restore_unique_keys(cluster, table)

    def _delete_stale_rows(self, source: Client, cluster: Client, table: Table) -> str:
        """Delete the chunks that differ from the source, and return the condition for the rows to copy."""
        # The last load of a killed command may still be committing.
        cluster.run(f"LOCK TABLES {table.sql_name} WRITE")
        cluster.run("UNLOCK TABLES")
        if cluster.fetch_value(f"SELECT COUNT(*) FROM {table.sql_name}") == "0":
            return "TRUE"
        chunks = choose_chunks(source, table)
        present = compute_checksums(cluster, chunks)
        stale = find_differing_chunks(compute_checksums(source, chunks), present)
        kept_rows = sum(checksum.rows for number, checksum in enumerate(present) if number not in stale)
        if not kept_rows:
            cluster.run(f"TRUNCATE TABLE {table.sql_name}")
            return "TRUE"
        for number in stale:
            if present[number].rows:
                cluster.run(f"DELETE FROM {table.sql_name} WHERE {chunks.build_condition([number])}")
        self.kept_rows[table] = kept_rows
        self._progress.add(kept_rows)
        return chunks.build_condition(stale)


def _read_file(batches: Iterator[list[bytes]], row_format: RowFormat) -> tuple[int, list[bytes]]:
    """Return the number of rows and the lines for the next transaction."""
    rows, size, parts = 0, 0, []
    while size < _FILE_BYTES and (batch := next(batches, None)):
        parts.append(row_format.format_lines(batch))
        rows, size = rows + len(batch), size + len(parts[-1])
    return rows, parts


def _read_unique_keys(cluster: Client, table: Table) -> list[str]:
    return [name for _, name in _UNIQUE_KEY.findall(cluster.run(f"SHOW CREATE TABLE {table.sql_name}")[0][1])]


def _drop_unique_keys(cluster: Client, table: Table) -> None:
    """Drop the unique keys of a large table, because each block of a load would scan the table for duplicates."""
    if table.key is None or table.estimated_rows < _LATE_UNIQUE_KEY_ROWS:
        return
    for name in _read_unique_keys(cluster, table):
        try:
            cluster.run(f"ALTER TABLE {table.sql_name} DROP KEY {name}")
        except StatementError as error:
            if error.errno not in (ER.DROP_INDEX_FK, ER.WRONG_AUTO_KEY):
                raise


def _restore_unique_keys(cluster: Client, table: Table) -> None:
    present = _read_unique_keys(cluster, table)
    clauses = [f"ADD {clause}" for clause, name in _UNIQUE_KEY.findall(table.definition) if name not in present]
    if clauses:
        cluster.run(f"ALTER TABLE {table.sql_name} {', '.join(clauses)}")


def _verify_text(source: Client, cluster: Client, table: Table) -> None:
    """Fail if the load has changed text without a warning, such as a character that has two codes in cp932."""

    def find_differences(chunks: Chunks, *columns: Column) -> list[int]:
        chunks = replace(chunks, table=replace(table, columns=columns))
        return find_differing_chunks(compute_checksums(source, chunks), compute_checksums(cluster, chunks))

    columns = [column for column in table.columns if may_be_inexact(column)]
    if not columns or not find_differences(Chunks(table, []), *columns):
        return
    chunks = choose_chunks(source, table)
    column = next((column for column in columns if find_differences(Chunks(table, []), column)), columns[0])
    first = min(find_differences(chunks, *columns), default=0)
    place = f"column {column.name} ({column.charset}), in {chunks.describe(range(first, first + 1))}"
    raise MigrationError(f"the cluster can't store a value as it is: {place}. {_ADVICE}")


def _check_warnings(cluster: Client, table: Table) -> None:
    """Fail if the last load has changed or skipped a value, which LOAD DATA LOCAL reports only as a warning."""
    # The empty error value of an ENUM is stored exactly, in spite of its warning. A question mark may stand for a
    # character that the source can't show in a definition.
    harmless = tuple(
        f"Data truncated for column '{column.name}' "
        for column in table.columns
        if column.is_generated or (column.type == "enum" and "?" not in column.full_type)
    )
    for _, code, message in cluster.run("SHOW WARNINGS"):
        if int(code) != ER.WARN_DATA_TRUNCATED or not message.startswith(harmless):
            raise MigrationError(f"the cluster can't store a row as it is: {message}. {_ADVICE}")
