"""Records facts about generated SQL, so that the lowering need not search it for words that a literal may have.

`SqlFacts` describes the SQL of a whole node. Within a node, SQL is a plain string, which may contain marks. No literal
or name contains the control characters that delimit a mark, and `Builder.finish` replaces all marks.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass

#: The placeholder for the session's diagnostics in calls of UDFs that may warn.
WARN = "\x01W\x01"
#: The placeholder for the session in calls of long-running UDFs that never warn, and within aggregates.
SESSION = "\x01S\x01"
#: Delimits the number of a long argument (see `common_subexpressions`).
SUBEXPRESSION_MARK = "\x02"
#: `WARN`, perhaps followed by the tables that its call reads.
_WARNING = re.compile(f"{WARN}(?:\x01T([\\d ]*)\x01)?")


@dataclass(slots=True)
class SqlFacts:
    """The facts about the SQL of a node, including that of its operands and subqueries."""

    #: The tables that it reads, as `Lowering.record_table` numbers them.
    tables: frozenset[int] = frozenset()
    has_subquery: bool = False
    #: It calls a stored function or a function such as GET_LOCK.
    has_row_call: bool = False
    #: It reads a string that may be as long as max_allowed_packet.
    may_be_long: bool = False
    #: It calls a function such as RAND, and so has another value each time that it is written.
    is_random: bool = False

    def add(self, operand: SqlFacts) -> None:
        if not operand.tables <= self.tables:
            self.tables |= operand.tables
        self.has_subquery |= operand.has_subquery
        self.has_row_call |= operand.has_row_call
        self.may_be_long |= operand.may_be_long
        self.is_random |= operand.is_random


def may_warn(sql: str) -> bool:
    """Return True if `sql` takes the session's diagnostics. Implicit conversions do so too, and have no node."""
    return WARN in sql


def label_warnings(sql: str, tables: frozenset[int]) -> str:
    """Record that the calls in `sql` which may warn read `tables`, unless an operand has labeled them before."""
    if not may_warn(sql):
        return sql
    labeled = f"{WARN}\x01T{' '.join(map(str, sorted(tables)))}\x01"
    return _WARNING.sub(lambda mark: labeled if mark[1] is None else mark[0], sql)


def replace_warnings(sql: str, tables: frozenset[int], write: Callable[[str, frozenset[int]], str]) -> str:
    """Replace each `WARN` by `write(its mark, the tables of its call)`. A call without a label reads `tables`."""
    return _WARNING.sub(lambda mark: write(mark[0], frozenset(map(int, mark[1].split()))), label_warnings(sql, tables))
