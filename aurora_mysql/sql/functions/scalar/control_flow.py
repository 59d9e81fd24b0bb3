"""Functions that choose one of their arguments, or test them. IF and CASE are operators."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial

from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.sql.functions.parameters import DOUBLE
from aurora_mysql.sql.functions.registry import ALL, UNLIMITED, builtin, declare, special
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable, ResultSource
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.registry import udf

_coalescing = partial(
    declare,
    source=ResultSource.ANY_ARGUMENT,
    passes_argument=True,
    nullable=Nullable.IF_ALL,
    combines=ALL,
    is_lazy=True,
    warns_as_check=True,
    unifies_types=True,
    folds=True,
)
_coalescing("coalesce", arity=(1, UNLIMITED), is_keyword=True)
_coalescing("ifnull", arity=2)
declare(
    "nullif",
    arity=2,
    source=ResultSource.FIRST_ARGUMENT,
    passes_argument=True,
    unifies_types=True,
    folds=True,
    warns_as_check=True,
)
declare("name_const", arity=2, needs_constants=True)
# ANY_VALUE exempts its argument from ONLY_FULL_GROUP_BY.
special("any_value", arity=1, source=ResultSource.FIRST_ARGUMENT, passes_argument=True, nullable=Nullable.IF_ANY)


declare("isnull", arity=1, returns=types.BOOL, nullable=Nullable.NEVER)


#: The parser gives a call the second name, so that sqlglot doesn't take it for an interval.
@builtin(
    "interval",
    "_interval_call",
    args=(DOUBLE,),
    rest=(DOUBLE,),
    min_args=2,
    returns=types.INT,
    handles_null=True,
    nullable=Nullable.NEVER,
    display_width=2,
    is_keyword=("interval",),
)
def interval(value: float | None, *limits: float | None) -> int:
    if value is None:
        return -1
    return next((n for n, limit in enumerate(limits) if limit is not None and limit > value), len(limits))


def _extreme_string(choose: Callable[..., str], collation: str, *values: str) -> str:
    return choose(values, key=lambda value: text_sort_key(value, collation))


for _name, _choose in (("greatest", max), ("least", min)):
    udf(f"my_{_name}", None, "VARCHAR")(partial(_extreme_string, _choose))
    declare(
        _name,
        arity=(2, UNLIMITED),
        joins=ALL,
        source=ResultSource.ANY_ARGUMENT,
        nullable=Nullable.IF_ANY_CHOICE,
        unifies_types=True,
        refuses_geometry=True,
        folds=True,
    )


def measure_datetime_type(t: SqlType) -> int:
    """Return the length that an argument of GREATEST or LEAST has as a datetime."""
    return _measure_datetime(6 if t.textual or t.kind in ("double", "float") else t.decimals)


def measure_datetime_literal(text: str) -> int:
    return _measure_datetime(len(text.partition(".")[2]) if re.fullmatch(r"[\d :TZ+-]+(\.\d*)?", text) else 6)


def _measure_datetime(fraction_digits: int) -> int:
    return 20 + min(fraction_digits, 6) if fraction_digits else 19
