"""Express a join view's CHECK OPTION for an updated row in terms of the row's old values."""

from __future__ import annotations

from collections.abc import Mapping

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.sql.statements.row_expressions.stored_expressions import parse_stored_expression

#: The new values of columns, by the table's alias and the column's name, both in lower case.
Assigned = dict[tuple[str, str], exp.Expression]


def substitute_new_values(condition: exp.Expression, assigned: Assigned, tables: Mapping[str, Table]) -> exp.Expression:
    """Return `condition` with the new values of assigned columns, and of generated columns that depend on them."""
    values = dict(assigned)

    def substitute(node: exp.Expression) -> exp.Expression:
        value = values.get((node.table.lower(), node.name.lower())) if isinstance(node, exp.Column) else None
        return node if value is None else exp.Paren(this=value.copy())

    for alias, table in tables.items():
        for column in table.columns:
            if column.generated is None:
                continue
            expression = parse_stored_expression(column.generated)
            sources = list(expression.find_all(exp.Column))
            if any((alias.lower(), source.name.lower()) in values for source in sources):
                for source in sources:
                    source.set("table", exp.to_identifier(alias, quoted=True))
                values[alias.lower(), column.name.lower()] = expression.transform(substitute)
    return condition.transform(substitute)
