"""Normalize a statement to its digest text, as MySQL 8.0 does: values become ``?``, and lists of values collapse.

The digest is the SHA-256 of that text. MySQL hashes its parser's token numbers instead, so its hashes differ from ours.
The normalizer accepts any text, and reads only a bounded part of it.
"""

from __future__ import annotations

import hashlib
import re
from functools import cache
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.parse.tokens.version_comments import disable_later_comments
from aurora_mysql.util.memoize import bounded_cache

#: max_digest_length. As in MySQL, a token takes 2 bytes, and an identifier 2 more and its name.
MAX_DIGEST_BYTES = 1024
#: Only this much of a statement is read, so that a huge one doesn't block the event loop.
MAX_SCANNED_CHARS = 16_384
#: Twice as many tokens as fit in a digest, because some of them collapse.
_MAX_TOKENS = MAX_DIGEST_BYTES

KEYWORDS = word_set(Path(__file__).with_name("digest_keywords.txt").read_text())
#: These are keywords only directly before a parenthesis.
_FUNCTION_KEYWORDS = word_set("""
    ADDDATE BIT_AND BIT_OR BIT_XOR CAST COUNT CURDATE CURTIME DATE_ADD DATE_SUB EXTRACT GROUP_CONCAT JSON_ARRAYAGG
    JSON_OBJECTAGG MAX MID MIN NOW POSITION SESSION_USER STD STDDEV STDDEV_POP STDDEV_SAMP SUBDATE SUBSTR SUBSTRING SUM
    SYSDATE SYSTEM_USER TRIM VARIANCE VAR_POP VAR_SAMP
""")
#: MySQL prints all synonyms of a token in the same way.
_SYNONYMS = dict(
    pair.split(":")
    for pair in word_set("""
        <>:!= ANY:SOME BIGINT:INT8 CHAR:CHARACTER COLUMNS:FIELDS CURRENT_DATE:CURDATE CURRENT_TIME:CURTIME
        CURRENT_TIMESTAMP:NOW DATABASE:SCHEMA DATABASES:SCHEMAS DAY:SQL_TSI_DAY DEC:DECIMAL DESCRIBE:EXPLAIN
        DISTINCT:DISTINCTROW DOUBLE:FLOAT8 FLOAT:FLOAT4 GEOMCOLLECTION:GEOMETRYCOLLECTION HOUR:SQL_TSI_HOUR
        INT:INTEGER INT1:TINYINT INT2:SMALLINT INT3:MIDDLEINT INT4:INTEGER IO_THREAD:RELAY_THREAD LOCALTIME:NOW
        LOCALTIMESTAMP:NOW MEDIUMINT:MIDDLEINT MID:SUBSTRING MINUTE:SQL_TSI_MINUTE MONTH:SQL_TSI_MONTH NDB:NDBCLUSTER
        QUARTER:SQL_TSI_QUARTER REGEXP:RLIKE SECOND:SQL_TSI_SECOND SESSION_USER:SYSTEM_USER SQL_TSI_WEEK:WEEK
        SQL_TSI_YEAR:YEAR STD:STDDEV_POP STDDEV:STDDEV_POP SUBSTR:SUBSTRING USER:SYSTEM_USER VARCHAR:VARCHARACTER
        VARIANCE:VAR_POP
    """)
)
#: After these tokens, a sign is part of the number that follows. MySQL keeps the sign after a comparison.
_BEFORE_SIGNED_NUMBER = word_set("""
    ( , | & && << >> + - * / % ^ AND AT BETWEEN CASE DEFAULT DIV ELSEIF ENDS EVERY IF INTERVAL LIKE MOD NOT OR RETURN
    RLIKE SELECT STARTS UNTIL WHEN WHILE XOR
""")
_INTRODUCERS = word_set("_ASCII _BINARY _LATIN1 _UCS2 _UTF16 _UTF32 _UTF8 _UTF8MB3 _UTF8MB4")
#: Like quoted names, these frequent tokens are already normalized.
_UNCHANGED = KEYWORDS.union(".,=(").difference(_SYNONYMS, ["NULL"])

_VALUE, _VALUES = "?", "?, ..."
_ROW_OF = {_VALUE: "(?)", _VALUES: "(...)"}
_MORE_ROWS = " /* , ... */"

_NAME_PART = re.compile(r"""`(?:[^`]|``)*`?|"(?:[^"]|"")*"?|\.|[^.`"]+""")

#: The groups of one match: the parenthesis that opens several rows of values, and a comma in the first row; the quote
#: of a string, and a comma after a string or number; any other token, and a parenthesis directly after it.
_Token = tuple[str | None, ...]


class Digest(NamedTuple):
    hash: str
    text: str


def _repeat(pattern: str) -> str:
    """Repeat a pattern without backtracking."""
    return f"(?>(?:{pattern})*)"


@cache
def _token_pattern(backslash_escapes: bool, ansi_quotes: bool) -> re.Pattern[str]:
    """Return a pattern that captures no part of a value, and that consumes a whole list of values in one match."""
    body = r"[^Q\\]*+" + _repeat(r"(?:\\.?|QQ)[^Q\\]*+") if backslash_escapes else "[^Q]*+" + _repeat("QQ[^Q]*+")
    string = "|".join(rf"[nN]?Q{body}(?:Q|\Z)".replace("Q", quote) for quote in ("'" if ansi_quotes else "'\""))
    number = r"(?:(?:\d++\.?\d*+|\.\d++)(?:[eE][-+]?\d++)?|0x[0-9a-fA-F]++|0b[01]++)(?![\w$])|[xXbB]'\w*+'"
    value = rf"\s*+(?:[-+]?(?:{number})|{string}|\?|(?i:NULL)(?![\w$]))"
    # The character class skips a long run of integers much faster than `value` does.
    more_values = _repeat(rf"\s*+,(?:[\d ,]*,)?{value}")
    next_row = rf"\s*+,\s*+\({value}{more_values}\s*+\)"
    word = r"[\w$\xa1-\U0010ffff]++"
    quoted = "|".join(f"Q[^Q]*+{_repeat('QQ[^Q]*+')}Q?".replace("Q", quote) for quote in ('`"' if ansi_quotes else "`"))
    comment = r"(?:--(?=[\s\x00-\x1f]|\Z)|\#)[^\n]*+|/\*(?![!+]).*?(?:\*/|\Z)|/\*!\d*+"
    name = rf"@{{0,2}}(?:{word}|{quoted})" + _repeat(rf"\.{word}")
    operator = r"/\*\+|\*/(?!\*)|<=>|->>|->|:=|<<|>>|<=|>=|<>|!=|\|\||&&|."
    alternatives = (
        rf"(\(){value}(?:\s*+(,){value}{more_values})?\s*+\){next_row}{_repeat(next_row)}",
        rf"""(?:{number}|(?=[nN]?(['"?]))(?:{string}|\?))(?:\s*+(,){value}{more_values})?""",
        rf"(@(?:[\w$.]++|{string})|{name}|{operator}|\Z)(?=(\()?)",
    )
    return re.compile(r"\s*+" + _repeat(rf"(?:{comment})\s*+") + f"(?:{'|'.join(alternatives)})", re.DOTALL)


def compute_digest(
    sql: str, *, backslash_escapes: bool = True, ansi_quotes: bool = False, version: EngineVersion = MYSQL_80
) -> Digest:
    """Return the digest of one statement."""
    text = sql[:MAX_SCANNED_CHARS]
    if "/*!" in text:
        text = disable_later_comments(text, version)
    matches = _token_pattern(backslash_escapes, ansi_quotes).finditer(text)
    return _digest_of(tuple(map(re.Match.groups, islice(matches, _MAX_TOKENS))), len(sql) > MAX_SCANNED_CHARS)


@bounded_cache(calls=512, items=50_000)
def _digest_of(tokens: tuple[_Token, ...], is_cut_off: bool) -> Digest:
    normalizer = _Normalizer()
    parts = normalizer.parts
    for token in tokens:
        text = token[4] or " "
        if text in _UNCHANGED or (text[0] == text[-1] == "`" and text.count("`") == 2):
            parts.append(text)
        else:
            normalizer.add(*token)
    if is_cut_off:
        normalizer.close_list()
    while parts and parts[-1] == ";":
        parts.pop()
    if parts[:-1] in (["SAVEPOINT"], ["RELEASE", "SAVEPOINT"]):
        parts[-1] = _VALUE  # ORMs never repeat a name, and all names share one compiled statement
    size_bytes = 0
    for index, part in enumerate(parts):
        size_bytes += len(part.lstrip("@")) + 2 + 2 * (part[0] == "@") if part[-1] == "`" else 2
        if size_bytes > MAX_DIGEST_BYTES:
            del parts[index:]
            break
    data = " ".join(parts).encode(errors="replace")
    return Digest(hashlib.sha256(data).hexdigest(), data.decode())


class _Normalizer:
    """Turns tokens into the `parts` of a digest text."""

    def __init__(self) -> None:
        self.parts: list[str] = []
        self._in_hint = False

    def _last(self, back: int = 1) -> str:
        return self.parts[-back] if len(self.parts) >= back else ""

    def add(self, *groups: str | None) -> None:
        rows, row_comma, quote, comma, text, parenthesis = groups
        if rows:
            self._add_row(_VALUES if row_comma else _VALUE, is_repeated=True)
        elif text is None:
            while not quote and self._last() in ("-", "+") and self._last(2) in _BEFORE_SIGNED_NUMBER:
                self.parts.pop()
            self._add_value(_VALUES if comma else _VALUE)
        elif text == ")" and self._last() in _ROW_OF and self._last(2) == "(":
            values = self.parts.pop()
            self.parts.pop()
            self._add_row(values, is_repeated=False)
        elif text in ("/*+", "*/"):
            if text == "/*+" or self._in_hint:  # otherwise it ends a version comment
                self.parts.append(text)
            self._in_hint = text == "/*+"
        elif text.startswith("@") and text[1:2] not in ("", "@", "`"):
            self.parts.append("@?")
        elif text[:1].isalnum() or text[:1] in ("_", "$", "`", '"', "@") or not text.isascii():
            self._add_name(text, is_called=parenthesis is not None)
        elif text:
            self.parts.append(_SYNONYMS.get(text, text))

    def _add_value(self, value: str) -> None:
        if self._last() == "," and self._last(2) in _ROW_OF:
            self.parts[-2:] = [_VALUES]
        else:
            self.parts.append(value)

    def _add_row(self, values: str, *, is_repeated: bool) -> None:
        row = _ROW_OF[values]
        if self._last() == "," and self._last(2) in (row, row + _MORE_ROWS):
            self.parts[-2:] = [row + _MORE_ROWS]
        elif self._last() == "IN":
            self.parts[-1] = "IN (...)"
            if is_repeated:
                self.parts += [",", row]
        else:
            self.parts.append(row + _MORE_ROWS if is_repeated else row)

    def _add_name(self, text: str, *, is_called: bool) -> None:
        """Add a keyword, or an identifier that may be qualified or have the prefix of a variable."""
        word = text.upper()
        if word == "NULL" and self._is_value_expected():
            self._add_value(_VALUE)
        elif word in _INTRODUCERS:
            self.parts.append("(_charset)")
        elif word in KEYWORDS or (is_called and (word in _FUNCTION_KEYWORDS or self._in_hint)):
            self.parts.append(_SYNONYMS.get(word, word))
        elif text.isidentifier():
            self.parts.append(f"`{text}`")
        elif name := text.lstrip("@"):
            names = _NAME_PART.findall(name)
            parts = [part if part == "." else _quote(part) for part in names]
            prefix = text[: -len(name)]
            if prefix and names[0].upper() in ("GLOBAL", "SESSION", "LOCAL"):
                parts[0] = names[0].upper()
            self.parts += [prefix + parts[0], *parts[1:]]
        else:
            self.parts.append(text)

    def _is_value_expected(self) -> bool:
        """Return True if a NULL at this point is a value, and not part of IS NULL or of a column's definition."""
        if self.parts and self.parts[0] in ("CREATE", "ALTER"):
            return self._last() in ("DEFAULT", "(", ",", "=", "SELECT", "THEN", "ELSE", "RETURN")
        return self._last() != "IS" and self.parts[-2:] != ["IS", "NOT"]

    def close_list(self) -> None:
        """End a text that was cut off. A list that was cut gets the same digest as a complete list."""
        parts = self.parts
        for index in range(len(parts) - 1, max(len(parts) - 7, 0), -1):
            if parts[index].endswith(_MORE_ROWS):
                del parts[index + 1 :]
                return
        for index in range(len(parts) - 1, max(len(parts) - 5, 0), -1):
            if parts[index] in _ROW_OF and parts[index - 1] == "(":
                values = parts[index]
                del parts[index - 1 :]
                self._add_row(values, is_repeated=False)
                return
        parts.append("...")


def _quote(name: str) -> str:
    quote = name[0]
    if quote in '`"':
        name = name[1:].removesuffix(quote).replace(quote * 2, quote)
    return f"`{name}`"
