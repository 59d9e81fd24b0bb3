"""Read a COPY statement, whose syntax the mirror has accepted, and check its options."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field

from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import Token, tokenize
from aurora_mysql.postgresql.statement import Session

_FORCE_OPTIONS = ("force_quote", "force_not_null", "force_null")
_TEXT_OPTIONS = ("delimiter", "null", "quote", "escape", "encoding")
_NEWER_OPTIONS = ("default", "on_error", "log_verbosity", "reject_limit")
_BOOLEANS = {"true": True, "on": True, "1": True, "false": False, "off": False, "0": False}
_Options = dict[str, list[Token]]


@dataclass
class Copy:
    """A COPY statement. It has a `table` or a `query`. In `forced`, an option without columns applies to all."""

    table: str = ""
    query: str = ""
    columns: list[str] = field(default_factory=list)
    is_from: bool = False
    format: str = "text"
    delimiter: str = "\t"
    null: str = "\\N"
    quote: str = '"'
    escape: str = '"'
    has_header: bool = False
    matches_header: bool = False
    forced: dict[str, list[str]] = field(default_factory=dict)

    def is_forced(self, option: str, column: str) -> bool:
        return option in self.forced and (not self.forced[option] or column in self.forced[option])


async def parse_copy(session: Session, sql: str) -> Copy:
    tokens, copy = deque([*tokenize(sql), Token("symbol", ";", len(sql))]), Copy()
    tokens.popleft()
    options: _Options = {"format": [tokens.popleft()]} if tokens[0].keyword == "BINARY" else {}
    if tokens[0].text == "(":
        query = _take_group(tokens)
        copy.query = sql[query[0].start : query[-1].end]
    while tokens[0].keyword not in ("(", "FROM", "TO"):
        copy.table += tokens.popleft().text
    if tokens[0].text == "(":
        copy.columns = [token.name for token in _take_group(tokens)[::2]]
    copy.is_from = tokens.popleft().keyword == "FROM"
    if tokens.popleft().keyword not in ("STDIN", "STDOUT"):
        raise unsupported("COPY with a file or program on the server", "Use STDIN, STDOUT or psql's \\copy.")
    while tokens[0].text != ";":
        if tokens[0].keyword == "WHERE":
            raise unsupported("COPY with WHERE", "Filter the rows in the client.")
        for name, value in _take_options(tokens):
            if name in options:
                raise PgError("42601", "conflicting or redundant options")
            options[name] = value
    for name in options.keys() & _FORCE_OPTIONS:
        copy.forced[name] = [token.name for token in options[name] if token.kind != "symbol"]
    values = {name: await _read_value(session, value) for name, value in options.items()}
    _apply_options(copy, values)
    _check_options(copy, values)
    return copy


def _take_group(tokens: deque[Token]) -> list[Token]:
    """Remove a group in parentheses, and return the tokens inside."""
    group, depth = [tokens.popleft()], 1
    while depth:
        group.append(tokens.popleft())
        depth += (group[-1].text == "(") - (group[-1].text == ")")
    return group[1:-1]


def _take_options(tokens: deque[Token]) -> list[tuple[str, list[Token]]]:
    if tokens[0].text != "(":
        return _take_old_option(tokens)
    items, options = deque(_take_group(tokens)), []
    while items:
        name, value = items.popleft().name, []
        while items and items[0].text != ",":
            value += _take_group(items) if items[0].text == "(" else [items.popleft()]
        options.append((name, value))
        if items:
            items.popleft()
    return options


def _take_old_option(tokens: deque[Token]) -> list[tuple[str, list[Token]]]:
    """Remove one option in the syntax without parentheses."""
    token = tokens.popleft()
    name = token.name.removesuffix("s")  # DELIMITERS
    if name in ("csv", "binary"):
        return [("format", [token])]
    if name in _TEXT_OPTIONS:
        if tokens[0].keyword == "AS":
            tokens.popleft()
        return [(name, [tokens.popleft()])]
    if name != "force":
        return [] if name in ("with", "using") else [(name, [])]
    while name not in _FORCE_OPTIONS:
        name += "_" + tokens.popleft().name
    columns = [tokens.popleft()]
    while tokens[0].text == ",":
        columns += [tokens.popleft(), tokens.popleft()]
    return [(name, columns)]


async def _read_value(session: Session, tokens: list[Token]) -> str | None:
    if tokens and tokens[0].kind == "string":
        return (await session.mirror.query(f"SELECT {tokens[0].text}")).decode_rows()[0][0]
    return tokens[0].name if tokens else None


def _apply_options(copy: Copy, values: dict[str, str | None]) -> None:
    for name, value in values.items():
        if name in _NEWER_OPTIONS:
            raise unsupported(f"the COPY option {name.upper()}", "Prepare the rows in the client.")
        if name not in ("format", "header", "freeze", *_TEXT_OPTIONS, *_FORCE_OPTIONS):
            raise PgError("42601", f'option "{name}" not recognized')
        if value is None and name not in ("header", "freeze"):
            raise PgError("42601", f"{name} requires a parameter")
    texts = {name: "true" if value is None else value for name, value in values.items()}
    if texts.get("encoding", "utf8").lower().replace("-", "") not in ("utf8", "unicode"):
        raise unsupported("COPY in an encoding other than UTF8", "Convert the data in the client.")
    copy.format = texts.get("format", "text")
    copy.delimiter = texts.get("delimiter", "," if copy.format == "csv" else "\t")
    copy.null = texts.get("null", "" if copy.format == "csv" else "\\N")
    copy.quote = texts.get("quote", '"')
    copy.escape = texts.get("escape", copy.quote)
    header = texts.get("header", "false").lower()
    if header not in (*_BOOLEANS, "match"):
        raise PgError("42601", 'header requires a Boolean value or "match"')
    copy.has_header, copy.matches_header = _BOOLEANS.get(header, True), header == "match"


def _check_options(copy: Copy, values: dict[str, str | None]) -> None:
    is_csv, is_binary, given = copy.format == "csv", copy.format == "binary", values.keys()
    characters = (copy.delimiter, copy.quote, copy.escape)
    misplaced = given & ({"force_quote"} if copy.is_from else {"force_null", "force_not_null"})
    is_escape_code = copy.delimiter in "\\." or copy.delimiter.islower() or copy.delimiter.isdigit()
    rules = (
        (copy.format not in ("text", "csv", "binary"), "22023", f'format "{copy.format}" not recognized'),
        (is_binary and given & {"delimiter", "null"}, "42601", "cannot use DELIMITER or NULL in BINARY mode"),
        (any(len(c.encode()) != 1 for c in characters), "0A000", "delimiter, quote and escape must be single bytes"),
        ({"\r", "\n"} & {copy.delimiter, *copy.null}, "22023", "delimiter and NULL cannot use a line break"),
        (not is_csv and is_escape_code, "22023", f'delimiter cannot be "{copy.delimiter}"'),
        (is_binary and copy.has_header, "0A000", "cannot use HEADER in BINARY mode"),
        (not is_csv and given & {"quote", "escape", *_FORCE_OPTIONS}, "0A000", "option is available only in CSV mode"),
        (is_csv and copy.delimiter == copy.quote, "22023", "delimiter and quote must be different"),
        (misplaced or (copy.matches_header and not copy.is_from), "0A000", "option is not available in this direction"),
        (copy.delimiter in copy.null, "0A000", "delimiter must not appear in the NULL specification"),
        (is_csv and copy.quote in copy.null, "0A000", "quote must not appear in the NULL specification"),
    )
    for is_broken, sqlstate, message in rules:
        if is_broken:
            raise PgError(sqlstate, f"COPY {message}")
