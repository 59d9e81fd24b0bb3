"""The result of translating a query: its SQL and its output columns."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from sqlglot import exp

from aurora_mysql.catalog.model import Column, ColumnType, Table
from aurora_mysql.engine.rows.case_stats import SingleCase
from aurora_mysql.engine.rows.irregular_values import Irregular
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bind.metadata.definitions import TermSizer, choose_column_type, define_column
from aurora_mysql.sql.bind.metadata.lengths import Lengths, measure_chars
from aurora_mysql.sql.bind.metadata.terms import ColumnOrigin, Term
from aurora_mysql.sql.bind.operations.conversions import to_displayed
from aurora_mysql.sql.bind.operations.nodes import get_bound, relabel
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import UNSUPPORTED_QUERY, DerivedSource
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.functions.aggregates import contains_aggregate, contains_window
from aurora_mysql.sql.lower.duckdb import wide_decimals
from aurora_mysql.sql.lower.duckdb.builder import RowCall, SessionCall, SystemTableUse
from aurora_mysql.sql.lower.duckdb.casts import cast_to
from aurora_mysql.sql.lower.duckdb.comparison_keys import collated_sql, is_ci
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_number, round_to_display_scale
from aurora_mysql.sql.lower.duckdb.parameters import ParamSource
from aurora_mysql.sql.lower.duckdb.scope import DeterminedOutputs, Relation, RelationColumn, unbounded_chars
from aurora_mysql.sql.lower.rows.locks import LockPlan
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.result_types import (
    AUTO_INCREMENT,
    BINARY,
    MULTIPLE_KEY,
    NOT_NULL,
    PART_KEY,
    PRI_KEY,
    UNIQUE_KEY,
    from_type,
    table_column,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

_TYPE_NULL, _TYPE_BLOB, _TYPE_STRING = 6, 252, 254
#: A column of a longer set operation is described by its longest branch.
_MAX_UNION_TERMS = 64
#: The flags that a column loses in a temporary table.
_KEY_FLAGS = PRI_KEY | UNIQUE_KEY | MULTIPLE_KEY | PART_KEY | AUTO_INCREMENT


@dataclass(slots=True)
class OutputColumn:
    """An output column. The nth one is named ``cn`` in the query's SQL."""

    name: str
    type: SqlType
    collated: bool = False
    #: For a base table column: the column, its table and the table's alias.
    column: Column | None = None
    table: Table | None = None
    alias: str = ""
    nullable: bool = True
    #: A string column built only from non-strings, which is as wide as a number.
    numeric_width: bool = False
    #: For a set operation's BINARY column, the length to which values are padded.
    padded_bytes: int = 0
    #: For a set operation's CHAR or VARCHAR column that gets a FLOAT, the length into which its digits must fit.
    float_chars: int = 0
    #: For a view's column, its metadata as clients see it.
    view_column: ResultColumn | None = None
    one_case: SingleCase | None = None
    #: The query computes the value, as opposed to reading it from a column.
    computed: bool = False
    #: When an ENUM value from here is stored, its string is used instead of its index.
    drops_enum_index: bool = False
    #: Returns the maximum length of the values. For a select item it is a `ColumnOrigin`.
    max_chars: Callable[[], int] = unbounded_chars

    @property
    def origin(self) -> ColumnOrigin | None:
        return self.max_chars if isinstance(self.max_chars, ColumnOrigin) else None

    def set_term(self, term: Term, e: TypedSql, *, is_materialized: bool) -> None:
        """Record how the select item `e` is computed. With `is_materialized`, MySQL reads it from a temporary table."""
        source = None if self.column is None or self.table is None else (self.column, self.table)
        inner = e.origin.max_chars if e.origin is not None and term.operation == "derived" else None
        if isinstance(inner, ColumnOrigin) and inner.is_complete:
            source, is_materialized = inner.source, is_materialized or inner.is_materialized
            self.alias = e.origin.relation.alias if e.origin.relation is not None else ""
        self.nullable = term.nullable
        self.max_chars = ColumnOrigin(term, measure_chars, source=source, is_materialized=is_materialized)

    @property
    def stored_type(self) -> ColumnType:
        """The type of a table or view column that holds these values."""
        return choose_column_type(None if self.origin is None else self.origin.term, self.type, self.max_chars())

    def definition(self) -> ResultColumn:
        """Return the column definition for the wire protocol."""
        result = self._definition()
        if self.origin is not None and self.origin.is_materialized:
            result.flags &= ~(_KEY_FLAGS | (BINARY if self.type.numeric else 0))
            result.decimals = 0 if self.type.kind in ("string", "binary") else result.decimals
        result.byte_codec = self.type.byte_codec
        return result

    def _define_computed(self) -> ResultColumn:
        if self.origin is None:
            result = from_type(self.name, types.result_type(self.type))
        else:
            lengths = Lengths()
            result = define_column(self.name, self.origin.term, self.type, lengths)
            if lengths.used_params:
                result.sizer = TermSizer(self.origin.term, self.type, frozenset(lengths.used_params))
        is_computed = self.computed or (self.origin is not None and self.origin.term.operation == "derived")
        result.flags |= (0 if self.nullable else NOT_NULL) | (BINARY if is_computed and self.type.numeric else 0)
        return replace(result, members=()) if self.drops_enum_index else result

    def _definition(self) -> ResultColumn:
        if self.view_column is not None:
            flags = self.view_column.flags & ~NOT_NULL if self.nullable else self.view_column.flags
            result = replace(self.view_column, name=self.name, flags=flags)
            if self.type.textual and self.type.declared is None:
                result.org_table = ""  # the row encoder relies on the length of a table's column
            return result
        if self.type.kind == "null":
            return ResultColumn(self.name, _TYPE_NULL, 63, 0, BINARY)
        source = None if self.origin is None else self.origin.source
        if self.column is not None and self.table is not None:
            source = self.column, self.table
        if source is None:
            return self._define_computed()
        result = table_column(*source, alias=self.alias, name=self.name)
        if self.nullable:
            result.flags &= ~NOT_NULL
        return result


@dataclass(slots=True)
class Query:
    """A DuckDB query without a trailing semicolon."""

    sql: str
    columns: list[OutputColumn]
    #: The query has an extra column ``lvl``, the recursion depth.
    has_level: bool = False
    #: Set if the query is just a single row of these expressions.
    row: Sequence[str] | None = None
    #: These three are passed on to its :class:`Relation`.
    materialized: bool = False
    order: Sequence[str] = ()
    determined_outputs: DeterminedOutputs | None = None
    bound: tree.Query = UNSUPPORTED_QUERY
    #: `RelationColumn.text_position`, by the position of the column. These hidden columns follow `columns`.
    text_positions: dict[int, int] = field(default_factory=dict)

    @property
    def width(self) -> int:
        return len(self.columns) + len(self.text_positions)

    def _complete_origin(self, column: OutputColumn, origin: ColumnOrigin) -> ColumnOrigin:
        return replace(
            origin,
            term=origin.term._replace(nullable=column.nullable),
            is_complete=True,
            is_materialized=origin.is_materialized or self.materialized,
        )

    def relation(self, alias: str, sql_alias: str, names: list[str] | None = None) -> Relation:
        """Return the query as a relation for a FROM clause, named `sql_alias` in the SQL."""
        columns = [
            RelationColumn(
                names[i] if names else c.name,
                f"{sql_alias}.c{i + 1}",
                c.type,
                collated=c.collated,
                one_case=c.one_case,
                max_chars=c.max_chars if c.origin is None else self._complete_origin(c, c.origin),
                merged_from=None if self.materialized or not c.origin or c.origin.is_materialized else c.origin.source,
                text_position=self.text_positions.get(i),
            )
            for i, c in enumerate(self.columns)
        ]
        relation = Relation(alias, "", sql_alias, columns, materialized=self.materialized, order=self.order)
        relation.determined_outputs = self.determined_outputs
        relation.source = DerivedSource(alias, self.bound, self.width)
        return relation


#: The clauses, by sqlglot's names, that prevent MySQL from merging a derived table.
_MERGE_BLOCKERS = ("distinct", "group", "having", "limit", "offset", "windows")


def mark_merged(node: exp.Expression) -> None:
    """Record whether MySQL would merge a derived table, view or CTE. If so, its quotients aren't rounded."""
    while isinstance(node, exp.Subquery | exp.Paren) and not any(node.args.get(k) for k in ("limit", "offset")):
        node = node.this
    if isinstance(node, exp.Select) and not any(node.args.get(part) for part in _MERGE_BLOCKERS):
        is_blocked = any(contains_aggregate(item) or contains_window(item) for item in node.expressions)
        node.meta["merged"] = not is_blocked


def select_item(name: str, e: TypedSql, *, merged: bool = False) -> tuple[str, OutputColumn]:
    """Return the SQL and output column of a select item. Booleans become 0 and 1. See `mark_merged` for `merged`."""
    if e.type.kind == "bool":
        return as_number(e).sql, OutputColumn(name, SqlType("int", precision=1))
    e = round_to_display_scale(e) if e.type.display_scale is not None and not merged else e
    out = OutputColumn(name, e.type, collated=e.collated, one_case=e.one_case)
    origin = e.origin
    if origin is not None and origin.relation is not None and origin.result_column is not None:
        out.view_column, out.nullable = (
            origin.result_column,
            origin.relation.nullable or not origin.result_column.flags & NOT_NULL,
        )
    if origin is not None and origin.relation is not None and origin.column is not None:
        out.column, out.table, out.alias = origin.column, origin.relation.table, origin.relation.alias
        out.nullable = origin.relation.nullable or origin.column.nullable
    return e.sql, out


def bind_item(e: TypedSql, out: OutputColumn) -> tree.Expr:
    """Return the bound tree of a select item for which `select_item` has returned `out`."""
    value = get_bound(e)
    return relabel(to_displayed(value) if out.type.display_scale is None else value, out.type)


def cast_columns(query: Query, targets: list[OutputColumn], alias: str, *more_items: str) -> str:
    """Return the SQL of `query`, a branch of a set operation or recursive CTE, cast to the types of `targets`."""
    items, unchanged = [], not more_items
    for i, (column, target) in enumerate(zip(query.columns, targets, strict=True), 1):
        e = TypedSql(f"{alias}.c{i}", column.type, collated=column.collated)
        same_type = column.type.kind == target.type.kind and column.type.kind not in ("decimal", "null", "wide")
        if same_type or (
            column.type.kind == "decimal" and column.type.without_declaration() == target.type.without_declaration()
        ):
            text = e.sql
        elif target.type.kind == "null":
            text = "CAST(NULL AS VARCHAR)"
        elif target.numeric_width and column.type.kind == "double" and not column.type.scale:
            text = f"my_short_dstr({e.sql})"
        elif target.float_chars and column.type.kind == "float":
            text = f"my_fitted_dstr(CAST({e.sql} AS DOUBLE), {target.float_chars})"
        else:
            text = cast_to(e, target.type)
        if needs_padding(column, target):
            text = f"({text} || repeat(from_hex('00'), {target.padded_bytes} - octet_length({text})))"
        if target.collated and not (column.collated and text == e.sql):
            text = collated_sql(TypedSql(text, target.type))
        elif column.collated and not target.collated and text == e.sql:
            text = f"decode(encode({text}))"
        unchanged = unchanged and text == e.sql
        items.append(f"{text} AS c{i}")
    if unchanged:
        return query.sql
    if query.has_level:
        items.append(f"{alias}.lvl AS lvl")
    return f"SELECT {', '.join([*items, *more_items])} FROM ({query.sql}) AS {alias}"


def needs_padding(column: OutputColumn, target: OutputColumn) -> bool:
    """Return True if the values of a branch's `column` may be shorter than the BINARY column `target`."""
    return column.type.kind != "null" and column.padded_bytes < target.padded_bytes


def unify_columns(plan_ctx: PlanContext, name: str, sides: list[OutputColumn]) -> OutputColumn:
    """Return the result column of a set operation. Raises 1271 for conflicting collations."""
    t = wide_decimals.unify(plan_ctx.settings, [s.type for s in sides])
    if t.conflict:
        raise mysql_error(1271, "UNION")
    if all(s.type == sides[0].type for s in sides):
        t = sides[0].type
        if len(sides) > 1 and t.kind == "string":
            t = t.as_subquery_result()  # ENUM and SET values lose their positions.
    ci = t.kind == "string" and is_ci(t.collation)
    short = t.kind == "string" and not any(s.type.textual for s in sides)
    terms: list[Term] = []
    for side in sides:
        term = Term("column", side.type, value=side.max_chars()) if side.origin is None else side.origin.term
        terms += term.operands if term.operation == "union" else [term]
    if len(terms) > _MAX_UNION_TERMS:
        terms = [max(terms, key=measure_chars)] if t.textual else [Term("column", t)]
    nullable = any(s.nullable for s in sides)
    origin = ColumnOrigin(Term("union", t, nullable, tuple(terms)), measure_chars, is_materialized=True)
    out = OutputColumn(name, t, collated=ci, numeric_width=short, nullable=nullable, max_chars=origin)
    if t.kind == "binary" and t.declared is None:
        definition = out.definition()
        out.padded_bytes = definition.length_bytes if definition.type_code == _TYPE_STRING else 0
    elif t.kind == "string" and any(s.type.kind == "float" for s in sides) and out.definition().type_code != _TYPE_BLOB:
        lengths = Lengths()
        out.float_chars = lengths.chars(origin.term)
        plan_ctx.pinned_params.update(lengths.used_params)
    return out


def check_column_names(names: Sequence[str], width: int) -> None:
    """Check the column names of a view, CTE or derived table. Raises 1353 for a wrong count, 1060 for a duplicate."""
    if len(names) != width:
        raise mysql_error(1353)
    seen: set[str] = set()
    for name in names:
        if name.lower() in seen:
            raise mysql_error(1060, name)
        seen.add(name.lower())


class OptionalSort(NamedTuple):
    """The final clause of a join without ORDER BY and LIMIT, and the tables that the join reads completely."""

    clause: str
    scanned: tuple[Table, ...]


@dataclass(slots=True)
class SelectSql:
    """A translated query: DuckDB SQL with $1..$n, the parameter sources, the tables read and the result columns."""

    sql: str
    sources: list[ParamSource]
    tables: list[Table]
    columns: list[ResultColumn]
    relations: list[SystemTableUse] = field(default_factory=list)
    cacheable: bool = True
    sleep_s: float = 0.0
    outputs: list[OutputColumn] = field(default_factory=list)
    calls: list[SessionCall] = field(default_factory=list)
    stored_calls: list[RowCall] = field(default_factory=list)
    recursive: bool = False
    #: The kinds of irregular values that the SQL was written to handle, keyed by table id.
    irregular: dict[int, Irregular] = field(default_factory=dict)
    #: The query fails if a summed number needs more than 64 bits.
    narrowed: bool = False
    #: The columns assumed to have letters of one case (see :mod:`aurora_mysql.engine.rows.case_stats`).
    assumed: frozenset[SingleCase] = frozenset()
    #: The same query for the row executor, if it was asked for and there is one.
    program: RowProgram | None = field(default=None, kw_only=True)
    #: Set instead of `program` if the query takes locks.
    locks: LockPlan | None = field(default=None, kw_only=True)
    optional_sort: OptionalSort | None = field(default=None, kw_only=True)
    #: The programs that compute the arguments of `calls`, by their numbers.
    argument_programs: dict[int, RowProgram | None] = field(default_factory=dict, kw_only=True)

    @property
    def optimistic(self) -> bool:
        """True if the SQL rests on assumptions that may fail and require a retry."""
        return self.narrowed or bool(self.assumed)
