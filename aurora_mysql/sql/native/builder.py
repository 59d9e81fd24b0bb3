"""Binds the parts of a write or a locking read of one table, and compiles them to fragments of one program."""

from __future__ import annotations

from collections.abc import Iterable

from sqlglot import exp

from aurora_mysql.catalog.duckdb_schema import has_old_keys
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.keys import HASHED_TYPES, is_scannable
from aurora_mysql.engine.rowstore.layout import Positions
from aurora_mysql.sql.bind.nodes import get_bound
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.expressions import tree
from aurora_mysql.sql.expressions.literals import value_type
from aurora_mysql.sql.expressions.query_tree import Select
from aurora_mysql.sql.expressions.scope import Scope
from aurora_mysql.sql.native.refusal import NotNativeError, require, require_only
from aurora_mysql.sql.plan.indexes import describe_indexes
from aurora_mysql.sql.query.locking import LockClause
from aurora_mysql.sql.rows.assembler import Assembler, Data, Register
from aurora_mysql.sql.rows.queries import QueryCompiler
from aurora_mysql.sql.rows.searches import compile_choices, describe_index
from aurora_mysql.sql.translate.clauses.from_clause import FromClause
from aurora_mysql.sql.translate.select import new_translator


def find_positions(table: Table, names: Iterable[str]) -> Positions:
    return tuple(table.position[name.lower()] for name in names)


class CommandBuilder:
    """Builds one command. Its methods raise NotNativeError and NeedsDuckDB."""

    def __init__(self, ast: exp.Expression, plan_ctx: PlanContext) -> None:
        self.plan_ctx, self.selects = plan_ctx, new_translator(ast, plan_ctx)
        self.code = Assembler(len(plan_ctx.params), plan_ctx.settings.tzinfo)
        self.compiler = QueryCompiler(self.code, self.selects.planner)

    def find_table(self, node: exp.Expression) -> Table:
        """Return the base table that `node` names."""
        require(type(node) is exp.Table and isinstance(node.this, exp.Identifier), PythonReason.CLAUSE)
        require_only(node, "this", "db", "alias")
        table = self.plan_ctx.catalog.table(node.text("db") or self.plan_ctx.database, node.name)
        if table is None or table.temporary:
            raise NotNativeError(PythonReason.TABLE)
        return table

    def open_scope(self, table: Table, alias: str, parent: Scope | None = None) -> tuple[Scope, Register]:
        """Return a scope with a row of `table`, and the first of the registers that hold the row."""
        scope = Scope(parent=parent, database=self.plan_ctx.database)
        row = FromClause(self.selects, scope).base_table(table, alias, self.selects.builder.alias())
        scope.add(row.relations[0])
        scope.sources = row.bound
        return scope, self.allocate_row(row.relations[0].source, table)

    def allocate_row(self, source: tree.Source, table: Table) -> Register:
        registers = self.code.allocate_list(len(table.columns))
        self.compiler.columns.update({(source, at): register for at, register in enumerate(registers)})
        return registers[0]

    def bind(self, node: exp.Expression, scope: Scope) -> tree.Expr:
        # The types of the statement's literals select its plan, so a literal by itself needs no more.
        if (index := node.meta.get("param")) is not None and isinstance(node, exp.Literal):
            return tree.Parameter(value_type(self.plan_ctx.params[index + self.compiler.parameter_offset]), index=index)
        require(not node.find(exp.Query), PythonReason.CLAUSE)
        return get_bound(self.selects.translator.expr(node, scope))

    def bind_condition(self, node: exp.Expression, scope: Scope) -> tree.Expr:
        require(not node.find(exp.Query), PythonReason.CLAUSE)
        return self.selects.translator.bind_condition(node, scope)[1]

    def compile_fragment(self, expr: tree.Expr) -> Data:
        """Return the command's `Expr`."""
        if isinstance(expr, tree.Constant | tree.Parameter):
            return [None, self.compiler.compile(expr)]
        start = self.code.place(self.code.make_label())
        result = self.compiler.compile(expr)
        self.code.emit("Halt")
        return [start, result]

    def describe_lockable(self, table: Table, positions: Positions) -> Data:
        """Describe the index that finds values of these columns, which must be able to name a lock."""
        require(is_scannable(table) and not has_old_keys(table), PythonReason.TABLE)
        by_values = describe_indexes(table).layout.by_values
        require(all(table.columns[at].type.name in (*HASHED_TYPES, "enum") for at in positions), PythonReason.INDEX)
        require(positions in by_values, PythonReason.INDEX)
        return describe_index(self.code, table, by_values[positions].number, positions, is_sorted=False)

    def describe_locked_search(self, select: Select, first_register: Register, lock: LockClause) -> Data:
        """Return the `LockedSearch` of a block that gives whole primary or unique keys, which need no gap lock."""
        loops = self.selects.planner.plan(select).loops
        (loop,) = loops.loops
        search = loop.search
        if search is None or search.only_range is None or not search.has_unique_keys:
            raise NotNativeError(PythonReason.GAP_LOCK)
        table, (index, _), given = search.table, search.scans[0], search.only_range.restrictions
        has_prefix = any(part.length for one in table.indexes if one.name == index.name for part in one.parts)
        require(len(given) == index.declared and not has_prefix, PythonReason.GAP_LOCK)
        filters = [self.compile_fragment(condition) for condition in (*loops.filters, *loop.filters)]
        with self.code.in_prologue():
            keys = [compile_choices(self.compiler, one) for one in given]
        return {
            "index": self.describe_lockable(table, index.positions[: index.declared]),
            "keys": keys,
            "primary_key": self.describe_lockable(table, table.key_positions),
            "first_register": first_register,
            "width": len(table.columns),
            "filters": filters,
            "is_exclusive": lock.mode == "X",
            "may_wait": not (lock.nowait or lock.skip_locked),
            "limit": None if select.limit is None else self.compiler.compile(select.limit),
        }
