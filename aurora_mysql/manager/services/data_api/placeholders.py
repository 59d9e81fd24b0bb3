"""Turn a statement with ``:name`` placeholders into a prepared statement and its parameters."""

from __future__ import annotations

import re
from itertools import pairwise

from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.data_api.values import Parameter, encode_parameter
from aurora_mysql.sql.parse.tokens.lexer import NEAR_CHARACTERS, syntax_error, tokenize

#: A placeholder can be repeated, so the bound values can be much larger than the request.
MAX_BOUND_BYTES, MAX_BOUND_VALUES = 8 << 20, 200_000


def bind_parameters(sql: str, parameter_sets: list[list[Params]]) -> tuple[str, list[list[Parameter]]]:
    """Return the statement with ``?`` placeholders, and each set's values in their order.

    Raises:
        InvalidParameter: a value is missing or invalid.
        MySQLError: the statement can't be tokenized.
    """
    parts, names = _split_at_placeholders(sql)
    if max(1, len(names)) * len(parameter_sets) > MAX_BOUND_VALUES:
        raise InvalidParameter(f"A request can bind at most {MAX_BOUND_VALUES} values.")
    bound = []
    for parameters in parameter_sets:
        values = {parameter.get("name"): encode_parameter(parameter) for parameter in parameters}
        if missing := [name for name in names if name not in values]:
            raise InvalidParameter(f"Cannot find parameter: {missing[0][:100]}")
        bound.append([values[name] for name in names])
    if sum(len(data) for row in bound for _, data in row) > MAX_BOUND_BYTES:
        raise InvalidParameter(f"A request can bind at most {MAX_BOUND_BYTES >> 20} MiB.")
    return "?".join(parts), bound


def restore_placeholders(error: MySQLError, sql: str) -> MySQLError:
    """Return the error of a prepared statement. A syntax error then quotes `sql`, with ``:name`` instead of ``?``."""
    match = (
        re.search(r"near '(.*\?.*)' at line [0-9]+$", error.message, re.DOTALL)
        if error.errno == ER.PARSE_ERROR
        else None
    )
    if match is None:
        return error
    parts, names = _split_at_placeholders(sql)
    text, quoted = "?".join(parts).rstrip("; \t\r\n"), match[1]
    # The quotation runs to the end of the statement unless it is cut.
    position = text.rfind(quoted.rstrip("; \t\r\n")) if len(quoted) < NEAR_CHARACTERS else text.find(quoted)
    if position < 0:
        return error
    mark = shift = 0
    for part, name in zip(parts, names, strict=False):
        if (mark := mark + len(part) + 1) <= position:
            shift += len(name)
    return syntax_error(sql, position + shift)


def _split_at_placeholders(sql: str) -> tuple[list[str], list[str]]:
    """Return the texts around the placeholders, and the placeholders' names."""
    parts, names, position = [], [], 0
    for colon, token in pairwise(tokenize(sql)):
        if token.kind == "param":
            raise InvalidParameter("Write a placeholder as :name, not as a question mark.")
        if colon.kind == "op" and colon.text == ":" and token.kind in ("word", "number") and token.start == colon.end:
            parts.append(sql[position : colon.start])
            names.append(token.text)
            position = token.end
    return [*parts, sql[position:]], names
