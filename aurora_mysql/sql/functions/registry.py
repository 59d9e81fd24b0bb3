"""The registry of built-in scalar functions: one `Function` entry for each.

To add a function, write it in Python in the module for its theme in `scalar/`:

    @builtin("substring_index", args=(STRING, STRING, INT), returns=SAME_STRING)
    def substring_index(value: str, delimiter: str, count: int) -> str: ...

DuckDB then calls the UDF `my_substring_index`, which is registered from the same Python function, and the row executor
calls the function directly. Python defaults make arguments optional. A call costs microseconds per row, so common
functions also have an `opcode` of the row executor and an `sql` template. A function need not have a body.

Other modules read the fields of `Function` instead of keeping lists of function names.
What a declaration can't express follows it, as a rule under the function's name: `@binds_call` checks a call,
`@defines` serves both lowerings, and `@row_rule` and `@lowers_call` each serve one.

Look entries up through `builtins`, which imports every theme.
"""

from __future__ import annotations

import enum
import inspect
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import chain, cycle
from typing import NamedTuple

from sqlglot import exp

from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.functions.parameters import STRING, Implicit, Parameter
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Arguments, ColumnRules, Nullable, ResultCharset
from aurora_mysql.sql.type_rules.operations import FunctionName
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

    #: Lower case. View definitions print this name, and rules are registered under it.
    name: str = field(kw_only=False)
    aliases: tuple[str, ...] = ()
    #: The number of arguments, or their minimum and maximum. By default a call has `args`, of which those with Python
    #: defaults are optional, and then `rest` at least once.
    arity: int | tuple[int, int] | None = None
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
    #: The result depends on the session's settings, so the reader of a VIRTUAL column calls it again.
    reads_settings: bool = False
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
    #: False if the DuckDB hook covers all arguments.
    has_udf: bool = True

    #: The name as the operation of its calls.
    operation: FunctionName = field(init=False)
    #: The name, followed by the aliases.
    names: tuple[str, ...] = field(init=False)
    min_args: int = field(init=False)
    max_args: int = field(init=False)
    #: The default arguments for the last of `args`.
    defaults: tuple[str | bytes | int, ...] = field(init=False, default=())

    def __post_init__(self) -> None:
        self.operation = FunctionName(self.name)
        self.names = self.name, *self.aliases
        arity = self.arity
        if arity is None:
            arity = (len(self.args) + len(self.rest), UNLIMITED) if self.rest else len(self.args)
        self.min_args, self.max_args = (arity, arity) if isinstance(arity, int) else arity

    def __call__[Body: Callable[..., Value]](self, body: Body) -> Body:
        """Make the decorated function the Python body. Without an `sql` template, it is also the UDF `my_<name>`."""
        self.evaluate = body
        declared = list(inspect.signature(body).parameters.values())[: len(self.args)]
        self.defaults = tuple(p.default for p in declared if p.default is not p.empty)
        if self.arity is None:
            self.min_args -= len(self.defaults)
        if self.udf is None and self.has_udf and self.sql is None:
            self.udf = f"my_{self.name}"
        if self.udf is not None:
            parameters = None if self.rest else [parameter.duckdb_type for parameter in self.args + self.implicit]
            result = types.duckdb_type(self.result_type([Operand(types.STRING)] * len(self.args)))
            is_volatile = self.volatility is Volatility.VOLATILE
            udf(self.udf, parameters, result, nulls=self.handles_null, volatile=is_volatile)(body)
        return body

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


class Rules[Rule](dict[str, Rule]):
    """Rules of one kind, by the names of their functions. `@rules("name", ...)` adds one."""

    def __call__(self, *names: str) -> Callable[[Rule], Rule]:
        def add(rule: Rule) -> Rule:
            assert self.keys().isdisjoint(names), f"{names} has two rules"
            self.update(dict.fromkeys(names, rule))
            return rule

        return add


FUNCTIONS: dict[str, Function] = {}
#: The functions that the parser represents by node types of their own.
SYNTAX_FUNCTIONS: dict[type[exp.Expression], Function] = {}


def _add_registration[**Fields](make: Callable[Fields, Function]) -> Callable[Fields, Function]:
    """Return a function with the typed parameters of `make`, which also registers the result."""

    def register(*args: Fields.args, **kwargs: Fields.kwargs) -> Function:
        function = make(*args, **kwargs)
        for name in function.names:
            assert name not in FUNCTIONS, f"{name} is defined twice"
            FUNCTIONS[name] = function
        SYNTAX_FUNCTIONS.update(dict.fromkeys(function.syntax, function))
        return function

    return register


#: Registers a function with these fields of `Function`. The result can decorate a Python body.
builtin = _add_registration(Function)
#: Registers a function whose arguments are not all expressions.
special = partial(builtin, is_special=True, arity=(0, UNLIMITED))
#: Registers a function that returns a random value.
random_function = partial(builtin, volatility=Volatility.VOLATILE, is_random=True)
#: Registers a function that derives a string from its first argument, and by default keeps its length.
string_function = partial(
    builtin,
    args=(STRING,),
    returns=SAME_STRING,
    max_length=first_length,
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
)
