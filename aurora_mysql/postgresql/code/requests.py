"""Define the request with which rewritten code passes a statement to its session. See `mirror/code.sql`."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from typing import Literal, NamedTuple

from aurora_mysql.postgresql.lexer import quote_literal

#: What the code does with the statement's result:
#:
#: - none: it expects no rows. discard: it only counts them. first: it has an INTO clause. all: it reads all rows.
#: - value: it takes the text of the only value. single: it takes that value with its type, under the name "value".
#: - cast: it returns the rows from a function in SQL, with the types of that function.
#: - loop, cursor: it reads rows with FOR, or with FETCH. more: it reads further rows of such a query's open cursor,
#:   or with `max_rows` 0 only starts it.
Use = Literal["none", "discard", "first", "all", "value", "single", "cast", "loop", "cursor", "more"]
#: A query that reads the rows of a cursor of the session begins with this and the cursor's name.
CURSOR_MARK = "/*mirror cursor "
#: The name of a cursor whose statement writes begins with this.
WRITE_CURSOR_PREFIX = "write_"
#: PL/pgSQL's FOR reads this many rows at first, and then at each time.
LOOP_ROWS = 10, 50
#: A query that ends with this repeats each row as often as FOR reads rows, so that the loop reads one at a time.
REPEAT_MARK = "/*mirror repeated*/"
#: When FOR reads rows ahead. "atomic" is for a procedure or a DO block. See `WriteContext.is_atomic`.
ReadAhead = Literal["always", "atomic", "never"]
_OPEN_CURSORS = (
    "(SELECT pg_catalog.string_agg(pg_catalog.split_part(c.statement, ' ', 3), ' ') FROM pg_catalog.pg_cursors c"
    f" WHERE pg_catalog.starts_with(c.statement, '{CURSOR_MARK}'))"
)
#: PL/pgSQL's names for what happens if a name is both a column and a variable.
Conflict = Literal["error", "use_column", "use_variable"]
#: A part of a statement that may be the variable with this number. Only its analysis shows whether it is.
VARIABLE = re.compile(r"/\*<(\d+)\*/(.*?)/\*>\*/", re.DOTALL)
_FIELD_CALL = "pg_catalog.mirror_field("


class Options(NamedTuple):
    """The options say how the session runs a statement of code.

    Attributes:
        is_read_only: the function is STABLE or IMMUTABLE.
        is_dynamic: the text comes from EXECUTE, so it has parameters instead of variables.
        may_stay: the code can run the text by itself, if that needs no session.
        result_types: the types for the use "cast".
        definer_function: if set, the session ignores the text, and calls the function of this identity as its definer.
        max_rows: unless it is 0, a query ends after this many rows, so that it calls and locks nothing for the others.
    """

    use: Use = "none"
    conflict: Conflict = "error"
    is_read_only: bool = False
    is_dynamic: bool = False
    may_stay: bool = False
    result_types: Sequence[str] = ()
    definer_function: str = ""
    max_rows: int = 0
    read_ahead: ReadAhead = "always"


def mark_variable(number: int, text: str) -> str:
    return f"/*<{number}*/{text}/*>*/"


def write_optional_field(variable: str, name: str) -> str:
    """Return a value for a request, which doesn't fail if the variable has no such field."""
    return f"{_FIELD_CALL}{variable}, {quote_literal(name)})"


def write_request(options: Options, text: str, values: Sequence[str]) -> str:
    """Return the call that runs a statement. `text` and `values` are expressions of the code.

    A request that may open a cursor ends with the names of those that the code still has. The others are closed.
    """
    if options.use in ("loop", "cursor"):
        values = [*values, _OPEN_CURSORS]
    arguments = ", ".join(one if one.startswith(_FIELD_CALL) else f"pg_catalog.mirror_value({one})" for one in values)
    return f"pg_catalog.mirror_run({quote_literal(json.dumps(options))}, {text}, ARRAY[{arguments}]::pg_catalog.text[])"
