"""The UDFs through which DuckDB runs the core's full-text search on each row of a table.

All arguments but the last are constant. A search is named by its collation, its ngram size and its mode.
"""

from __future__ import annotations

import pyarrow as pa

from aurora_mysql.core._native import TextQuery, Tokenizer
from aurora_mysql.engine.inverted_indexes import load_tokenizer
from aurora_mysql.errors import ERRORS, MySQLError
from aurora_mysql.sql.udf.registry import vector_udf


def name_search(collation: str, ngram_size: int, mode: str) -> str:
    return f"{collation} {ngram_size} {mode}"


def _find_tokenizer(search: str) -> Tokenizer:
    collation, ngram_size, _ = search.split()
    return load_tokenizer(collation, int(ngram_size))


def parse_search(search: str, text: str | bytes) -> TextQuery:
    """Parse a search string. Raises 1064, and 191 or 209 if it is too long or too deeply nested."""
    encoded = text if isinstance(text, bytes) else text.encode(errors="surrogateescape")
    try:
        return _find_tokenizer(search).parse(search.split()[-1], encoded)
    except ValueError as error:
        errno, message = error.args
        raise MySQLError(errno, ERRORS[errno][0], message) from None


@vector_udf("my_match_words", ["VARCHAR", "VARCHAR"], "VARCHAR[]")
def list_words(searches: pa.ChunkedArray, texts: pa.ChunkedArray) -> pa.Array:
    """Return the keys of the indexed words in each text."""
    return pa.array(_find_tokenizer(searches[0].as_py()).list_words(texts.to_pylist()), pa.list_(pa.string()))


@vector_udf("my_match_terms", ["VARCHAR", "VARCHAR", "VARCHAR"], "INTEGER[]")
def list_terms(searches: pa.ChunkedArray, strings: pa.ChunkedArray, texts: pa.ChunkedArray) -> pa.Array:
    """Return the numbers of the search string's terms for which each text counts."""
    query = parse_search(searches[0].as_py(), strings[0].as_py())
    return pa.array(query.list_counted(texts.to_pylist()), pa.list_(pa.int32()))


@vector_udf("my_match_rank", ["VARCHAR", "VARCHAR", "VARCHAR"], "DOUBLE")
def rank(searches: pa.ChunkedArray, summaries: pa.ChunkedArray, texts: pa.ChunkedArray) -> pa.Array:
    """Return the relevance of each text. A summary is ``rows:term count term count ...:search string``."""
    rows, counted, string = summaries[0].as_py().split(":", 2)
    numbers = list(map(int, counted.split()))
    counts = list(zip(numbers[::2], numbers[1::2], strict=True))
    return pa.array(parse_search(searches[0].as_py(), string).rank(int(rows), counts, texts.to_pylist()), pa.float64())
