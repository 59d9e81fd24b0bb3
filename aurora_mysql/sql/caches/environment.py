"""The state of a session in which equal texts have the same plan."""

from __future__ import annotations

from typing import NamedTuple

from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.result import Value


class Environment(NamedTuple):
    """This is what a plan depends on, apart from its text and its `Dependencies`. It is a part of each cache's key."""

    database: str | None
    major_version: str
    lower_case_table_names: int
    settings: SessionSettings
    is_in_program: bool
    reads_lock: bool
    locks_program_reads: bool
    locks_value_reads: bool
    ngram_token_size: Value
    logs_table_scans: Value
    #: The connection's id and the version of its temporary tables, if it has any.
    temporary_tables: tuple[int, int] | None
