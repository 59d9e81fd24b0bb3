"""Translate GROUP BY and aggregates. For an aggregate that DuckDB lacks, the mirror receives the group's values."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.lexer import quote_name
from aurora_mysql.postgresql.translate.comparisons import (
    format_direction,
    format_order,
    is_own_equality_key,
    make_equality_key,
    make_sort_key,
)
from aurora_mysql.postgresql.translate.context import Precision, Translation
from aurora_mysql.postgresql.translate.functions import Operation
from aurora_mysql.postgresql.translate.native import cast_value, translate_natively
from aurora_mysql.postgresql.translate.scope import Grouping, Handler, Projection, SqlScope, identify
from aurora_mysql.postgresql.translate.sort_keys import KEY_FUNCTIONS
from aurora_mysql.postgresql.translate.values import (
    INTEGER_DIGITS,
    Digits,
    Value,
    apply_scale,
    compose,
    fail_if,
    separate,
    split_scale,
)
from aurora_mysql.postgresql.tree import Node

#: GroupingSetKind.
_EMPTY, _SIMPLE, _ROLLUP, _CUBE = range(4)
#: A sum has at most this many more digits than its terms.
_ROW_COUNT_DIGITS = 12
_BOOLEAN_AGGREGATES = {"bool_and": "bool_and", "every": "bool_and", "bool_or": "bool_or"}


@dataclass
class Aggregate:
    """A call of an aggregate, over a group or a window.

    Attributes:
        read: turns DuckDB SQL over one row into an argument of a DuckDB aggregate.
        finish: turns the call of a DuckDB aggregate into its result.
        order: the call's own ORDER BY, as values and directions.
        direct_args: those of an ordered-set aggregate.
    """

    translation: Translation
    name: str
    type_oid: int
    args: Sequence[Value]
    read: Callable[[str], str]
    finish: Callable[[str], str]
    is_distinct: bool = False
    order: Sequence[tuple[Value, str]] = ()
    input_order: Sequence[tuple[str, str]] = ()
    direct_args: Sequence[Value] | None = None
    has_ordered_frame: bool = False

    def translate(self) -> Value:
        if not self.args:
            return Value(self.type_oid, self.finish("count(*)"))
        if self.translation.uses_native_functions and self.direct_args is None:
            return self._translate_natively(self.translation.fold(self.args[0])) or self._translate_for_mirror()
        return self._translate_for_mirror()

    def _call(self, name: str, *args: str) -> str:
        return self.finish(f"{name}({'DISTINCT ' * self.is_distinct}{', '.join(map(self.read, args))})")

    def _translate_natively(self, value: Value) -> Value | None:
        translation, name = self.translation, self.name
        if name == "count":
            sql = make_equality_key(translation, value) if self.is_distinct else translation.to_sql(value)
            return Value(self.type_oid, self._call("count", sql))
        if name in ("min", "max", *_BOOLEAN_AGGREGATES) and not value.is_carried:
            return value.with_sql(self._call(_BOOLEAN_AGGREGATES.get(name, name), translation.to_sql(value)))
        if value.is_volatile:
            return None
        if name in ("min", "max") and value.type_oid in KEY_FUNCTIONS:
            return value.with_sql(
                self._call(f"arg_{name}", translation.to_sql(value), make_sort_key(translation, value))
            )
        if name == "string_agg" and self.type_oid == types.TEXT:
            return self._join_strings(value)
        if name.startswith(("stddev", "var")) and self.type_oid == types.NUMERIC:
            return self._compute_spread(value)
        if name not in ("sum", "avg"):
            return None
        total = self._sum_doubles(value) if self.type_oid == types.FLOAT8 else self._sum_exactly(value)
        if total is None or name == "sum":
            return total
        count = self._call("count", translation.to_sql(value))
        if self.type_oid == types.FLOAT8:
            return total.with_sql(f"({total.sql} / {count})")
        return compose(types.NUMERIC, total, " / ", Value(types.INT8, count))

    def _join_strings(self, value: Value) -> Value | None:
        translation = self.translation
        separator = translation.fold(self.args[1])
        if separator.text is None or self.is_distinct or any(key.is_carried for key, _ in self.order):
            return None
        keys = [*((make_sort_key(translation, key), direction) for key, direction in self.order), *self.input_order]
        order = format_order([(self.read(key), direction) for key, direction in keys])
        call = f"string_agg({self.read(translation.to_sql(value))}, {separator.sql}{order})"
        return Value(types.TEXT, self.finish(call))

    def _sum_exactly(self, value: Value) -> Value | None:
        terms = Digits(INTEGER_DIGITS[value.type_oid], 0) if value.type_oid in types.INTEGERS else value.digits
        digits = terms and self.translation.fit_digits(terms.whole + _ROW_COUNT_DIGITS, terms.scale)
        if digits is None or (value.has_mixed_scales and self.is_distinct):
            return None
        total = Value(self.type_oid, digits=digits if self.type_oid == types.NUMERIC else None)
        sql = self._call("sum", make_sort_key(self.translation, value))
        total = total.with_sql(f"CAST({sql} AS {total.duckdb_type})")
        if not value.has_mixed_scales:
            return total
        # A sum has the largest scale among its terms.
        return apply_scale(total, self._call("max", split_scale(self.translation.to_duckdb(value))[1]))

    def _compute_spread(self, value: Value) -> Value | None:
        """Return a variance or standard deviation of exact numbers, by the formula and with the scale of numeric.c."""
        value = cast_value(self.translation, value, types.NUMERIC)
        square = translate_natively(
            Operation(self.translation, "*", [value, value], types.NUMERIC), Value(types.NUMERIC)
        )
        if self.is_distinct or not (squares := self._sum_exactly(square)) or not (total := self._sum_exactly(value)):
            return None
        sums = separate([Value(types.NUMERIC, self._call("count", value.sql)), total, squares])
        variance = f"(n * squares - total * total) / nullif(n * (n - {int(not self.name.endswith('_pop'))}), 0)"
        result = "v" if self.name.startswith("var") else "round(sqrt(round(v, 3 * scale(v) + 50)), scale(v))"
        head = f"SELECT CASE v WHEN 0 THEN 0 ELSE {result} END FROM (SELECT "
        return compose(types.NUMERIC, head, *sums, f") sums(n, total, squares), LATERAL (SELECT {variance}) spread(v)")

    def _sum_doubles(self, value: Value) -> Value | None:
        if self.is_distinct or self.order or self.input_order:
            return None
        term = f"CAST({self.translation.to_sql(value)} AS DOUBLE)"
        # DuckDB would add a frame's terms in a tree, which rounds differently.
        sql = f"list_sum({self._call('list', term)})" if self.has_ordered_frame else self._call("sum", term)
        has_overflowed = f"NOT isfinite({sql}) AND {self._call('bool_and', f'isfinite({term})')}"
        if self.name == "sum":  # DuckDB starts with 0, and so loses the sign of -0
            is_negative_zero = self._call("bool_and", f"{term} = 0 AND signbit({term})")
            sql = f"(CASE WHEN {is_negative_zero} THEN -abs({sql}) ELSE {sql} END)"
        return fail_if(has_overflowed, Value(types.FLOAT8, sql), "22003", "value out of range: overflow")

    def _translate_for_mirror(self) -> Value:
        values = list(dict.fromkeys([*self.args, *(value for value, _ in self.order)]))
        row, inputs = self.translation.bind_inputs(compose(types.RECORD, "SELECT ", *separate(values)), "member::jsonb")
        names = {value: f"c{at}" for at, value in enumerate(values)}
        order = format_order([(names[value], direction) for value, direction in self.order])
        if self.direct_args is None:
            call: list[str | Value] = ["DISTINCT " * self.is_distinct, ", ".join(names[a] for a in self.args), order]
        else:
            call = [*separate(self.direct_args), ") WITHIN GROUP (", order]
        input_order = format_order([(self.read(key), direction) for key, direction in self.input_order])
        schema, _, name = self.name.rpartition(".")
        members = self.finish(f"string_agg({self.read(inputs)}, chr(10){input_order})")
        return compose(
            self.type_oid,
            f"SELECT {schema or 'pg_catalog'}.{quote_name(name)}(",
            *call,
            ") FROM pg_catalog.string_to_table(",  # a JSON array would take much more memory
            Value(types.TEXT, members),
            f", chr(10)) member, LATERAL {row} members({', '.join(names.values())})",
        )


def _translate_aggregate(scope: SqlScope, node: Node) -> Value:
    translation, owner = scope.translation, scope.get_ancestor(node["agglevelsup"])
    assert owner.grouping
    inputs, outputs = owner.grouping.inputs, owner.grouping.outputs
    rows = replace(scope.before_grouping(node["agglevelsup"]), is_narrow=translation.precision == Precision.NARROW)
    condition = rows.translate_sql(node["aggfilter"]) if node["aggfilter"] else ""
    clause = f" FILTER (WHERE {inputs.add_sql(condition)})" if condition else ""
    targets = [(target, rows.translate(target["expr"])) for target in node["args"] or ()]
    by_reference = {target["ressortgroupref"]: value for target, value in targets}
    return Aggregate(
        translation,
        translation.builtins.get_function(node["aggfnoid"]).name,
        node["aggtype"],
        [value for target, value in targets if not target["resjunk"]],
        read=lambda sql: inputs.add_sql(restrict(sql, condition)),
        finish=lambda call: outputs.add_sql(call + clause),
        is_distinct=bool(node["aggdistinct"]),
        order=[(by_reference[c["tleSortGroupRef"]], format_direction(translation, c)) for c in node["aggorder"] or ()],
        input_order=owner.input_order,
        direct_args=None if node["aggkind"] == "n" else scope.translate_all(node["aggdirectargs"]),
    ).translate()


def restrict(sql: str, condition: str) -> str:
    """Return an argument that is not evaluated for the rows that FILTER rejects, where it might fail."""
    return f"CASE WHEN {condition} THEN {sql} END" if condition else sql


def _translate_grouping_function(scope: SqlScope, node: Node) -> Value:
    grouping = scope.get_ancestor(node["agglevelsup"]).grouping
    assert grouping
    keys = ", ".join(grouping.keys[reference] for reference in node["refs"])
    return grouping.outputs.add(Value(types.INT4, f"CAST(GROUPING({keys}) AS INTEGER)"))


def start_grouping(scope: SqlScope) -> Grouping:
    """Translate the keys of GROUP BY."""
    translation = scope.translation
    grouping = Grouping(Projection(translation), Projection(translation))
    grouping.outputs.add_sql("count(*)")  # a query without keys has one group even if it calls no aggregate
    for reference, target in scope.find_targets(scope.query["groupClause"]).items():
        node = target["expr"]
        value = translation.fold(scope.translate(node))
        # The comment keeps apart two keys with the same SQL, which may be in different grouping sets.
        sql = key = grouping.inputs.add_sql(f"{make_equality_key(translation, value)} /* {reference} */")
        if not is_own_equality_key(translation, value):
            sql = f"CASE WHEN {key} IS NOT NULL THEN first({grouping.inputs.add(value).sql}) END"
        grouping.keys[reference], grouping.values[reference] = key, grouping.outputs.add(value.with_sql(sql))
        if node["node"] != "CONST":
            grouping.expressions.setdefault(node["node"], {})[identify(node)] = grouping.values[reference]
    return grouping


def finish_grouping(query: Node, grouping: Grouping, clauses: str) -> str:
    """Return the groups of the rows that FROM and WHERE in `clauses` yield, as an item of FROM."""
    keys = ", ".join(grouping.keys.values()) or "()"
    if query["groupingSets"]:
        sets = [_unite(choice) for choice in itertools.product(*map(_expand_sets, query["groupingSets"]))]
        sets = list(dict.fromkeys(sets)) if query["groupDistinct"] else sets
        lists = [f"({', '.join(grouping.keys[reference] for reference in references)})" for references in sets]
        keys = f"GROUPING SETS ({', '.join(lists)})"
    return grouping.outputs.to_source(f" FROM {grouping.inputs.to_source(clauses)} GROUP BY {keys}")


def _expand_sets(node: Node) -> list[frozenset[int]]:
    if node["kind"] in (_EMPTY, _SIMPLE):
        return [frozenset(node["content"] or ())]
    members = [references for member in node["content"] for references in _expand_sets(member)]
    sizes = range(len(members), -1, -1)
    if node["kind"] == _ROLLUP:
        return [_unite(members[:size]) for size in sizes]
    if node["kind"] == _CUBE:
        return [_unite(choice) for size in sizes for choice in itertools.combinations(members, size)]
    return members


def _unite(sets: Sequence[frozenset[int]]) -> frozenset[int]:
    return frozenset(itertools.chain(*sets))


HANDLERS: dict[str, Handler] = {"AGGREF": _translate_aggregate, "GROUPINGFUNC": _translate_grouping_function}
