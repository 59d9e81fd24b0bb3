"""Translate an ICU pattern to version 1 of the syntax of `regex`, and report mistakes with MySQL's error numbers.

Every literal character is escaped in the result, so that syntax that only `regex` has never takes effect.
"""

from __future__ import annotations

import re
import sys
import unicodedata

import regex

from aurora_mysql.errors import ER, MySQLError, mysql_error

#: The characters that end a line, in the syntax of a set.
_LINE_ENDS = r"\n-\r\x85\u2028\u2029"
_NOT_INSIDE_CRLF = r"(?!(?<=\r)\n)"
_CONTROL_ESCAPES = {"a": "\a", "e": "\x1b", "f": "\f", "n": "\n", "r": "\r", "t": "\t"}
_SET_ESCAPES = {
    **{letter: f"\\{letter}" for letter in "dDsSwW"},
    "h": r"[\t\p{Zs}]",
    "H": r"[^\t\p{Zs}]",
    "v": f"[{_LINE_ENDS}]",
    "V": f"[^{_LINE_ENDS}]",
}
_ANCHOR_ESCAPES = {"A": r"\A", "b": r"\b", "B": r"\B", "G": r"\G", "z": r"\Z"}
_HEX_ESCAPE = re.compile(r"x\{([0-9A-Fa-f]{1,8})\}|x([0-9A-Fa-f]{1,2})|u([0-9A-Fa-f]{4})|U([0-9A-Fa-f]{8})")
_OCTAL_ESCAPE = re.compile(r"0([0-3][0-7]{2}|[0-7]{1,2})")
_CONTROL_LETTER = re.compile(r"c(.)", re.DOTALL)
_NAMED_CHARACTER = re.compile(r"N\{([^}]*)\}")
_PROPERTY = re.compile(r"([pP])\{([^}]*)\}")
_PROPERTY_NAME = re.compile(r"[\w =.-]+", re.ASCII)
_POSIX_CLASS = re.compile(r":(\^?)([^:\]]+):\]")
_QUOTED = re.compile(r"\\Q(.*?)(?:\\E|\Z)", re.DOTALL)
_GROUP_NAME = re.compile(r"<([A-Za-z][A-Za-z0-9]*)>")
_LOOKAROUND = re.compile(r"<?[=!]")
_COMMENT = re.compile(r"\(\?#[^)]*\)")
_FREE_SPACE = re.compile(r"(?:\s|#[^\n]*)+")
_FLAGS = re.compile(r"(?=[dimsuwx-])([dimsuwx]*)(?:-([dimsuwx]*))?([:)]?)")
_INTERVAL = re.compile(r"([0-9]+)(?:,([0-9]*))?\}")
_QUANTIFIER_MODE = re.compile(r"[?+]")
_SET_OPERATOR = re.compile(r"&&|--")
#: Between two sets, a single character is an operator too.
_SHORT_SET_OPERATOR = re.compile(r"[&-](?=\[)")
_RANGE_DASH = re.compile(r"-(?![-\]])")
_MAX_REPETITIONS = 2**24 - 1
#: `regex` compiles a copy of a term for each required repetition, so nested ones multiply. It holds the GIL meanwhile,
#: and each copy takes about a microsecond and 200 bytes. A long set counts as one term for this many characters.
_MAX_COPIED_TERMS, _CHARS_PER_TERM = 300_000, 50


def translate_pattern(pattern: str, flags: frozenset[str]) -> str:
    """Return `pattern` in the syntax of `regex`. `flags` has the letters of ICU's `(?dms)` that are set at the start.

    Raises:
        MySQLError: 3685 to 3697, 3887, 3900 or 4007 for an invalid pattern; 3698 for one with too many repetitions.
    """
    if not pattern:
        raise mysql_error(ER.REGEXP_ILLEGAL_ARGUMENT)
    return _Translator(_QUOTED.sub(_escape_quoted, pattern) if "\\Q" in pattern else pattern, flags).translate()


def _escape_quoted(quoted: re.Match[str]) -> str:
    before = quoted.string[: quoted.start()]
    is_escaped = (len(before) - len(before.rstrip("\\"))) % 2
    return quoted[0] if is_escaped else "".join(map(_literal, quoted[1]))


def _literal(character: str) -> str:
    return character if character.isalnum() else f"\\U{ord(character):08x}"


def _property(name: str, *, negated: bool) -> str:
    text = f"\\{'P' if negated else 'p'}{{{name}}}"
    if not _PROPERTY_NAME.fullmatch(name):
        raise mysql_error(ER.REGEXP_ILLEGAL_ARGUMENT)
    try:
        regex.compile(text, cache_pattern=False)
    except regex.error:
        raise mysql_error(ER.REGEXP_ILLEGAL_ARGUMENT) from None
    return text


class _Translator:
    """Reads one pattern from left to right."""

    def __init__(self, pattern: str, flags: frozenset[str]) -> None:
        self._pattern, self._position, self._flags = pattern, 0, flags
        #: For each open group, the flags outside it, and True if a quantifier may follow it.
        self._open: list[tuple[frozenset[str], bool]] = []
        self._group_count = self._highest_reference = 0
        self._names: set[str] = set()

    def translate(self) -> str:
        parts, is_repeatable = [], False
        # The number of compiled terms: in the pattern and each open group, in the last term, and of all copies.
        sizes, last_size, copied = [0], 0, 0
        while self._skip_comments():
            character = self._next()
            if character in "*+?{":
                if not is_repeatable:
                    raise self._syntax_error()
                (part, required), is_repeatable = self._quantifier(character), False
                last_size *= required
                if (copied := copied + last_size) > _MAX_COPIED_TERMS:
                    raise mysql_error(ER.REGEXP_STACK_OVERFLOW)
            else:
                part, is_repeatable = self._term(character)
                last_size = 1 + len(part) // _CHARS_PER_TERM + (sizes.pop() if character == ")" else 0)
            sizes[-1] += last_size
            sizes += [0] * (len(self._open) + 1 - len(sizes))
            parts.append(part)
        if self._open:
            raise mysql_error(ER.REGEXP_MISMATCHED_PAREN)
        if self._highest_reference > self._group_count:
            raise mysql_error(ER.REGEXP_INVALID_BACK_REF)
        return "".join(parts)

    def _next(self) -> str:
        """Consume a character. It is empty at the end of the pattern."""
        self._position += 1
        return self._pattern[self._position - 1 : self._position]

    def _take(self, syntax: re.Pattern[str]) -> re.Match[str] | None:
        match = syntax.match(self._pattern, self._position)
        if match is not None:
            self._position = match.end()
        return match

    def _take_text(self, text: str) -> bool:
        is_next = self._pattern.startswith(text, self._position)
        self._position += len(text) * is_next
        return is_next

    def _skip_comments(self) -> bool:
        """Skip comments and free spacing. Return True if more of the pattern follows."""
        while self._take(_COMMENT) or ("x" in self._flags and self._take(_FREE_SPACE)):
            pass
        return self._position < len(self._pattern)

    def _syntax_error(self) -> MySQLError:
        lines = self._pattern[: self._position].split("\n")
        return mysql_error(ER.REGEXP_RULE_SYNTAX, len(lines), len(lines[-1]))

    def _quantifier(self, text: str) -> tuple[str, int]:
        """Translate the quantifier that starts with `text`. Also return how many repetitions it requires."""
        required = int(text == "+")
        if text == "{":
            interval = self._take(_INTERVAL)
            if interval is None:
                raise mysql_error(ER.REGEXP_BAD_INTERVAL)
            bounds = [float(bound) for bound in interval.groups() if bound]
            if max(bounds) > _MAX_REPETITIONS:
                raise mysql_error(ER.REGEX_NUMBER_TOO_BIG)
            if bounds[0] > bounds[-1]:
                raise mysql_error(ER.REGEXP_MAX_LT_MIN)
            text, required = text + interval[0], int(bounds[0])
        mode = self._take(_QUANTIFIER_MODE)
        return text + (mode[0] if mode else ""), required

    def _term(self, character: str) -> tuple[str, bool]:
        """Translate the term that starts with `character`. Also return True if a quantifier may follow it."""
        match character:
            case "(":
                return self._open_group(), False
            case ")":
                if not self._open:
                    raise mysql_error(ER.REGEXP_MISMATCHED_PAREN)
                self._flags, is_repeatable = self._open.pop()
                return ")", is_repeatable
            case "|":
                return "|", False
            case "}":
                raise self._syntax_error()
            case "[":
                return self._set(), True
            case "\\":
                return self._escape()
            case "." if "s" in self._flags:
                return r"(?>\r\n|(?s:.))", True
            case ".":
                return r"[^\n]" if "d" in self._flags else f"[^{_LINE_ENDS}]", True
            case "^":
                return self._line_start(), True
            case "$":
                return self._line_end(is_multiline="m" in self._flags), True
        return _literal(character), True

    def _line_start(self) -> str:
        if "m" not in self._flags:
            return "^"
        return r"(?:^|(?<=\n)(?!\Z))" if "d" in self._flags else rf"(?:^|(?<=[{_LINE_ENDS}])(?!\Z){_NOT_INSIDE_CRLF})"

    def _line_end(self, *, is_multiline: bool) -> str:
        if "d" in self._flags:
            return "(?m:$)" if is_multiline else "$"
        ahead = rf"[{_LINE_ENDS}]|\Z" if is_multiline else rf"(?:\r\n|[{_LINE_ENDS}])?\Z"
        return f"(?:(?={ahead}){_NOT_INSIDE_CRLF})"

    def _open_group(self) -> str:
        outside, is_repeatable = self._flags, True
        if not self._take_text("?"):
            self._group_count += 1
            text = "("
        elif lookaround := self._take(_LOOKAROUND):
            text, is_repeatable = f"(?{lookaround[0]}", False
        elif name := self._take(_GROUP_NAME):
            if name[1] in self._names:
                raise mysql_error(ER.REGEXP_INVALID_CAPTURE_GROUP_NAME)
            self._group_count += 1
            self._names.add(name[1])
            text = f"(?P{name[0]}"
        elif flags := self._take(_FLAGS):
            added, removed, end = flags.groups("")
            if not end:
                raise mysql_error(ER.REGEXP_INVALID_FLAG)
            self._flags = (outside | set(added)) - set(removed)
            case = "-i" if "i" in removed else "i" if "i" in added else ""
            if end == ")":
                return f"(?{case})" if case else ""
            text = f"(?{case}:"
        elif (kind := self._next()) in (":", ">"):
            text = f"(?{kind}"
        elif kind in ("(", "{"):
            raise mysql_error(ER.REGEXP_UNIMPLEMENTED)
        else:
            raise mysql_error(ER.REGEXP_MISMATCHED_PAREN) if kind == "#" else self._syntax_error()
        self._open.append((outside, is_repeatable))
        return text

    def _escape(self) -> tuple[str, bool]:
        if (members := self._set_escape()) is not None:
            return members, True
        letter = self._next()
        if letter in _ANCHOR_ESCAPES:
            return _ANCHOR_ESCAPES[letter], False
        if letter == "Z":
            return self._line_end(is_multiline=False), False
        if letter in ("R", "X"):
            return r"\X" if letter == "X" else rf"(?>\r\n|[{_LINE_ENDS}])", True
        if letter == "k":
            name = self._take(_GROUP_NAME)
            if name is None or name[1] not in self._names:
                raise mysql_error(ER.REGEXP_INVALID_CAPTURE_GROUP_NAME)
            return f"(?P={name[1]})", True
        if "1" <= letter <= "9":
            number = int(letter)
            while number < self._group_count and "0" <= self._pattern[self._position : self._position + 1] <= "9":
                number = number * 10 + int(self._next())
            self._highest_reference = max(self._highest_reference, number)
            return f"\\g<{number}>", True
        self._position -= 1
        return _literal(self._character_escape()), True

    def _set_escape(self) -> str | None:
        """Read an escape that stands for a set, after its backslash. Return None if it is another escape."""
        if named := self._take(_PROPERTY):
            return _property(named[2], negated=named[1] == "P")
        letter = self._next()
        if letter in ("p", "P"):
            raise mysql_error(ER.REGEXP_ILLEGAL_ARGUMENT)
        if letter not in _SET_ESCAPES:
            self._position -= 1
        return _SET_ESCAPES.get(letter)

    def _character_escape(self) -> str:
        """Read an escape that stands for one character, after its backslash."""
        if digits := self._take(_HEX_ESCAPE):
            code = int(next(filter(None, digits.groups())), 16)
            if code > sys.maxunicode:
                raise mysql_error(ER.REGEXP_BAD_ESCAPE_SEQUENCE)
            return chr(code)
        if digits := self._take(_OCTAL_ESCAPE):
            return chr(int(digits[1], 8))
        if control := self._take(_CONTROL_LETTER):
            return chr(ord(control[1]) & 0x1F)
        if named := self._take(_NAMED_CHARACTER):
            try:
                return unicodedata.lookup(named[1])[0]
            except KeyError:
                raise mysql_error(ER.REGEXP_ILLEGAL_ARGUMENT) from None
        letter = self._next()
        if letter in ("", "0", "u", "U", "x"):
            raise mysql_error(ER.REGEXP_BAD_ESCAPE_SEQUENCE)
        return _CONTROL_ESCAPES.get(letter, letter)

    def _set(self) -> str:
        """Translate a set, after its opening bracket. Its operators have one precedence, lower than that of union."""
        if posix := self._take(_POSIX_CLASS):
            return _property(posix[2], negated=bool(posix[1]))
        negation = "^" if self._take_text("^") else ""
        left, members, is_after_set = "", _literal("]") if self._take_text("]") else "", False
        while not self._take_text("]"):
            if "x" in self._flags and self._take(_FREE_SPACE):
                continue
            operator = self._take(_SET_OPERATOR) or (self._take(_SHORT_SET_OPERATOR) if is_after_set else None)
            if operator is None:
                member, is_after_set = self._set_member()
                members += member
            elif members:
                left, members, is_after_set = f"[{left}[{members}]]{operator[0][0] * 2}", "", False
            else:
                raise self._syntax_error()
        if not members:
            raise self._syntax_error()
        return f"[{negation}{left}[{members}]]" if left else f"[{negation}{members}]"

    def _set_member(self) -> tuple[str, bool]:
        """Translate a character, a range or a nested set. Also return True for a set."""
        first = self._next()
        if first == "[":
            return self._set(), True
        if first == "\\":
            if (members := self._set_escape()) is not None:
                return members, True
            first = self._character_escape()
        if not first:
            raise mysql_error(ER.REGEXP_MISSING_CLOSE_BRACKET)
        if not self._take(_RANGE_DASH):
            return _literal(first), False
        last = self._next()
        if last == "[" or (last == "\\" and self._set_escape() is not None):
            raise self._syntax_error()
        last = self._character_escape() if last == "\\" else last
        if last < first:
            raise mysql_error(ER.REGEXP_INVALID_RANGE if last else ER.REGEXP_MISSING_CLOSE_BRACKET)
        return f"{_literal(first)}-{_literal(last)}", False
