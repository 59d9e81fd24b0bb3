"""Fire PostgreSQL's row triggers. The mirror runs them on a temporary table that has only the row in question."""

from __future__ import annotations

from collections.abc import Collection

from aurora_mysql.postgresql.lexer import quote_literal, quote_name
from aurora_mysql.postgresql.messages import encode_notice
from aurora_mysql.postgresql.mirror.definitions import define_trigger
from aurora_mysql.postgresql.rows.expressions import Scope
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.redo.record import Row

#: A function that reads the real table must not find the temporary one instead.
_HIDE_TEMPORARY = """SELECT pg_catalog.set_config('search_path',
    concat_ws(',', nullif(current_setting('search_path'), ''), 'pg_temp'), true)"""
#: The texts of a row's columns, by attribute number.
Texts = dict[int, str | None]


class RowTriggers:
    """The triggers of a table with one timing and event. It is false if there are none."""

    def __init__(self, scope: Scope, timing: str, event: str) -> None:
        self._codecs, self._event = scope.codecs, event
        self._table = f"pg_temp.{quote_name(scope.relation.name)}"
        self._definitions = [
            define_trigger(trigger, [clause], self._table)
            for trigger in scope.table.postgresql_triggers
            for clause in trigger.events
            if (trigger.timing, clause.partition(" ")[0]) == (timing, event)
        ]

    def __bool__(self) -> bool:
        return bool(self._definitions)

    async def fire(self, session: Session, old: Row, new: Row, assigned: Collection[int] = ()) -> Texts | None:
        """Return the row that the triggers leave, or None if they skip it. `assigned` are the positions in SET."""
        attributes = [codec.attribute for codec in self._codecs.values()]
        columns = ", ".join(f"{quote_name(one.name)} {one.type_name}" for one in attributes)
        setup = [
            _HIDE_TEMPORARY,
            f"CREATE TABLE {self._table} ({columns})",
            *([] if self._event == "INSERT" else [self._write_insert(old)]),
            *self._definitions,
        ]
        mirror = session.mirror
        await mirror.query("SELECT")  # this begins the mirror's transaction
        await mirror.run_script("SAVEPOINT triggers")
        try:
            await mirror.run_script(";".join(setup))
            response = await mirror.query(f"{self._write_statement(old, new, assigned)} RETURNING *")
        finally:
            await mirror.post("ROLLBACK TO triggers; RELEASE triggers")
        for notice in response.notices:
            session.client.send(encode_notice(b"N", notice))
        rows = response.decode_rows()
        return dict(zip(self._codecs, rows[0], strict=True)) if rows else None

    def _write_insert(self, row: Row) -> str:
        values = (quote_literal(codec.format(row[codec.attribute.position])) for codec in self._codecs.values())
        return f"INSERT INTO {self._table} VALUES ({', '.join(values)})"

    def _write_statement(self, old: Row, new: Row, assigned: Collection[int]) -> str:
        if self._event != "UPDATE":
            return self._write_insert(new) if self._event == "INSERT" else f"DELETE FROM {self._table}"
        assignments = [
            f"{quote_name(codec.attribute.name)} = {quote_literal(codec.format(new[at]))}"
            for codec in self._codecs.values()
            if (at := codec.attribute.position) in assigned or old[at] != new[at]
        ]
        return f"UPDATE {self._table} SET {', '.join(assignments)}"
