"""Finds the user variables whose types a client's statement may be planned for, so that its plan can be cached."""

from __future__ import annotations

from itertools import pairwise
from operator import is_not

from aurora_mysql.catalog.name_case import lower_for_search
from aurora_mysql.engine.engine import Engine
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.parse.variable_references import unquote
from aurora_mysql.sql.type_rules.literals import VariableTypes, describe_variables

_WRITES = ("INSERT", "REPLACE", "UPDATE", "DELETE")


class ReadVariables:
    """Belongs to the event loop."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        #: The catalog's objects at the last check, and the names through which a write can then invoke a program.
        self._objects: tuple[object, ...] = (None, None, None)
        self._program_names = frozenset[str]()

    def describe(self, ctx: SessionContext, statement: Statement) -> VariableTypes:
        """Describe the variables that a statement reads. A plan that depends on any other is not cached."""
        if "@" not in statement.text or statement.typed_variables or statement.type not in ("SELECT", *_WRITES):
            return ()
        names, is_in_into = set[str](), False
        for token, following in pairwise([*statement.tokens, ""]):
            is_in_into = token.upper() == "INTO" or (is_in_into and token.startswith(("@", ",")))
            if token.startswith("@") and token[1:].isidentifier() and following != ":=" and not is_in_into:
                names.add(token[1:].lower())
        # Only the planner of a query finds out by itself that a variable may change while the statement runs.
        if names and statement.type in _WRITES and (":=" in statement.tokens or self._may_invoke_program(statement)):
            return ()
        return tuple([one for one in describe_variables(sorted(names), ctx.user_variables) if one[-1] is not None])

    def _may_invoke_program(self, statement: Statement) -> bool:
        catalog = self._engine.catalog
        objects = catalog.routines, catalog.triggers, catalog.views
        if any(map(is_not, objects, self._objects, strict=True)):
            functions = [name for _, kind, name in catalog.routines if kind == "FUNCTION"]
            names = [*functions, *(name for _, name in (*catalog.triggers_of, *catalog.views))]
            self._objects, self._program_names = objects, frozenset(map(lower_for_search, names))
        return any(lower_for_search(unquote(token)) in self._program_names for token in statement.tokens)
