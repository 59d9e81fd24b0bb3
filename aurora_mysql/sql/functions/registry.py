"""The registry of built-in scalar functions: one `Function` entry for each.

To add a function, write it in Python in the module for its theme in `scalar/`:

    @builtin("substring_index", args=(STRING, STRING, INT), returns=SAME_STRING)
    def substring_index(value: str, delimiter: str, count: int) -> str: ...

DuckDB then calls the UDF `my_substring_index`, which is registered from the same Python function, and the row executor
calls the function directly. Python defaults make arguments optional. A call costs microseconds per row, so common
functions also have an `opcode` of the row executor and an `sql` template. `declare` adds a function without a body.

Other modules read the fields of `Function` instead of keeping lists of function names.
What a declaration can't express follows it, as a rule under the function's first name: `@binds_call` checks a call,
`@defines` serves both lowerings, and `@row_rule` and `@lowers_call` each serve one.

Look entries up through `builtins`, which imports every theme.
"""

from __future__ import annotations

import enum
import inspect
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, cycle
from typing import NamedTuple, TypedDict, TypeVar, Unpack

from sqlglot import exp

from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.functions.parameters import Implicit, Parameter
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import (
    Arguments,
    ColumnRules,
    LengthRule,
    Nullable,
    ResultCharset,
    ResultSource,
)
from aurora_mysql.sql.type_rules.typed import Operand, Typed
from aurora_mysql.sql.type_rules.types import UNBOUNDED_CHARS, SqlType
from aurora_mysql.sql.udf.registry import udf

#: The `max_args` of a variadic function.
UNLIMITED = sys.maxsize
#: Selections of arguments, for properties such as `compares` and `joins`.
ALL, FIRST = slice(None), slice(1)


class Volatility(enum.IntEnum):
    """How much a call depends on, besides its arguments. Each level includes the levels before it."""

    IMMUTABLE = enum.auto()
    #: Constant during a statement and the stored programs that it calls: NOW(), USER().
    STABLE = enum.auto()
    #: Reads the outcome of the previous statement, also within a stored program: ROW_COUNT().
    SESSION_STATE = enum.auto()
    #: May differ for every row, or has a side effect: RAND(), GET_LOCK().
    VOLATILE = enum.auto()


class Conversion(NamedTuple):
    """The `arguments` that MySQL converts to the character set of the argument at the position `to`."""

    arguments: slice
    to: int
    #: MySQL converts literals too, so their character sets never conflict.
    includes_literals: bool = True


#: A property that a function has under all its names, under none, or under the listed ones.
ByName = bool | tuple[str, ...]
#: Derives the result type from the arguments.
ReturnRule = Callable[[Sequence[Typed]], SqlType]

_Rule = TypeVar("_Rule")


def string_like(sources: slice) -> ReturnRule:
    """Return the rule for a string with the first collation found among the arguments `sources`."""

    def rule(args: Sequence[Typed]) -> SqlType:
        candidates = (types.text_if_json(arg.type) for arg in args[sources])
        first = next((t for t in candidates if t.kind == "string" and t.collation), types.STRING)
        return SqlType(
            "string", collation=first.collation, coercible=first.coercible, variable_collation=first.variable_collation
        )

    return rule


SAME_STRING = string_like(FIRST)


def same_string_or_binary(args: Sequence[Typed]) -> SqlType:
    return types.BINARY if args[0].type.kind == "binary" else SAME_STRING(args)


def first_length(args: Arguments) -> int:
    return args.chars[0]


def unbounded_length(_: Arguments) -> int:
    return UNBOUNDED_CHARS


@dataclass(slots=True, eq=False, kw_only=True)
class Function(ColumnRules):
    """One built-in function. Its base class has the nullability, length and character set of a result column."""

    #: Lower case. View definitions print the first name.
    names: tuple[str, ...]
    min_args: int = 0
    max_args: int = UNLIMITED
    #: The parameters, followed by those that repeat in a variadic function, and by the implicit ones.
    args: tuple[Parameter, ...] = ()
    rest: tuple[Parameter, ...] = ()
    implicit: tuple[Implicit, ...] = ()
    #: sqlglot node types that are calls of this function, with the keys of their arguments.
    syntax: Mapping[type[exp.Expression], tuple[str, ...]] = field(default_factory=dict)
    #: MySQL's grammar knows its arguments, so a wrong number of them is a syntax error.
    is_keyword: ByName = False
    #: Not all arguments are expressions, so a rule binds the call from its syntax tree.
    is_special: bool = False
    #: The arguments whose values become a part of the plan if they are literals. Rules read them as `constant`.
    pins: slice | Callable[[Sequence[Expr]], Sequence[Typed]] | None = None
    #: It needs the values of its arguments during planning, also those of a stored program's variables.
    needs_constants: bool = False
    #: The arguments have one common type, which a placeholder among them takes.
    unifies_types: bool = False
    #: MySQL refuses a geometry as an argument.
    refuses_geometry: bool = False
    #: The leading arguments that MySQL refuses unless they are JSON or text.
    documents: slice | None = None

    #: None if a bind rule derives the type.
    returns: SqlType | ReturnRule | None = None
    #: Short arguments can give a long string, so joining such results needs a size guard. A callable decides per call.
    may_be_long: bool | Callable[[Sequence[Typed]], bool] = False
    #: The result may be one of the arguments, unconverted: an ENUM member or a JSON value, for example.
    passes_argument: bool = False

    #: The arguments whose collations must be compatible, and those that determine the result's collation together.
    compares: slice | None = None
    joins: slice | None = None
    #: MySQL refuses some mixes of character sets that are combined as Unicode here. These two give them a warning:
    #: the arguments that need one common collation in MySQL, and those that it converts.
    combines: slice | None = None
    converts: Conversion | None = None
    #: If these arguments combine as a binary string, the function works on the bytes of all its `STRING` arguments.
    bytewise: slice | None = None
    #: It works on the bytes of a binary string although it is not `bytewise`. Other functions read those as UTF-8.
    keeps_binary: bool = False
    #: The result has only characters of the first argument, so that column's letter case statistics apply to it.
    keeps_characters: bool = False
    #: It shows a string's character set or bytes, and doesn't pass the string on.
    inspects_string: bool = False

    #: A callable derives the volatility from the number of arguments.
    volatility: Volatility | Callable[[int], Volatility] = Volatility.IMMUTABLE
    #: MySQL accepts it in a generated column although it is not immutable.
    generated_column_exception: bool = False
    #: It is volatile because it returns a random value.
    is_random: bool = False
    #: Its state is on the writer, so a statement that calls it is never routed to a reader.
    needs_writer: bool = False
    #: It reads only what the binary log records: a statement's time, time zone and default database.
    is_replication_safe: bool = False
    #: The result depends on time zone settings, which may differ on a replica.
    reads_time_zone: bool = False
    #: As the whole condition of a CHECK constraint, it gives a warning, because MySQL refuses a value there.
    warns_as_check: ByName = False
    #: MySQL accepts it in the default of a column.
    allowed_in_default: bool = True
    #: It evaluates only the arguments that it needs.
    is_lazy: bool = False
    #: Deeply nested calls may run as a loop: it has no side effect, always evaluates its first argument, and can return
    #: a value of that type.
    folds: ByName = False

    #: MySQL's result for coerced arguments.
    evaluate: Callable[..., Value] | None = None
    #: `evaluate` receives NULL arguments. Otherwise a NULL argument makes the result NULL.
    handles_null: bool = False
    #: `evaluate` may take long even for short arguments, so it never runs on the event loop.
    slow: bool = False
    #: The row executor's operation on the coerced arguments. `evaluate` is its fallback.
    opcode: Opcode | None = None
    #: A DuckDB form for all arguments, as a `str.format` template over the coerced arguments.
    sql: str | None = None
    #: The name under which DuckDB calls `evaluate`. Old writers send these names to new readers, so never change one.
    udf: str | None = None
    #: The default arguments for the last of `args`.
    defaults: tuple[str | bytes | int, ...] = ()

    def accepts(self, count: int) -> bool:
        """Return True if a call may have `count` arguments."""
        is_complete = len(self.rest) < 2 or (count - len(self.args)) % len(self.rest) == 0
        return self.min_args <= count <= self.max_args and is_complete

    def volatility_with(self, count: int) -> Volatility:
        """Return the volatility of a call with `count` arguments."""
        return self.volatility if isinstance(self.volatility, Volatility) else self.volatility(count)

    def parameters(self, count: int) -> list[Parameter]:
        """Return the parameters that take the arguments of a call with `count` arguments."""
        return [parameter for parameter, _ in zip(chain(self.args, cycle(self.rest)), range(count), strict=False)]

    def result_type(self, args: Sequence[Typed]) -> SqlType:
        """Return the declared type of a call, or the type of NULL if none is declared."""
        return self.returns(args) if callable(self.returns) else self.returns or types.NULL

    def argument_nodes(self, node: exp.Expression) -> list[exp.Expression]:
        """Return the arguments of the call `node`."""
        values = (node.args.get(key) for key in self.syntax.get(type(node), ("expressions",)))
        return [arg for value in values if value is not None for arg in (value if isinstance(value, list) else [value])]

    def list_defaults(self, count: int) -> tuple[str | bytes | int, ...]:
        """Return the defaults of the parameters that a call with `count` arguments omits."""
        missing = len(self.args) - count
        return self.defaults[-missing:] if missing > 0 else ()


class Rules(dict[str, _Rule]):
    """Rules of one kind, by the first names of their functions. `@rules("name", ...)` adds one."""

    def __call__(self, *names: str) -> Callable[[_Rule], _Rule]:
        def add(rule: _Rule) -> _Rule:
            assert self.keys().isdisjoint(names), f"{names} has two rules"
            self.update(dict.fromkeys(names, rule))
            return rule

        return add


FUNCTIONS: dict[str, Function] = {}
#: The functions that the parser represents by node types of their own.
SYNTAX_FUNCTIONS: dict[type[exp.Expression], Function] = {}


def register(function: Function) -> Function:
    for name in function.names:
        assert name not in FUNCTIONS, f"{name} is defined twice"
        FUNCTIONS[name] = function
    SYNTAX_FUNCTIONS.update(dict.fromkeys(function.syntax, function))
    return function


class CommonProperties(TypedDict, total=False):
    """The fields of `Function` that every kind of declaration passes on."""

    rest: tuple[Parameter, ...]
    syntax: Mapping[type[exp.Expression], tuple[str, ...]]
    pins: slice | Callable[[Sequence[Expr]], Sequence[Typed]] | None
    max_length: int | LengthRule | None
    nullable: Nullable
    length_argument: int | None
    source: ResultSource
    shifts_date: bool
    display_width: int | None
    charset: ResultCharset
    is_keyword: ByName
    needs_writer: bool
    needs_constants: bool
    unifies_types: bool
    refuses_geometry: bool
    documents: slice | None
    may_be_long: bool | Callable[[Sequence[Typed]], bool]
    passes_argument: bool
    compares: slice | None
    joins: slice | None
    combines: slice | None
    converts: Conversion | None
    bytewise: slice | None
    keeps_binary: bool
    keeps_characters: bool
    inspects_string: bool
    generated_column_exception: bool
    is_random: bool
    is_replication_safe: bool
    reads_time_zone: bool
    warns_as_check: ByName
    allowed_in_default: bool
    is_lazy: bool
    folds: ByName
    handles_null: bool
    slow: bool
    opcode: Opcode | None
    sql: str | None
    udf: str | None


class BuiltinProperties(CommonProperties, total=False):
    min_args: int
    max_args: int
    returns: SqlType | ReturnRule | None
    volatility: Volatility | Callable[[int], Volatility]


class DeclaredProperties(CommonProperties, total=False):
    args: tuple[Parameter, ...]
    is_special: bool
    returns: SqlType | ReturnRule | None
    volatility: Volatility | Callable[[int], Volatility]


def builtin(
    *names: str,
    args: tuple[Parameter | Implicit, ...] = (),
    has_udf: bool = True,
    **properties: Unpack[BuiltinProperties],
) -> Callable[[Callable[..., Value]], Function]:
    """Register the decorated Python function as a SQL function. `properties` are fields of `Function`.

    It also becomes a UDF, named `my_<first name>` by default, unless an `sql` template covers all arguments or
    `has_udf` is False because the DuckDB hook does.
    """

    def decorate(evaluate: Callable[..., Value]) -> Function:
        explicit = tuple(parameter for parameter in args if isinstance(parameter, Parameter))
        implicit = tuple(parameter for parameter in args if isinstance(parameter, Implicit))
        declared = list(inspect.signature(evaluate).parameters.values())[: len(explicit)]
        defaults = tuple(p.default for p in declared if p.default is not p.empty)
        properties.setdefault("min_args", len(explicit) - len(defaults))
        properties.setdefault("max_args", UNLIMITED if "rest" in properties else len(explicit))
        if has_udf and "sql" not in properties:
            properties.setdefault("udf", f"my_{names[0]}")
        function = Function(
            names=names, args=explicit, implicit=implicit, defaults=defaults, evaluate=evaluate, **properties
        )
        if function.udf is not None:
            udf(
                function.udf,
                None if function.rest else [parameter.duckdb_type for parameter in args],
                types.duckdb_type(function.result_type([Operand(types.STRING)] * len(explicit))),
                nulls=function.handles_null,
                volatile=function.volatility is Volatility.VOLATILE,
            )(evaluate)
        return register(function)

    return decorate


def declare(
    *names: str, arity: int | tuple[int, int] | None = None, **properties: Unpack[DeclaredProperties]
) -> Function:
    """Register a function without a Python body. `properties` are fields of `Function`.

    `arity` is the number of arguments, or their minimum and maximum. The default is the number of `args`.
    """
    arity = len(properties["args"]) if arity is None else arity
    low, high = (arity, arity) if isinstance(arity, int) else arity
    return register(Function(names=names, min_args=low, max_args=high, **properties))


def special(
    *names: str, arity: int | tuple[int, int] = (0, UNLIMITED), **properties: Unpack[DeclaredProperties]
) -> Function:
    """Register a function whose arguments are not all expressions."""
    properties["is_special"] = True
    return declare(*names, arity=arity, **properties)
