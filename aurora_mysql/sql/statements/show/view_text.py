"""Derive a view's columns, and format its SELECT as MySQL 8.0 does: ``select `t`.`a` AS `a` from `t` ``."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import resolve
from aurora_mysql.catalog.model import Column, View
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bind.metadata import derive_stored_type
from aurora_mysql.sql.bind.scope import ResolvedNames
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.compiler.queries import describe_query
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.bare_calls import parse_stored_view, strip_view_mark
from aurora_mysql.sql.parse.ddl.columns import parse_type
from aurora_mysql.sql.parse.ddl.printer import backtick, type_text
from aurora_mysql.sql.parse.grammar.operands import is_bare_word
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.ddl.views import is_valid_column_name
from aurora_mysql.sql.statements.show.expression_text import Printer, Unprintable, window_text
from aurora_mysql.sql.type_rules.stored_columns import format_zero_value


def view_text(view: View, ctx: SessionContext, services: InstanceServices, *, qualified: bool) -> tuple[str, bool]:
    """Return the formatted definition, and whether its column names match the view's (so no column list is needed).

    `qualified` also names the current database, as information_schema does. An invalid view is shown as written,
    unless it reads only one table.
    """
    names, omitted_database = ResolvedNames(), "" if qualified else ctx.database
    try:
        tree = parse_stored_view(view.definition, services.engine.catalog, view.database)
        try:
            describe_query(tree, _make_context(view, ctx, services), names=names)
            printer = _Printer(names, view, omitted_database)
        except MySQLError:
            printer = _InvalidViewPrinter(tree, view, omitted_database)
        text = printer.query(tree)
    except (MySQLError, Unprintable):
        return strip_view_mark(view.definition), False
    return text, list(view.columns) == printer.aliases[: len(view.columns)]


def view_columns(view: View, ctx: SessionContext, services: InstanceServices) -> list[Column]:
    """Return the view's columns. For an invalid view, add warning 1356 and return none."""
    try:
        tree = parse_stored_view(view.definition, services.engine.catalog, view.database)
        results = describe_query(tree, _make_context(view, ctx, services))
    except MySQLError:
        # Omit the cause, which could name tables that the user may not see.
        ctx.warn("Warning", ER.VIEW_INVALID, mysql_error(ER.VIEW_INVALID, view.database, view.name).message)
        return []
    columns = []
    for name, output in zip(view.columns, results, strict=False):
        if (base := output.column) is None:
            kind = derive_stored_type(output, view.collation, is_view=True)
            base = Column(name, kind, default=None if output.nullable else format_zero_value(kind))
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


def _make_context(view: View, ctx: SessionContext, services: InstanceServices) -> PlanContext:
    engine, needs = services.engine, RequiredPrivileges()
    return PlanContext(
        engine.catalog, view.database, ctx, engine, services, view.definition, needs=needs, defines_view=True
    )


class _Printer(Printer):
    introducer = ""

    def __init__(self, names: ResolvedNames, view: View, omitted_database: str) -> None:
        super().__init__()
        self.names, self.view, self.omitted_database = names, view, omitted_database
        #: The printed aliases of the outermost SELECTs.
        self.aliases: list[str] = []
        #: Names of the CTEs in scope.
        self.cte_names: list[str] = []

    # --- queries ---------------------------------------------------------------------------------------------

    def query(self, node: exp.Expression) -> str:
        outer_count = len(self.cte_names)
        prefix = self._with(node)
        try:
            if isinstance(node, exp.Select):
                return prefix + self._select(node)
            if isinstance(node, exp.SetOperation):
                return prefix + self._set_operation(node)
            if isinstance(node, exp.Subquery | exp.Paren) and not node.args.get("alias"):
                text, suffix = self.query(node.this), self._order_and_limit(node, {})
                is_plain = isinstance(node.this, exp.Select) and not any(
                    map(node.this.args.get, ("order", "limit", "with_"))
                )
                is_alone = not (prefix or suffix or isinstance(node.parent, exp.SetOperation | exp.Subquery))
                return prefix + text if is_alone or (is_plain and not suffix) else f"{prefix}({text}){suffix}"
        finally:
            del self.cte_names[outer_count:]
        raise Unprintable

    def _with(self, node: exp.Expression) -> str:
        with_ = node.args.get("with_")
        if with_ is None:
            return ""
        recursive = bool(with_.args.get("recursive"))
        ctes = []
        for cte in with_.expressions:
            alias = cte.args["alias"]
            if recursive:
                self.cte_names.append(alias.name.lower())
            ctes.append(f"{self._alias(alias)} as ({self.query(cte.this)})")
            if not recursive:
                self.cte_names.append(alias.name.lower())
        return f"with {'recursive ' if recursive else ''}{','.join(ctes)} "

    def _set_operation(self, node: exp.SetOperation) -> str:
        left, right = self.query(node.this), self.query(node.expression)
        if isinstance(node.expression, exp.SetOperation):
            right = f"({right})"
        text = f"{left} {node.key}{'' if node.args.get('distinct') else ' all'} {right}"
        return text + self._order_and_limit(node, {})

    def _select(self, node: exp.Select) -> str:
        entries = self.names.entries.get(id(node))
        if entries is None or any(map(node.args.get, ("hint", "locks", "operation_modifiers", "into", "kind"))):
            raise Unprintable
        items: dict[str, str] = {}
        select_list, owner = [], _find_owner(node)
        for item, name, column in entries:
            text = self.qualified_column(column) if column is not None else self.expr(item)
            items.setdefault(name.lower(), text)
            if owner is None:
                name = self._choose_alias(name, is_written=column is not None or _has_alias(node, name))
            # MySQL omits implicit aliases in the subquery of an expression.
            named = owner is None or isinstance(owner, exp.CTE | exp.Subquery | exp.Lateral) or _has_alias(node, name)
            select_list.append(f"{text} AS {backtick(name)}" if named else text)
        text = f"select {'distinct ' if node.args.get('distinct') is not None else ''}{','.join(select_list)}"
        source = node.args.get("from_")
        if source is not None and _is_dual(source.this):
            text += " from DUAL " if node.args.get("where") else ""
        elif source is not None:
            text += f" from {self._append_joins(self._factor(source.this), node.args.get('joins') or [])}"
        where = node.args.get("where")
        if where is not None:
            text += f" where {self.filter(where.this)}"
        group = node.args.get("group")
        if group is not None:
            text += f" group by {','.join(self._sort_term(e, select_list) for e in group.expressions)}"
            text += " with rollup" if group.args.get("rollup") else ""
        having = node.args.get("having")
        if having is not None:
            text += f" having {self.filter(having.this)}"
        if windows := node.args.get("windows"):
            text += " window " + ", ".join(f"{backtick(one.name)} AS {window_text(self, one)}" for one in windows)
        return text + self._order_and_limit(node, items, select_list)

    def _choose_alias(self, name: str, *, is_written: bool) -> str:
        """Return the alias of the next outermost item, which is generated if its text can't name a column."""
        position, columns = len(self.aliases), self.view.columns
        if not is_written and position < len(columns) and columns[position].startswith("Name_exp_"):
            name = columns[position]
        elif not is_written and not is_valid_column_name(name):
            name = f"Name_exp_{position + 1}"
        self.aliases.append(name)
        return name

    def _qualifier(self, database: str) -> str:
        return "" if database == self.omitted_database else f"{backtick(database)}."

    def _order_and_limit(self, node: exp.Expression, items: dict[str, str], select_list: Sequence[str] = ()) -> str:
        """Format the ORDER BY and LIMIT clauses."""
        text = ""
        order = node.args.get("order")
        if order is not None:
            text += f" order by {self.order(order, items, select_list)}"
        limit, offset = node.args.get("limit"), node.args.get("offset")
        if limit is not None:
            count = limit.args.get("expression")
            start = None if offset is None else offset.args.get("expression")
            text += f" limit {'' if start is None else f'{self.expr(start)},'}{self.expr(count)}"
        return text

    def order(self, order: exp.Expression, items: dict[str, str] | None = None, select_list: Sequence[str] = ()) -> str:
        """Format an ORDER BY. Without `items`, it cannot refer to select items."""
        terms = []
        for ordered in order.expressions:
            node = ordered.this if isinstance(ordered, exp.Ordered) else ordered
            desc = " desc" if isinstance(ordered, exp.Ordered) and ordered.args.get("desc") else ""
            if isinstance(node, exp.Column) and not node.table and id(node) not in self.names.columns:
                # The name refers to a select item. If that item is a column of the same name, print the column.
                item = items.get(node.name.lower(), "") if items else ""
                same = item.endswith(f".{backtick(node.name)}")
                terms.append((item if same else backtick(node.name)) + desc)
            else:
                terms.append(self._sort_term(node, select_list) + desc)
        return ",".join(terms)

    def _sort_term(self, node: exp.Expression, select_list: Sequence[str]) -> str:
        """Format a GROUP BY or ORDER BY term. A number refers to the select item at that position."""
        if isinstance(node, exp.Literal) and not node.is_string and node.this.isdigit():
            position = int(node.this)
            if 0 < position <= len(select_list):
                return select_list[position - 1].rsplit(" AS `", 1)[0]
            return str(position)
        return self.expr(node)

    # --- FROM ------------------------------------------------------------------------------------------------

    def _append_joins(self, text: str, joins: Sequence[exp.Expression]) -> str:
        """Append `joins` to the already formatted table factor `text`."""
        for join in joins:
            right = self._factor(join.this)
            side = str(join.args.get("side") or "").lower()
            word = "straight_join" if "STRAIGHT" in str(join.args.get("kind") or "").upper() else "join"
            if side == "right":
                text, right = right, text
            text += f" left {word} {right}" if side else f" {word} {right}"
            on = join.args.get("on")
            pairs = self.names.merged.get(id(join))
            if pairs:
                equal = [f"({self.qualified_column(a)} = {self.qualified_column(b)})" for a, b in pairs]
                text += f" on({equal[0] if len(equal) == 1 else '(' + ' and '.join(equal) + ')'})"
            elif on is not None:
                text += f" on({self.filter(on)})"
            text = f"({text})"
        return text

    def _factor(self, node: exp.Expression) -> str:
        joins = node.args.get("joins") or []
        alias = node.args.get("alias")
        if isinstance(node, exp.Table) and isinstance(node.this, exp.Identifier):
            is_cte = not node.db and node.name.lower() in self.cte_names
            database = "" if is_cte else self._qualifier(node.db or self.view.database)
            text = f"{database}{backtick(node.name)}"
            if alias is not None and alias.name != node.name:
                text += f" {backtick(alias.name)}"
            text += "".join(map(_hint_text, node.args.get("hints") or ()))
        elif isinstance(node.this, exp.JSONTable) and alias is not None:
            document = self.expr(node.this.this)
            columns = _format_json_columns(self, node.this.args["path"], node.this.args["schema"])
            text = f"json_table({document}, {columns}) {self._alias(alias)}"
        elif isinstance(node, exp.Lateral) and alias is not None:
            text = f"lateral ({self.query(node.this.this)}) {self._alias(alias)}"
        elif isinstance(node, exp.Subquery) and alias is not None:
            text = f"({self.query(node.this)}) {self._alias(alias)}"
        elif isinstance(node, exp.Subquery | exp.Paren) and node.this is not None:
            text = self._factor(node.this)
        else:
            raise Unprintable
        return self._append_joins(text, joins)

    def _alias(self, alias: exp.Expression) -> str:
        columns = alias.args.get("columns") or []
        column_list = f" ({','.join(backtick(c.name) for c in columns)})" if columns else ""
        return backtick(alias.name) + column_list

    # --- expressions -----------------------------------------------------------------------------------------

    def qualified_column(self, column: RelationColumn) -> str:
        relation = column.relation
        if relation is None:
            return backtick(column.name)
        table = relation.table
        text = f"{backtick(relation.alias)}.{backtick(column.name)}"
        unaliased = table is not None and relation.alias == table.name
        return self._qualifier(relation.database) + text if unaliased else text

    def column(self, node: exp.Column) -> str:
        owner = self.names.columns.get(id(node))
        return super().column(node) if owner is None else self.qualified_column(owner)


class _InvalidViewPrinter(_Printer):
    """Formats a view whose names can't be resolved. With one table and no subquery, all columns are that table's."""

    def __init__(self, tree: exp.Expression, view: View, omitted_database: str) -> None:
        tables = list(tree.find_all(exp.Table))
        if not isinstance(tree, exp.Select) or len(tables) != 1 or len(list(tree.find_all(exp.Select))) != 1:
            raise Unprintable
        if len(tree.expressions) != len(view.columns) or any(item.is_star for item in tree.expressions):
            raise Unprintable
        super().__init__(ResolvedNames(), view, omitted_database)
        self.names.entries[id(tree)] = [
            (item, item.alias_or_name if isinstance(item, exp.Alias | exp.Column) else name, None)
            for item, name in zip(tree.expressions, view.columns, strict=True)
        ]
        (table,) = tables
        database = self._qualifier(table.db or view.database) if table.alias in ("", table.name) else ""
        self._prefix = f"{database}{backtick(table.alias_or_name)}."
        self._item_aliases = {item.alias.lower() for item in tree.expressions}

    def column(self, node: exp.Column) -> str:
        is_after_select = node.find_ancestor(exp.Group, exp.Having, exp.Order) is not None
        may_be_alias = is_after_select and not node.table and node.name.lower() in self._item_aliases
        return super().column(node) if may_be_alias or is_bare_word(node) else self._prefix + backtick(node.name)


def _find_owner(node: exp.Select) -> exp.Expr | None:
    """Return the derived table, CTE or expression that has the result of `node`, or None if the view has it."""
    owner = node.parent
    while isinstance(owner, exp.Subquery | exp.SetOperation) and not owner.alias:
        owner = owner.parent
    return owner


def _is_dual(node: exp.Expression) -> bool:
    return isinstance(node, exp.Table) and node.name.lower() == "dual" and not (node.db or node.this.quoted)


def _hint_text(hint: exp.Expression) -> str:
    """Format an index hint as one hint for each of its indexes."""
    target = f" FOR {hint.args['target']}" if hint.args.get("target") else ""
    names = ["PRIMARY" if one.name.upper() == "PRIMARY" else backtick(one.name) for one in hint.expressions]
    return "".join(f" {hint.this} INDEX{target} ({name})" for name in names or [""])


def _has_alias(node: exp.Select, name: str) -> bool:
    return any(isinstance(item, exp.Alias) and item.alias == name for item in node.expressions)


def _format_json_columns(p: Printer, path: exp.Expression, schema: exp.Expression) -> str:
    """Format a path of JSON_TABLE with its columns."""
    return f"{p.expr(path)} columns ({', '.join(_format_json_column(p, column) for column in schema.expressions)})"


def _format_json_column(p: Printer, column: exp.Expression) -> str:
    args = column.args
    if args.get("nested_schema"):
        return f"nested path {_format_json_columns(p, args['path'], args['nested_schema'])}"
    if args.get("ordinality"):
        return f"{backtick(column.name)} for ordinality"
    declared = parse_type(TokenCursor.from_sql(args["kind"].sql(dialect="mysql")))
    text = f"{backtick(column.name)} {type_text(declared)}"
    if declared.charset and declared.collation:
        charset, collation = resolve(args.get("charset"), args.get("collation"), (declared.charset, declared.collation))
        text += f" character set {charset}" + (f" collate {collation}" if args.get("collation") else "")
    text += f"{' exists' if args.get('exists') else ''} path {p.expr(args['path'])}"
    for event in ("empty", "error"):
        if (action := args.get(f"on_{event}")) is not None:
            text += f" {action.name.lower() if isinstance(action, exp.Var) else f'default {p.expr(action)}'} on {event}"
    return text
