"""The registry of built-in scalar functions: one `Function` entry for each.

To add a function, write it in Python in the module for its theme in `scalar/`:

    @builtin("substring_index", args=(STRING, STRING, INT), returns=SAME_STRING)
    def substring_index(value: str, delimiter: str, count: int) -> str: ...

The translator then emits a call of the UDF `my_substring_index`, which is registered from the same Python function, and
the row executor calls the function directly. Python defaults make arguments optional. A call costs microseconds per
row, so common functions also have a DuckDB form (an `sql` template, or a `@substring_index.duckdb` hook) and an opcode
of the row executor (`sql/bind/operations/functions.py`).
A function that only DuckDB evaluates is declared with `@in_duckdb`.

Look entries up through `builtins`, which imports every theme.
"""

from __future__ import annotations

import enum
import inspect
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain, cycle
from typing import Any, TypeVar

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.functions.parameters import STRING, Implicit, Parameter
from aurora_mysql.sql.lower.duckdb.binary_strings import (
    from_byte_text,
    is_binary_operation,
    is_implicit_binary,
    to_byte_text,
)
from aurora_mysql.sql.lower.duckdb.coercibility import check_mix, derive_call_collation, search_operand
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, blob_literal, text_literal
from aurora_mysql.sql.lower.duckdb.scope import UNBOUNDED_CHARS, Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.registry import udf

#: The `max_args` of a variadic function.
UNLIMITED = sys.maxsize
#: Selections of arguments, for `compares`, `joins` and `bytewise`.
ALL, FIRST = slice(None), slice(1)
#: MySQL's grammar knows the arguments of these functions, so a wrong number of them is a syntax error.
_KEYWORD_FUNCTIONS = word_set("""
    ADDDATE ASCII CHARSET COALESCE COLLATION CURDATE CURRENT_DATE CURRENT_TIME CURRENT_TIMESTAMP CURRENT_USER CURTIME
    DATABASE DATE DATE_ADD DATE_SUB DAY FORMAT GET_FORMAT HOUR INSERT INTERVAL LEFT LOCALTIME LOCALTIMESTAMP MICROSECOND
    MID MINUTE MOD MONTH NOW QUARTER REPEAT REPLACE REVERSE RIGHT ROW_COUNT SCHEMA SECOND SUBDATE SUBSTR SUBSTRING
    SYSDATE TIME TIMESTAMP TIMESTAMPADD TIMESTAMPDIFF TRUNCATE USER UTC_DATE UTC_TIME UTC_TIMESTAMP WEEK YEAR
""")


class Volatility(enum.IntEnum):
    """How much a call depends on, besides its arguments. Each level includes the levels before it."""

    IMMUTABLE = enum.auto()
    #: Constant during a statement and the stored programs that it calls: NOW(), USER().
    STABLE = enum.auto()
    #: Reads the outcome of the previous statement, also within a stored program: ROW_COUNT().
    SESSION_STATE = enum.auto()
    #: May differ for every row, or has a side effect: RAND(), GET_LOCK().
    VOLATILE = enum.auto()


#: Derives the result type from the argument types.
ReturnRule = Callable[[Sequence[SqlType]], SqlType]
#: Derives the maximum result length in characters from the maximum length of each argument and from the value of each
#: argument that is an integer literal (`UNBOUNDED_CHARS` for the others).
LengthRule = Callable[[Sequence[int], Sequence[int]], int]
#: Returns SQL of the declared result type, SQL with its own type, or None for the template or else the UDF.
DuckDbHook = Callable[[ExpressionTranslator, list[TypedSql]], str | TypedSql | None]
#: Receives the call's syntax tree instead of its translated arguments.
DuckDbSyntaxHook = Callable[[ExpressionTranslator, Any, Scope], TypedSql]

_Hook = TypeVar("_Hook", bound=Callable[..., Any])


def string_like(sources: slice) -> ReturnRule:
    """Return the rule for a string with the first collation found among the arguments `sources`."""

    def rule(arg_types: Sequence[SqlType]) -> SqlType:
        candidates = map(types.text_if_json, arg_types[sources])
        first = next((t for t in candidates if t.kind == "string" and t.collation), types.STRING)
        return SqlType("string", collation=first.collation, coercible=first.coercible)

    return rule


SAME_STRING = string_like(FIRST)


def first_length(lengths: Sequence[int], _: Sequence[int]) -> int:
    return lengths[0]


def unbounded_length(_: Sequence[int], __: Sequence[int]) -> int:
    return UNBOUNDED_CHARS


@dataclass(slots=True, eq=False, kw_only=True)
class Function:
    """One built-in function."""

    #: Lower case. View definitions print the first name.
    names: tuple[str, ...]
    min_args: int = 0
    max_args: int = UNLIMITED
    #: The parameters, followed by those that repeat in a variadic function, and by those that the translator supplies.
    args: tuple[Parameter, ...] = ()
    rest: tuple[Parameter, ...] = ()
    implicit: tuple[Implicit, ...] = ()
    #: sqlglot node types that are calls of this function, with the keys of their arguments.
    syntax: Mapping[type[exp.Expression], tuple[str, ...]] = field(default_factory=dict)

    #: None if the hooks derive the type.
    returns: SqlType | ReturnRule | None = None
    #: The maximum length of a string result, for the column types of views and CREATE TABLE ... SELECT.
    max_length: int | LengthRule | None = None
    #: A callable derives it from the nullability of the arguments.
    nullable: bool | Callable[[Iterable[bool]], bool] = True
    #: The result may be one of the arguments, unconverted: an ENUM member or a JSON value, for example.
    passes_argument: bool = False
    #: The arguments whose collations must be compatible, and those that determine the result's collation together.
    compares: slice | None = None
    joins: slice | None = None
    #: If these arguments combine as a binary string, the function works on the bytes of all its `STRING` arguments.
    bytewise: slice | None = None
    #: The result has only characters of the first argument, so that column's letter case statistics apply to it.
    keeps_characters: bool = False
    #: A callable derives the volatility from the number of arguments.
    volatility: Volatility | Callable[[int], Volatility] = Volatility.IMMUTABLE
    #: MySQL accepts it in a generated column although it is not immutable.
    generated_column_exception: bool = False

    #: MySQL's result for coerced arguments.
    evaluate: Callable[..., Any] | None = None
    #: `evaluate` receives NULL arguments. Otherwise a NULL argument makes the result NULL.
    handles_null: bool = False
    #: `evaluate` may take long even for short arguments, so it never runs on the event loop.
    slow: bool = False
    #: A DuckDB form for all arguments, as a `str.format` template over the coerced arguments.
    sql: str | None = None
    #: The name under which DuckDB calls `evaluate`. Old writers send these names to new readers, so never change one.
    udf: str | None = None
    #: The default arguments for the last of `args`.
    defaults: tuple[str | bytes | int, ...] = ()

    duckdb_hook: DuckDbHook | None = None
    #: The hook's SQL has the value of `evaluate` for all arguments, so the row executor may call `evaluate` instead.
    hook_equals_body: bool = False
    duckdb_syntax_hook: DuckDbSyntaxHook | None = None

    def duckdb(self, hook: _Hook) -> _Hook:
        """Decorate the function's `DuckDbHook`."""
        self.duckdb_hook = hook
        return hook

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

    def result_type(self, arg_types: Sequence[SqlType]) -> SqlType:
        assert self.returns is not None, f"{self.names[0]} declares no result type"
        return self.returns if isinstance(self.returns, SqlType) else self.returns(arg_types)

    def argument_nodes(self, node: exp.Expression) -> list[exp.Expression]:
        """Return the arguments of the call `node`."""
        values = (node.args.get(key) for key in self.syntax.get(type(node), ("expressions",)))
        return [arg for value in values if value is not None for arg in (value if isinstance(value, list) else [value])]

    def list_defaults(self, count: int) -> tuple[str | bytes | int, ...]:
        """Return the defaults of the parameters that a call with `count` arguments omits."""
        missing = len(self.args) - count
        return self.defaults[-missing:] if missing > 0 else ()

    def coerce(self, args: Sequence[TypedSql]) -> list[str]:
        """Return the SQL of the coerced arguments, followed by the defaults of omitted ones."""
        coerced = [parameter.to_sql(arg) for parameter, arg in zip(self.parameters(len(args)), args, strict=True)]
        return [*coerced, *map(_default_sql, self.list_defaults(len(args)))]

    def udf_call(self, translator: ExpressionTranslator, args: Sequence[TypedSql]) -> str:
        """Return the SQL that calls `evaluate`."""
        assert self.udf is not None, f"{self.names[0]} has no UDF"
        implicit = [parameter.to_sql(translator, args) for parameter in self.implicit]
        return f"{self.udf}({', '.join([*self.coerce(args), *implicit])})"

    def _check_arity(self, count: int, name: str) -> None:
        if not self.accepts(count):
            if name.upper() in _KEYWORD_FUNCTIONS:
                raise mysql_error(1064, ")", 1)
            raise mysql_error(1582, name.lower() if self.min_args <= count <= self.max_args else name.upper())

    def translate(self, translator: ExpressionTranslator, node: exp.Expression, scope: Scope) -> TypedSql:
        """Translate the call `node` to DuckDB SQL."""
        if self.duckdb_syntax_hook is not None:
            self._check_arity(len(node.expressions), node.name)
            return self.duckdb_syntax_hook(translator, node, scope)
        args = [translator.expr(arg, scope) for arg in self.argument_nodes(node)]
        return self.call(translator, args, node.name if isinstance(node, exp.Anonymous) else "")

    def call(self, translator: ExpressionTranslator, args: list[TypedSql], name: str = "") -> TypedSql:
        """Translate a call with translated arguments. `name` is the alias to report in errors.

        Raises:
            MySQLError: 1582 for a wrong number of arguments; 1267, 1270 or 1271 for incompatible collations.
        """
        name = name.lower() or self.names[0]
        self._check_arity(len(args), name)
        if self.bytewise is not None and is_binary_operation(args[self.bytewise]):
            pairs = zip(self.parameters(len(args)), args, strict=True)
            texts = [to_byte_text(arg) if parameter is STRING else arg for parameter, arg in pairs]
            on_bytes = from_byte_text(self.call(translator, texts, name), args[self.bytewise])
            on_bytes.is_udf_call = False  # the inner call had converted arguments
            return on_bytes
        if self.compares is not None:
            args = [search_operand(arg) for arg in args]
            check_mix(translator.builder, args[self.compares], name)
        result = None if self.duckdb_hook is None else self.duckdb_hook(translator, args)
        is_udf_call = result is None and self.sql is None
        if result is None:
            result = self.udf_call(translator, args) if self.sql is None else self.sql.format(*self.coerce(args))
        if isinstance(result, str):
            one_case = args[0].one_case if self.keeps_characters else None
            result = TypedSql(result, self.result_type([arg.type for arg in args]), one_case=one_case)
        if result.type.kind == "binary" and (callable(self.returns) or self.passes_argument):
            result = replace(result, is_implicit=any(map(is_implicit_binary, args)))
        result.is_udf_call = is_udf_call
        return derive_call_collation(translator.builder, args, result, self.joins)


FUNCTIONS: dict[str, Function] = {}
#: The functions that the parser represents by node types of their own.
SYNTAX_FUNCTIONS: dict[type[exp.Expression], Function] = {}


def register(function: Function) -> Function:
    for name in function.names:
        assert name not in FUNCTIONS, f"{name} is defined twice"
        FUNCTIONS[name] = function
    SYNTAX_FUNCTIONS.update(dict.fromkeys(function.syntax, function))
    return function


def builtin(
    *names: str, args: tuple[Parameter | Implicit, ...] = (), has_udf: bool = True, **properties: Any
) -> Callable[[Callable[..., Any]], Function]:
    """Register the decorated Python function as a SQL function. `properties` are fields of `Function`.

    It also becomes a UDF, named `my_<first name>` by default, unless an `sql` template covers all arguments or
    `has_udf` is False because the DuckDB hook does.
    """

    def decorate(evaluate: Callable[..., Any]) -> Function:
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
                types.duckdb_type(function.result_type([types.STRING] * len(explicit))),
                nulls=function.handles_null,
                volatile=function.volatility is Volatility.VOLATILE,
            )(evaluate)
        return register(function)

    return decorate


def _default_sql(value: str | bytes | int) -> str:
    if isinstance(value, bytes):
        return blob_literal(value)
    return text_literal(value) if isinstance(value, str) else str(value)


def in_duckdb(*names: str, arity: int | tuple[int, int], **properties: Any) -> Callable[[DuckDbHook], Function]:
    """Register a function whose meaning depends on its argument types, defined by the decorated `DuckDbHook`.

    `arity` is the number of arguments, or their minimum and maximum.
    """
    low, high = (arity, arity) if isinstance(arity, int) else arity
    return lambda hook: register(Function(names=names, min_args=low, max_args=high, duckdb_hook=hook, **properties))


def special(*names: str, **properties: Any) -> Callable[[DuckDbSyntaxHook], Function]:
    """Register a function whose arguments are not all expressions, defined by the decorated `DuckDbSyntaxHook`."""
    return lambda hook: register(Function(names=names, duckdb_syntax_hook=hook, **properties))
