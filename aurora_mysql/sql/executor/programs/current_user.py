"""Replaces CURRENT_USER() with a literal in a compiled step, which belongs to a single account."""

from __future__ import annotations

import re
from dataclasses import replace

from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Value

_CALL = re.compile(r"(?i)current_user(\s*\(\s*\))?")
#: The literal of such an account is the same in every sql_mode and character set.
_PLAIN_ACCOUNT = re.compile(r"[\w.%@:/-]+", re.ASCII)
#: These can tell the function from a literal: by its coercibility, or by the name of a derived table's column.
_OBSERVERS = frozenset(("CHARSET", "COERCIBILITY", "COLLATE", "COLLATION", "SELECT"))


def inline_in_value(source: str, account: str) -> str:
    """Return the account's literal if the expression `source` is just the function, and otherwise `source`."""
    return f"'{account}'" if _CALL.fullmatch(source) and _PLAIN_ACCOUNT.fullmatch(account) else source


def inline_in_write(statement: Statement, account: str) -> Statement:
    """Return a write with the account's literal in place of the function. Other statements stay as they are."""
    words = [token.upper() for token in statement.tokens]
    if "CURRENT_USER" not in words or not _OBSERVERS.isdisjoint(words) or not _PLAIN_ACCOUNT.fullmatch(account):
        return statement
    tokens, literals, index = list[str](), dict[int, tuple[str, Value]](), 0
    while index < len(words):
        is_call = words[index] == "CURRENT_USER" and words[index - 1] in ("(", ",", "=")
        if is_call or index in statement.literals:
            literals[len(tokens)] = ("s", account) if is_call else statement.literals[index]
        tokens.append(f"'{account}'" if is_call else statement.tokens[index])
        index += 3 if is_call and words[index + 1 : index + 3] == ["(", ")"] else 1
    return replace(statement, tokens=tokens, literals=literals)
