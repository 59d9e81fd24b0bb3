"""Lowers LIKE. A literal pattern uses DuckDB's native operators where they give the same result."""

from __future__ import annotations

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.engine.rows.case_stats import key_in_case
from aurora_mysql.errors import ER
from aurora_mysql.sql.bound_tree.conversions import make_searched
from aurora_mysql.sql.bound_tree.predicates import BoundLike, PrefixMatch
from aurora_mysql.sql.lower.duckdb.comparison_keys import bytewise
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_string, evaluate_once, text_literal
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION, is_binary_operation, is_ci
from aurora_mysql.sql.type_rules.comparisons import adopt_character_set, has_plain_like


@lowers(BoundLike, PrefixMatch)
def _lower_like(lowering: Lowering, node: BoundLike) -> str:
    e, pattern = map(lowering.lower, adopt_character_set(make_searched(node.args[0]), node.args[1]))
    escapes = list(map(lowering.lower, node.args[2:]))
    error = f"error('AURORA:{ER.WRONG_ARGUMENTS}:ESCAPE')"
    checked = f"CASE WHEN length({{0}}) > 1 THEN {error} ELSE COALESCE({{0}}, chr(92)) END"
    escape = evaluate_once(as_string(escapes[0]), checked.format) if node.escape is None else text_literal(node.escape)
    if is_binary_operation([e, pattern]):
        sql = f"my_like_bytes({as_blob(e)}, {as_blob(pattern)}, {escape})"
    elif (plain := node.plain_pattern) is None or not has_plain_like(e, node.match_collation):
        sql = f"my_like_in({as_string(e)}, {as_string(pattern)}, {escape}, '{node.match_collation}')"
    elif is_ci(node.match_collation):
        lowering.builder.assume(e.one_case)
        return _match_ignoring_case(e, plain, negated=node.is_negated)
    elif e.collated:
        sql = f"my_like({e.sql}, {pattern.sql}, {escape}, TRUE)"
    else:
        sql = f"(encode({e.sql}) = encode({e.sql}) AND CAST({e.sql} AS VARCHAR) LIKE {text_literal(plain)})"
    return f"(NOT {sql})" if node.is_negated else sql


def _match_ignoring_case(e: TypedSql, pattern: str, *, negated: bool) -> str:
    """Lower ``e [NOT] LIKE pattern``, ignoring case and accents. ASCII strings take a fast path.

    The column's collation is removed because DuckDB would fold both sides again. DuckDB estimates that NOT LIKE matches
    most rows but that any other negation matches few, so NOT LIKE is kept as such for the sake of the join order.
    """
    subject, case = e.sql, e.one_case
    if case is not None:
        same_case = text_literal(key_in_case(pattern, CONNECTION_COLLATION, upper=case.upper))
        return f"({bytewise(subject)} {'NOT ' * negated}LIKE {same_case})"
    raw, folded = bytewise(subject), text_literal(collation_key(pattern, CONNECTION_COLLATION))
    any_case = f"strip_accents(lower({raw}))"
    any_text = f"{any_case} {'NOT ' * negated}LIKE {folded}"
    if e.origin is None:  # only a column is cheap to repeat
        return f"({any_text})"
    is_ascii = f"strlen({subject}) = length({subject})"
    if negated:
        return f"(CASE WHEN {is_ascii} THEN lower({raw}) ELSE {any_case} END NOT LIKE {folded})"
    return f"CASE WHEN {is_ascii} THEN {raw} ILIKE {folded} ELSE {any_text} END"
