"""Lowers the IN, the CASE and the UNION of a sample to SQL of a fixed length, for any number of units.

Each form is lowered once. Its parameters then become the columns of a table that has a row for each unit, so that
``a IN (1, 2, ...)`` is about ``a IN (SELECT unnest($1))``. For other than keys and constants, the SQL `lacks_units`.
"""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.bound_tree.expressions import BoundLiteral, Expr, RepeatedParameter, get_written
from aurora_mysql.sql.bound_tree.groups import Block
from aurora_mysql.sql.bound_tree.operators import BoundCase
from aurora_mysql.sql.bound_tree.predicates import BoundLike, Comparison, InList, RepeatedOr
from aurora_mysql.sql.bound_tree.queries import BoundSelect, RepeatedQuery
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.names import QuerySql
from aurora_mysql.sql.lower.duckdb.operators import separate_operands
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm
from aurora_mysql.sql.lower.duckdb.parameters import UnitValues
from aurora_mysql.sql.parse.samples import Repetition
from aurora_mysql.sql.plan.dependencies import Dependencies
from aurora_mysql.sql.plan.repeated_keys import KeyPart, list_tests, match_parts, varies
from aurora_mysql.sql.type_rules import types

#: These operations are parts of a literal.
_SPELLINGS = ("neg", "introducer", "unhex")


@lowers(RepeatedOr)
def lower_repeated_test(lowering: Lowering, node: InList | RepeatedOr) -> str:
    """Return the SQL of IN, which has one condition for each form."""
    repetition = node.repetition
    assert repetition is not None
    tests = enumerate(list_tests(node)[: repetition.form_count])
    return f"({' OR '.join(_write_test(lowering, repetition, form, test) for form, test in tests)})"


def _write_test(lowering: Lowering, repetition: Repetition, form: int, test: Expr) -> str:
    builder = lowering.builder
    parts = match_parts([test])
    if parts is None or not varies(test) or not _are_constants([part.values[0] for part in parts]):
        builder.lacks_units |= varies(test)
        return lowering.lower_condition(test)
    subjects, items = _write_keys(lowering, parts, 0)
    if repetition.is_long:
        lowering.record_subquery()
        return f"(({', '.join(subjects)}) IN ({_select_units(builder, repetition, form, items)}))"
    # DuckDB tests a subquery after the other conditions, which would then warn or fail for more rows.
    value = parts[0].values[0]
    may_be_null = value.type.temporal and get_written(value).is_placeholder
    builder.lacks_units |= len(parts) > 1 or may_be_null or not isinstance(get_written(value), RepeatedParameter)
    item, lists = builder.replace_literals(items[0], repetition, form, "unit_[{}]")
    if not lists:
        return lowering.lower_condition(test)
    return f"list_contains(list_transform(list_zip({', '.join(lists)}), lambda unit_: {item}), {subjects[0]})"


def write_repeated_case(lowering: Lowering, node: BoundCase, results: Sequence[str]) -> str:
    """Return the SQL that chooses among `results`: that of the first unit whose key matches, or else the last."""
    builder = lowering.builder
    repetition = node.repetition
    assert repetition is not None
    parts = match_parts(node.conditions)
    if parts is None or not repetition.is_long or not _can_look_up(parts, node.results[:-1]):
        builder.lacks_units = True
        return results[-1]
    subjects = set[tuple[str, ...]]()
    rows = []
    for form, result in enumerate(results[:-1]):
        if all(part.values[form].type.kind != "null" for part in parts):
            own_subjects, keys = _write_keys(lowering, parts, form)
            subjects.add(own_subjects)
            position = _bind_position(builder, repetition, form)
            rows.append(_select_units(builder, repetition, form, [f"[{result}]", position, *keys]))
    if len(subjects) != 1:
        builder.lacks_units = True
        return results[-1]
    lowering.record_subquery()
    alias = builder.alias("l")
    names = ", ".join(["v", "n", *(f"k{at}" for at in range(len(parts)))])
    matches = " AND ".join(f"{alias}.k{at} = {subject}" for at, subject in enumerate(subjects.pop()))
    # Each result is within a list, which tells a NULL result from none.
    found = f"SELECT arg_min({alias}.v, {alias}.n) FROM ({' UNION ALL '.join(rows)}) AS {alias}({names})"
    return f"coalesce(({found} WHERE {matches}), [{results[-1]}])[1]"


def _can_look_up(parts: Sequence[KeyPart], results: Sequence[Expr]) -> bool:
    """Return True if a subquery can find the result.

    The subquery computes all branches, so none may warn or fail. It would compute an aggregate from its own rows.
    """
    inputs = Dependencies().find_all(part.subject for part in parts)
    values = [*results, *(value for part in parts for value in part.values)]
    are_literals = all(
        isinstance(e, BoundLiteral) or e.operation in _SPELLINGS for one in values for e in get_written(one).walk()
    )
    return are_literals and not any(isinstance(source, Block) for source, _ in inputs)


def lower_repeated_query(lowering: Lowering, query: RepeatedQuery) -> QuerySql:
    """Return the rows of a UNION's branches, which must consist of constants."""
    builder = lowering.builder
    branch = query.branch
    row = lowering.lower_query(branch)
    if (
        not isinstance(branch, BoundSelect)
        or branch.sources
        or branch.groups
        or branch.distinct
        or not _are_constants(branch.items)
    ):
        builder.lacks_units = True
        return row
    items = [row.sql.removeprefix("SELECT ")]
    if branch.is_derived:
        items.append(f"{_bind_position(builder, query.repetition, 0)} AS sort_key1")
    order = [SortTerm("sort_key1")] if branch.is_derived else []
    return QuerySql(_select_units(builder, query.repetition, 0, items), row.columns, order=order)


def _are_constants(values: Sequence[Expr]) -> bool:
    """Return True if the values depend only on parameters. The SQL of LIKE may contain the sample's pattern."""
    has_like = any(isinstance(part, BoundLike) for value in values for part in value.walk())
    return not has_like and not Dependencies().find_all(values)


def _write_keys(lowering: Lowering, parts: Sequence[KeyPart], form: int) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the SQL of the subjects, and of the values with which a form compares them."""
    tests = (
        Comparison(types.BOOL, (part.subject, part.values[form]), operator="=", collation=part.collation)
        for part in parts
    )
    subjects, values = zip(*(separate_operands(lowering, "=", test) for test in tests), strict=True)
    return subjects, values


def _bind_position(builder: Builder, repetition: Repetition, form: int) -> str:
    """Return the placeholder for the position of a unit among all units."""
    return builder.param(UnitValues(repetition, form, None, is_integer=True))


def _select_units(builder: Builder, repetition: Repetition, form: int, items: Sequence[str]) -> str:
    """Return the query that computes `items` for each unit of a form."""
    alias = builder.alias("l")
    sql, lists = builder.replace_literals(", ".join(items), repetition, form, f"{alias}.u{{}}")
    builder.lacks_units |= not lists
    columns = ", ".join(f"unnest({values}) AS u{number}" for number, values in enumerate(lists, 1))
    return f"SELECT {sql} FROM (SELECT {columns}) AS {alias}"
