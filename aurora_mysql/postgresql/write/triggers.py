"""Fire PostgreSQL's triggers. The mirror has each trigger function as an ordinary one that takes and returns a row."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, nullcontext
from functools import lru_cache
from itertools import pairwise

from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.postgresql import PostgresqlTrigger
from aurora_mysql.postgresql.code.clock_keywords import pin_clock
from aurora_mysql.postgresql.code.routines import read_routine
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import quote_literal, split_tokens, tokenize
from aurora_mysql.postgresql.mirror.alterations import name_trigger_function
from aurora_mysql.postgresql.mirror.names import list_declared_columns
from aurora_mysql.postgresql.mirror.schema import Relation
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Session, change_write_context
from aurora_mysql.postgresql.write.hidden_columns import may_miss_columns
from aurora_mysql.postgresql.write.with_writes import encode_rows, write_row_source
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.result import Value

#: The rows before and after a change. The old one of an insertion and the new one of a deletion are empty.
Change = tuple[Row, Row]

_SYSTEM_COLUMNS = ("ctid", "tableoid", "xmin", "xmax", "cmin", "cmax")
_MAX_CACHED_FUNCTIONS = 256


class Trigger:
    """One trigger, for one of its events. Its stored text is as pg_get_triggerdef() has printed it."""

    def __init__(self, table: Table, stored: PostgresqlTrigger, clause: str) -> None:
        self.table = table
        self.name = stored.name
        self.timing = stored.timing
        self.event, *columns = (token for token in tokenize(clause) if token.text != ",")
        self._columns = {token.name for token in columns[1:]}
        text = stored.action
        head, call = split_tokens(list(tokenize(text)), "EXECUTE")
        words = [token.text for token in head]
        level = words.index("FOR") + 2
        self.is_row = words[level] == "ROW"
        self.is_deferrable = words[0] == "DEFERRABLE"
        self.is_initially_deferred = words[:3] == ["DEFERRABLE", "INITIALLY", "DEFERRED"]
        #: The names of the transition tables, by the position of their rows in a `Change`.
        self.transitions = {
            int(words[at - 1] == "NEW"): head[at + 2].name for at in range(level) if words[at] == "TABLE"
        }
        self._condition = text[head[level + 2].start : head[-1].end] if "WHEN" in words[level:] else "true"
        self._depth_calls = [one for one in tokenize(self._condition) if one.keyword == "PG_TRIGGER_DEPTH"]
        self.condition_has_calls = _may_read_state(self._condition)
        #: A condition that only compares the row's values takes no request of its own before the trigger fires.
        self._is_checked_early = (
            self.timing == "AFTER" and self._condition != "true" and (self.is_deferrable or self.condition_has_calls)
        )
        opening = next(at for at, token in enumerate(call) if token.text == "(")
        self._function = text[call[1].start : call[opening].start]
        self.function_name = call[opening - 1].name
        self._arguments = [token.text[1:-1].replace("''", "'") for token in call[opening + 1 : -1 : 2]]
        self._column_count = len(list_declared_columns(table))
        self._codecs: tuple[Relation, list[ColumnCodec]] | None = None

    def applies_to(self, assigned: Collection[str]) -> bool:
        """Return False for an UPDATE OF other columns than those with these names."""
        return not self._columns or not self._columns.isdisjoint(assigned)

    async def is_queued(self, session: Session, old: Row = (), new: Row = ()) -> bool:
        """Return False if the condition of an AFTER trigger rules out a change that has just happened."""
        if not self._is_checked_early:
            return True
        async with self._enter(session) as (_, relation, codecs):
            self._refuse_missing_columns(self._condition, relation, old, new)
            sql = f"SELECT {self._write_source(relation, session.write_context.trigger_depth)}"
            response = await session.mirror.query(sql, [_write_record(_format_row(codecs, row)) for row in (new, old)])
        return bool(response.data_rows)

    async def fire(
        self, session: Session, old: Row = (), new: Row = (), changes: Sequence[Change] = ()
    ) -> Mapping[int, Value] | None:
        """Return the values that the function has changed, by position, or None if it has returned NULL.

        `changes` are the rows of the transition tables.
        """
        async with self._enter(session) as (function, relation, codecs):
            tables = {
                name: (write_row_source(codecs), encode_rows(codecs, [one[side] for one in changes]))
                for side, name in self.transitions.items()
            }
            texts, depth = [_format_row(codecs, row) for row in (new, old)], session.write_context.trigger_depth
            if self.timing == "BEFORE" and texts[0] is not None:  # The generated columns are computed afterwards.
                texts[0] = [None if codec.is_generated else text for codec, text in zip(codecs, texts[0], strict=True)]
            sql = self._write_query(function, relation, depth)
            self._refuse_missing_columns(self._condition, relation, old, new)
            with change_write_context(session, transition_tables=tables, trigger_depth=depth + 1):
                response = await session.mirror.query(sql, list(map(_write_record, texts)))
        if not response.data_rows:
            return {}
        if len(relation.attributes) < self._column_count:
            self._refuse_missing_columns(self._get_body(session), relation, old, new)
        is_null, *results = response.decode_rows()[0]
        if is_null == "1":
            return None
        if self.timing == "AFTER" or texts[0] is None:
            return {}
        return {
            codec.attribute.position: codec.parse(result)
            for codec, text, result in zip(codecs, texts[0], results, strict=True)
            if result != text and not codec.is_generated
        }

    def _get_body(self, session: Session) -> str:
        """Return the function's text, or for a built-in one, what it does with whole rows."""
        function = session.catalog.find_object(self.table.database, "FUNCTION", f"{self._function}()")
        if function is None:
            return "new = old" if self.function_name == "suppress_redundant_updates_trigger" else ""
        return read_routine(function.statements[0]).body or ""

    def _refuse_missing_columns(self, code: str, relation: Relation, old: Row, new: Row) -> None:
        """Fail if code may depend on columns that the mirror of its account lacks. PostgreSQL shows a trigger all."""
        if len(relation.attributes) >= self._column_count or not (self.is_row or self.transitions):
            return
        visible = {one.position for one in relation.attributes.values()}
        hidden = {one.name: self.table.position[one.name.lower()] for one in list_declared_columns(self.table)}
        hidden = {name: at for name, at in hidden.items() if at not in visible}
        are_changed = bool(old and new) and any(old[at] != new[at] for at in hidden.values())
        if may_miss_columns(code, hidden, self.transitions.values(), are_changed=are_changed):
            feature = f'trigger "{self.name}", which uses whole rows, for an account that sees only some columns'
            raise unsupported(feature, "Give its function SECURITY DEFINER, or grant a privilege on the whole table.")

    @asynccontextmanager
    async def _enter(self, session: Session) -> AsyncIterator[tuple[str, Relation, list[ColumnCodec]]]:
        """Yield the function's name in the mirror, and the table and columns that the function's account can see."""
        function = session.catalog.find_object(self.table.database, "FUNCTION", f"{self._function}()")
        definer = None if function is None else function.definer
        if function is not None and _reads_system_column(function.statements[0]):
            raise unsupported("a system column of OLD or NEW", "Use the primary key, or TG_RELID for the table.")
        await session.mirrors.follow_draft()
        async with nullcontext() if definer is None else session.mirrors.enter_code(None, definer):
            schema = await session.database.refresh(session.ctx)
            if (relation := schema.find_relation(self.table)) is None:
                raise PgError("42501", f"permission denied for table {self.table.name}")
            name = f"pg_triggers.{self._function}" if function is None else name_trigger_function(function)
            session.mirror.runs_code = True
            session.mirror.counts_table_uses = schema.has_parsed_table_uses
            yield name, relation, self._get_codecs(relation)

    def _get_codecs(self, relation: Relation) -> list[ColumnCodec]:
        if self._codecs is None or self._codecs[0] is not relation:
            self._codecs = (
                relation,
                [ColumnCodec(self.table.columns[one.position], one) for one in relation.attributes.values()],
            )
        return self._codecs[1]

    def _write_query(self, function: str, relation: Relation, depth: int) -> str:
        new, old = (f"${number}::{relation.qualified_name}" for number in (1, 2))
        items = ",".join(map(_quote_member, self._arguments))
        arguments = [
            *(self.name, self.timing, "ROW" if self.is_row else "STATEMENT", self.event.text, str(relation.oid)),
            *(relation.name, relation.name, relation.schema, str(len(self._arguments))),
            f"[0:{len(self._arguments) - 1}]={{{items}}}" if items else None,
        ]
        call = f"{function}({new}, {old}, {', '.join(map(quote_literal, arguments))})"
        source = "" if self._condition == "true" or self._is_checked_early else self._write_source(relation, depth)
        return f"SELECT pg_catalog.num_nulls(r), (r).* FROM (SELECT {call} r {source} OFFSET 0) result"

    def _write_source(self, relation: Relation, depth: int) -> str:
        """Return FROM and WHERE for one row if the condition holds."""
        new, old = (f"pg_catalog.unnest(ARRAY[${number}::{relation.qualified_name}])" for number in (1, 2))
        condition = self._condition
        # The condition has the depth of the statement, which is one less than the function's.
        for token in reversed(self._depth_calls):
            condition = f"{condition[: token.start]}{depth}{condition[token.end + len('()') :]}"
        return f"FROM {new} new, {old} old WHERE {pin_clock(condition)}"


@lru_cache(_MAX_CACHED_FUNCTIONS)
def _reads_system_column(definition: str) -> bool:
    """The mirror would give such a column a meaningless value, because no table has the row there."""
    names = [token.name for token in tokenize(read_routine(definition).body or "")]
    triples = zip(names, names[1:], names[2:], strict=False)
    return any(row in ("old", "new") and dot == "." and name in _SYSTEM_COLUMNS for row, dot, name in triples)


def _may_read_state(condition: str) -> bool:
    """Return True if a condition calls a function. pg_get_triggerdef() puts a space between a keyword and a bracket."""
    return any(
        second.text == "(" and first.kind != "symbol" and first.end == second.start
        for first, second in pairwise(tokenize(condition))
    )


def list_triggers(table: Table, event: str, *, includes_disabled: bool = False) -> list[Trigger]:
    """Return the enabled triggers for an event, in the order in which they fire."""
    ordered = sorted(table.postgresql_triggers, key=lambda stored: stored.name.encode())
    return [
        Trigger(table, stored, clause)
        for stored in ordered
        for clause in stored.events
        if (stored.is_enabled or includes_disabled) and clause.partition(" ")[0] == event
    ]


def _format_row(codecs: Sequence[ColumnCodec], row: Row) -> list[str | None] | None:
    return [codec.format(row[codec.attribute.position]) for codec in codecs] if row else None


def _quote_member(text: str | None) -> str:
    return "" if text is None else '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def _write_record(texts: Sequence[str | None] | None) -> str | None:
    return None if texts is None else f"({','.join(map(_quote_member, texts))})"
