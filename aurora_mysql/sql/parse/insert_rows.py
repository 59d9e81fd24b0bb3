"""Has the core read the rows of an INSERT, so that only their sample is parsed and planned.

For example, ``VALUES (1, LOWER('A')), (2, LOWER('B'))`` becomes ``VALUES (0, LOWER('A'))`` and the cells of two rows.
`core/native/src/text_rows/values_list.rs` has the details.
"""

from __future__ import annotations

import re
from dataclasses import replace

from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.core._native import TextRows
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.fingerprint import find_first_row, parameterize
from aurora_mysql.sql.parse.grammar.operators import CONCATENATION
from aurora_mysql.sql.parse.mode_rewrite import split_in_mode
from aurora_mysql.sql.parse.samples import Sample
from aurora_mysql.sql.parse.text_patterns import cut_any_length, same_values
from aurora_mysql.sql.parse.tokens.rewriter import replace_tokens
from aurora_mysql.sql.parse.tokens.scanner import SLICE_CHARS
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import BoundBytes, Statement, encode_in_slices, to_literal

#: Matches the text before the first row.
_HEAD = re.compile(r"\s*(?:INSERT|REPLACE)\s(?:`[^`]*`|[^`'\"\\#?;/-])*?\bVALUES\s*(?=\()", re.IGNORECASE)
#: Matches after the last row: at the statement's end, or at ON DUPLICATE KEY UPDATE.
_TAIL = re.compile(rb"[\s;]*\Z|\s*(?:AS\s[^;]*?)?ON\s+DUPLICATE\s+KEY\s+UPDATE\s", re.IGNORECASE)
#: The other kinds are placeholders, and variables of stored programs.
CONSTANT_KINDS = frozenset("siIdDf")
_OPERATORS = {CONCATENATION: "||", "||": "OR"}


def try_read_rows(sql: str, mode: SqlMode, version: EngineVersion = MYSQL_80) -> Statement | None:
    """Return the sample of a single INSERT or REPLACE with its `rows`, or None if the whole text must be tokenized."""
    head = _HEAD.match(sql, 0, SLICE_CHARS)
    if head is None or SqlMode.NO_BACKSLASH_ESCAPES in mode or sql.find(")", head.end(), SLICE_CHARS) < 0:
        return None
    body = encode_in_slices(sql, "surrogatepass", head.end())
    if (found := TextRows.read_values(body)) is None:
        return None
    rows, sample, counts, end = found
    if len(sample) + len(body) - end > SLICE_CHARS or not _TAIL.match(body, end):
        return None
    try:
        statement, *others = split_in_mode(
            head[0] + (sample + body[end:]).decode(errors="surrogatepass"), mode, version
        )
        return None if others else _try_attach(replace(statement, text=sql), rows, sample.decode(), counts)
    except MySQLError:
        return None  # the tokenizer reports the error with its position in the whole text


def has_several_rows(statement: Statement) -> bool:
    return _find_several_rows(statement) is not None


def _find_several_rows(statement: Statement) -> int | None:
    first = find_first_row(statement) if statement.type in ("INSERT", "REPLACE") else None
    return first.start if first and statement.tokens[first.stop : first.stop + 1] == [","] else None


def spell_operators(tokens: list[str]) -> list[str]:
    """Return the tokens with their operators as PIPES_AS_CONCAT reads them back."""
    return [_OPERATORS.get(token, token) if len(token) == 2 else token for token in tokens]


def try_read_token_rows(statement: Statement) -> Statement | None:
    """Do what `try_read_rows` does for an INSERT of several rows that is already tokenized, such as a prepared one."""
    if (start := _find_several_rows(statement)) is None:
        return None
    texts = spell_operators(statement.tokens)
    texts = [f"_binary {text}" if isinstance(text, BoundBytes) else text for text in texts]
    for at, (kind, value) in statement.literals.items():
        if kind not in CONSTANT_KINDS:
            return None
        texts[at] = to_literal(value)[2]  # the same in any sql_mode
    body = encode_in_slices(" ".join(texts[start:]), "surrogatepass")
    if (found := TextRows.read_values(body)) is None:
        return None
    rows, sample, counts, end = found
    while end < len(body):
        end += 1 + len(encode_in_slices(texts.pop(), "surrogatepass"))
    (part,) = split_in_mode(f"VALUES {sample.decode()}", SqlMode.PIPES_AS_CONCAT)
    written = [part.literals.get(at, token) for at, token in enumerate(part.tokens)]
    return _try_attach(replace_tokens(statement, [(start - 1, len(texts), written)]), rows, sample.decode(), counts)


def _try_attach(statement: Statement, rows: TextRows, sample: str, counts: tuple[int, int, int]) -> Statement | None:
    """Give a statement the `rows` of its sample, if the tokenizer has found the same literals in that as the core."""
    found, first = cut_any_length(sample), find_first_row(statement)
    if found is None or len(found.literals) != counts[1] or first is None or statement.param_count or not rows.width:
        return None
    statement.rows, statement.sample = rows, Sample(*counts)
    end, depth = first.stop, 0
    while end < len(statement.tokens) and (depth or statement.tokens[end] in (",", "(")):
        end, depth = end + 1, depth + (statement.tokens[end] == "(") - (statement.tokens[end] == ")")
    params = parameterize(replace(statement, tokens=statement.tokens[:end])).params
    return statement if same_values(params, found.literals) else None
