"""Collect a statement's warnings about deprecated forms and extensions in one pass over its tokens."""

from __future__ import annotations

from aurora_mysql.errors import ER
from aurora_mysql.sql.parse.portability import deprecations, extensions
from aurora_mysql.sql.parse.portability.collations import describe_replacements
from aurora_mysql.sql.parse.portability.window import Form, FormWarning, TokenWindow
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS, Statement, names_program

_SCANNED_TYPES = PARAMETERIZED_STATEMENTS | {"SET", "DO", "CREATE", "ALTER"}
#: The scan runs on the event loop, so it covers only this many tokens at each end of a long statement.
_MAX_END_TOKENS = 2000
_MAX_WORD_CHARS = 70
_MAX_WARNINGS = 256


def _index_forms(*forms: Form) -> dict[str, list[Form]]:
    by_word: dict[str, list[Form]] = {}
    for form in forms:
        for word in form.words.split():
            by_word.setdefault(word, []).append(form)
    return by_word


_FORMS = _index_forms(*deprecations.FORMS, *extensions.FORMS)
_FORMS_IN_TABLES = _index_forms(
    *deprecations.FORMS, *deprecations.TABLE_FORMS, *extensions.FORMS, *extensions.TABLE_FORMS
)
_NOTABLE = frozenset((*_FORMS_IN_TABLES, "(", ")", "SELECT", "DUPLICATE", "SET", "VALUE"))


def find_form_warnings(statement: Statement) -> tuple[FormWarning, ...]:
    """Return the warnings that the text of a client's statement calls for.

    Of a stored program, only the collations are examined.
    """
    tokens, is_ddl = statement.tokens, statement.type in ("CREATE", "ALTER")
    if statement.type not in _SCANNED_TYPES:
        return ()
    if len(tokens) > 2 * _MAX_END_TOKENS:
        tokens = tokens[:_MAX_END_TOKENS] + tokens[-_MAX_END_TOKENS:]
    replacements = describe_replacements(statement.text, statement.tokens if is_ddl else tokens)
    warnings: list[FormWarning] = [(ER.UNKNOWN_COLLATION, message) for message in replacements]
    if is_ddl and names_program(tokens):
        return tuple(warnings[:_MAX_WARNINGS])
    words = [token[:_MAX_WORD_CHARS].upper() for token in tokens]
    window = TokenWindow(words, statement.type, is_ddl and "TABLE" in words[1:3], [])
    for index, word in enumerate(words):
        if word not in _NOTABLE:
            continue
        window.index = index
        before = words[index - 1] if index else ""
        if word == "(":
            window.calls.append(before)
        elif word == ")":
            del window.calls[-1:]
        elif word == "SELECT":
            window.defines_table = False
        elif word == "DUPLICATE" and window[1] == "KEY":
            window.follows_upsert = window.in_values = True
        elif word in ("VALUES", "VALUE", "SET") and not window.calls:
            window.in_values = True
        # HIGH_NOT_PRECEDENCE has replaced NOT with this token.
        if before == "." or (word == "!" and "!" not in statement.text):
            continue
        for _, (errno, message), matches in (_FORMS_IN_TABLES if window.defines_table else _FORMS).get(word, ()):
            if matches(window):
                warnings.append((errno, message.format(word, window[1], type=window.type)))
    return tuple(warnings[:_MAX_WARNINGS])
