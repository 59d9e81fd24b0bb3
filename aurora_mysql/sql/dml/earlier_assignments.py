"""Lets a SET item of UPDATE that DuckDB computes from the old row see the values of earlier items."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache, partial

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.sql.bind.stateful import READS_NEW_VALUE
from aurora_mysql.sql.bind.table_rows.target_rows import find_first_table
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.select.side_effects import Effects
from aurora_mysql.util.recursion_limit import stack_overrun_error

#: A chain of items that each read the previous one twice doubles in size with every item.
_MAX_COPIED_NODES = 20_000

_Values = dict[tuple[str, str], Callable[[], exp.Expression]]


class EarlierAssignments:
    """The SET items so far. As in MySQL, only those of the table that is changed while the join is read are visible.

    MySQL collects the changes of all other tables, and applies them afterwards.
    """

    def __init__(
        self, statement: exp.Expression, tables: Mapping[str, Table], effects: Effects | None, plan_ctx: PlanContext
    ) -> None:
        self._tables, self._effects, self._plan_ctx = tables, effects, plan_ctx
        self._values: _Values = {}
        self._copied_nodes = 0
        self._direct: str = statement.this.alias_or_name
        #: The items in the order in which they apply.
        self.items: list[exp.Expression] = statement.expressions
        if statement.this.args.get("joins"):
            self._direct = self._find_direct_table(statement)
            self.items = sorted(self.items, key=lambda item: not self._assigns_to(item, self._direct))

    def break_cycles(self) -> None:
        self._values.clear()

    def add(self, alias: str, name: str, value: exp.Expression) -> None:
        expand = partial(self._substitute_all, alias, dict(self._values), value)
        self._values[alias.lower(), name.lower()] = cache(expand)

    def is_read_by(self, alias: str, value: exp.Expression) -> bool:
        return any((alias.lower(), column.name.lower()) in self._values for column in value.find_all(exp.Column))

    def substitute(self, alias: str, value: exp.Expression) -> exp.Expression:
        """Return a value for the table `alias` as an expression over the old row. Raises 1436 if it gets too large."""
        return self._substitute_all(alias, self._values, value)

    def list_new_values(self) -> dict[tuple[str, str], exp.Expression]:
        """Return the last value of each assigned column, by its table's alias and its name in lower case."""
        return {column: expand() for column, expand in self._values.items()}

    def _substitute_all(self, alias: str, values: _Values, value: exp.Expression) -> exp.Expression:
        direct = self._direct.lower()

        def substitute(node: exp.Expression) -> exp.Expression:
            is_candidate = isinstance(node, exp.Column) and node.table.lower() in ("", direct)
            if not is_candidate or (expand := values.get((direct, node.name.lower()))) is None:
                return node
            if self._effects is not None and self._effects.is_stateful(expand()):
                # Evaluating the value again would repeat its effects.
                if alias == self._direct:
                    node.meta[READS_NEW_VALUE] = True
                return node
            self._copied_nodes += len(list_nodes(expand()))
            if self._copied_nodes > _MAX_COPIED_NODES:
                raise stack_overrun_error()
            return exp.Paren(this=expand().copy())

        return self._plan_ctx.track_temporary(value.transform(substitute))

    def _assigns_to(self, item: exp.Expression, alias: str) -> bool:
        if qualifier := str(item.this.text("table")):
            return qualifier.lower() == alias.lower()
        return alias in self._tables and self._tables[alias].column(item.this.name) is not None

    def _find_direct_table(self, statement: exp.Expression) -> str:
        """Return the alias of the table whose new values are visible, or '' if there is none or no item reads one."""
        names = [item.this.name.lower() for item in self.items]
        reads = (
            (at, one.name.lower()) for at, item in enumerate(self.items) for one in item.expression.find_all(exp.Column)
        )
        if not any(name in names[:at] or name in names[at + 1 :] for at, name in reads):
            return ""
        source, where, with_ = (part and part.copy() for part in map(statement.args.get, ("this", "where", "with_")))
        assert source is not None
        first = find_first_table(source, source.args.pop("joins"), where, with_, self._plan_ctx)
        if first is None or first[0] not in self._tables:
            return ""
        alias, search = first
        assigned = {
            search.table.position.get(one.this.name.lower()) for one in self.items if self._assigns_to(one, alias)
        }
        # A row whose key changes could be read again.
        return alias if search.is_one_row or all(assigned.isdisjoint(one.positions) for one, _ in search.scans) else ""
