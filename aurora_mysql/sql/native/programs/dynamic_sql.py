"""Reads the PREPARE, EXECUTE and DEALLOCATE statements of a procedure for the step compiler.

A step serves all texts of one shape. `core/native/src/command/routine/dynamic_sql.rs` finds their literals.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Sequence
from typing import NamedTuple

from aurora_mysql.core.programs import routines as native
from aurora_mysql.sql.context.fallback_reasons import NotNativeError, PythonReason, require
from aurora_mysql.sql.context.named_statements import encode_origin, to_native_name
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.text_patterns import has_same_literals
from aurora_mysql.sql.parse.tokens.statement import Statement, has_invalid_bytes
from aurora_mysql.sql.result import Value, drop_collation

_PLAIN_VARIABLE = re.compile(r"@(`?)\w+\1")


class DynamicSql(NamedTuple):
    """This is ``PREPARE name FROM ...``, ``EXECUTE name [USING ...]`` or ``DEALLOCATE PREPARE name``.

    Attributes:
        variable: the user variable that has the text for PREPARE, unless that is the constant `text`.
        using: the user variables for the placeholders of EXECUTE.
    """

    verb: str
    name: str
    variable: str | None = None
    text: str | None = None
    using: Sequence[str] = ()

    @property
    def reads(self) -> list[str]:
        """The names in the core of the variables and the named statement that the instruction reads."""
        if self.verb == "EXECUTE":
            return [to_native_name(self.name), *self.using]
        return [] if self.variable is None else [self.variable]

    def describe_source(self, ctx: SessionContext) -> native.TextSource | None:
        """Return where the text is, unless it is always the same."""
        if not self.reads:
            return None
        using = list(self.using) if self.verb == "EXECUTE" else None
        return {"variable": self.reads[0], "using": using, "has_ansi_quotes": ctx.settings.ansi_quotes}

    def describe_prepare(self, ctx: SessionContext) -> native.Action:
        text: native.PreparedText = {"Constant": self.text or ""}
        if self.variable is not None:
            text = {"Variable": self.variable}
        origin = encode_origin(ctx.make_source(""))
        return {"Prepare": {"name": to_native_name(self.name), "text": text, "origin": origin}}

    def get_text(self, ctx: SessionContext) -> str:
        """Return the text to prepare or to execute. Raises NotNativeError if it has another database or sql_mode."""
        sql = self.text if self.variable is None else ctx.user_variables.get(self.variable)
        if self.verb == "EXECUTE" and (source := ctx.prepared_sql.get(self.name)) is not None:
            require(source == ctx.make_source(source.sql), PythonReason.SESSION_STATE)
            sql = source.sql
        if not isinstance(sql, str) or has_invalid_bytes(sql):
            raise NotNativeError(PythonReason.TEXT)
        return str(sql)

    def list_arguments(self, ctx: SessionContext, count: int) -> Sequence[Value]:
        """Return the values for a text with `count` placeholders. PREPARE is validated with 1 for each."""
        if self.verb == "PREPARE":
            return [1] * count
        values = [drop_collation(ctx.user_variables.get(name)) for name in self.using]
        require(not any(isinstance(value, bytes) for value in values), PythonReason.PARAMETER)
        return values


def try_read_dynamic_sql(statement: Statement) -> DynamicSql | None:
    """Return None for any other statement, and for one whose names or syntax only Python handles."""
    tokens, words = statement.tokens, [token.upper() for token in statement.tokens]
    if words[:2] in (["DEALLOCATE", "PREPARE"], ["DROP", "PREPARE"]) and len(tokens) == 3:
        found = DynamicSql("DEALLOCATE", tokens[2])
    elif statement.type == "PREPARE" and words[2:-1] == ["FROM"]:
        text = statement.literals[3][1] if 3 in statement.literals else None
        is_text = isinstance(text, str) and statement.literals[3][0] == "s"
        found = DynamicSql("PREPARE", tokens[1], None if is_text else tokens[3], str(text) if is_text else None)
    elif statement.type == "EXECUTE" and len(tokens) % 2 == 0:
        if words[2:3] not in ([], ["USING"]) or set(tokens[4::2]) - {","}:
            return None
        found = DynamicSql("EXECUTE", tokens[1], using=tokens[3::2])
    else:
        return None
    names = [f"@{found.name}", *found.using, *filter(None, [found.variable])]
    if not all(map(_PLAIN_VARIABLE.fullmatch, names)):
        return None
    name, *variables = [one[1:].strip("`").lower() for one in names]
    if found.variable is not None:
        return found._replace(name=name, variable=variables[0])
    return found._replace(name=name, using=variables)


def require_same_literals(source: native.TextSource, ctx: SessionContext, params: Sequence[Value]) -> bool:
    """Raise NotNativeError unless the core finds a plan's `params`. Return True if one has an unusual spelling."""
    found = ctx.user_variables.native.read_literals(json.dumps(source))
    if found is None or not has_same_literals(found[0], params):
        raise NotNativeError(PythonReason.TEXT)
    return found[1]


def describe_shape(
    source: native.TextSource, params: Sequence[Value] = (), pinned: Collection[int] = (), sized: Collection[int] = ()
) -> str:
    """Return the rules for a step that depends on the `pinned` and `sized` ones of a plan's `params`."""
    literals = list(enumerate(at for at, value in enumerate(params) if value is not None))
    rules: native.ShapeRules = {
        "source": source,
        "pinned": [number for number, at in literals if at in pinned],
        "sized": [number for number, at in literals if at in sized],
    }
    return json.dumps(rules)
