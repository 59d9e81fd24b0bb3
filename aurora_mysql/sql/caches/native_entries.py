"""The budget's entries for what the core keeps: compiled statements, and answers to PREPARE.

None of them refers to a plan, which is about ten times as large. Each one keeps its `NativeStatements` alive.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple, Protocol

from aurora_mysql.core import _native
from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.access.privileges import check_required
from aurora_mysql.sql.caches.cache_budget import ENTRY_BYTES, CachedPlan, Entry, Part
from aurora_mysql.sql.caches.object_sizes import measure
from aurora_mysql.sql.caches.shared_values import SharedValues
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.context.required_privileges import ContextPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.routines.compiled import Link

#: The memory of a statement's tag and totals, apart from their texts.
_STATISTICS_BYTES = 1000


class Requirements(NamedTuple):
    """Decides whether an entry outlasts a change of the catalog. It keeps stored programs alive, but not the plan."""

    dependencies: Dependencies | None
    needs: Sequence[ContextPrivileges]
    links: Sequence[Link] = ()

    @classmethod
    def from_plan(cls, cached: CachedPlan | None, links: Sequence[Link]) -> Requirements:
        """Return the requirements of a statement. Transaction control and CALL have no plan."""
        return cls(None, (), links) if cached is None else cls(cached.dependencies, cached.needs, links)

    def are_met(self, engine: Engine, ctx: SessionContext, *, has_same_accounts: bool) -> bool:
        """Return True if nothing that the statement uses has changed, and the session may still run it."""
        if self.dependencies is not None and not self.dependencies.is_current():
            return False
        programs = [link.program for link in self.links]
        if not all(one.is_on_writer == engine.is_writer and one.dependencies.is_current() for one in programs):
            return False
        if has_same_accounts:
            return True
        try:
            check_required(engine.catalog, ctx, self.needs)
        except MySQLError:
            return False  # the executor reports the error
        return True


class PreparedAnswer(Protocol):
    """The session layer's description of a prepared statement."""

    prepared: Prepared

    def build_response(self, statement_id: int, status: int) -> bytes: ...


class NativeEntry(Entry):
    """The base class. An entry moves to another `owner` when the catalog changes, and `remove` takes it from there."""

    __slots__ = ("owner", "parts", "remove", "requirements")

    owner: Part
    remove: Callable[[Any], None]

    def __init__(self, size_bytes: int, requirements: Requirements, shared: SharedValues) -> None:
        # Databases have their own privileges, but the same sets of columns, which are larger.
        names = {one: shared.share(one) for required in requirements.needs for one in required.columns.values()}
        compact = tuple(
            replace(required, columns={need: names[one].value for need, one in required.columns.items()})
            for required in requirements.needs
        )
        needs = shared.share(compact, tuple(map(_make_needs_key, compact)), parts=list(names.values()))
        super().__init__(ENTRY_BYTES + size_bytes + measure(requirements.dependencies))
        self.requirements = requirements._replace(needs=needs.value)
        self.parts: tuple[Part, ...] = (needs, *names.values())

    def list_parts(self) -> Iterator[Part]:
        yield self.owner
        yield from self.parts
        for link in self.requirements.links:
            yield from link.program.list_with_callees()

    def discard(self) -> None:
        self.remove(self)


class CompiledEntry(NativeEntry):
    """A statement of the core, or the reason why there is none.

    Attributes:
        sql: its text, unless it is prepared or folded.
        text: the core's object for its text, if it is prepared.
        selectors: keeps alive what derives `key` from a text's literals.
    """

    __slots__ = ("key", "selectors", "sql", "statement", "text")

    def __init__(
        self,
        key: Hashable,
        statement: _native.Statement | PythonReason,
        text_bytes: int,
        requirements: Requirements,
        shared: SharedValues,
    ) -> None:
        is_compiled = isinstance(statement, _native.Statement)
        size_bytes = sys.getsizeof(statement) + _STATISTICS_BYTES + 3 * text_bytes if is_compiled else 0
        super().__init__(size_bytes, requirements, shared)
        shared_key = shared.share(key)
        self.parts += (shared_key,)
        self.key: Any = shared_key.value
        self.statement = statement
        self.sql: str | None = None
        self.text: _native.PreparedText | None = None
        self.selectors: Sequence[object] = ()

    def supersede(self, cached: CachedPlan, shared: SharedValues) -> None:
        """Take the place of the statement's plan, and charge the code of its program as a shared part."""
        cached.is_superseded = True
        if isinstance(program := getattr(cached.plan, "program", None), RowProgram):
            address, code_bytes = program.native.describe_code()
            if code_bytes < sys.getsizeof(self.statement):
                self.size_bytes -= code_bytes
                self.parts += (shared.share((address, code_bytes), native_bytes=code_bytes),)

    def take_use(self) -> bool:
        return isinstance(self.statement, _native.Statement) and self.statement.take_use()


class PreparedEntry(NativeEntry):
    """An answer to COM_STMT_PREPARE. The core gives it too once `cache` is set.

    If it `may_fold`, folded statements may serve the executions.
    """

    __slots__ = ("answer", "cache", "may_fold")

    def __init__(self, answer: PreparedAnswer, shared: SharedValues) -> None:
        prepared = answer.prepared
        size_bytes = ENTRY_BYTES + 2 * len(answer.build_response(0, 0)) + 3 * len(prepared.sql)
        super().__init__(size_bytes, Requirements(prepared.dependencies, prepared.needs), shared)
        names = tuple([(column.schema, column.table, column.name) for column in prepared.columns or ()])
        columns = shared.share(prepared.columns, names)
        statement = shared.share(prepared.statement, prepared.sql)
        self.parts += (columns, statement)
        prepared.columns = columns.value
        prepared.statement = replace(statement.value)  # an execution may set its fields, but doesn't change its tokens
        prepared.needs = tuple(self.requirements.needs)
        self.answer = answer
        self.cache: _native.StatementCache | None = None
        self.may_fold = False

    def take_use(self) -> bool:
        in_core = self.cache is not None and self.cache.take_preparation_use(self.answer.prepared.sql)
        return super().take_use() or in_core


def _make_needs_key(needs: ContextPrivileges) -> Hashable:
    return needs.security_ctx, needs.privileges, frozenset(needs.columns.items())
