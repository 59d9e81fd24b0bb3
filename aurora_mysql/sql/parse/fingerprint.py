"""Extract a statement's literals, so that statements that differ only in literals share a cached plan.

``SELECT * FROM t WHERE id = 7`` becomes ``SELECT * FROM t WHERE id = ?i`` with the parameters ``[7]``.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.sql.parse.bound_values import BoundText
from aurora_mysql.sql.parse.grammar.statements import check_text
from aurora_mysql.sql.parse.hints import parse_plan_hints
from aurora_mysql.sql.parse.rewrites import list_rewrite
from aurora_mysql.sql.parse.rewrites.lifted_values import HEX_KINDS, find_outer_clause, lift_values, read_negative
from aurora_mysql.sql.parse.tokens.statement import Statement, join_with_hints
from aurora_mysql.sql.result import Value

#: The prefixes of hexadecimal literals. Some identifiers also start with ``0x``.
_HEX = ("x'", "X'", "0x")


@dataclass(slots=True)
class Fingerprint:
    """A statement whose literals are replaced by placeholders. `key` identifies it in the plan cache.

    `params`, `kinds` and `positions` give the literals' values, kinds and indexes in `tokens`.

    For an INSERT with uniform rows, `tokens` has only the first row, and `params` has rows of `row_params`
    values each. The `tail_params` values of ON DUPLICATE KEY UPDATE follow the first row's.

    `rewrites_literals` is True if the tokens make `params` differ from the literals of the text: a minus sign is part
    of a value, or the order differs. Comparing the values can't show that, because -0 equals 0.

    `placeholders` has the number of the ``?`` that a `BoundText` has replaced, by the parameter's index. `hex_params`
    says for the index of each lifted hexadecimal literal whether it had _binary.
    """

    key: str
    params: list[Value]
    kinds: list[str]
    tokens: list[str]
    positions: list[int]
    row_params: int = 0
    tail_params: int = 0
    rewrites_literals: bool = False
    flags: list[str] = field(default_factory=list)
    row_alias: str = ""
    row_columns: list[str] = field(default_factory=list)
    placeholders: dict[int, int] = field(default_factory=dict)
    hex_params: dict[int, bool] = field(default_factory=dict)


_PRIORITIES = ("LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY")


def normalize_insert(statement: Statement) -> Statement:
    """Rewrite INSERT or REPLACE to the form whose rows can be collapsed: ``INSERT INTO t (columns) VALUES ...``.

    REPLACE and IGNORE move to `flags`, which are part of the fingerprint's key.
    """
    tokens = statement.tokens
    index = 1
    for modifiers in (_PRIORITIES, ("IGNORE",) if statement.type == "INSERT" else (), ("INTO",)):
        index += index < len(tokens) and tokens[index].upper() in modifiers
    words = [token.upper() for token in tokens[:index]]
    flags: list[str] = [word for word in ("REPLACE", "IGNORE") if word in words]
    rest = index + (3 if tokens[index + 1 : index + 2] == ["."] else 1)
    rewritten, kept = ["INSERT", "INTO", *tokens[index:rest]], list[int | str]()
    if rest + 1 < len(tokens) and tokens[rest].upper() == "SET":
        columns: list[str] = []
        while not columns or (rest + 1 < len(tokens) and tokens[rest] == ","):
            begin = rest + 1
            equals = next((at for at in range(begin, len(tokens)) if tokens[at] in ("=", ":=")), len(tokens))
            if equals == begin or equals + 1 >= len(tokens) or "," in tokens[begin:equals]:
                check_text(statement.text)
            rest, depth = equals + 1, 0
            while rest < len(tokens) and (depth or not _ends_value(tokens, rest)):
                depth += (tokens[rest] == "(") - (tokens[rest] == ")")
                rest += 1
            columns += [*tokens[begin:equals], ","]
            kept += [*range(equals + 1, rest), ","]
        rewritten += ["(", *columns[:-1], ")", "VALUES", "("]
        kept[-1] = ")"
    kept += range(rest, len(tokens))  # A number stands for the original token with that index.
    new_index = {old: new for new, old in enumerate(kept, len(rewritten))}
    rewritten += [tokens[old] if isinstance(old, int) else old for old in kept]
    literals = {new_index[i]: literal for i, literal in statement.literals.items() if i in new_index}
    return Statement(
        statement.text,
        rewritten,
        literals,
        "INSERT",
        statement.param_count,
        flags,
        statement.row_alias,
        hints=statement.hints,
    )


def _ends_value(tokens: list[str], index: int) -> bool:
    """Return True if a value of ``INSERT ... SET`` ends at `index`: at a comma, a row alias or ON DUPLICATE KEY."""
    return tokens[index] == "," or tokens[index].upper() == "AS" or _is_on_duplicate(tokens, index)


def _is_on_duplicate(tokens: list[str], index: int) -> bool:
    return index + 1 < len(tokens) and tokens[index].upper() == "ON" and tokens[index + 1].upper() == "DUPLICATE"


def _has_query(tokens: list[str]) -> bool:
    """Return True if an INSERT's rows come from a query, where an alias names a derived table and not the new row."""
    return any(find_outer_clause(tokens, word) < len(tokens) for word in ("SELECT", "WITH"))


def _extract_row_alias(statement: Statement) -> None:
    """Move the aliases of ``VALUES (...) AS new [(columns)] ON DUPLICATE ...`` from the tokens to their fields."""
    tokens = statement.tokens
    for index in range(3, len(tokens) - 3):
        if tokens[index - 1] == ")" and tokens[index].upper() == "AS" and index not in statement.literals:
            end = index + 2
            names: list[str] = []
            if tokens[end] == "(" and ")" in tokens[end:]:
                close = tokens.index(")", end)
                names, end = [p.strip("`") for p in tokens[end + 1 : close] if p != ","], close + 1
            if not _is_on_duplicate(tokens, end) or _has_query(tokens[:index]):
                return
            statement.row_alias, statement.row_columns = tokens[index + 1].strip("`"), names
            del tokens[index:end]
            removed = end - index
            statement.literals = {i if i < index else i - removed: v for i, v in statement.literals.items()}
            return


def parameterize(statement: Statement) -> Fingerprint:
    """Extract a statement's literals and return its fingerprint."""
    if statement.type in ("INSERT", "REPLACE"):
        is_first = statement.rows is not None
        statement = normalize_insert(statement)
        _extract_row_alias(statement)
        fingerprint = _try_collapse_rows(statement, is_first=is_first) or _extract_literals(statement)
        fingerprint.flags, fingerprint.row_alias = statement.flags, statement.row_alias
        fingerprint.row_columns = statement.row_columns
        fingerprint.key = " ".join((*statement.flags, statement.row_alias, *statement.row_columns, fingerprint.key))
        return fingerprint
    return _extract_literals(statement)


def _extract_literals(statement: Statement) -> Fingerprint:
    if list_rewrite.may_have_lists(statement):
        tokens, literals = list_rewrite.collapse_lists(statement, _find_row_clauses(statement))
    else:
        statement = lift_values(statement)
        tokens, literals = list(statement.tokens), statement.literals
    params: list[Value] = []
    kinds: list[str] = []
    positions: list[int] = []
    placeholders, hex_params = dict[int, int](), dict[int, bool]()
    for index, (kind, value) in literals.items():
        if kind == "p":
            kind, value = "s", ""
        elif kind in HEX_KINDS:
            hex_params[len(params)] = kind == HEX_KINDS[1]
        elif isinstance(token := tokens[index], BoundText):
            placeholders[len(params)] = token.number
        tokens[index] = "?" + kind
        kinds.append("s" if kind in HEX_KINDS else kind)
        params.append(value)
        positions.append(index)
    key = _make_key(statement, tokens) + (f" {placeholders}" if placeholders else "")
    return Fingerprint(key, params, kinds, tokens, positions, placeholders=placeholders, hex_params=hex_params)


def _make_key(statement: Statement, tokens: list[str]) -> str:
    """Return the tokens with the hints that affect the plan. Others, such as time limits, may vary with each call."""
    has_plan_hints = statement.hints and any(any(parse_plan_hints(comment)) for _, comment in statement.hints)
    return join_with_hints(tokens) if has_plan_hints else " ".join(tokens)


def _find_row_clauses(statement: Statement) -> int | None:
    """Return the index of an INSERT's VALUES or ON DUPLICATE KEY clause.

    From there on, expressions are evaluated row by row and cannot use list parameters.
    """
    if statement.type != "INSERT":
        return None
    depth = 0
    for index, token in enumerate(statement.tokens):
        depth += (token == "(") - (token == ")")
        if not depth and index > 2 and len(token) <= len("VALUES"):
            is_values = token.upper() in ("VALUES", "VALUE") and statement.tokens[index + 1 : index + 2] == ["("]
            if is_values or _is_on_duplicate(statement.tokens, index):
                return index
    return None


def _binary_literal_at(statement: Statement, index: int) -> tuple[bytes, int] | None:
    """Return the value and token count of a binary literal (``x'..'``, ``0x..``, ``_binary'..'``).

    Return None unless the literal is a complete value of a row.
    """
    tokens, size = statement.tokens, 1
    introduced = len(tokens[index]) == len("_binary") and tokens[index].lower() == "_binary"  # Tokens can be huge.
    if introduced and index + 1 < len(tokens) and tokens[index + 1].startswith(_HEX):
        inner = _binary_literal_at(statement, index + 1)
        return None if inner is None else (bytes(inner[0]), 2)  # With _binary, it is never a number.
    if tokens[index].startswith(_HEX) and tokens[index] not in ("x''", "X''"):
        try:
            value: bytes = BytesLiteral.from_digits(tokens[index][2:].rstrip("'"))
        except ValueError:
            return None
    else:
        kind, text = statement.literals.get(index + 1, ("", None))
        if not introduced or kind != "s" or not isinstance(text, str):
            return None
        value, size = text.encode(), 2
    return (value, size) if _ends_cell(tokens, index + size) else None


def _ends_cell(tokens: Sequence[str], index: int) -> bool:
    return index < len(tokens) and tokens[index] in (",", ")")


#: From this many rows on, an INSERT is collapsed even if literals follow its rows. The text cache cannot match such a
#: statement.
_COLLAPSE_ROWS_THRESHOLD = 16


def _find_values_keyword(tokens: Sequence[str]) -> int:
    """Return the index of the keyword before the rows of a normalized INSERT, or 0. `value` is also a name."""
    candidates = (at for at in range(3, len(tokens) - 1) if tokens[at + 1] == "(" and tokens[at - 1] != ".")
    return next((at for at in candidates if tokens[at][:7].upper() in ("VALUES", "VALUE")), 0)


def _try_collapse_rows(statement: Statement, *, is_first: bool = False) -> Fingerprint | None:
    """Return one fingerprint for ``INSERT ... VALUES (..), (..)`` with any number of rows, or None if they differ.

    Literals of all kinds and NULL are interchangeable as complete values. Within an expression, a literal's kind
    matters. `is_first` means that the statement holds only the first of many rows.
    """
    tokens, literals = statement.tokens, statement.literals
    start = _find_values_keyword(tokens)
    if not start or any(i < start for i in literals):
        return None
    first: list[str] | None = None
    params: list[Value] = []
    index, rows, row_params, has_minus = start + 1, 0, 0, False
    while index < len(tokens) and tokens[index] == "(":
        signature: list[str] = []
        depth, count = 0, len(params)
        while index < len(tokens):
            token = tokens[index]
            literal = literals.get(index)
            starts_value = depth == 1 and signature[-1] in ("(", ",")
            is_complete = starts_value and _ends_cell(tokens, index + 1)
            if literal is not None:
                if literal[0] == "p":
                    return None
                signature.append("?v" if is_complete else "?" + literal[0])
                params.append(literal[1])
            elif starts_value and (binary := _binary_literal_at(statement, index)) is not None:
                signature.append("?v")
                params.append(binary[0])
                index += binary[1] - 1
            elif token == "-" and index + 1 in literals and starts_value and _ends_cell(tokens, index + 2):
                kind, value = literals[index + 1]
                if kind not in "iIdDf":
                    return None
                signature.append("?v")
                params.append(_negate(value))
                index, has_minus = index + 1, True
            elif is_complete and (negative := read_negative(token)):
                signature.append("?v")
                params.append(_negate(negative[1]))
            elif token in ("NULL", "null"):
                if not is_complete:
                    return None
                signature.append("?v")
                params.append(None)
            else:
                depth += (token == "(") - (token == ")")
                signature.append(token)
            index += 1
            if depth == 0:
                break
        if first is None:
            first, row_params = signature, len(params)
        elif signature != first or len(params) - count != row_params:
            return None
        rows += 1
        if index < len(tokens) and tokens[index] == ",":
            index += 1
        else:
            break
    if first is None or tokens[index - 1] == ",":
        return None
    tail = [i for i in range(index, len(tokens)) if i in literals]
    if tail and (not (is_first or rows >= _COLLAPSE_ROWS_THRESHOLD) or any(literals[i][0] == "p" for i in tail)):
        return None
    if rows > 1 and not row_params:
        return None  # The row count is derived from the number of literals.
    params[row_params:row_params] = [literals[i][1] for i in tail]
    trailing = ["?" + literals[i][0] if i in literals else tokens[i] for i in range(index, len(tokens))]
    normalized = [*tokens[: start + 1], *first, *trailing]
    positions = [i for i, token in enumerate(normalized) if token[0] == "?"]
    kinds = [normalized[i][1:] for i in positions]
    key, is_rewritten = _make_key(statement, normalized), has_minus or bool(tail)
    return Fingerprint(key, params, kinds, normalized, positions, row_params, len(tail), is_rewritten)


def literal_key(value: Value) -> tuple[type, Any]:
    """Return a key that is equal only for identical literals: 1.50 differs from 1.5, and -0e0 from 0e0."""
    return type(value), str(value) if isinstance(value, Decimal | float) else value


def _negate(value: Any) -> Value:
    # The minus operator would round a Decimal to the default context's 28 digits.
    return value.copy_negate() if isinstance(value, Decimal) and value else -value


def count_digits(value: Value) -> int:
    return len(str(value).lstrip("-"))


def measure_literal(value: Value) -> tuple[int, int]:
    """Return what the plan of a sized literal depends on: its digits, or whether a pattern starts with a wildcard."""
    if isinstance(value, Decimal):
        whole, _, fraction = f"{value:f}".partition(".")
        return len(whole.lstrip("-0")), len(fraction)
    return (value.startswith(("%", "_")) if isinstance(value, str) else count_digits(value)), 0


def make_variant_key(pinned: Sequence[int], sized: Sequence[int], params: Sequence[Value]) -> tuple[Any, ...]:
    """Return a key that is equal for the parameters that one plan serves."""
    return (*(literal_key(params[at]) for at in pinned), *(measure_literal(params[at]) for at in sized))
