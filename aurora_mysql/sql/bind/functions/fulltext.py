"""Binds MATCH ... AGAINST to a full-text index."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.core.programs.operands import TextMode
from aurora_mysql.engine.inverted_indexes import STORED_NGRAM_SIZE, get_text_collation
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.functions.calls import binds_syntax
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import IndexLookup
from aurora_mysql.sql.bound_tree.conversions import make_text
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.groups import GroupedColumn
from aurora_mysql.sql.bound_tree.index_searches import BoundMatch, TextSearch
from aurora_mysql.sql.bound_tree.relations import RelationColumn, Source
from aurora_mysql.sql.plan.dependencies import Dependencies
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.fulltext import name_search, parse_search


def _find_index(values: Sequence[Expr], count: int) -> tuple[Table, Index]:
    """Raises 1191 unless a FULLTEXT index has exactly these columns, and 1210 unless all `count` are of one table."""
    values = [e.column if isinstance(e, GroupedColumn) else e for e in values]
    columns = [e.origin for e in values if isinstance(e.origin, RelationColumn)]
    if len(columns) < count:
        raise mysql_error(ER.WRONG_ARGUMENTS, "MATCH")
    relation, sources = columns[0].relation, list(filter(None, (column.find_stored() for column in columns)))
    if relation is None or len(sources) < len(columns):
        raise mysql_error(
            ER.TABLE_CANT_HANDLE_FT if relation is not None and relation.materialized else ER.FT_MATCHING_KEY_NOT_FOUND
        )
    table, names = sources[0][1], {column.name.lower() for column, _ in sources}
    if any(column.relation is not relation for column in columns) or any(one is not table for _, one in sources):
        raise mysql_error(ER.WRONG_ARGUMENTS, "MATCH")
    index = next((i for i in table.indexes if i.kind == "FULLTEXT" and {c.lower() for c in i.columns} == names), None)
    if index is None:
        raise mysql_error(ER.FT_MATCHING_KEY_NOT_FOUND)
    return table, index


@binds_syntax("match")
def _bind_match(binder: Binder, node: exp.MatchAgainst, scope: Scope) -> Expr:
    """Raises as :func:`_find_index` does, 1210 unless the search string is a constant, and 1064 if it is invalid."""
    args = [binder.bind(item, scope) for item in node.expressions if isinstance(item, exp.Column)]
    table, index = _find_index(args, len(node.expressions))
    modifier = str(node.args.get("modifier") or "").upper()
    mode: TextMode = "boolean" if "BOOLEAN" in modifier else "expansion" if "EXPANSION" in modifier else "natural"
    size = int(binder.context.plan_ctx.services.variables.global_value("ngram_token_size")) if index.parser else 0
    search = name_search(get_text_collation(table, index), size, mode)
    if any(isinstance(part, exp.Column) for part in node.this.walk(prune=lambda part: isinstance(part, exp.Query))):
        raise mysql_error(ER.WRONG_ARGUMENTS, "AGAINST")
    args.append(string := binder.bind(node.this, scope))
    if isinstance(string.value, str):
        parse_search(search, string.value)  # DuckDB would notice only if the table has a row
    e = BoundMatch(types.DOUBLE, args, operation="match", table=table, index=index, mode=mode, search=search)
    if any(isinstance(owner, Source) for owner, _ in Dependencies().find(string)):
        raise mysql_error(ER.WRONG_ARGUMENTS, "AGAINST")  # A subquery reads the outer row.
    if size in (0, STORED_NGRAM_SIZE):
        words = TextSearch(types.INT, (make_text(string),), table=table, index=index, mode=mode, search=search)
        e.lookups = (IndexLookup(args[0], index, "words", words),)
    if scope.clause == "where clause" and scope.relevance is None:
        scope.relevance = e
    return e
