"""Binds comparisons, IS, BETWEEN, IN, LIKE and the predicates on subqueries."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import is_accent_sensitive, is_binary_collation, is_language_collation
from aurora_mysql.catalog.values.zero_date import ZERO_DATE
from aurora_mysql.sql.bind.operations.comparisons import compare, compare_rows, compare_with_list
from aurora_mysql.sql.bind.operations.conversions import to_bytes, to_condition, to_double, to_text, udf
from aurora_mysql.sql.bind.operations.nodes import (
    call,
    constant,
    get_bound,
    get_operand,
    is_null,
    logic,
    make_opcode,
    python,
    require,
    share,
)
from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import DerivedSource, Select
from aurora_mysql.sql.bound_tree.tree import ColumnRef, Expr
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.coercibility import common_collation, connection_collation, search_operand
from aurora_mysql.sql.lower.duckdb.comparison_keys import is_ci
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.parse.parentheses import row_items
from aurora_mysql.sql.parse.parser import LIST_PARAM
from aurora_mysql.sql.plan.dependencies import resolve
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.like import like_bytes

_NEGATED = {"=": "<>", "<>": "=", "<": ">=", "<=": ">", ">": "<=", ">=": "<"}
#: A pattern with one of these escape characters is rewritten for the backslash.
_PLAIN_ESCAPES = "!#$&*+/:=@^|~"
#: The character sets in whose collations the sort key of a string starts with that of each of its prefixes.
_PREFIX_CHARSETS = ("utf8mb4", "utf8mb3", "latin1", "ascii")


def bind_comparison(site: Site) -> Expr:
    node, args, operator = site.node, site.args, operators.COMPARISONS[type(site.node)]
    if isinstance(node.expression, exp.All):
        return logic("not", _quantify(site, _NEGATED[operator]))
    if isinstance(node.expression, exp.Any):
        return _quantify(site, operator)
    require(not site.queries)
    return compare_rows(site.translator.builder, operator, list(zip(args[::2], args[1::2], strict=True)))


def bind_is(site: Site) -> Expr:
    (e,), (value,) = site.args, site.values
    if isinstance(site.node.expression, exp.Boolean):
        expected = constant(int(not site.node.expression.this))
        return tree.Comparison(types.BOOL, (logic("not", to_condition(value)), expected), operator="<=>")
    if operators.is_null_if_zero(e):
        is_zero = tree.Comparison(types.BOOL, (value, tree.Constant(types.DATE, value=ZERO_DATE)), operator="=")
        return tree.Or(types.BOOL, (is_null(value), is_zero))
    return is_null(value)


def bind_not(site: Site) -> Expr:
    (value,), operand = site.values, site.node.this
    is_null_test = isinstance(operand, exp.Is) and isinstance(operand.expression, exp.Null)
    return logic("not", is_null(value) if is_null_test else to_condition(value))


def bind_between(site: Site) -> Expr:
    builder, args = site.translator.builder, site.args
    kinds = {"text" if e.type.textual else "number" if e.type.numeric else "other" for e in args}
    if args[0].type.kind == "string" and kinds == {"text", "number"}:
        value, low, high = map(to_double, site.values)
        tests = (tree.Comparison(types.BOOL, pair, operator="<=") for pair in ((low, value), (value, high)))
        return share([value], tree.And(types.BOOL, tuple(tests)))
    prepared = operators.prepare_between(builder, *args)
    require(all(one is other for one, other in zip(args, prepared, strict=True)))
    bounds = (
        compare(builder, operator, args[0], bound, is_listed=True)
        for operator, bound in zip((">=", "<="), args[1:], strict=True)
    )
    return share(site.values[:1], tree.And(types.BOOL, tuple(bounds)))


def bind_in(site: Site) -> Expr:
    node, builder, args = site.node, site.translator.builder, site.args
    if site.queries:
        return _quantify(site, "=")
    if LIST_PARAM in node.meta:
        return _bind_list_parameter(site)
    if (left := row_items(node.this)) is None:
        require(len(args) == len(node.expressions) + 1 and not any(e.explicit for e in args[1:]))
        return compare_with_list(builder, args[0], args[1:])
    width = len(left)
    require(len(args) == width * (len(node.expressions) + 1))
    rows = [list(zip(args[:width], args[at : at + width], strict=True)) for at in range(width, len(args), width)]
    require(len(rows) == 1 or all(c.is_literal or c.type.kind != "string" for row in rows for _, c in row))
    tests = [tuple(compare(builder, "=", *pair, is_listed=len(rows) > 1) for pair in row) for row in rows]
    return share(site.values[:width], tree.Or(types.BOOL, tuple(tree.And(types.BOOL, test) for test in tests)))


def _bind_list_parameter(site: Site) -> Expr:
    """Bind IN with a long list of integers or strings, which is one parameter."""
    e, (first,), collation = site.get_arg(site.node.this), site.node.expressions, None
    require(isinstance(first, exp.Literal))
    if first.is_string:
        require(e.type.kind == "string")
        literal = TypedSql("", types.STRING, value="")
        collation = common_collation(e, literal, "=", connection_collation(site.translator.builder))
    else:
        require(e.type.kind in ("int", "uint") and not e.type.is_year and first.this.isdecimal())
    return tree.InList(types.BOOL, (get_bound(e),), collation=collation, list_index=first.meta["param"])


def _quantify(site: Site, operator: str) -> Expr:
    """Bind ``left operator ANY (query)`` as a search for a row for which the comparison is true, or else NULL."""
    ((query, columns),), builder = site.queries, site.translator.builder

    def select_where(*, is_unknown: bool) -> tuple[Select, Expr]:
        source = DerivedSource("", query, len(columns))
        sides = [replace(column) for column in columns]
        for position, side in enumerate(sides):
            side.bound = ColumnRef(side.type, source=source, position=position)
        test = compare_rows(builder, operator, list(zip(site.args, sides, strict=True)))
        return Select(sources=source, where=(is_null(test) if is_unknown else test,)), test

    matches, test = select_where(is_unknown=False)
    exists: Expr = tree.Exists(types.BOOL, query=matches)
    result, has_plain_subject = exists, isinstance(test, tree.Comparison) and test.operands[0] is site.values[0]
    if not _are_never_null([*site.values, *(query.items if isinstance(query, Select) else (constant(None),))], site):
        is_unknown: Expr = tree.Exists(types.BOOL, query=select_where(is_unknown=True)[0])
        if has_plain_subject:
            # Unless the subject is NULL, an index can find the subquery's NULLs.
            rows, nulls = select_where(is_unknown=False)
            has_null = tree.Exists(types.BOOL, query=replace(rows, where=(is_null(nulls.operands[1]),)))
            is_unknown = tree.Case(types.BOOL, (is_null(site.values[0]), is_unknown, has_null))
        result = tree.Case(types.BOOL, (exists, constant(1), is_unknown, constant(None), constant(0)))
    operands = share(site.values, result), share(site.values, exists)
    if operator != "=" or not isinstance(test, tree.Comparison) or not has_plain_subject:
        return operands[0]
    values = Select(sources=matches.sources, items=test.operands[1:])
    return tree.InQuery(types.BOOL, operands, subject=test.operands[0], values=values, collation=test.collation)


def _are_never_null(values: Sequence[Expr], site: Site) -> bool:
    if site.translator.builder.has_null_rows:
        return False
    columns = [resolve(value, {}) for value in values]
    return all(
        isinstance(one, tree.Parameter)
        or (
            isinstance(one, ColumnRef)
            and isinstance(one.source, tree.TableSource)
            and not one.source.table.columns[one.position].nullable
        )
        for one in columns
    )


def bind_like(site: Site) -> Expr:
    node, escape = site.node, "\\"
    if isinstance(node, exp.Escape):
        escape, node = site.translator.constant(site.get_arg(node.expression)), node.this
        require(isinstance(escape, str))
    e, pattern = operators.adopt_character_set(site.get_arg(node.this), site.get_arg(node.expression))
    kinds = {e.type.kind, pattern.type.kind}
    require("bit" not in kinds)
    result = (_match_bytes if "binary" in kinds else _match_text)(site, e, pattern, escape)
    return logic("not", result) if node.args.get("negate") else result


def _match_text(site: Site, e: TypedSql, pattern: TypedSql, escape: str) -> Expr:
    collation = operators.collation_of(search_operand(e), pattern) or connection_collation(site.translator.builder)
    operands, fallback = (to_text(get_operand(e)), to_text(get_operand(pattern))), udf("my_like_in", escape, collation)
    opcode = make_opcode("string", "like", is_ci(collation))
    if len(escape) == 1 and escape in _PLAIN_ESCAPES:
        operands = operands[0], call(operands[1].type, {"string": "like_escape"}, operands[1], constant(escape))
        escape, fallback = "\\", udf("my_like_in", "\\", collation)
    if escape != "\\" or is_language_collation(collation) or collation.partition("_")[0] not in _PREFIX_CHARSETS:
        return tree.PythonCall(types.BOOL, operands, function=fallback)
    if e.origin is not None and _can_search_prefix(site, collation, e, operands[1]):
        return tree.PrefixMatch(types.BOOL, operands, opcode=opcode, fallback=fallback, collation=collation)
    return call(types.BOOL, opcode, *operands, fallback=fallback)


def _match_bytes(site: Site, e: TypedSql, pattern: TypedSql, escape: str) -> Expr:
    operands, fallback = (to_bytes(get_operand(e)), to_bytes(get_operand(pattern))), udf("my_like_bytes", escape)
    if escape != "\\":
        return tree.PythonCall(types.BOOL, operands, function=fallback)
    opcode, collation = make_opcode("string", "like_bytes"), e.type.collation
    if e.type.kind == "binary" and e.origin is not None and _can_search_prefix(site, "binary", e, operands[1]):
        return tree.PrefixMatch(types.BOOL, operands, opcode=opcode, fallback=fallback, collation=None)
    result = call(types.BOOL, opcode, *operands, fallback=fallback)
    # Django's `startswith` is LIKE BINARY. The rows with these first bytes have the same prefix in every collation.
    text = operands[1]
    while isinstance(text, tree.Relabel):
        text = text.operands[0]
    if isinstance(text, tree.Cast) and text.opcode == {"convert": "bytes"}:
        text = text.operands[0]
        is_plain = e.type.kind == "string" and e.type.byte_codec is None and not is_language_collation(collation)
        if is_plain and collation and e.origin is not None and _can_search_prefix(site, collation, e, text):
            encode = python(lambda value, given: like_bytes(value.encode(), given.encode(), escape))
            return tree.PrefixMatch(
                types.BOOL, (get_bound(e), text), opcode=opcode, fallback=encode, collation=collation
            )
    return result


def _can_search_prefix(site: Site, collation: str, e: TypedSql, pattern: Expr) -> bool:
    """Return True if the column has an index and the pattern has a prefix, on which the plan then depends."""
    table, has_one_level = (
        e.origin.relation and e.origin.relation.table,
        is_ci(collation) and not is_accent_sensitive(collation),
    )
    if not (has_one_level or is_binary_collation(collation)):
        return False
    if table is not None and all(e.origin.column.name not in index.columns for index in table.indexes):
        return False
    while isinstance(pattern, tree.Call | tree.Relabel) and pattern.operands:
        pattern = pattern.operands[0]
    plan_ctx = site.translator.builder.plan_ctx
    if isinstance(pattern, tree.Parameter):
        plan_ctx.sized_params.add(pattern.index)
        return not str(plan_ctx.params[pattern.index]).startswith(("%", "_"))
    return not (isinstance(pattern, tree.Constant) and str(pattern.value).startswith(("%", "_")))


def bind_exists(site: Site) -> Expr:
    return tree.Exists(types.BOOL, query=site.queries[0][0])


def bind_scalar_subquery(site: Site) -> Expr:
    require(not any(node.meta.get("ignore") for node in site.node.find_all(exp.Select)))
    return tree.Scalar(site.type, query=site.queries[0][0])
