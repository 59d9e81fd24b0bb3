"""Redact passwords from statements shown in logs and to other sessions, and row data from encrypted clusters' logs."""

from __future__ import annotations

import re
import traceback

from aurora_mysql.errors import AuroraError, MySQLError


class StatementText(str):
    """Marks a string as SQL text, which may contain row values."""


#: Matches the names of the procedures that take a password or a private key.
SECRET_PROCEDURES = r"rds_set_external\w*|rds_import_binlog_ssl_material"
#: A password may follow these words.
_BEFORE_SECRETS = re.compile(rf"\b(identified|\w*password|{SECRET_PROCEDURES})\b", re.IGNORECASE)
_PREFIX_LENGTH = 200
_ACCOUNT_FOLLOWS = re.compile(r"(?:@|\bfor)\s*\Z", re.IGNORECASE)


def statement_prefix(statement: str) -> StatementText:
    """Return the start of `statement` on one line for a log, cut off before any password."""
    text = " ".join(statement[:_PREFIX_LENGTH].split())
    secret = _BEFORE_SECRETS.search(text)
    return StatementText(text if secret is None else f"{text[: secret.end()]} ...")


#: Syntax that sets a password. CREATE SERVER is refused, but is visible until then.
_SETS_PASSWORDS = re.compile(
    r"\bidentified\b|\bset\s+password\b|\b(?:master|source)_password\b|\boptions\s*\([^;]*\bpassword\b"
    rf"|{SECRET_PROCEDURES}",
    re.IGNORECASE,
)
#: Strings, quoted names and comments; unterminated ones extend to the end. Versioned comments count as SQL.
_TOKENS, _TOKENS_WITHOUT_ESCAPES = (
    re.compile(
        rf"""'(?:{inner}|''|[^'])*+(?:'|\Z)|"(?:{inner}|""|[^"])*+(?:"|\Z)|`[^`]*(?:`|\Z)|/\*(?!!).*?(?:\*/|\Z)|(?:--\s|\#)[^\n]*""",
        re.DOTALL,
    )
    for inner in (r"\\.", "(?!)")
)
#: Longer statements are truncated, because scanning megabytes token by token is slow.
_MAX_CHARACTERS = 32_768
#: How many characters before a string are searched for password syntax.
_MAX_LOOKBEHIND = 200
_HEX = re.compile(r"\b0x[0-9a-f]+", re.IGNORECASE)
SECRET = "<secret>"
_SOURCE_SECRET = re.compile(rf"\b(?:(?:master|source)_pas+w\w*|{SECRET_PROCEDURES})", re.IGNORECASE)


def quote_without_source_password(sql: str, start: int, length: int) -> str:
    """Return a piece of a statement with a syntax error. It ends where a replication source's password may begin."""
    match = _SOURCE_SECRET.search(sql, max(start - _MAX_CHARACTERS, 0), start + length)
    return sql[start : start + length] if match is None else f"{sql[start : match.end()]} {SECRET}".lstrip()


def mask_passwords(statement: str, *, backslash_escapes: bool = True) -> str:
    """Return `statement` with each password replaced by ``<secret>``.

    After syntax that sets a password, every string except an account name counts as one.
    """
    if len(statement) > _MAX_CHARACTERS:
        return mask_passwords(statement[:_MAX_CHARACTERS], backslash_escapes=backslash_escapes) + "..."
    if _BEFORE_SECRETS.search(statement) is None:
        return statement
    parts: list[str] = []
    before, sets_password, position = "", False, 0
    pattern = _TOKENS if backslash_escapes else _TOKENS_WITHOUT_ESCAPES
    for token in pattern.finditer(statement):
        between, text = statement[position : token.start()], token[0]
        position = token.end()
        if ";" in between:
            before, sets_password = "", False
        before = (before + between.rpartition(";")[2])[-_MAX_LOOKBEHIND:]
        if not sets_password and between.strip(" ,()"):
            sets_password = _SETS_PASSWORDS.search(before) is not None
        if text[0] not in "'\"":
            before += " "
            sets_password = sets_password or re.match(f"`(?:{SECRET_PROCEDURES})", text, re.IGNORECASE) is not None
        elif _SETS_PASSWORDS.search(text) or (
            sets_password and statement[position : position + 1] != "@" and not _ACCOUNT_FOLLOWS.search(before)
        ):
            text = SECRET
        parts += [_HEX.sub(SECRET, between) if sets_password else between, text]
    rest = statement[position:]
    parts.append(_HEX.sub(SECRET, rest) if _SETS_PASSWORDS.search(before + rest) else rest)
    return "".join(parts)


def redact(value: object) -> object:
    """Return a safe log argument: a statement's length, or an error's type if it may quote row values.

    The project's own errors mention only files, records and processes, unless another error caused them.
    """
    if isinstance(value, StatementText):
        return f"(a statement of {len(value)} characters)"
    if not isinstance(value, BaseException):
        return value
    if isinstance(value, MySQLError):
        return f"error {value.errno}"
    if isinstance(value, OSError):
        return value.strerror or type(value).__name__
    if isinstance(value, AuroraError) and _is_safe_to_log(value.__cause__) and _is_safe_to_log(value.__context__):
        return str(value)
    return type(value).__name__


def redacted_traceback(error: BaseException) -> str:
    """Return a traceback with locations and error types, but without messages that may quote row values."""
    lines: list[str] = []
    current: BaseException | None = error
    while current is not None:
        kind, message = type(current).__name__, str(redact(current))
        lines.append(kind if message == kind else f"{kind}: {message}")
        frames = traceback.extract_tb(current.__traceback__)
        lines += [f"  {frame.filename}:{frame.lineno} in {frame.name}" for frame in frames]
        current = current.__cause__ or current.__context__
    return "\n".join(lines)


def _is_safe_to_log(error: BaseException | None) -> bool:
    return error is None or (
        isinstance(error, AuroraError | OSError)
        and not isinstance(error, MySQLError)
        and _is_safe_to_log(error.__cause__)
    )
