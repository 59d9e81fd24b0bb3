"""Warn about table definitions that MySQL 8.0 rejects or deprecates, and about options that have no effect.

Only what a statement introduces is reported, so altering an old table doesn't repeat its warnings.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from sqlglot import exp

from aurora_mysql.catalog.model import Catalog, Check, ForeignKey, Table
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.functions.builtins import volatility_of
from aurora_mysql.sql.functions.registry import Volatility
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.parse.portability.extensions import extension
from aurora_mysql.sql.parse.portability.window import FormWarning
from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS
from aurora_mysql.sql.parse.tokens.lexer import tokenize
from aurora_mysql.sql.statements.ddl.alter_validation import list_referencing_keys
from aurora_mysql.sql.statements.ddl.foreign_keys import check_against_parent
from aurora_mysql.sql.statements.ddl.plan import DdlRun

#: Expressions that are certainly not conditions. Of function calls, only IF and similar ones are recognized.
_VALUES = (exp.Column, exp.Literal, exp.Add, exp.Sub, exp.Mul, exp.Div, exp.Mod, exp.Case, exp.If, exp.Cast)
_VALUE_FUNCTIONS = ("if", "ifnull", "coalesce", "nullif", "length", "char_length")


def warn_about_definition(
    run: DdlRun, options: Mapping[str, str], new: Table, old: Table | None = None, renamed: Collection[str] = ()
) -> None:
    """Add the warnings for a created or altered table. `renamed` has the old names of renamed columns."""
    catalog = run.catalog
    known = set() if old is None else set(_find_problems(old, catalog))
    warnings = [problem for problem in _find_problems(new, catalog) if problem not in known]
    if renamed:  # the keys of other tables still have the old column names
        warnings = [warning for warning in warnings if warning[0] != 3734]
    for check in () if old is None else old.checks:
        if referenced_columns(check.expression) & {name.lower() for name in renamed}:
            warnings.append(extension(3959, f"Renaming a column of the check constraint '{check.name}'"))
    for number, message in (*_option_warnings(options, new), *warnings):
        run.ctx.warn("Warning", number, message)


def _option_warnings(options: Mapping[str, str], table: Table) -> Iterator[FormWarning]:
    if options.get("ENGINE", "InnoDB").lower() != "innodb":
        yield 1266, f"Using storage engine InnoDB for table '{table.name}'"
    if options.get("ENCRYPTION", "N").upper() == "Y":
        yield 1235, "ENCRYPTION has no effect in aurora-mysql, where encryption is a setting of the whole cluster"
    if not options.get("TABLESPACE", "innodb_").startswith("innodb_"):
        yield 1235, "TABLESPACE has no effect in aurora-mysql"


def _find_problems(table: Table, catalog: Catalog) -> Iterator[FormWarning]:
    for check in table.checks:
        yield from _check_problems(check)
        yield from _check_action_problems(check, table)
    yield from _column_problems(table)
    yield from _index_problems(table)
    if not table.temporary:
        yield from _foreign_key_problems(table, catalog)


def _check_problems(check: Check) -> Iterator[FormWarning]:
    tokens = tokenize(check.expression)
    for position, token in enumerate(tokens):
        following = [later.text for later in tokens[position + 1 : position + 3]]
        is_call = token.kind == "word" and (following[:1] == ["("] or token.upper in BARE_FUNCTIONS)
        has_arguments = following[:1] == ["("] and following != ["(", ")"]
        if is_call and volatility_of(token.text, has_arguments) is not Volatility.IMMUTABLE:
            yield extension(3814, f"The function {token.text.lower()} in the check constraint '{check.name}'")
        elif token.kind in ("uservar", "sysvar"):
            yield extension(3816, f"A variable in the check constraint '{check.name}'")
    node = parse_one_mysql(f"SELECT {check.expression}").expressions[0].unnest()
    if isinstance(node, _VALUES) or (isinstance(node, exp.Anonymous) and node.name.lower() in _VALUE_FUNCTIONS):
        yield extension(3812, f"A value instead of a condition in the check constraint '{check.name}'")


def _check_action_problems(check: Check, table: Table) -> Iterator[FormWarning]:
    for fk in table.foreign_keys:
        changes_columns = fk.on_delete == "SET NULL" or fk.on_update in ("SET NULL", "CASCADE")
        if changes_columns and referenced_columns(check.expression) & {name.lower() for name in fk.columns}:
            yield extension(3823, f"The check constraint '{check.name}' on a column that '{fk.name}' changes")


def _column_problems(table: Table) -> Iterator[FormWarning]:
    if all(column.invisible for column in table.user_columns):
        yield extension(4028, "A table without a visible column")
    for column in table.columns:
        default = column.default if column.default_is_expr else None
        if default and "@" in default and any(token.kind in ("uservar", "sysvar") for token in tokenize(default)):
            yield extension(3772, f"A variable in the default of '{column.name}'")
        if column.auto_increment and column.type.name in ("float", "double"):
            yield 3856, f"AUTO_INCREMENT for the floating point column '{column.name}' is deprecated in MySQL 8.0."
        is_virtual = column.generated is not None and not column.generated_stored
        if is_virtual and table.primary is not None and column.name in table.primary.columns:
            yield extension(3106, "A virtual generated column in a primary key")


def _index_problems(table: Table) -> Iterator[FormWarning]:
    if table.key_index is not None and not table.key_index.visible:
        yield extension(3522, "An invisible index that serves as the primary key")
    seen = set()
    for index in table.indexes:
        shape = (index.parts, index.unique, index.kind)
        if index.name != "PRIMARY" and not index.generated:
            if shape in seen:
                yield 1831, f"Duplicate index '{index.name}' defined on the table '{table.database}.{table.name}'."
            seen.add(shape)


def _foreign_key_problems(table: Table, catalog: Catalog) -> Iterator[FormWarning]:
    """Check the keys from and to `table`. Those to it may have been defined before it existed."""
    links: list[tuple[Table, ForeignKey, Table]] = [(*link, table) for link in list_referencing_keys(table, catalog)]
    for fk in table.foreign_keys:
        parent = catalog.table(fk.ref_database, fk.ref_table)
        if parent is not None and (parent.database, parent.name) != (table.database, table.name):
            links.append((table, fk, parent))
    for child, fk, parent in links:
        try:
            check_against_parent(child, fk, parent)
        except MySQLError as error:
            yield error.errno, error.message
