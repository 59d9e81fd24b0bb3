"""Lists foreign keys for the row writer, and reports their violations."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count

from aurora_mysql.catalog.model import Catalog, ForeignKey, Table
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import accounts_of, has_privilege
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.required_privileges import ANY_TABLE_PRIVILEGE
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.printer import format_foreign_key
from aurora_mysql.sql.result import Value

_violation_numbers = count()


class ForeignKeyError(MySQLError):
    """Error 1451 or 1452, with the `key` of the table `child` and the `values` that violate it."""

    child: Table
    key: ForeignKey
    values: tuple[Value, ...]


def checks_parents(ctx: SessionContext) -> bool:
    return bool(ctx.variables.get("foreign_key_checks", True))


def list_children(catalog: Catalog, ctx: SessionContext, table: Table) -> Sequence[tuple[Table, ForeignKey]]:
    """Return the foreign keys that reference `table`, in the order in which they act."""
    children = catalog.referencing.get((table.database, table.name), ())
    if ctx.postponed_keys is not None:  # PostgreSQL's keys act in the order of their creation
        return children
    return sorted(children, key=lambda child: f"{child[0].database}/{child[1].name}")


def describe_violation(child: Table, fk: ForeignKey, table: Table, row: Row, *, is_orphan: bool) -> PostponedKey:
    """Describe a violation by a `row` of `table`, which is the child if it `is_orphan`, and otherwise the parent."""
    values = tuple(row[table.position[name.lower()]] for name in (fk.columns if is_orphan else fk.ref_columns))
    return PostponedKey(child, fk, values, is_orphan, next(_violation_numbers))


def build_error(catalog: Catalog, ctx: SessionContext, violation: PostponedKey) -> MySQLError:
    """Build error 1452 or 1216 for a row that has no parent, and 1451 or 1217 for one that a child references."""
    child, fk, _, is_orphan, _ = violation
    if is_orphan:
        tables = [(key.ref_database, key.ref_table) for key in child.foreign_keys]
    else:
        tables = [(one.database, one.name) for one, _ in catalog.referencing.get((fk.ref_database, fk.ref_table), ())]
    return _build_error(catalog, ctx, violation, tables)


def build_postponed_error(catalog: Catalog, ctx: SessionContext, violation: PostponedKey) -> MySQLError:
    child, fk, _, is_orphan, _ = violation
    other = (fk.ref_database, fk.ref_table) if is_orphan else (child.database, child.name)
    return _build_error(catalog, ctx, violation, [other])


def _build_error(
    catalog: Catalog, ctx: SessionContext, violation: PostponedKey, tables: list[tuple[str, str]]
) -> MySQLError:
    """Build an error that has details only if the user has some privilege on all `tables`."""
    child, fk, values, is_orphan, _ = violation
    accounts = accounts_of(catalog, ctx)
    if not all(has_privilege(catalog, accounts, ANY_TABLE_PRIVILEGE, *table) for table in tables):
        return mysql_error(ER.NO_REFERENCED_ROW if is_orphan else ER.ROW_IS_REFERENCED)
    plain = mysql_error(ER.NO_REFERENCED_ROW_2 if is_orphan else ER.ROW_IS_REFERENCED_2, format_foreign_key(child, fk))
    error = ForeignKeyError(plain.errno, plain.sqlstate, plain.message)
    error.child, error.key, error.values = child, fk, values
    return error
