"""Describes multi-valued, full-text and spatial indexes to the core, which keeps all three as inverted indexes."""

from __future__ import annotations

from functools import cache
from typing import Literal, NamedTuple

from aurora_mysql.catalog.collations.keys import is_binary_collation
from aurora_mysql.catalog.model import MULTI_VALUED, UNIQUE_MULTI_VALUED, Column, Index, Table
from aurora_mysql.catalog.values.multi_valued import is_multi_valued
from aurora_mysql.core._native import Tokenizer
from aurora_mysql.engine.ordering import load_collation
from aurora_mysql.errors import MySQLError
from aurora_mysql.spatial.reference_systems import get_system

#: InnoDB's default list (information_schema.INNODB_FT_DEFAULT_STOPWORD).
STOP_WORDS = (
    "a", "about", "an", "are", "as", "at", "be", "by", "com", "de", "en", "for", "from", "how", "i", "in", "is", "it",
    "la", "of", "on", "or", "that", "the", "this", "to", "und", "was", "what", "when", "where", "who", "will", "with",
    "www",
)  # fmt: skip
#: The row store has the tokens of MySQL's default ngram_token_size.
STORED_NGRAM_SIZE = 2

Surface = Literal["plane", "globe"]


class Inversion(NamedTuple):
    """How an index splits a row into terms. `positions` start with the columns that it splits.

    `name` changes whenever the terms would.
    """

    name: str
    splitter: Tokenizer | Literal["elements"] | Surface
    positions: tuple[int, ...]


@cache
def load_tokenizer(collation: str, ngram_size: int) -> Tokenizer:
    """Return the ngram parser, or for size 0 the one for words. As in InnoDB, only binary collations see case."""
    # The keys of a collation with several levels can't be searched by prefix.
    has_one_level = collation.endswith("_ci") and "_as_" not in collation
    keys = load_collation(collation) if has_one_level else None
    return Tokenizer(ngram_size or None, not is_binary_collation(collation), keys, STOP_WORDS)


def get_text_collation(table: Table, index: Index) -> str:
    return table.columns[table.position[index.columns[0].lower()]].type.collation or "binary"


def find_surface(srid: int | None) -> Surface | None:
    """Return where the geometries of an SRID lie, or None if nothing can be calculated for them."""
    try:
        system = None if srid is None else get_system(srid)
    except MySQLError:
        return None  # every function refuses an unknown system
    if system is None:
        return None
    if not system.is_geographic:
        return "plane"
    return "globe" if system.half_turn == 180 else None


def find_inversion(table: Table, index: Index) -> Inversion | None:
    """Return None for an ordinary index, and for a spatial one without an SRID, which MySQL doesn't use either."""
    positions = tuple(table.position[name.lower()] for name in index.columns)
    columns: list[Column] = [table.columns[at] for at in positions]
    if index.kind == "FULLTEXT":
        options = get_text_collation(table, index), STORED_NGRAM_SIZE if index.parser else 0
        return Inversion(f"words {options}", load_tokenizer(*options), positions)
    if index.kind in (MULTI_VALUED, UNIQUE_MULTI_VALUED):
        array_first = sorted(positions, key=lambda at: not is_multi_valued(table.columns[at].type))
        return Inversion("elements", "elements", tuple(array_first))
    surface = find_surface(columns[0].type.srid) if index.kind == "SPATIAL" else None
    return None if surface is None else Inversion(surface, surface, positions)
