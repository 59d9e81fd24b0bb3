"""Write ``a || b`` as ``CONCAT(a, b)`` in the text of a statement that is made under PIPES_AS_CONCAT.

Views, stored programs and the expressions of tables are stored as text. After this rewrite the text has one meaning in
every sql_mode. The grammar parses each query, write and expression in the statement, and reports the operands.
"""

from __future__ import annotations

from bisect import bisect_right
from contextlib import suppress
from itertools import pairwise

from aurora_mysql.sql.parse.ddl.printer import replace_spans
from aurora_mysql.sql.parse.grammar.cursor import END, GrammarCursor, UnexpectedTokenError
from aurora_mysql.sql.parse.grammar.expressions import parse_expression
from aurora_mysql.sql.parse.grammar.operators import CONCATENATION
from aurora_mysql.sql.parse.grammar.statements import make_cursor, parse_statement
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.parse.tokens.lexer import Token, syntax_error, tokenize
from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.util.recursion_limit import stack_overrun_error

_STATEMENTS = word_set("SELECT WITH INSERT REPLACE UPDATE DELETE CALL DO")
#: Outside those statements, these symbols start the clauses that can have an expression.
_CLAUSES = word_set("( , = := DEFAULT IF ELSEIF CASE WHEN UNTIL RETURN ON WHERE HAVING BY")
_SCHEDULE_CLAUSES = word_set("AT EVERY STARTS ENDS")


def pipes_to_concat(sql: str, *, backslash_escapes: bool) -> str:
    """Return `sql` with a CONCAT call for each chain of ``||``. Raises 1064 for one outside a valid expression."""
    offsets: list[int] = []
    statement = split(sql, backslash=backslash_escapes, starts=offsets)[0]
    cursor = make_cursor([CONCATENATION if token == "||" else token for token in statement.tokens], {})
    try:
        while cursor.symbol != END:
            with suppress(UnexpectedTokenError):  # The statement's own parser reads or rejects what the grammar can't.
                _parse_clause(cursor)
    except RecursionError:
        raise stack_overrun_error() from None
    parsed = {first - 1 for chain in cursor.concatenations for first, _ in chain[1:]}
    for position, symbol in enumerate(cursor.symbols):
        if symbol == CONCATENATION and position not in parsed:
            raise syntax_error(sql, offsets[position])
    tokens = tokenize(sql, backslash_escapes=backslash_escapes)

    def find_token(position: int) -> Token:
        return tokens[bisect_right(tokens, offsets[position], key=lambda token: token.start) - 1]

    edits = []
    for chain in cursor.concatenations:
        start = find_token(chain[0][0]).start
        end = find_token(chain[-1][1]).end
        edits += [(start, start, " CONCAT(" if sql[start - 1].isalnum() else "CONCAT("), (end, end, ")")]
        edits += [(find_token(left).end, find_token(right).start, ", ") for (_, left), (right, _) in pairwise(chain)]
    return replace_spans(sql, edits)


def _parse_clause(cursor: GrammarCursor) -> None:
    """Consume an embedded statement, a clause with its expression, or else one token."""
    if cursor.symbol in _STATEMENTS:
        parse_statement(cursor)
    elif cursor.accept_any(("CREATE", "ALTER")):
        _parse_event_header(cursor)
    elif cursor.accept("WHILE"):
        parse_expression(cursor)
        cursor.expect("DO")
    elif cursor.accept("KILL"):
        cursor.accept_any(("QUERY", "CONNECTION"))
        parse_expression(cursor)
    elif cursor.accept_any(_CLAUSES):
        parse_expression(cursor)
    else:
        cursor.advance()


def _parse_event_header(cursor: GrammarCursor) -> None:
    """Consume an event's definition up to its body, so that the DO before the body is not read as a statement."""
    if cursor.accept("DEFINER", "="):
        while cursor.symbol not in ("EVENT", "PROCEDURE", "FUNCTION", "TRIGGER", "VIEW", END):
            cursor.advance()
    cursor.expect("EVENT")
    cursor.accept("IF", "NOT", "EXISTS")
    cursor.dotted_name(2)
    while cursor.symbol not in (";", END) and not cursor.accept("DO"):
        if cursor.advance().upper() in _SCHEDULE_CLAUSES:
            parse_expression(cursor)
