"""Derive a view's columns from the result types of its SELECT."""

from __future__ import annotations

from aurora_mysql.catalog.model import Column, View
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.bind.metadata import derive_stored_type
from aurora_mysql.sql.compiler.queries import describe_query
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.bare_calls import parse_stored_view


def view_columns(view: View, ctx: SessionContext, services: InstanceServices) -> list[Column]:
    """Return the view's columns. For an invalid view, add warning 1356 and return none."""
    engine = services.engine
    plan_ctx = PlanContext(
        engine.catalog, view.database, ctx, engine, services, view.definition, needs=RequiredPrivileges()
    )
    try:
        results = describe_query(parse_stored_view(view.definition), plan_ctx)
    except MySQLError:
        # Omit the cause, which could name tables that the user may not see.
        ctx.warn("Warning", 1356, mysql_error(1356, view.database, view.name).message)
        return []
    columns = []
    for name, output in zip(view.columns, results, strict=False):
        base = output.column or Column(name, derive_stored_type(output))
        default = "0" if base.auto_increment else base.default
        columns.append(
            Column(
                name,
                base.type,
                nullable=output.nullable,
                default=default,
                default_is_expr=base.default_is_expr,
                comment=base.comment,
            )
        )
    return columns
