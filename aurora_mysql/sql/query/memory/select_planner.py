"""Which SELECTs memory answers, and how: made of the syntax tree, beside the plan through DuckDB."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.model import HIDDEN_KEY, Column, ColumnType, Table
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import PlanContext, ReadPlan
from aurora_mysql.sql.context.services import SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.column_resolver import ColumnResolver
from aurora_mysql.sql.evaluator.compiler import Constants, RowCompiler, RowFunction
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.functions.aggregates import contains_aggregate
from aurora_mysql.sql.functions.compiled import CompiledExpr, UnsupportedExpression, to_condition
from aurora_mysql.sql.query.locking import LockClause
from aurora_mysql.sql.query.memory import fulltext, questions
from aurora_mysql.sql.query.memory.base import MemoryFirst
from aurora_mysql.sql.query.memory.derived import Place, column_type_of, fold, is_sortable, row_keys_of, sort_keys_of
from aurora_mysql.sql.query.memory.from_parts import from_parts
from aurora_mysql.sql.query.memory.groups import Groups, sort_key_of
from aurora_mysql.sql.query.memory.join_planner import join_access
from aurora_mysql.sql.query.memory.key_access import Access, KeyAccess, OneRow, key_access
from aurora_mysql.sql.query.memory.key_range import RangeAccess, range_access
from aurora_mysql.sql.query.memory.key_sets import integer
from aurora_mysql.sql.query.memory.questions import Unanswered, counted, with_answers
from aurora_mysql.sql.query.memory.select import Locking, MemorySelect
from aurora_mysql.sql.query.memory.union import MemoryUnion
from aurora_mysql.sql.query.memory.virtual_rows import virtual_table
from aurora_mysql.sql.query.memory.walk_access import KeyWalk, WalkAccess
from aurora_mysql.sql.query.memory.walk_planner import small_table_access, walk_access
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.parentheses import unwrap
from aurora_mysql.sql.syntax.sql_mode import SqlMode
from aurora_mysql.sql.translate.lock_ranges import search_under_limit, searched_ranges

#: Of one statement; then it is DuckDB's.
_MAX_INNER_PLANS = 40

_SELECT_ARGS = {
    "expressions", "from_", "joins", "where", "group", "having", "order", "distinct", "kind", "operation_modifiers",
    "limit", "offset", "locks",
}  # fmt: skip


def memory_select(
    ast: exp.Expression, plan_ctx: PlanContext, general: ReadPlan, lock: LockClause | None
) -> MemorySelect | None:
    """The plan when `ast` reads base tables in a way that memory can answer, else None. `general` is the plan through
    DuckDB."""
    if SqlMode.PAD_CHAR_TO_FULL_LENGTH in plan_ctx.settings.sql_mode or general.columns is None:
        return None
    if type(ast) is not exp.Select or any(v for k, v in ast.args.items() if k not in _SELECT_ARGS):
        return None
    if lock is None and isinstance(ast.args["from_"].this if ast.args.get("from_") else None, exp.Subquery):
        count = _row_count(ast, plan_ctx, general)
        if count is not None:
            return count
    names = _names(ast, plan_ctx)
    if names is None or (ast.args.get("operation_modifiers") and isinstance(general, Unanswered)):
        return None
    search = fulltext.prepare_search(ast, names, is_locking=lock is not None)
    if search is None:
        return None
    if search is not ast:
        ast = plan_ctx.track_temporary(search)
    # Where one way gives up, the next one is tried.
    ways: list[tuple[exp.Select, RowCompiler, Access]] = []
    c = _compiler(names, plan_ctx)
    asked = with_answers(ast, c)
    access = _by_search(asked, c, lock)
    if access is not None:
        ways.append((asked, c, access))
    if lock is None and len(names.tables) == 1 and not names.derived:
        c = _compiler(names, plan_ctx)
        walk = walk_access(ast, _wanted_places(ast, c.names), c)
        if walk is not None:
            ways.insert(0 if walk.is_best else 1, (ast, c, walk.access))
        if walk is not None and not isinstance(walk.access, KeyWalk):
            c = _compiler(names, plan_ctx)
            whole = walk_access(ast, _wanted_places(ast, c.names), c, by_key=True)
            if whole is not None:
                ways.append((ast, c, whole.access))
    plan: MemorySelect | None = None
    for select, c, access in reversed(ways):
        plan = _plan(select, c, access, plan or general, lock) or plan
    return plan


def _row_count(ast: exp.Select, plan_ctx: PlanContext, general: ReadPlan) -> MemorySelect | None:
    """``SELECT COUNT(*) FROM (SELECT ...) name``, as ORMs count."""
    only = ast.expressions[0].unalias()
    if len(ast.expressions) > 1 or not isinstance(only, exp.Count) or not isinstance(only.this, exp.Star):
        return None
    if any(value for name, value in ast.args.items() if name not in ("expressions", "from_")):
        return None
    source = ast.args["from_"].this
    if any(value for name, value in source.args.items() if name not in ("this", "alias")):
        return None
    c = _compiler(ColumnResolver([], plan_ctx), plan_ctx)
    try:
        count = counted(c, source.this)
    except UnsupportedExpression:
        return None
    assert c.constants is not None
    return MemorySelect(
        OneRow(), general, general.columns, c.constants, computed=[count.run], cacheable=general.cacheable
    )


def _compiler(names: ColumnResolver, plan_ctx: PlanContext) -> RowCompiler:
    made = RowCompiler(names, plan_ctx, Constants(len(plan_ctx.params)))
    made.inner = _Inner(plan_ctx)
    return made


def _is_too_deep(plan_ctx: PlanContext) -> bool:
    """Whether it takes too long to plan queries within queries; each level doubles it."""
    return next(plan_ctx.inner_plans) >= _MAX_INNER_PLANS


class _Inner:
    """Plans subqueries."""

    def __init__(self, plan_ctx: PlanContext) -> None:
        self._plan_ctx = plan_ctx
        self._table_rows: CompiledExpr | None = None

    def plan(self, query: exp.Expression, more: int = 0) -> MemorySelect | None:
        if _is_too_deep(self._plan_ctx):
            return None
        plan_ctx = replace(self._plan_ctx, params=[*self._plan_ctx.params, *[0] * more]) if more else self._plan_ctx
        found = memory_select(query, plan_ctx, Unanswered(), None)
        # The further values change from row to row: no plan may hang on one.
        further = range(len(self._plan_ctx.params), len(plan_ctx.params))
        if plan_ctx.pinned_params.isdisjoint(further):
            return found
        plan_ctx.pinned_params.difference_update(further)
        return None

    def names_of(self, query: exp.Expression) -> ColumnResolver:
        names = _names(query, self._plan_ctx) if isinstance(query, exp.Select) else None
        if names is None:
            raise UnsupportedExpression
        return names

    def compile_subquery(self, compiler: RowCompiler, node: exp.Expression) -> CompiledExpr:
        if isinstance(node, exp.MatchAgainst):
            self._table_rows = self._table_rows or fulltext.compile_table_rows(compiler)
            return fulltext.compile_match(compiler, node, self._table_rows)
        if isinstance(node, exp.Exists):
            return questions.exists(compiler, node)
        if isinstance(node, exp.Subquery):
            return questions.scalar(compiler, node)
        return questions.listed(compiler, node.args["query"])

    def type_of(self, query: exp.Select) -> SqlType:
        c = _compiler(self.names_of(query), self._plan_ctx)
        c.groups = Groups(sum(len(table.columns) for _, table in c.names.tables))
        return c.compile(query.expressions[0].unalias()).t.without_declaration()


def _plan(
    ast: exp.Select, c: RowCompiler, access: Access, general: ReadPlan, lock: LockClause | None
) -> MemorySelect | None:
    """What is made of the rows that `access` finds."""
    assert c.constants is not None
    plan = MemorySelect(access, general, general.columns, c.constants, cacheable=general.cacheable)
    if not _take_limit(ast, plan) or not _take_items(ast, plan, c):
        return None
    plan.steps = c.steps
    if isinstance(access, KeyWalk) and not access.has_filter and plan.gives_rows_as_found:
        access.skip, plan.offset = plan.offset, None
    if lock is not None:
        if lock.skip_locked or lock.of or plan.distinct is not None or plan.offset is not None or plan.page:
            return None
        if plan.sorting or plan.groups is not None:
            return None
        alias, table = c.names.tables[0]
        if len(c.names.tables) > 1:
            # The enclosing LockingQuery locks the gaps of a join.
            starts = [(joined, start) for (_, joined), start in zip(c.names.tables, c.names.starts, strict=True)]
            plan.locking = Locking(table, lock, None, starts[1:])
            return None if c.constants.has_subqueries else plan
        searched = searched_ranges(ast.args["where"], table, alias)
        plan.locking = Locking(table, lock, searched if plan.limit is None else search_under_limit(searched))
    return plan


def _names(ast: exp.Select, plan_ctx: PlanContext) -> ColumnResolver | None:
    """The base tables of a SELECT, by their names in it; None when it has others."""
    parts = from_parts(ast)
    if parts is None:
        return None
    tables: list[tuple[str, Table]] = []
    derived: dict[int, MemoryFirst | SystemTable] = {}
    for node in [node for part in parts for node in part.nodes]:
        table = _base_table(node, plan_ctx)
        if table is None and isinstance(node, exp.Subquery):
            found = _derived_table(node, plan_ctx)
            if found is not None:
                table, derived[len(tables)] = found
        virtual = None if table is not None else virtual_table(node, plan_ctx)
        if virtual is not None:
            table, derived[len(tables)] = virtual
        if table is None:
            return None
        tables.append(((node.alias or node.name).lower(), table))
    if len({alias for alias, _ in tables}) < len(tables):
        return None
    optional = [part.optional for part in parts for _ in part.nodes]
    return ColumnResolver(tables, plan_ctx, [number for number, one in enumerate(optional) if one], derived)


def _derived_table(node: exp.Subquery, plan_ctx: PlanContext) -> tuple[Table, MemoryFirst] | None:
    """What ``(SELECT columns ...) name`` is as a table, and its rows: those of the query, with a hidden key of NULL."""
    query = node.this
    if any(value for name, value in node.args.items() if name not in ("this", "alias")) or not node.alias:
        return None
    if node.alias_column_names or _is_too_deep(plan_ctx):
        return None
    plan: MemoryFirst | None
    if type(query) is exp.Union:
        plan = memory_union(query, plan_ctx, Unanswered())
        while not isinstance(query, exp.Select):
            query = unwrap(query.this)
    else:
        plan = memory_select(query, plan_ctx, Unanswered(), None)
    names = None if plan is None else _names(query, plan_ctx)
    if names is None or plan is None:
        return None
    c = _compiler(names, plan_ctx)
    c.groups = Groups(sum(len(table.columns) for _, table in names.tables))
    columns: list[Column] = []
    for item in query.expressions:
        places = names.locate_all(item.unalias())
        if places is None:
            part = c.try_compile(item.unalias())
            column_type = None if part is None or not item.alias else column_type_of(part.t, c.connection_collation)
            if column_type is None:
                return None
            places = [(Column(item.alias, column_type), 0)]
        columns += [replace(c, name=item.alias or c.name, auto_increment=False, invisible=False) for c, _ in places]
    if len({column.name.lower() for column in columns}) < len(columns):
        return None
    hidden = Column(HIDDEN_KEY, ColumnType("bigint"), invisible=True)
    return Table(0, "", node.alias, (*columns, hidden)), plan


def selected_columns(ast: exp.Select, plan_ctx: PlanContext) -> list[Column] | None:
    """The columns that a SELECT gives as they are; None when it gives anything else."""
    names = _names(ast, plan_ctx)
    if names is None or not names.tables:
        return None
    found = [names.locate_all(item.unalias()) for item in ast.expressions]
    return None if None in found else [column for places in found if places for column, _ in places]


def _by_search(ast: exp.Select, c: RowCompiler, lock: LockClause | None) -> Access | None:
    """How the rows of a SELECT are found by values that are given."""
    where = ast.args.get("where")
    if not c.names.tables:
        return OneRow() if where is None and lock is None else None
    if len(c.names.tables) > 1 or c.names.derived:
        return None if lock is not None and (lock.implied or c.names.derived) else join_access(ast, c)
    if where is None:
        return None
    return range_access(where.this, c.names) or key_access(where.this, c)


def written_rows_access(
    where: exp.Expression | None, node: exp.Table, table: Table, plan_ctx: PlanContext
) -> Access | None:
    """How the rows that an UPDATE or DELETE of one table is about are found in memory; None when DuckDB must."""
    if SqlMode.PAD_CHAR_TO_FULL_LENGTH in plan_ctx.settings.sql_mode or table.temporary or not plan_ctx.uses_row_store:
        return None
    names = ColumnResolver([((node.alias or node.name).lower(), table)], plan_ctx)
    c = RowCompiler(names, plan_ctx)
    if where is None:
        return small_table_access(None, c)
    return range_access(where, names) or key_access(where, c) or small_table_access(where, c)


def _base_table(node: exp.Expression, plan_ctx: PlanContext) -> Table | None:
    if type(node) is not exp.Table or not isinstance(node.this, exp.Identifier):
        return None
    if any(node.args.get(k) for k in node.args if k not in ("this", "alias", "db")):
        return None
    return plan_ctx.catalog_of(node).tables.get((node.db or plan_ctx.database, node.name))


def _take_limit(ast: exp.Select, plan: MemorySelect) -> bool:
    """False when LIMIT or OFFSET is no number."""
    for name in ("limit", "offset"):
        node = ast.args.get(name)
        if node is not None:
            bound = None if node.args.get("expression") is None else integer(node.args["expression"])
            if bound is None or not isinstance(node, exp.Limit | exp.Offset):
                return False
            setattr(plan, name, bound)
    if plan.offset is not None and plan.limit is None:
        return False
    modifiers = [str(modifier).upper() for modifier in ast.args.get("operation_modifiers") or ()]
    if "SQL_CALC_FOUND_ROWS" in modifiers and plan.limit is not None:
        plan.page, plan.limit, plan.offset = (plan.limit, plan.offset), None, None
    return True


def _take_items(ast: exp.Select, plan: MemorySelect, c: RowCompiler) -> bool:
    """The select list, GROUP BY, DISTINCT and ORDER BY; False when memory can't make them."""
    names = c.names
    tail = [ast.args[part] for part in ("having", "order") if ast.args.get(part) is not None]
    if ast.args.get("group") is not None or any(contains_aggregate(node) for node in (*ast.expressions, *tail)):
        return _take_groups(ast, plan, c)
    if ast.args.get("having") is not None:
        return False
    places: list[Place] = []
    computed: list[RowFunction] = []
    for item in ast.expressions:
        found = names.locate_all(item.unalias())
        if found is None:
            function = c.try_compile_function(item.unalias())
            if function is None:
                return False
            computed.append(function)
            continue
        places += found
        computed += [partial(_value_at, position) for _, position in found]
    distinct = ast.args.get("distinct")
    plain = len(places) == len(computed)
    if plain:
        plan.positions = [position for _, position in places]
    elif distinct is None:
        plan.computed = computed
    else:
        return _take_distinct(ast, plan, c)
    if distinct is not None:
        deciding = _deciding(places, names)
        if distinct.args.get("on") or not all(is_sortable(column) for column, _ in deciding):
            return False
        plan.distinct = row_keys_of(deciding)
    wanted = _wanted_places(ast, names)
    if wanted is None:
        if distinct is not None:
            return _take_distinct(ast, plan, c)
        plan.positions, plan.computed = (), computed
        return _take_sorting(ast, plan, c)
    descending = _natural(plan.access, wanted, _key_places(names))
    if descending is None or (descending and distinct is not None):
        plan.order = [(sort_keys_of(place), descends) for place, descends in wanted]
    else:
        plan.backwards = descending
    return True


def _take_distinct(ast: exp.Select, plan: MemorySelect, c: RowCompiler) -> bool:
    """DISTINCT of what is computed: groups of rows that are alike in all items."""
    if ast.args["distinct"].args.get("on") or any(item.is_star for item in ast.expressions):
        return False
    items = [item.unalias() for item in ast.expressions]
    plan.positions, plan.distinct = (), None
    groups = c.groups = plan.groups = Groups(sum(len(table.columns) for _, table in c.names.tables))
    try:
        groups.group_by([c.compile_ungrouped(item) for item in items])
        plan.computed = [part.run for part in c.compile_all(items)]
    except UnsupportedExpression:
        return False
    return _take_sorting(ast, plan, c)


def _deciding(places: Sequence[Place], names: ColumnResolver) -> list[Place]:
    """Those columns that tell rows apart: beside the whole key of a table its other columns say nothing new."""
    positions = {position for _, position in places}
    found = list(places)
    for start, (_, table) in zip(names.starts, names.tables, strict=True):
        key = {start + position for position in table.key_positions}
        if table.key_index is not None and key <= positions:
            others = set(range(start, start + len(table.columns))) - key
            found = [place for place in found if place[1] not in others]
    return found


def _wanted_places(ast: exp.Select, names: ColumnResolver) -> list[tuple[Place, bool]] | None:
    """The columns that rows are sorted by, as far as they decide; None when they are others than of the tables."""
    order = ast.args.get("order")
    wanted: list[tuple[Place, bool]] = []
    key = _key_places(names)
    for ordered in order.expressions if order is not None else ():
        place = names.locate(_numbered(ordered.this, ast))
        if place is None or not is_sortable(place[0]):
            return None
        wanted.append((place, bool(ordered.args.get("desc"))))
        if [place] == key:
            break  # it decides
    return wanted


def _meant(node: exp.Expression, ast: exp.Select) -> exp.Expression:
    """What an item of ORDER BY or HAVING stands for: the select item that has its name, or itself."""
    if isinstance(node, exp.Column) and not node.table and isinstance(node.this, exp.Identifier):
        name = node.name.lower()
        named = [item for item in ast.expressions if isinstance(item, exp.Alias) and item.alias.lower() == name]
        if named:
            return named[0].this if len(named) == 1 else exp.Null()  # which DuckDB's plan tells
    return node


def _numbered(node: exp.Expression, ast: exp.Select) -> exp.Expression:
    """The select item that a whole number stands for in ORDER BY and GROUP BY; the plan through DuckDB hangs on it."""
    if isinstance(node, exp.Literal) and not node.is_string and str(node.this).isdigit():
        if any(item.is_star for item in ast.expressions):
            return exp.Null()
        found: exp.Expression = ast.expressions[int(node.this) - 1].unalias()
        return found
    return _meant(node, ast)


def _take_groups(ast: exp.Select, plan: MemorySelect, c: RowCompiler) -> bool:
    """Items that are made of groups of rows."""
    group, having = ast.args.get("group"), ast.args.get("having")
    if ast.args.get("distinct") is not None:
        return False
    if group is None and having is None and ast.args.get("order") is None and plan.limit is None:
        folds = [fold(item.unalias(), c.names.locate) for item in ast.expressions]
        if all(folds):
            plan.folds = [found for found in folds if found is not None]
            return True
    width = sum(len(table.columns) for _, table in c.names.tables)
    groups = c.groups = plan.groups = Groups(width)
    try:
        if group is not None:
            if any(value for name, value in group.args.items() if name != "expressions"):
                return False
            groups.group_by([c.compile_ungrouped(_grouped(node, ast, c)) for node in group.expressions])
        plan.computed = [part.run for part in c.compile_all([item.unalias() for item in ast.expressions])]
        if having is not None:
            by = group.expressions if group is not None else []
            grouped = {node.name.lower() for node in by if isinstance(node, exp.Column) and c.names.count_matches(node)}

            def meant(node: exp.Expression) -> exp.Expression:
                """A column that is grouped by comes before an item of its name."""
                if isinstance(node, exp.Column) and node.name.lower() in grouped:
                    return node
                found = _meant(node, ast)
                return node if found is node else found.copy()

            plan.having = to_condition(c.compile(having.this.transform(meant)))
    except UnsupportedExpression:
        return False
    return _take_sorting(ast, plan, c)


def _grouped(node: exp.Expression, ast: exp.Select, c: RowCompiler) -> exp.Expression:
    """What an item of GROUP BY stands for: a column, else the select item that has its name."""
    return node if isinstance(node, exp.Column) and c.names.count_matches(node) else _numbered(node, ast)


def _take_sorting(ast: exp.Select, plan: MemorySelect, c: RowCompiler) -> bool:
    """ORDER BY what is computed."""
    order = ast.args.get("order")
    for ordered in order.expressions if order is not None else ():
        node = _numbered(ordered.this, ast)
        if isinstance(node, exp.Literal | exp.Null):
            return False
        part = c.try_compile(node)
        if part is None:
            return False
        try:
            plan.sorting.append((sort_key_of(c, part), bool(ordered.args.get("desc"))))
        except UnsupportedExpression:
            return False
    return True


def _value_at(position: int, row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
    return row[position]


def _key_places(names: ColumnResolver) -> list[Place]:
    """The key of the only table; nothing of several, or none."""
    if len(names.tables) != 1:
        return []
    table = names.tables[0][1]
    return [(table.columns[position], position) for position in table.key_positions]


def _natural(access: Access, wanted: list[tuple[Place, bool]], key: list[Place]) -> bool | None:
    """Whether rows are found in the wanted order (False) or in the opposite one (True); None: in neither."""
    if isinstance(access, WalkAccess):
        if access.is_rough and wanted:
            return None
        asked = [(place[1], descends) for place, descends in wanted]
        return False if asked == list(access.order[: len(asked)]) else None
    natural = key
    if isinstance(access, RangeAccess) and access.position is not None:
        natural = [(access.table.columns[access.position], access.position), *key]
    if isinstance(access, KeyAccess):
        natural = [place for place in natural if place[1] not in access.constant]
        wanted = [(place, descends) for place, descends in wanted if place[1] not in access.constant]
    if any(column.type.name not in INTEGER_TYPES for (column, _), _ in wanted):
        return None  # in a key, strings and zero dates are not in MySQL's order
    for descending in (False, True):
        if wanted == [(place, descending) for place in natural[: len(wanted)]]:
            return descending and bool(wanted)
    return None


#: Each is planned by itself; where there are more, DuckDB has the rows as soon.
_MAX_PARTS = 50
_UNION_ARGS = {"this", "expression", "distinct"}


def memory_union(ast: exp.Union, plan_ctx: PlanContext, general: ReadPlan) -> MemoryUnion | None:
    """The plan when all parts of `ast` read columns of the same types in a way that memory can answer, else None."""
    parts = _parts(ast, bool(ast.args.get("distinct")))
    if parts is None or general.columns is None:
        return None
    columns = [selected_columns(part, plan_ctx) for part in parts]
    first = columns[0]
    if first is None or not all(map(is_sortable, first)):
        return None
    types = [column.type for column in first]
    if any(found is None or [column.type for column in found] != types for found in columns):
        return None
    plans = [plan for part in parts if (plan := memory_select(part, plan_ctx, Unanswered(), None)) is not None]
    if len(plans) < len(parts):
        return None
    places: list[Place] = [(column, at) for at, column in enumerate(first)]
    distinct = row_keys_of(places) if ast.args.get("distinct") else None
    return MemoryUnion(plans, general, general.columns, distinct, len(first), cacheable=general.cacheable)


def _parts(node: exp.Expression, distinct: bool) -> list[exp.Select] | None:
    """The SELECTs of a UNION, all of whose links are alike."""
    found: list[exp.Select] = []
    waiting = [node]
    while waiting:
        node = unwrap(waiting.pop())
        if type(node) is exp.Select and not node.args.get("locks"):
            found.append(node)
        elif (
            type(node) is exp.Union
            and bool(node.args.get("distinct")) == distinct
            and not any(value for name, value in node.args.items() if name not in _UNION_ARGS)
        ):
            waiting += (node.expression, node.this)
        else:
            return None
        if len(found) > _MAX_PARTS:
            return None
    return found
