"""The system tables that describe the SQL language: keywords, stopwords and help topics."""

from __future__ import annotations

from functools import cache

from aurora_mysql.catalog.engine_versions import MYSQL_84, EngineVersion
from aurora_mysql.engine.inverted_indexes import STOP_WORDS
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.variables.variable_definitions import Effect, Variable, list_variables
from aurora_mysql.sql.functions.registry import FUNCTIONS, UNLIMITED, Function
from aurora_mysql.sql.parse.tokens.digest import KEYWORDS
from aurora_mysql.sql.parse.tokens.keywords import KEYWORDS_ADDED_IN_84, RESERVED, RESERVED_BY_84, RESERVED_BY_MYSQL
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import INFORMATION_SCHEMA, INT, LONGTEXT, MYSQL, UINT, text

_CATEGORIES = ("Functions", "System Variables", "Reserved Words")
_SCOPES = {"global": "global", "session": "session", "both": "global and session"}
_EFFECTS = {
    Effect.APPLIED: "Setting it takes effect.",
    Effect.HARMLESS: "It can be set, and no result depends on it.",
    Effect.IGNORED: "Setting it has no effect and gives a warning.",
    Effect.DEFAULT_ONLY: "It can be set only to its default.",
    Effect.READ_ONLY: "It is read-only.",
}


def _describe_function(name: str, function: Function) -> str:
    description = f"{name}() is a built-in function."
    if function.max_args != UNLIMITED:
        counts = sorted({function.min_args, function.max_args})
        description += f" Number of arguments: {' to '.join(map(str, counts))}."
    synonyms = [f"{other.upper()}()" for other in function.names if other.upper() != name]
    return f"{description} Synonyms: {', '.join(synonyms)}." if synonyms else description


def _describe_variable(name: str, variable: Variable) -> str:
    return f"{name} is a {_SCOPES[variable.scope]} variable. {_EFFECTS[variable.effect]}"


@cache
def _help_topics(version: EngineVersion) -> list[Row]:
    """Return the topics. Applications use their ids as a list of the numbers from 0 to at least 700."""
    functions = {name.upper(): function for name, function in sorted(FUNCTIONS.items()) if not name.startswith("_")}
    topics = [(name, 0, _describe_function(name, function)) for name, function in functions.items()]
    topics += [
        (f"@@{name}", 1, _describe_variable(name, variable))
        for name, variable in sorted(list_variables(version).items())
    ]
    topics += [
        (word, 2, f"{word} is a reserved word. Put it in backticks to use it as a name.")
        for word in sorted(RESERVED - functions.keys())
    ]
    return [(number, *topic, "", "") for number, topic in enumerate(topics)]


@INFORMATION_SCHEMA.table("keywords", [("WORD", text(128)), ("RESERVED", INT)])
def _keywords(scan: Scan) -> list[Row]:
    words = KEYWORDS | KEYWORDS_ADDED_IN_84 if scan.catalog.engine_version >= MYSQL_84 else KEYWORDS
    reserved = RESERVED | RESERVED_BY_MYSQL | RESERVED_BY_84
    return [(word, int(word in reserved)) for word in sorted(words)]


@INFORMATION_SCHEMA.table("innodb_ft_default_stopword", [("value", text(18))])
def _innodb_ft_default_stopword(scan: Scan) -> list[Row]:
    return [(word,) for word in sorted(STOP_WORDS)]


@MYSQL.table("help_topic", [
    ("help_topic_id", UINT), "name", ("help_category_id", UINT), ("description", LONGTEXT), ("example", LONGTEXT),
    ("url", LONGTEXT),
])  # fmt: skip
def _topics(scan: Scan) -> list[Row]:
    return list(_help_topics(scan.catalog.engine_version))


@MYSQL.table("help_category", [("help_category_id", UINT), "name", ("parent_category_id", UINT), ("url", LONGTEXT)])
def _categories(scan: Scan) -> list[Row]:
    return [(number, name, None, "") for number, name in enumerate(_CATEGORIES)]


_KEYWORD_ID = ("help_keyword_id", UINT)
MYSQL.add("help_keyword", [_KEYWORD_ID, "name"], lambda scan: [topic[:2] for topic in _topics(scan)])
MYSQL.add("help_relation", [("help_topic_id", UINT), _KEYWORD_ID], lambda scan: [(t[0], t[0]) for t in _topics(scan)])
