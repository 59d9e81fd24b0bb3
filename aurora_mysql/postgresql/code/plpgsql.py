"""Replace the statements and expressions of a PL/pgSQL block that use tables by requests to the session.

PostgreSQL checks the original text and interprets the result. This module only follows the block's structure far enough
to find the embedded SQL, and the variables that are in scope there. The result keeps the numbers of the lines.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from aurora_mysql.postgresql.code.announcements import Announcer, is_plain_value, write_argument
from aurora_mysql.postgresql.code.embedded_sql import (
    QUERY_KEYWORDS,
    WRITE_KEYWORDS,
    Names,
    mark_variables,
    needs_session,
    uses_session,
)
from aurora_mysql.postgresql.code.loop_rows import write_cursor_start, write_effect_test, write_repetition
from aurora_mysql.postgresql.code.replaced_calls import REPLACED_FUNCTION
from aurora_mysql.postgresql.code.requests import LOOP_ROWS, REPEAT_MARK, Options, Use, write_request
from aurora_mysql.postgresql.code.setting_names import find_setting
from aurora_mysql.postgresql.lexer import Token, quote_literal, split_tokens, tokenize

_LIST_ENDS = ("END", "ELSE", "ELSIF", "ELSEIF", "WHEN", "EXCEPTION")
_WITHOUT_SQL = ("NULL", "GET", "CLOSE", "CALL")
_NEW_OBJECTS = ("EXTENSION", "FUNCTION", "AGGREGATE", "TYPE", "DOMAIN")
#: The types whose assignment casts differ from reading a value's text, with the cast that comes first.
_ASSIGNMENT_CASTS = {
    **dict.fromkeys(("smallint", "int", "integer", "bigint", "int2", "int4", "int8"), "pg_catalog.int8"),
    **dict.fromkeys(("text", "varchar", "char", "character"), "pg_catalog.text"),
}
_RAISE_LEVELS = ("DEBUG", "LOG", "INFO", "NOTICE", "WARNING", "EXCEPTION")
#: Unlike PERFORM, this changes neither FOUND nor ROW_COUNT.
_ENTER_BLOCK = " IF pg_catalog.mirror_enter_block() THEN END IF;"
_COUNT = "mirror_count pg_catalog.int8;"
_GET_COUNT = "GET DIAGNOSTICS mirror_count = ROW_COUNT"
_SET_FOUND = f"{_GET_COUNT}; FOUND := mirror_count > 0"
#: This is slower, but also works where the code's own variable hides FOUND.
_SET_HIDDEN_FOUND = f"{_GET_COUNT}; PERFORM FROM pg_catalog.generate_series(1, mirror_count)"
#: A loop whose query repeats its rows runs its body for the last copy of each. See `REPEAT_MARK`.
_COPIES = "mirror_copies pg_catalog.int4 := 0;"
_SKIP_COPIES = (
    " IF mirror_copies > 0 THEN mirror_copies := mirror_copies - 1; CONTINUE WHEN mirror_copies > 0;"
    f" mirror_copies := {LOOP_ROWS[1]}; END IF; "
)


class _InvalidCodeError(Exception):
    """The block has a syntax error, which PostgreSQL will report."""


class _Cursor(NamedTuple):
    """A cursor was declared with these parameters, and with a query that uses tables."""

    parameters: Sequence[Sequence[Token]]
    query: Sequence[Token]


def rewrite_block(
    source: str, names: Names, options: Options, session_names: Collection[str], first_calls: Sequence[str] = ()
) -> str:
    """Return the body of a function or DO block for the mirror. `names` has the function's own variables."""
    try:
        return _Rewriter(source, options, session_names).rewrite(names.add("found"), first_calls)
    except (_InvalidCodeError, IndexError):
        return source


def write_setting_call(name: str, statement: Sequence[Token] = ()) -> str:
    """Return the call that registers a setting, so that the code's other connections get its value."""
    is_local = not statement or statement[1].keyword == "LOCAL"
    return f"pg_catalog.mirror_add_setting({quote_literal(name)}, {is_local})"


class _Rewriter:
    def __init__(self, source: str, options: Options, session_names: Collection[str]) -> None:
        self._source = source
        self._options = options
        self._session_names = session_names
        self._tokens = list(tokenize(source))
        self._at = 0
        #: Each edit has a range of the source and its replacement.
        self._edits: list[tuple[int, int, str]] = []
        self._cursors: dict[str, _Cursor] = {}
        self._announcer = Announcer(source, () if options.is_read_only else self._tokens)
        #: The expressions that the current statement evaluates one after the other, each with a view of its own.
        self._expressions: list[Sequence[Token]] = []
        #: The index of the current statement's first token.
        self._statement_start = 0
        #: An earlier statement may have changed the schema, which the mirror that runs the code then lacks.
        self._may_be_stale = False
        #: An earlier statement has created a function or a type, so that any call or cast may need the session.
        self._has_new_objects = False
        self._set_found = _SET_FOUND
        #: The declarations and statements of a block that must surround the current statement.
        self._declarations: list[str] = []
        self._preparations: list[str] = []

    def rewrite(self, names: Names, first_calls: Sequence[str]) -> str:
        while self._accept("#"):
            option = self._take()
            value = self._take()
            if option.name == "variable_conflict" and value.name in ("use_column", "use_variable"):
                self._options = self._options._replace(
                    conflict="use_column" if value.name == "use_column" else "use_variable"
                )
        begin = next((token for token in self._tokens if token.keyword == "BEGIN"), self._tokens[0])
        for call in first_calls:
            self._insert(begin.end, f" IF {call} THEN END IF;")
        self._read_block(self._read_label(names))
        parts: list[str] = []
        copied = lost_lines = 0
        for start, end, text in sorted(self._edits, key=lambda edit: edit[:2]):
            lost_lines = min(lost_lines, 0) + self._source.count("\n", start, end) - text.count("\n")
            parts += [self._source[copied:start], text, "\n" * lost_lines]
            copied = end
        return "".join([*parts, self._source[copied:]])

    # -- tokens -------------------------------------------------------------------------------------------------

    def _peek(self, offset: int = 0) -> str:
        return self._tokens[self._at + offset].keyword if self._at + offset < len(self._tokens) else ""

    def _take(self) -> Token:
        self._at += 1
        return self._tokens[self._at - 1]

    def _accept(self, *keywords: str) -> bool:
        is_found = self._peek() in keywords
        self._at += is_found
        return is_found

    def _expect(self, keyword: str) -> Token:
        if self._peek() != keyword:
            raise _InvalidCodeError
        return self._take()

    def _read_until(self, *keywords: str) -> list[Token]:
        """Return the tokens before the next of `keywords` that is outside parentheses."""
        start = self._at
        depth = 0
        while depth or self._peek() not in keywords:
            text = self._take().text
            depth += (text in ("(", "[")) - (text in (")", "]"))
        return self._tokens[start : self._at]

    def _get_text(self, tokens: Sequence[Token]) -> str:
        return self._source[tokens[0].start : tokens[-1].end] if tokens else ""

    def _replace(self, tokens: Sequence[Token], text: str) -> None:
        self._edits.append((tokens[0].start, tokens[-1].end, text))
        self._announcer.forget(tokens)

    def _insert(self, offset: int, text: str) -> None:
        self._edits.append((offset, offset, text))

    # -- embedded SQL -------------------------------------------------------------------------------------------

    def _uses_session(self, tokens: Sequence[Token]) -> bool:
        return self._may_use_new_objects(tokens) or uses_session(tokens, self._session_names)

    def _may_use_new_objects(self, tokens: Sequence[Token]) -> bool:
        return self._has_new_objects and any(token.text in ("(", ":") for token in tokens)

    def _write_request(self, use: Use, sql: str, names: Names, max_rows: int = 0) -> str:
        text, values = mark_variables(sql, list(tokenize(sql)), names)
        return write_request(self._options._replace(use=use, max_rows=max_rows), quote_literal(text), values)

    def _write_announcement(self, start: int, *, is_declaration: bool = False) -> str:
        """Return the condition that announces the statement with the tokens from `start` on, if it has calls."""
        tokens, announcer = self._tokens[start : self._at], self._announcer
        is_whole = len(self._expressions) < 2
        if not is_whole and any(len(announcer.list_names(one)) > 1 for one in self._expressions):
            for expression in self._expressions:
                if condition := announcer.write(tokens[0], expression, is_whole=True):
                    self._surround(expression, condition)
        condition = announcer.write(tokens[0], tokens, is_whole=is_whole, is_declaration=is_declaration)
        announcer.forget(tokens)
        return condition

    def _surround(self, expression: Sequence[Token], condition: str) -> None:
        """Announce an expression that no statement can precede."""
        opening, closing = ("", "") if is_plain_value(expression) else ("(SELECT ", ")")
        self._insert(expression[0].start, f" pg_catalog.mirror_after({condition}, {opening}")
        self._insert(expression[-1].end, f"{closing}) ")
        self._announcer.forget(expression)

    def _write_announced(self, expression: Sequence[Token], value: str) -> str:
        """Return `value`, which is the new text of an expression, after the announcement of its calls."""
        if self._uses_session(expression):
            return value
        condition = self._announcer.write(self._tokens[self._statement_start], expression, is_whole=True)
        self._announcer.forget(expression)
        return f"pg_catalog.mirror_after({condition}, {value})" if condition else value

    def _announce(self, offset: int, condition: str, position: int | None = None) -> None:
        """Insert an announcement, as the edit at `position` if it must precede others at the same offset."""
        if condition:
            edit = offset, offset, f" IF {condition} THEN END IF; "
            self._edits.insert(len(self._edits) if position is None else position, edit)

    def _write_text(self, expression: Sequence[Token], names: Names) -> str:
        """Return an expression whose value may become its text."""
        text = self._get_text(expression)
        if not self._uses_session(expression):
            return write_argument(expression, text)
        return self._write_request("value", f"SELECT {text}", names)

    def _rewrite_text(self, expression: Sequence[Token], names: Names, cast: str = "") -> None:
        self._expressions.append(expression)
        if self._uses_session(expression):
            self._replace(expression, f" {self._write_text(expression, names)}{cast} ")

    def _rewrite_assigned(self, expression: Sequence[Token], names: Names, declared: Sequence[Token]) -> None:
        """Rewrite the value for a variable, where no statement can precede it. `declared` begins with the type."""
        head = split_tokens(declared, "=")[0]
        is_plain = not any(token.keyword in ("[", "ARRAY", "%", ".") for token in head)
        type_name = _ASSIGNMENT_CASTS.get(head[0].name) if is_plain else None
        if type_name is None or not self._uses_session(expression):
            self._rewrite_text(expression, names)
            return
        self._expressions.append(expression)
        sql = f"SELECT ({write_argument(expression, self._get_text(expression))})::{type_name}"
        self._replace(expression, f" {self._write_request('value', sql, names)} ")

    def _read_condition(self, names: Names, *ends: str) -> None:
        self._rewrite_text(self._read_until(*ends), names, "::pg_catalog.bool")

    def _write_value(self, expression: Sequence[Token], names: Names) -> str:
        """Return an expression with the same type. If it uses tables, its value is fetched before the statement."""
        text = self._get_text(expression)
        if not self._uses_session(expression):
            return write_argument(expression, text)
        name = f"mirror_{expression[0].start}"
        self._declarations.append(f"{name} record;")
        self._preparations.append(f"EXECUTE {self._write_request('single', f'SELECT {text}', names)} INTO {name};")
        return f"{name}.value"

    def _rewrite_value(self, expression: Sequence[Token], names: Names) -> None:
        self._expressions.append(expression)
        if self._uses_session(expression):
            self._replace(expression, f" {self._write_value(expression, names)} ")

    def _rewrite_query(self, tokens: Sequence[Token], use: Use, names: Names) -> None:
        """Rewrite the source of the rows of FOR, OPEN or RETURN QUERY."""
        if tokens[0].keyword == "EXECUTE":
            self._rewrite_execute(tokens, use, names)
        elif needs_session(tokens, self._session_names) or self._may_use_new_objects(tokens):
            self._replace(
                tokens, f" {self._write_source(self._write_request(use, self._get_text(tokens), names), use)} "
            )
        elif use == "loop" and self._options.read_ahead != "always" and (has_effects := write_effect_test(tokens)):
            is_repeated = f"{has_effects} AND NOT pg_catalog.mirror_call('is_atomic')::pg_catalog.bool"
            self._declarations.append(_COPIES)
            self._preparations.append(f"IF {is_repeated} THEN mirror_copies := {LOOP_ROWS[0]}; END IF;")
            before, after = write_repetition(f"{has_effects} AND mirror_copies > 0")
            self._insert(tokens[0].start, before)
            self._insert(tokens[-1].end, after)

    def _write_source(self, request: str, use: Use) -> str:
        """Return the EXECUTE for a request. A loop that may have to read one row at a time must see the reply first."""
        if use != "loop" or self._options.read_ahead == "always":
            return f"EXECUTE {request}"
        self._declarations += ["mirror_reply pg_catalog.text;", _COPIES]
        is_repeated = f"pg_catalog.right(mirror_reply, {len(REPEAT_MARK)}) = '{REPEAT_MARK}'"
        self._preparations.append(
            f"mirror_reply := {request}; IF {is_repeated} THEN mirror_copies := {LOOP_ROWS[0]}; END IF;"
        )
        return "EXECUTE mirror_reply"

    def _rewrite_execute(self, tokens: Sequence[Token], use: Use, names: Names) -> None:
        self._may_be_stale = True
        if replaced := REPLACED_FUNCTION.findall(self._get_text(tokens)):
            self._session_names = {*self._session_names, *map(str.lower, replaced)}
        tokens, target = _remove_into(tokens)
        text, *using = split_tokens(tokens[1:], "USING")
        arguments = split_tokens(using[0], ",") if using else []
        values = [self._write_value(argument, names) for argument in arguments]
        sql = self._write_text(text, names)
        calls = [one for one in (text, *arguments) if self._announcer.list_names(one)]
        self._expressions += [() for _ in calls]
        if len(calls) > 1:  # They become the arguments of one call, but each has a view of its own.
            sql = self._write_announced(text, sql)
            values = list(map(self._write_announced, arguments, values, strict=False))
        # The code evaluates the arguments a second time if it keeps its USING clause.
        may_stay = not (self._has_new_objects or any(token.text == "(" for one in arguments for token in one))
        options = self._options._replace(use="first" if target else use, is_dynamic=True, may_stay=may_stay)
        request = write_request(options, f"({sql})::pg_catalog.text", values)
        clause = f" USING {', '.join(values)}" if values and may_stay else ""
        last = max([tokens[-1], *target[-1:]], key=lambda token: token.start)
        self._replace([tokens[0], last], f"{self._write_source(request, use)} {self._get_text(target)}{clause} ")

    def _rewrite_sql(self, tokens: Sequence[Token], names: Names) -> None:
        keyword = tokens[0].keyword
        sets_found = keyword in (*QUERY_KEYWORDS, *WRITE_KEYWORDS, "PERFORM")
        rest, target = _remove_into(tokens) if sets_found or keyword == "EXPLAIN" else (tokens, [])
        sql = self._get_text(tokens)
        if target:
            sql = self._source[tokens[0].start : target[0].start] + self._source[target[-1].end : tokens[-1].end]
        if keyword == "PERFORM":
            sql = f"SELECT{sql[len(keyword) :]}"
            is_needed = self._may_be_stale or uses_session(rest[1:], self._session_names)
        else:
            is_needed = needs_session(rest, self._session_names) or (sets_found and self._may_use_new_objects(rest))
        self._has_new_objects |= keyword == "CREATE" and any(token.keyword in _NEW_OBJECTS for token in tokens[:4])
        self._may_be_stale |= keyword in ("CREATE", "ALTER", "DROP")
        if not is_needed:
            if keyword == "SET" and (name := find_setting(tokens)):
                self._preparations.append(f"IF {write_setting_call(name, tokens)} THEN END IF;")
            return
        use: Use = "first" if target else "discard" if keyword == "PERFORM" else "none"
        max_rows = 0 if not target else 2 if target[1].keyword == "STRICT" else 1
        statement = f"EXECUTE {self._write_request(use, sql, names, max_rows)} {self._get_text(target)}"
        if sets_found:
            self._declarations.append(_COUNT)
        self._replace(tokens, f"{statement}; {self._set_found}" if sets_found else statement)

    # -- blocks -------------------------------------------------------------------------------------------------

    def _read_label(self, names: Names) -> Names:
        if (self._peek(), self._peek(1)) != ("<", "<"):
            return names
        label = self._tokens[self._at + 2].name
        self._at += 5
        return names._replace(labels=names.labels | {label})

    def _read_block(self, names: Names) -> None:
        outer_cursors = dict(self._cursors)
        while self._peek() != "BEGIN":
            if not self._accept("DECLARE"):
                names = self._read_declaration(names)
        begin = self._take()
        # The insertion must precede that of a block around the first statement.
        position = len(self._edits)
        self._read_statements(names)
        if self._accept("EXCEPTION"):
            self._edits.insert(position, (begin.end, begin.end, _ENTER_BLOCK))
            while self._accept("WHEN"):
                self._read_until("THEN")
                self._take()
                self._read_statements(names.add("sqlstate", "sqlerrm"))
        self._expect("END")
        self._cursors = outer_cursors

    def _read_declaration(self, names: Names) -> Names:
        first, name = self._at, self._take()
        self._cursors.pop(name.name, None)
        if name.name == "found":
            self._set_found = _SET_HIDDEN_FOUND
        declaration = self._read_until(";")
        self._take()
        words = [token.keyword for token in declaration]
        if "CURSOR" in words[:3]:
            self._read_cursor(name, declaration)
        elif start := next((at + 1 for at, word in enumerate(words) if word in ("=", "DEFAULT")), 0):
            self._rewrite_assigned(declaration[start:], names, declaration[words[0] == "CONSTANT" :])
            self._expressions = []
            if condition := self._write_announcement(first, is_declaration=True):
                self._insert(name.start, f" mirror_{name.start} pg_catalog.bool := {condition}; ")
        return names.add(name.name)

    def _read_cursor(self, name: Token, declaration: Sequence[Token]) -> None:
        """Turn a cursor whose query uses tables into a variable. The query moves to the statements that open it."""
        head = min((split_tokens(declaration, word)[0] for word in ("FOR", "IS")), key=len)
        query = declaration[len(head) + 1 :]
        if needs_session(query, self._session_names):
            self._cursors[name.name] = _Cursor(_split_arguments(head), query)
            self._replace(declaration, "pg_catalog.refcursor")

    def _write_cursor_query(self, cursor: _Cursor, call: Sequence[Token], use: Use, names: Names) -> str:
        for at, argument in enumerate(_split_arguments(call)):
            is_named = self._get_text(argument[1:3]) in (":=", "=>")
            named = [one for one in cursor.parameters if is_named and one[0].name == argument[0].name]
            parameter = named[0] if is_named else cursor.parameters[at]
            value = self._write_text(argument[3:] if is_named else argument, names)
            self._declarations.append(f"{self._get_text(parameter)} := {value};")
        names = names.add(*(parameter[0].name for parameter in cursor.parameters))
        outer, self._options = self._options, self._options._replace(read_ahead="never")
        source = self._write_source(self._write_request(use, self._get_text(cursor.query), names), use)
        self._options = outer
        return source

    # -- statements ---------------------------------------------------------------------------------------------

    def _read_statements(self, names: Names) -> None:
        outer = self._declarations, self._preparations, self._expressions
        while self._peek() not in _LIST_ENDS:
            self._declarations = []
            self._preparations = []
            self._expressions = []
            first = self._tokens[self._at]
            position, inner_names = len(self._edits), self._read_label(names)
            start = self._statement_start = self._at
            self._read_statement(inner_names)
            self._read_until(";")
            last = self._take()
            self._announce(first.start, self._write_announcement(start), position)
            if self._declarations or self._preparations:
                opening = f" DECLARE {' '.join(self._declarations)} BEGIN {' '.join(self._preparations)} "
                self._insert(first.start, opening)
                self._insert(last.end, " END;")
        self._declarations, self._preparations, self._expressions = outer

    def _read_statement(self, names: Names) -> None:
        """Read a statement, at least up to its last embedded SQL."""
        if self._is_assignment():
            self._read_until("=", "[")
            while self._accept("["):
                self._rewrite_value(self._read_until("]"), names)
                self._take()
                self._read_until("=", "[")
            self._take()
            self._rewrite_value(self._read_until(";"), names)
            self._expressions = []  # The subscripts and the value are one expression.
            return
        match self._peek():
            case "DECLARE" | "BEGIN":
                self._read_block(names)
            case "IF" | "CASE":
                self._read_branches(names)
            case "LOOP" | "WHILE" | "FOR" | "FOREACH":
                self._read_loop(names)
            case "EXIT" | "CONTINUE":
                self._read_until("WHEN", ";")
                if self._accept("WHEN"):
                    self._read_condition(names, ";")
            case "ASSERT":
                self._take()
                self._read_condition(names, ",", ";")
                if self._accept(","):
                    self._rewrite_text(self._read_until(";"), names)
            case "RETURN":
                self._read_return(names)
            case "RAISE":
                self._read_raise(names)
            case "OPEN":
                self._read_open(names)
            case "FETCH" | "MOVE":
                self._read_fetch()
            case "EXECUTE":
                self._rewrite_execute(self._read_until(";"), "discard", names)
            case keyword if keyword not in _WITHOUT_SQL:
                self._rewrite_sql(self._read_until(";"), names)

    def _is_assignment(self) -> bool:
        return self._peek(1) in ("=", ":", "[", ".")

    def _read_branches(self, names: Names) -> None:
        has_operand = self._peek() == "CASE" and self._peek(1) != "WHEN"
        if self._accept("CASE") and has_operand:
            self._rewrite_value(self._read_until("WHEN"), names)
        while self._accept("IF", "ELSIF", "ELSEIF", "WHEN"):
            if has_operand:
                for value in split_tokens(self._read_until("THEN"), ","):
                    self._rewrite_value(value, names)
            else:
                self._read_condition(names, "THEN")
            self._take()
            self._read_statements(names)
        if self._accept("ELSE"):
            self._read_statements(names)
        self._expect("END")

    def _read_loop(self, names: Names) -> None:
        start, repeated = self._at, ""
        if self._accept("WHILE"):
            self._read_condition(names, "LOOP")
            repeated = self._announcer.write(self._tokens[start], self._tokens[start : self._at], is_whole=True)
        elif self._accept("FOREACH"):
            self._read_until("ARRAY")
            self._take()
            self._rewrite_value(self._read_until("LOOP"), names)
        elif self._accept("FOR"):
            names = self._read_loop_source(names)
        # Each evaluation of a loop's condition is a statement, also after CONTINUE.
        self._announce(body_start := self._expect("LOOP").end, repeated)
        if _COPIES in self._declarations:
            self._insert(body_start, _SKIP_COPIES)
        self._read_statements(names)
        self._announce(self._expect("END").start, repeated)

    def _read_loop_source(self, names: Names) -> Names:
        variable = self._read_until("IN")[0]
        self._take()
        self._accept("REVERSE")
        source = self._read_until("LOOP")
        if len(bounds := split_tokens(source, "..")) > 1:
            for expression in (bounds[0], *split_tokens(bounds[1], "BY")):
                self._rewrite_assigned(expression, names, list(tokenize("int ")))
        elif cursor := self._cursors.get(source[0].name):
            self._replace(source, f" {self._write_cursor_query(cursor, source, 'loop', names)} ")
            self._declarations.append(f"{variable.text} record;")
        elif source[0].name not in names.variables or source[0].keyword == "EXECUTE":
            self._rewrite_query(source, "loop", names)
        return names.add(variable.name)

    def _read_return(self, names: Names) -> None:
        self._take()
        if self._accept("QUERY"):
            self._rewrite_query(self._read_until(";"), "all", names)
        else:
            self._accept("NEXT")
            self._rewrite_value(self._read_until(";"), names)

    def _read_raise(self, names: Names) -> None:
        self._take()
        self._accept(*_RAISE_LEVELS)
        for argument in split_tokens(self._read_until("USING", ";"), ",")[1:]:
            self._rewrite_text(argument, names)
        if self._accept("USING"):
            for option in split_tokens(self._read_until(";"), ","):
                self._rewrite_text(option[3 if option[1].text == ":" else 2 :], names)

    def _read_fetch(self) -> None:
        if call := write_cursor_start(self._read_until("INTO", ";")):
            self._read_until(";")
            self._declarations.append(_COUNT)
            # The call copies the queries of all open cursors, which contain their rows.
            self._insert(self._tokens[self._at].start, f"; {_GET_COUNT}; IF mirror_count = 0 AND {call} THEN END IF")

    def _read_open(self, names: Names) -> None:
        self._take()
        head = self._read_until("FOR", ";")
        if self._accept("FOR"):
            self._rewrite_query(self._read_until(";"), "cursor", names)
        elif cursor := self._cursors.get(head[0].name):
            self._replace(head, f"{head[0].text} SCROLL FOR {self._write_cursor_query(cursor, head, 'cursor', names)}")


def _remove_into(tokens: Sequence[Token]) -> tuple[Sequence[Token], Sequence[Token]]:
    """Return a statement's tokens without PL/pgSQL's INTO clause, and that clause."""
    words = [*(token.keyword for token in tokens), ""]
    starts = (at for at, word in enumerate(words) if word == "INTO" and words[at - 1] not in ("INSERT", "MERGE", "."))
    if (start := next(starts, None)) is None:
        return tokens, []
    end = start + (3 if words[start + 1] == "STRICT" else 2)
    while words[end] in (",", "."):
        end += 2
    return [*tokens[:start], *tokens[end:]], tokens[start:end]


def _split_arguments(call: Sequence[Token]) -> list[list[Token]]:
    start = next((at for at, token in enumerate(call) if token.text == "("), None)
    return [] if start is None else split_tokens(call[start + 1 : -1], ",")
