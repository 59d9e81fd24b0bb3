"""Make a table of the cluster equal to the source's snapshot.

No progress is stored. A later attempt compares the rows that it finds with its own snapshot and keeps the equal chunks,
so neither an unknown commit outcome nor writes to the source can make it wrong.
"""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from pymysql.constants import ER

from aurora_mysql.migration.chunks import choose_chunks, compute_checksums, find_differing_chunks
from aurora_mysql.migration.client import Client, MigrationError
from aurora_mysql.migration.inventory import Table
from aurora_mysql.migration.output import Progress
from aurora_mysql.migration.row_format import RowFormat

#: The amount of data in one transaction.
_BATCH_BYTES = 24 << 20


class TableCopier:
    """Copies tables. Each table has one loader, because a vectorized load locks the table."""

    def __init__(self, progress: Progress) -> None:
        self._progress = progress
        self.kept_rows: dict[Table, int] = {}

    def copy_table(self, source: Client, cluster: Client, table: Table) -> None:
        condition = self._delete_stale_rows(source, cluster, table)
        row_format = RowFormat(table)
        batches = source.stream_values(row_format.build_select(condition), _BATCH_BYTES)
        for rows, data in _read_ahead((len(batch), row_format.format_file(batch)) for batch in batches):
            inserted = cluster.load(row_format.build_load(), data)
            _check_warnings(cluster, table)
            if inserted != rows:
                raise MigrationError(f"the cluster has stored {inserted} of {rows} rows")
            self._progress.add(rows)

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


def _read_ahead(files: Iterator[tuple[int, bytes]]) -> Iterator[tuple[int, bytes]]:
    """Yield the files, reading the next one while the caller loads the current one."""
    with ThreadPoolExecutor(1) as pool:
        file = next(files, None)
        while file is not None:
            upcoming = pool.submit(lambda: next(files, None))
            yield file
            file = upcoming.result()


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
            advice = "Correct it on the source or --exclude the table, and run the command again"
            raise MigrationError(f"the cluster can't store a row as it is: {message}. {advice}")
