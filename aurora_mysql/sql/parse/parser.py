"""Parse a fingerprint into a sqlglot tree whose literal nodes are linked to their parameters.

Common statements are built by :mod:`.direct`. For the others, sqlglot parses each placeholder as a unique sentinel
literal, which is then found in the tree and given its real value.
"""

from __future__ import annotations

import codecs
import hashlib
import re
from collections.abc import Sequence
from dataclasses import replace
from decimal import Decimal
from typing import Any, TypeAlias

import sqlglot
from sqlglot import exp
from sqlglot.errors import ParseError, TokenError

from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.parse.dialect import DEFAULT_OF  # Importing it configures sqlglot's parser.
from aurora_mysql.sql.parse.direct.statements import try_parse
from aurora_mysql.sql.parse.fingerprint import Fingerprint, find_values_keyword
from aurora_mysql.sql.parse.grammar.statements import check_tokens
from aurora_mysql.sql.parse.joins import apply_join_precedence
from aurora_mysql.sql.parse.rewrites.depth_check import check_depth
from aurora_mysql.sql.parse.rewrites.list_rewrite import CASE_OF_LIST, EACH
from aurora_mysql.sql.parse.rewrites.mixed_lists import ANY_OF
from aurora_mysql.sql.parse.rewrites.nested_calls import NESTED
from aurora_mysql.sql.parse.tokens.keywords import RESERVED, SELECT_MODIFIERS
from aurora_mysql.sql.parse.tokens.scanner import SLICE_CHARS
from aurora_mysql.sql.parse.tokens.statement import MAX_TOKENS, double_text, too_many_tokens
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.result import Value
from aurora_mysql.util.recursion_limit import stack_overrun_error

#: Sentinel literals are built from these values, which a client is very unlikely to write.
_SENTINEL_BASE = 918_273_645_000_000_000
_SENTINEL_PREFIX = "\x01lit"
_MAX_HEX_DIGITS = 1000
_DIGEST_BATCH = 10_000
#: This limits the work that is wasted if the direct parser declines a statement near its end.
_MAX_DIRECT_TOKENS = 10_000

#: The meta key of an ``IN`` whose values are one list parameter. It holds the parameter's index.
LIST_PARAM = "listed"
#: The meta key of an ``IN`` whose rows are one row of list parameters.
ROW_LIST_PARAMS = "listed_rows"

#: The argument that holds a list parameter's digest. Without it, lists with the same first value would compare equal.
_LIST_DIGEST = "all_values"

_SET_QUANTIFIERS = frozenset(("ALL", "DISTINCT", "DISTINCTROW"))

_INTO = re.compile(r"^@[\w$.`]+$")


def parse_one_mysql(text: str, params: Sequence[Value]) -> exp.Expression:
    """Parse one statement without extracting its literals.

    Raises:
        MySQLError: 1064; 1235 for a statement type that sqlglot does not parse.
    """
    return _parse(text, text)


#: A fingerprint's tree, and the indexes of the parameters whose values are pinned in it.
ParsedFingerprint: TypeAlias = tuple[exp.Expression, set[int]]


def parse_fingerprint(fingerprint: Fingerprint, text: str) -> ParsedFingerprint:
    """Return a fingerprint's tree, and the indexes of its pinned parameters.

    A parameter is pinned if the tree is valid only for its current value, as for a type's length or an alias.

    Every literal node has its real text, and its parameter's index in ``meta["param"]``. A multi-row INSERT has
    ``meta["row_count"]`` and ``meta["params_per_row"]``.
    """
    if len(fingerprint.tokens) > MAX_TOKENS:
        raise too_many_tokens()
    check_depth(fingerprint.tokens)
    tree = try_parse_directly(fingerprint)
    return parse_with_sqlglot(fingerprint, text) if tree is None else (tree, set())


def try_parse_directly(fingerprint: Fingerprint) -> exp.Expression | None:
    """Return the tree of a valid statement that has only common syntax, else None. It has no pinned parameters."""
    if len(fingerprint.tokens) > _MAX_DIRECT_TOKENS or any([kind[0] == "*" for kind in fingerprint.kinds]):
        return None
    literals: dict[int, exp.Expression] = {}
    for index, position in enumerate(fingerprint.positions):
        value = fingerprint.params[index]
        literals[position] = exp.Literal(this=literal_text(value), is_string=_is_string(value))
        literals[position].meta["param"] = index
    tree = try_parse(fingerprint.tokens, literals)
    if tree is not None:
        _annotate(tree, fingerprint, has_params=True)
    return tree


def _is_string(value: Value) -> bool:
    return value is None or isinstance(value, str | bytes)


def parse_with_sqlglot(fingerprint: Fingerprint, text: str) -> ParsedFingerprint:
    """Validate and parse any statement. Raises 1064 or 1235."""
    check_tokens(["REPLACE", *fingerprint.tokens[1:]] if "REPLACE" in fingerprint.flags else fingerprint.tokens, text)
    tokens = list(fingerprint.tokens)
    sentinels: dict[str, int] = {}
    for index, (position, kind) in enumerate(zip(fingerprint.positions, fingerprint.kinds, strict=True)):
        value = fingerprint.params[index]
        if kind == "v":
            kind = "s" if _is_string(value) else "i" if isinstance(value, int) else "d"
        number = str(_SENTINEL_BASE + index)
        kind = kind.lstrip("*")
        if kind in ("s", "m"):
            tokens[position] = f"'{_SENTINEL_PREFIX}{index}'"
            sentinels[f"{_SENTINEL_PREFIX}{index}"] = index
        else:
            tokens[position] = number if kind in "iI" else number + (".5" if kind in "dD" else "e0")
            sentinels[tokens[position]] = index
    long_bytes = _extract_long_hex(tokens) if max(map(len, tokens)) > _MAX_HEX_DIGITS else {}
    _adapt_for_sqlglot(tokens)
    into = _extract_into(tokens)
    tree = _parse(" ".join(tokens), text)
    pinned: set[int] = set()
    seen: set[int] = set()
    for node in list_nodes(tree):
        if long_bytes and isinstance(node, exp.HexString):
            node.args["this"] = long_bytes.get(node.this, node.this)
        for name, value in node.args.items():
            if not isinstance(value, str) or value not in sentinels:
                continue
            index = sentinels[value]
            if isinstance(fingerprint.params[index], tuple) and not _accept_list(node, index):
                continue
            seen.add(index)
            node.args[name] = literal_text(fingerprint.params[index])
            node.meta["param"] = index
            outer = node.parent.parent if isinstance(node.parent, exp.Neg) else node.parent
            if isinstance(node, exp.Literal) and isinstance(outer, exp.Interval):
                # sqlglot turns every INTERVAL amount into a string, but MySQL treats '1' and 1 differently.
                node.args["is_string"] = isinstance(fingerprint.params[index], str)
            if not isinstance(node, exp.Literal) or isinstance(node.parent, exp.DataTypeParam | exp.DataType):
                pinned.add(index)
        if (
            type(node) is exp.Literal
            and "param" in node.meta
            and isinstance(fingerprint.params[node.meta["param"]], tuple)
        ):
            node.args[_LIST_DIGEST] = _digest(fingerprint.params[node.meta["param"]])
    if len(seen) != len(sentinels):
        # sqlglot merged a sentinel into another node. Parse again with the real literals and pin them all.
        expanded = fingerprint if fingerprint.without_lists is None else fingerprint.without_lists()
        tree = _parse(" ".join(_expand_rows(fingerprint) if fingerprint.rows > 1 else _inline_literals(expanded)), text)
        pinned = set(range(len(fingerprint.params)))
    if into:
        tree.meta["into"] = into
    _annotate(tree, fingerprint, has_params=len(seen) == len(sentinels))
    return tree, pinned


def _annotate(tree: exp.Expression, fingerprint: Fingerprint, *, has_params: bool) -> None:
    """Store in the root's meta what the fingerprint has removed from the tokens."""
    for flag in fingerprint.flags:
        tree.meta[flag.lower()] = True
    if fingerprint.row_alias:
        tree.meta["row_alias"] = fingerprint.row_alias
        tree.meta["row_columns"] = fingerprint.row_columns
    if fingerprint.row_params and has_params:
        tree.meta["row_count"] = fingerprint.rows
        tree.meta["params_per_row"] = fingerprint.row_params
        tree.meta["tail_params"] = fingerprint.tail_params


def _extract_long_hex(tokens: list[str]) -> dict[str, str]:
    """Replace long hexadecimal literals, which sqlglot would convert to integers. Return their digits by sentinel."""
    digits = {}
    for position, token in enumerate(tokens):
        if len(token) > _MAX_HEX_DIGITS and token.startswith(("x'", "X'", "0x")):
            sentinel = f"{position:0{_MAX_HEX_DIGITS}}"  # Longer than any literal that is kept.
            digits[sentinel], tokens[position] = token[2:] if token[0] == "0" else token[2:-1], f"x'{sentinel}'"
    return digits


def _accept_list(node: exp.Expr, index: int) -> bool:
    """Return True if the list parameter `node` is in a position that supports lists. Also mark an enclosing IN."""
    parent = node.parent
    level = parent.parent if isinstance(parent, exp.Neg) else parent
    if level is not None and any(
        isinstance(call, exp.Anonymous) and call.this == NESTED for call in (level, level.parent)
    ):
        return True
    if isinstance(parent, exp.Tuple) and isinstance(parent.parent, exp.In):
        parent.parent.meta[ROW_LIST_PARAMS] = True
        return True
    if isinstance(parent, exp.In):
        parent.meta[LIST_PARAM] = index
    return isinstance(parent, exp.In) or (
        isinstance(parent, exp.Anonymous) and parent.this in (CASE_OF_LIST, EACH, ANY_OF)
    )


def _digest(values: Any) -> str:
    """Hash a list of values in slices, so that other threads can take the GIL."""
    digest = hashlib.blake2b(digest_size=16)
    for position in range(0, len(values), _DIGEST_BATCH):
        digest.update(ascii(values[position : position + _DIGEST_BATCH]).encode())
    return digest.hexdigest()


def literal_text(value: Value) -> str:
    """Return a literal's text for the syntax tree. A list is represented by its first value."""
    if isinstance(value, tuple):
        value = value[0]
    if isinstance(value, bytes):
        # Decode in slices to let other threads run: invalid UTF-8 takes 10 ms per megabyte.
        slices = (value[position : position + SLICE_CHARS] for position in range(0, len(value), SLICE_CHARS))
        return "".join(codecs.iterdecode(slices, "utf-8", "surrogateescape"))
    if isinstance(value, float):
        return double_text(value)
    if isinstance(value, Decimal):
        text = f"{value:f}"
        # Without a decimal point it would be read as an integer.
        return text if "." in text else text + "."
    return "" if value is None else str(value)


def _expand_rows(insert: Fingerprint) -> list[str]:
    """Return the tokens of a multi-row INSERT with all rows and literals. Its fingerprint keeps only the first row."""
    begin = find_values_keyword(insert.tokens) + 1
    end, depth = begin, 0
    while end == begin or depth:
        depth += {"(": 1, ")": -1}.get(insert.tokens[end], 0)
        end += 1
    rows: list[str] = []
    width, last = insert.row_params, insert.row_params + insert.tail_params
    values, positions = ([*insert.params[:width], *insert.params[last:]], [i - begin for i in insert.positions[:width]])
    for first in range(0, len(values), width):
        row = replace(insert, params=values[first : first + width])
        # Inlining may change the number of tokens, but only within this row.
        inner = _inline_literals(replace(row, tokens=insert.tokens[begin:end], positions=positions))
        rows += [",", *inner] if rows else inner
    tail = replace(insert, tokens=insert.tokens[end:], positions=[i - end for i in insert.positions[width:]])
    return [*insert.tokens[:begin], *rows, *_inline_literals(replace(tail, params=insert.params[width:last]))]


def _inline_literals(fingerprint: Fingerprint) -> list[str]:
    tokens = list(fingerprint.tokens)
    for index, position in enumerate(fingerprint.positions):
        value: Any = fingerprint.params[index]
        if value is None:
            tokens[position] = "NULL"
        elif index in fingerprint.hex_params:
            introducer = "_binary" * fingerprint.hex_params[index]
            tokens[position - 2 : position + 2] = ["", introducer, f"0x{value}" if value else "x''", ""]
        elif isinstance(value, str):
            quoted = _format_literal(value)
            # sqlglot turns every INTERVAL amount into a string, so parentheses mark one that really is a string.
            tokens[position] = f"({quoted})" if position and tokens[position - 1].upper() == "INTERVAL" else quoted
        else:
            tokens[position] = literal_text(value)
    _adapt_for_sqlglot(tokens)
    return tokens


def _format_literal(value: str | int) -> str:
    """Format a string or integer as an SQL literal."""
    return "'" + value.replace("\\", "\\\\").replace("'", "''") + "'" if isinstance(value, str) else str(value)


def _adapt_for_sqlglot(tokens: list[str]) -> None:
    """Rewrite `tokens` in place where sqlglot would parse them differently from MySQL."""
    _quote_qualifiers(tokens)
    _rename_calls(tokens)
    _reorder_modifiers(tokens)
    _spell_out_integer(tokens)
    if "OVER" in map(str.upper, tokens):
        _remove_window_defaults(tokens)


def _remove_window_defaults(tokens: list[str]) -> None:
    """Blank out RESPECT NULLS and FROM FIRST before OVER, which only state the defaults. Raises 1235 for FROM LAST."""
    for position, token in enumerate(tokens):
        if token.upper() != "OVER":
            continue
        end = position
        for words in (["RESPECT", "NULLS"], ["FROM", "FIRST"], ["FROM", "LAST"]):
            if [word.upper() for word in tokens[end - 2 : end]] == words:
                if words[1] == "LAST":
                    raise unsupported("FROM LAST")
                tokens[end - 2 : end] = ["", ""]
                end -= 2


def _spell_out_integer(tokens: list[str]) -> None:
    """Replace INT in the cast types SIGNED INT and UNSIGNED INT, which sqlglot knows only with INTEGER."""
    for position, token in enumerate(tokens):
        if token.upper() == "INT" and tokens[position - 1].upper() in ("SIGNED", "UNSIGNED"):
            tokens[position] = "INTEGER"


def _quote_qualifiers(tokens: list[str]) -> None:
    """Quote reserved words before a dot, where they are identifiers: ``null.a`` is a column."""
    for position, token in enumerate(tokens):
        if token == "." and tokens[position - 1].upper() in RESERVED:
            tokens[position - 1] = f"`{tokens[position - 1]}`"


def _rename_calls(tokens: list[str]) -> None:
    """Rename calls that sqlglot would misread.

    It parses ``INTERVAL(n, a, b)`` as an interval, and ``DEFAULT(column)`` in an INSERT's values as the keyword.
    """
    for position, token in enumerate(tokens):
        word = token.upper()
        if word not in ("INTERVAL", "DEFAULT") or tokens[position + 1 : position + 2] != ["("]:
            continue
        if word == "DEFAULT":
            tokens[position] = DEFAULT_OF
            continue
        depth = 0
        for inner in tokens[position + 1 :]:
            depth += {"(": 1, ")": -1}.get(inner, 0)
            if depth == 1 and inner == ",":
                tokens[position] = "_INTERVAL_CALL"
                break
            if not depth:
                break


def _reorder_modifiers(tokens: list[str]) -> None:
    """Move DISTINCT or ALL before the other SELECT modifiers, the only position where sqlglot accepts them."""
    for position, token in enumerate(tokens):
        if token.upper() == "SELECT":
            end = position + 1
            while end < len(tokens) and tokens[end].upper() in SELECT_MODIFIERS - _SET_QUANTIFIERS:
                end += 1
            if position + 1 < end < len(tokens) and tokens[end].upper() in _SET_QUANTIFIERS:
                tokens.insert(position + 1, tokens.pop(end))


def _extract_into(tokens: list[str]) -> list[str]:
    """Remove the ``INTO @a, @b`` of a SELECT, which sqlglot does not support, and return the variable names."""
    upper = [p.upper() for p in tokens]
    if "INTO" not in upper or tokens[0].upper() not in ("SELECT", "WITH", "(", "TABLE", "VALUES"):
        return []
    position = upper.index("INTO")
    end = position + 1
    names: list[str] = []
    while end < len(tokens) and _INTO.match(tokens[end]):
        names.append(tokens[end][1:].strip("`").lower())
        end += 1
        if end < len(tokens) and tokens[end] == ",":
            end += 1
        else:
            break
    if names:
        del tokens[position:end]
    return names


def _parse(sql: str, text: str) -> exp.Expression:
    try:
        trees: list[Any] = sqlglot.parse(sql, dialect="mysql")
    except ParseError as error:
        if isinstance(error.__cause__, RecursionError):
            raise stack_overrun_error() from None
        details = error.errors[0] if error.errors else {}
        near = _near(text, str(details.get("highlight") or ""), str(details.get("start_context") or ""))
        raise mysql_error(1064, *near) from None
    except TokenError:
        raise mysql_error(1064, text[:80], 1) from None
    if len(trees) != 1 or trees[0] is None:
        raise mysql_error(1064, text[:80], 1)
    tree: exp.Expression = trees[0]
    if isinstance(tree, exp.Update) and not tree.expressions:
        raise mysql_error(1064, "", text.count("\n") + 1)
    if isinstance(tree, exp.Command):
        raise unsupported(text[:64])
    if isinstance(tree, exp.Subquery):
        _move_order_inside(tree)
    apply_join_precedence(tree)
    return tree


def _move_order_inside(query: exp.Subquery) -> None:
    """Turn ``(SELECT ...) ORDER BY x LIMIT n`` into one SELECT, so that `x` may be a column that is not selected."""
    select = query.this
    clauses = ("order", "limit", "offset")
    if isinstance(select, exp.Select) and not any(select.args.get(clause) for clause in clauses):
        for clause in clauses:
            select.set(clause, query.args.pop(clause, None))


def _near(text: str, highlight: str, before: str) -> tuple[str, int]:
    """Locate sqlglot's error in the client's text. Return the excerpt and line number for error 1064."""
    word = highlight.strip()
    if word and not word.startswith((_SENTINEL_PREFIX, str(_SENTINEL_BASE)[:9])) and word in text:
        occurrence = before.count(word)
        position = -1
        for _ in range(occurrence + 1):
            following = text.find(word, position + 1)
            if following < 0:
                break
            position = following
        if position >= 0:
            return text[position : position + 80], text.count("\n", 0, position) + 1
    return "", text.count("\n") + 1


def substitute_literals(node: exp.Expression, values: Sequence[Value]) -> exp.Expression:
    """Return a copy of `node` with `values` in place of its extracted literals. A long list is left as it is."""
    copy = node.copy()
    for inner in copy.walk():
        index = inner.meta.get("param")
        if index is not None and not isinstance(values[index], tuple):
            inner.args["this"] = literal_text(values[index])
    return copy
