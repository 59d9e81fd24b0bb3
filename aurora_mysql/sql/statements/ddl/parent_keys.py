"""Apply restrict_fk_on_non_standard_key: from MySQL 8.4 on, a foreign key must refer to a whole unique key.

Only a statement that creates a nonstandard reference is checked, so tables that already have one can still be altered.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

from aurora_mysql.catalog.engine_versions import MYSQL_84
from aurora_mysql.catalog.model import Catalog, ForeignKey, Index, Table
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.foreign_keys import find_parent
from aurora_mysql.sql.statements.ddl.plan import DdlRun


def check_created_references(run: DdlRun, table: Table) -> None:
    """Check the foreign keys from and to a new table. Raises 6125."""
    if _is_checked(run):
        _check_own_keys(run, table, table.foreign_keys)
        check_waiting_children(run, run.catalog, (table.database, table.name), table)


def check_altered_references(run: DdlRun, altered: AlteredTable) -> None:
    """Check the foreign keys that ALTER TABLE adds, or whose unique key it removes. Raises 6125 and 1553."""
    if not _is_checked(run):
        return
    new = altered.table
    _check_own_keys(run, new, [fk for fk in new.foreign_keys if fk.name in altered.new_foreign_keys])
    for fk in altered.list_kept_references(run.catalog):
        index = _find_unique_key(altered.old, fk.ref_columns)
        if index is not None and _find_unique_key(new, altered.to_new_names(fk.ref_columns)) is None:
            _refuse_or_warn(run, fk, mysql_error(ER.DROP_INDEX_FK, index.name))
    if altered.target is not None:
        check_waiting_children(run, run.catalog, altered.target, new)


def check_waiting_children(run: DdlRun, catalog: Catalog, name: tuple[str, str], parent: Table) -> None:
    """Check the foreign keys that were defined before `parent` got this name. Raises 6125."""
    if _is_checked(run) and name not in catalog.tables:
        for _, fk in catalog.referencing.get(name, ()):
            _check_key(run, fk, parent)


@contextmanager
def report_missing_unique_key(run: DdlRun) -> Iterator[None]:
    """Replace error 1822, which asks for any index in the parent, if only a unique one would do."""
    try:
        yield
    except MySQLError as error:
        if error.errno != ER.FK_NO_INDEX_PARENT or not (_is_checked(run) and _is_restricted(run)):
            raise
        message = error.message.replace("Missing index", "Missing unique key", 1)
        raise MySQLError(ER.FK_NO_UNIQUE_INDEX_PARENT, error.sqlstate, message) from None


def _is_checked(run: DdlRun) -> bool:
    """Return False also for a statement that a replication source or PostgreSQL has accepted by its own rules."""
    ctx = run.ctx
    return run.catalog.engine_version >= MYSQL_84 and not ctx.origin_server_id and ctx.private_catalog is None


def _is_restricted(run: DdlRun) -> bool:
    return bool(run.ctx.get_variable("restrict_fk_on_non_standard_key"))


def _check_own_keys(run: DdlRun, table: Table, keys: Iterable[ForeignKey]) -> None:
    for fk in keys:
        if (parent := find_parent(table, fk, run.catalog)) is not None:
            _check_key(run, fk, parent)


def _check_key(run: DdlRun, fk: ForeignKey, parent: Table) -> None:
    if _find_unique_key(parent, fk.ref_columns) is None:
        _refuse_or_warn(run, fk, mysql_error(ER.FK_NO_UNIQUE_INDEX_PARENT, fk.name, fk.ref_table))


def _refuse_or_warn(run: DdlRun, fk: ForeignKey, error: MySQLError) -> None:
    if _is_restricted(run):
        raise error
    run.warn(ER.WARN_DEPRECATED_NON_STANDARD_KEY, fk.name)
    run.services.count_deprecated_use("fk_on_non_standard_key")


def _find_unique_key(table: Table, columns: Sequence[str]) -> Index | None:
    wanted = [(name.lower(), None) for name in columns]
    for index in table.indexes:
        if index.unique and [(part.column.lower(), part.length) for part in index.parts] == wanted:
            return index
    return None
