"""Have the mirror analyse a statement."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from functools import partial
from itertools import takewhile

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import StalePlanError
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import read_keyword, split_tokens
from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Response
from aurora_mysql.postgresql.mirror.databases import MirrorDatabase
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.session.cache import ENTRY_OVERHEAD_BYTES, CachedStatement
from aurora_mysql.postgresql.session.recording import make_shape
from aurora_mysql.postgresql.session.relative_times import pin_literals
from aurora_mysql.postgresql.statement import Statement
from aurora_mysql.postgresql.tree import SELECT, UTILITY, Node, parse_tree, walk

MAX_TREE_CHARS = 64 << 20
_THREAD_THRESHOLD_CHARS = 16 << 10
#: A tree and its plan take about this many bytes for each character of the printed tree.
_BYTES_PER_CHAR = 8
#: Searching a longer text for relative times would stall the event loop.
_MAX_CACHED_CHARS = 1 << 20
#: regclass, regtype and regrole, and their arrays.
_OBJECT_TYPE_OIDS = (2205, 2206, 4096, 2210, 2211, 4097)
_QUERY_KEYWORDS = ("SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "WITH", "VALUES", "TABLE", "(")
_TABLE_OPTIONS = ("LOCAL", "GLOBAL", "TEMP", "TEMPORARY", "UNLOGGED", "TABLE")
#: ORMs number their savepoints, so these statements never repeat. No keyword has such a name.
_SAVEPOINT_COMMAND = re.compile(
    r"(?:(?:RELEASE |ROLLBACK TO )?SAVEPOINT|RELEASE|ROLLBACK TO) "
    r'(?:"[\w-]{1,63}"|[a-z]\w*_[0-9]\w*|[a-z]{1,2}[0-9]+);?',
    re.IGNORECASE | re.ASCII,
)
#: The analysis turns these words in a date or time literal into the current time.
_RELATIVE_TIME = re.compile(r"\b(?:now|today|tomorrow|yesterday)\b(?!\()", re.IGNORECASE)
_CAST = re.compile(r"::|\bcast\b", re.IGNORECASE)


async def analyse(
    mirror: MirrorConnection, database: MirrorDatabase, schema: MirrorSchema, sql: str, param_types: Sequence[int]
) -> CachedStatement:
    """Return the statement's entry. Raises StalePlanError if another session has updated the mirror meanwhile."""
    sql = (
        await asyncio.to_thread(database.rewrite, sql) if len(sql) > _THREAD_THRESHOLD_CHARS else database.rewrite(sql)
    )
    if _SAVEPOINT_COMMAND.fullmatch(sql) and not param_types:
        return _build_entry(database, Statement(sql, read_keyword(sql), None, (), None, schema), len(sql))
    keyword, response = read_keyword(sql), await mirror.analyse(sql, param_types)
    statement = Statement(sql, keyword, None, response.param_types, response.fields, schema)
    size_chars = len(sql)
    if keyword in _QUERY_KEYWORDS:
        statement.tree, tree_chars = await _read_tree(response)
        if statement.tree["commandType"] == UTILITY:
            return await analyse(mirror, database, schema, _rewrite_select_into(statement), param_types)
        if not is_cacheable(sql) and (pinned := await pin_literals(mirror, statement)) is not None:
            return await analyse(mirror, database, schema, pinned, param_types)
        _check_command(statement.tree, schema)
        size_chars += tree_chars + (await _expand_views(mirror, statement) if schema.views else 0)
    build = partial(_build_entry, database, statement, size_chars)
    entry = await asyncio.to_thread(build) if size_chars > _THREAD_THRESHOLD_CHARS else build()
    if database.has_altered(schema, entry.table_oids):
        raise StalePlanError
    for oid in entry.table_oids:
        if isinstance(table := schema.relations[oid].source, Table) and not table.postgresql.is_populated:
            message = f'materialized view "{schema.relations[oid].name}" has not been populated'
            raise PgError("55000", message, hint="Use the REFRESH MATERIALIZED VIEW command.")
    return entry


def _build_entry(database: MirrorDatabase, statement: Statement, size_chars: int) -> CachedStatement:
    tree, schema, nodes = statement.tree, statement.schema, list(walk(statement.tree))
    added = schema.added.functions
    oids = {node.get("funcid") or node.get("opfuncid") or node.get("aggfnoid") or 0 for node in nodes}
    called = [added[oid] for oid in oids if oid in added]
    return CachedStatement(
        statement,
        make_shape(statement.keyword, statement.param_types),
        ENTRY_OVERHEAD_BYTES + _BYTES_PER_CHAR * size_chars,
        table_oids=frozenset() if tree is None else schema.find_user_tables(tree),
        has_object_constants=any(node.get("consttype") in _OBJECT_TYPE_OIDS for node in nodes),
        needs_facts=tree is not None and (database.check_query(tree, schema) or "reltuples" in statement.sql),
        changes_settings=any(node.get("funcid") in database.setting_functions for node in nodes),
        calls_functions=bool(called) or any(node["node"] == "COERCETODOMAIN" for node in nodes),
        calls_stable_code=any(one.may_use_tables and not one.is_volatile for one in called),
        locks_rows=any(node.get("rowMarks") for node in nodes),
    )


async def _read_tree(response: Response) -> tuple[Node, int]:
    """Return the tree in the mirror's response, and the size of its text."""
    text = next((notice["D"] for notice in response.notices if notice["M"] == "parse tree:"), "")
    if not text:
        raise PgError("XX000", "the mirror returned no query tree")
    _check_size(len(text))
    is_long = len(text) > _THREAD_THRESHOLD_CHARS
    return await asyncio.to_thread(parse_tree, text) if is_long else parse_tree(text), len(text)


def _check_size(tree_chars: int) -> None:
    if tree_chars > MAX_TREE_CHARS:
        raise PgError("54001", "the statement is too large", hint="Pass large values as parameters, or use COPY.")


def _rewrite_select_into(statement: Statement) -> str:
    """Return the CREATE TABLE AS that has the same effect."""
    query, *rest = split_tokens(statement.tokens, "INTO")
    if len(rest) != 1:
        raise unsupported("SELECT INTO in parentheses", "Use CREATE TABLE AS.")
    tokens = rest[0]
    options = list(takewhile(lambda token: token.keyword in _TABLE_OPTIONS, tokens[:-1]))
    end = len(options) + 1
    while end < len(tokens) and tokens[end].text == ".":
        end += 2
    words = [token.text for token in options if token.keyword != "TABLE"]
    name = "".join(token.text for token in tokens[len(options) : end])
    select = f"{statement.sql[: query[-1].end]} {statement.sql[tokens[end - 1].end :]}"
    return f"CREATE {' '.join(words)} TABLE {name} AS {select}"


def _check_command(tree: Node, schema: MirrorSchema) -> None:
    for query in [tree, *(cte["ctequery"] for cte in tree["cteList"] or ())]:
        target = query["rtable"][query["resultRelation"] - 1] if query["commandType"] != SELECT else None
        if target is not None and target["relid"] in schema.views:
            raise unsupported("writing to a view", "Write to a table.")
        for locked in (query["rtable"][mark["rti"] - 1] for mark in query["rowMarks"] or ()):
            if locked.get("relkind") == "m" and locked["relid"] in schema.relations:
                name = schema.relations[locked["relid"]].name
                raise PgError("42809", f'cannot lock rows in materialized view "{name}"')
        if target is not None and not schema.find_user_tables(target):
            raise PgError("42501", "permission denied: the system catalogs are read-only")


async def _expand_views(mirror: MirrorConnection, statement: Statement) -> int:
    """Replace each view by its query, which thus runs with the account's own privileges. Return the added size."""
    views, size_chars = statement.schema.views, 0
    pending = [(statement.tree, frozenset[int]())]
    while pending:
        tree, enclosing = pending.pop()
        for node in [node for node in walk(tree) if node.get("relid") in views]:
            oid, node["requiredPerms"] = node.pop("relid"), 0
            if "rtekind" not in node:
                continue
            if oid in enclosing:
                raise PgError("42P17", "infinite recursion detected in rules for a view")
            query, tree_chars = await _read_tree(await mirror.analyse(views[oid], ()))
            _check_size(size_chars := size_chars + tree_chars)
            statement.embed_query(node, query, views[oid])
            pending.append((query, enclosing | {oid}))
    return size_chars


def reads_like_literals(statement: Statement) -> bool:
    """Return True if the statement reads each of its parameters as it would read a literal with the same text.

    Only a literal takes the unit of CAST('1' AS interval hour), and is truncated by a cast to a domain over varchar(3).
    """
    own = map(statement.schema.added.types.get, statement.param_types)
    bases = [one.base_oid for one in own if one is not None and one.has_modifier]
    if types.INTERVAL in (*statement.param_types, *bases):
        return False
    return not (bases and _CAST.search(statement.sql))


def is_cacheable(sql: str) -> bool:
    return len(sql) <= _MAX_CACHED_CHARS and _RELATIVE_TIME.search(sql) is None
