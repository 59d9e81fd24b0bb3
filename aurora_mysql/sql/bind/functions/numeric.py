"""Binds the mathematical functions."""

from __future__ import annotations

from itertools import repeat

from aurora_mysql.sql.bind.functions.calls import binds_call
from aurora_mysql.sql.bind.functions.control_flow import forward_argument
from aurora_mysql.sql.bind.operations.implicit_casts import cast_implicitly
from aurora_mysql.sql.bind.operations.operators import bind_remainder
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.functions.scalar.numeric import derive_rounded_type, find_integer_literal, read_constant_integer
from aurora_mysql.sql.plan.dependencies import Dependencies
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.numbers import derive_number_type

#: No number has a digit this far from its point.
_MAX_PLACES = 400
binds_call("mod")(lambda binder, e: bind_remainder(binder, *e.args))


def _try_forward_integer(e: FunctionCall) -> Expr | None:
    """Return a call that leaves integers unchanged, if its argument is one without a conversion."""
    return forward_argument(e, e.args[0]) if e.type.integral and e.type == e.args[0].type else None


@binds_call("ceiling", "floor")
def _bind_to_integer(binder: Binder, e: FunctionCall) -> Expr | None:
    if e.type.kind == "wide" and e.type.precision <= types.SIGNED_DIGITS:  # Only the decimals made it wide.
        return cast_implicitly(e, types.INT)
    return _try_forward_integer(e)


binds_call("abs")(lambda _, e: _try_forward_integer(e) if e.type.kind == "uint" else None)


@binds_call("round", "truncate")
def _bind_rounding(binder: Binder, e: FunctionCall) -> Expr | None:
    """The keyword is the number of places if that is constant. It reduces a DECIMAL's scale, and never raises it."""
    t = derive_number_type(e.args[0])
    places: int | None = 0
    if len(e.args) > 1:
        binder.context.pin(find_integer_literal(e.args[1]))
        places = read_constant_integer(e.args[1])
    if places is not None:
        places = max(-_MAX_PLACES, min(places, _MAX_PLACES if t.kind == "double" else t.decimals))
    e.type, e.keywords = derive_rounded_type(binder.context.settings, t, places, half=e.operation == "round"), (places,)
    return _try_forward_integer(e) if places == 0 else None


@binds_call("rand")
def _bind_rand(binder: Binder, e: FunctionCall) -> None:
    """In a value that is compiled for one execution, the keyword has the positions in the sequence of the seed."""
    context = binder.context
    if e.args and context.written_value:
        is_sequence = context.written_value == "shared" and not Dependencies().find(e.args[0])
        e.keywords = (next(context.rand_positions) if is_sequence and context.rand_positions else repeat(0),)
        e.is_stateful = True
