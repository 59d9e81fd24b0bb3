"""Write the mirror's definition of a function or procedure, from the text that pg_get_functiondef() has printed."""

from __future__ import annotations

import base64
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import NamedTuple

from aurora_mysql.postgresql.code.announcements import write_sql_announcement
from aurora_mysql.postgresql.code.clock_keywords import pin_clock
from aurora_mysql.postgresql.code.embedded_sql import Names, mark_variables, needs_session, uses_session
from aurora_mysql.postgresql.code.plpgsql import rewrite_block, write_setting_call
from aurora_mysql.postgresql.code.requests import Options, write_request
from aurora_mysql.postgresql.code.setting_names import find_setting
from aurora_mysql.postgresql.lexer import Token, quote_literal, split_tokens, tokenize

#: The parameters of a trigger function in the mirror, which is an ordinary function there.
TRIGGER_PARAMETERS = {
    "new": "anyelement", "old": "anyelement", "tg_name": "name", "tg_when": "text", "tg_level": "text", "tg_op": "text",
    "tg_relid": "oid", "tg_relname": "name", "tg_table_name": "name", "tg_table_schema": "name", "tg_nargs": "integer",
    "tg_argv": "text[]",
}  # fmt: skip
_MODES = ("IN", "OUT", "INOUT", "VARIADIC")
#: PostgreSQL quotes these words if they are names, and not the beginning of a type.
_TYPE_WORDS = ("character", "bit", "time", "timestamp", "interval")
_UNLIMITED_TYPES = {"character": "pg_catalog.bpchar", "bit": 'pg_catalog."bit"'}
_UNTYPED_RESULT = "a function in SQL that returns a polymorphic type or an untyped record from tables"
_SESSION_USER = "coalesce(nullif(pg_catalog.current_setting('endpoint.session_user', true), '')::name, session_user)"
_MAX_CACHED_ROUTINES = 256


class Parameter(NamedTuple):
    mode: str
    name: Token | None
    type_name: str


@dataclass(frozen=True)
class Routine:
    """A routine has the parts of a definition that its rewriting needs.

    Attributes:
        header: the text up to AS, or all of it if the body is not a string.
        result: the type after RETURNS and SETOF, or '' for RETURNS TABLE and for a procedure.
        body: None if it is not a string.
        settings: the SET clauses.
    """

    header: str
    qualified_name: str
    name: str
    parameters: Sequence[Parameter]
    result: str
    is_set: bool
    is_procedure: bool
    language: str
    is_read_only: bool
    is_definer: bool
    settings: Sequence[str]
    body: str | None

    @property
    def outputs(self) -> list[Parameter]:
        return [one for one in self.parameters if "OUT" in one.mode]

    @property
    def arguments(self) -> list[Parameter]:
        """The parameters that a call has values for."""
        return [one for one in self.parameters if one.mode != "OUT" or self.is_procedure]

    @property
    def is_trigger(self) -> bool:
        return self.result == "trigger"

    def write_call(self) -> str:
        """Return the statement with which the session calls the routine as its definer."""
        arguments = ", ".join(
            f"{'VARIADIC ' * (one.mode == 'VARIADIC')}${number}::{one.type_name}"
            for number, one in enumerate(self.arguments, 1)
        )
        call = f"{self.qualified_name}({arguments})"
        if self.is_procedure:
            return f"CALL {call}"
        return f"SELECT * FROM {call}" if self.is_set or self.outputs else f"SELECT {call}"


@lru_cache(_MAX_CACHED_ROUTINES)
def read_routine(definition: str) -> Routine:
    tokens = list(tokenize(definition))
    opening = next(at for at, token in enumerate(tokens) if token.text == "(")
    closing = _find_closing(tokens, opening)
    parameters = _read_parameters(definition, tokens[opening + 1 : closing], "IN")
    returns = split_tokens(tokens[closing + 1 :], "LANGUAGE")[0]
    language, *options = tokens[closing + len(returns) + 2 :]
    is_set = len(returns) > 1 and returns[1].text in ("SETOF", "TABLE")
    result = definition[returns[1 + is_set].start : returns[-1].end] if returns else ""
    if is_set and returns[1].text == "TABLE":
        parameters += _read_parameters(definition, returns[3:-1], "OUT")
        result = ""
    end = next(at for at, token in enumerate(options) if token.text in ("AS", "BEGIN", "RETURN"))
    words = [token.text for token in options[:end]]
    has_string = options[end].text == "AS"
    return Routine(
        header=definition[: options[end].start] if has_string else definition,
        qualified_name=definition[tokens[4].start : tokens[opening].start],
        name=tokens[opening - 1].name,
        parameters=parameters,
        result=_name_without_length(result),
        is_set=is_set,
        is_procedure=tokens[3].text == "PROCEDURE",
        language=language.name,
        is_read_only="STABLE" in words or "IMMUTABLE" in words,
        is_definer="DEFINER" in words,
        settings=[f"SET {definition[one[0].start : one[-1].end]}" for one in split_tokens(options[:end], "SET")[1:]],
        body=read_dollar_string(options[-1].text) if has_string else None,
    )


def read_dollar_string(text: str) -> str:
    size = text.index("$", 1) + 1
    return text[size:-size]


def _find_closing(tokens: Sequence[Token], opening: int) -> int:
    depth = 0
    for at in range(opening, len(tokens)):
        depth += (tokens[at].text == "(") - (tokens[at].text == ")")
        if not depth:
            break
    return at


def _read_parameters(definition: str, tokens: Sequence[Token], usual_mode: str) -> list[Parameter]:
    parameters = []
    for item in filter(None, split_tokens(tokens, ",")):
        has_mode = item[0].text in _MODES
        first, *rest = split_tokens(item[has_mode:], "DEFAULT")[0]
        is_named = bool(rest) and rest[0].kind != "symbol" and first.text not in _TYPE_WORDS
        is_named = is_named and rest[0].text != "precision"
        type_name = definition[(rest[0] if is_named else first).start : (rest or [first])[-1].end]
        parameters.append(
            Parameter(
                item[0].text if has_mode else usual_mode, first if is_named else None, _name_without_length(type_name)
            )
        )
    return parameters


def _name_without_length(type_name: str) -> str:
    """Return a name for the type of a parameter or a result that a cast doesn't take for one of length 1."""
    base, bracket, rest = type_name.partition("[")
    return _UNLIMITED_TYPES.get(base, base) + bracket + rest


def show_original_bodies(sql: str) -> str:
    """Return a query of the catalogs that reads the bodies of routines as their authors wrote them."""
    if "prosrc" not in sql.lower():
        return sql
    tokens = list(tokenize(sql))
    is_rewritten = "pg_catalog.prosrc(" in sql
    if is_rewritten or tokens[0].keyword not in ("SELECT", "WITH") or all(token.name != "pg_proc" for token in tokens):
        return sql
    for at, token in reversed(list(enumerate(tokens))):
        if token.kind in ("word", "quoted") and token.name == "prosrc" and tokens[at - 1].keyword != "AS":
            while tokens[at - 1].text == ".":
                at -= 2
            sql = f"{sql[: tokens[at].start]}pg_catalog.prosrc({sql[tokens[at].start : token.end]}){sql[token.end :]}"
    return sql


def reads_mirror_tables(definition: str) -> bool:
    """Return True for a routine that may use tables, but whose body is parsed SQL, which can't be rewritten."""
    has_string = definition.rstrip().endswith("$")
    return not has_string and read_routine(definition).body is None and uses_session(list(tokenize(definition)), ())


def define_routine(
    definition: str, identity: str, session_names: Collection[str], builtin_names: Collection[str], *, is_own: bool
) -> str:
    """Return the statement that creates a routine in the mirror of an account, which may be its definer."""
    routine = read_routine(definition)
    if routine.is_trigger or routine.language not in ("sql", "plpgsql"):
        return definition
    header = pin_clock(routine.header)
    if routine.body is None:
        return header
    if routine.is_definer and not is_own:
        body = _write_definer_call(routine, Options(definer_function=identity))
    else:
        body = _rewrite_body(routine, [one.name.name for one in routine.parameters if one.name], session_names)
        if routine.language == "sql" and not routine.is_read_only:
            body = _announce_queries(body, builtin_names)
    if body == routine.body:
        return header + definition[len(routine.header) :]
    # The function prosrc() of the template finds the original there.
    original = base64.b64encode(routine.body.encode()).decode()
    return f"{header}AS {quote_literal(f'/*mirror:{original}*/{body}')}"


def define_trigger_function(definition: str, name: str, session_names: Collection[str]) -> str:
    """Return the statement that creates an ordinary function `name` with the body of a trigger function."""
    routine = read_routine(definition)
    parameters = ", ".join(f"{parameter} {type_name}" for parameter, type_name in TRIGGER_PARAMETERS.items())
    body = quote_literal(_rewrite_body(routine, list(TRIGGER_PARAMETERS), session_names))
    options = " ".join(["LANGUAGE plpgsql", *routine.settings])
    return f"CREATE OR REPLACE FUNCTION {name}({parameters}) RETURNS anyelement {options} AS {body}"


def _rewrite_body(routine: Routine, variables: Sequence[str], session_names: Collection[str]) -> str:
    assert routine.body is not None
    names = Names(frozenset(variables), frozenset([routine.name]))
    may_commit = routine.is_procedure and not (routine.is_definer or routine.settings)
    options = Options(is_read_only=routine.is_read_only, read_ahead="atomic" if may_commit else "always")
    changed = filter(None, (find_setting(list(tokenize(clause))) for clause in routine.settings))
    calls = list(map(write_setting_call, changed))
    if routine.is_definer:
        routine = replace(routine, body=_replace_session_user(routine.body))
    if routine.language == "plpgsql":
        assert routine.body is not None
        return pin_clock(rewrite_block(routine.body, names, options, session_names, calls))
    inputs = frozenset(one.name.name for one in routine.arguments if one.name)
    body = _rewrite_sql(
        routine, names._replace(variables=inputs), options._replace(conflict="use_column"), session_names
    )
    return "".join([*(f"SELECT {call};" for call in calls), pin_clock(body)])


def _announce_queries(body: str, builtin_names: Collection[str]) -> str:
    """Make each query that stays in the mirror hide the writes of its volatile functions from its STABLE ones."""
    parts: list[str] = []
    copied = added = 0
    for number, tokens in enumerate(filter(None, split_tokens(list(tokenize(body)), ";")), 1):
        if announcement := write_sql_announcement(tokens, number + added + 1, builtin_names):
            parts += [body[copied : tokens[0].start], announcement]
            copied, added = tokens[0].start, added + 1
    return "".join([*parts, body[copied:]])


def _replace_session_user(body: str) -> str:
    """Keep the caller's name for a routine that runs on a connection of its definer."""
    for token in reversed([one for one in tokenize(body) if one.keyword == "SESSION_USER"]):
        body = body[: token.start] + _SESSION_USER + body[token.end :]
    return body


def _rewrite_sql(routine: Routine, names: Names, options: Options, session_names: Collection[str]) -> str:
    assert routine.body is not None
    source = routine.body
    statements = list(filter(None, split_tokens(list(tokenize(source)), ";")))
    parts: list[str] = []
    copied = 0
    for tokens in statements:
        if needs_session(tokens, session_names):
            original = source[tokens[0].start : tokens[-1].end]
            replacement = _write_sql_statement(routine, options, original, names, is_result=tokens is statements[-1])
            parts += [source[copied : tokens[0].start], replacement]
            copied = tokens[-1].end
        elif tokens[0].keyword == "SET" and (name := find_setting(tokens)):
            parts += [source[copied : tokens[0].start], f"SELECT {write_setting_call(name, tokens)}; "]
            copied = tokens[0].start
    return "".join([*parts, source[copied:]])


def _write_sql_statement(routine: Routine, options: Options, original: str, names: Names, *, is_result: bool) -> str:
    text, values = mark_variables(original, list(tokenize(original)), names)
    types = [one.type_name for one in routine.outputs] or [routine.result]
    if not is_result or types in ([""], ["void"]):
        return f"SELECT {write_request(options._replace(use='discard'), quote_literal(text), values)}"
    if any(name == "record" or name.startswith("any") for name in types):
        # PostgreSQL checks the result of the last statement before it runs the first, so the original must stay.
        return f"SELECT pg_catalog.mirror_call('refuse', '{_UNTYPED_RESULT}'); {original}"
    options = options._replace(use="cast", result_types=types, max_rows=0 if routine.is_set else 1)
    request = write_request(options, quote_literal(text), values)
    columns = ", ".join(f"c{at} {name}" for at, name in enumerate(types))
    return f"SELECT * FROM pg_catalog.mirror_query({request}) AS result ({columns})"


def _write_definer_call(routine: Routine, options: Options) -> str:
    """Return a body that has the session call the routine in its definer's mirror."""
    if routine.language == "sql":
        return _write_sql_statement(routine, options, routine.write_call(), Names(), is_result=True)
    numbers = {id(one): f"${number}" for number, one in enumerate(routine.parameters, 1)}
    values = [numbers[id(one)] for one in routine.arguments]
    if routine.is_set:
        return f"BEGIN RETURN QUERY EXECUTE {write_request(options._replace(use='all'), 'NULL', values)}; END"
    if routine.outputs:
        target = ", ".join(numbers[id(one)] for one in routine.outputs)
        return f"BEGIN EXECUTE {write_request(options._replace(use='first'), 'NULL', values)} INTO {target}; END"
    if routine.result in ("", "void"):
        return f"BEGIN EXECUTE {write_request(options._replace(use='discard'), 'NULL', values)}; END"
    request = write_request(options._replace(use="single"), "NULL", values)
    return f"DECLARE mirror_result record; BEGIN EXECUTE {request} INTO mirror_result; RETURN mirror_result.value; END"
