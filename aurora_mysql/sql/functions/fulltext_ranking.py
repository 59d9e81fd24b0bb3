"""Compute full-text relevance in Python, with the same results as the SQL that fulltext.py generates.

DuckDB takes tens of milliseconds to plan that SQL, which dominates a search of a small table. Phrases, words that are
not ASCII, and large amounts of text raise `FallbackToDuckDB`.
"""

from __future__ import annotations

import math
import struct
from collections import Counter
from collections.abc import Sequence

import regex

from aurora_mysql.sql.functions.compiled import FallbackToDuckDB
from aurora_mysql.sql.functions.fulltext_query import (
    RELEVANCE_ADJUSTMENTS,
    Group,
    Node,
    Phrase,
    Term,
    is_indexed,
    parse_boolean,
    words_of,
)
from aurora_mysql.util.memoize import bounded_cache

#: These limits keep a search to a few milliseconds of the event loop.
_MAX_TEXT_CHARS, _MAX_QUERY_CHARS, _MAX_TERMS_TIMES_ROWS = 32_000, 200, 2_000
_WORD = regex.compile(r"[\p{L}\p{M}\p{N}_]+")
_FLOAT = struct.Struct("f")

#: The relevance of each document that matches, by its number.
_Scores = dict[int, float]


def rank_documents(documents: Sequence[str], query: str, *, is_boolean: bool, folds_case: bool) -> dict[str, float]:
    """Return the relevance of each document that matches. `documents` has the indexed text of every row of a table."""
    if len(query) > _MAX_QUERY_CHARS or not query.isascii() or sum(map(len, documents)) > _MAX_TEXT_CHARS:
        raise FallbackToDuckDB
    words = words_of(query)
    if len(words) * len(documents) > _MAX_TERMS_TIMES_ROWS:
        raise FallbackToDuckDB
    group = parse_boolean(query) if is_boolean else Group([Term(word) for word in dict.fromkeys(words)])
    counts = [_count_words(document, folds_case) for document in documents]
    return {documents[number]: score for number, score in _score(group, counts, folds_case).items()}


@bounded_cache(calls=4096, items=500_000)
def _count_words(document: str, folds_case: bool) -> Counter[str]:
    words = _WORD.findall(document)
    if not all(map(str.isascii, words)):
        raise FallbackToDuckDB
    return Counter(filter(is_indexed, map(str.lower, words) if folds_case else words))


def _score(node: Node, counts: Sequence[Counter[str]], folds_case: bool) -> _Scores:
    if isinstance(node, Phrase):
        raise FallbackToDuckDB
    if isinstance(node, Term):
        return _score_word(node.word.lower() if folds_case else node.word, node.prefix, counts)
    return _combine([(item.operator, _score(item, counts, folds_case)) for item in node.items])


def _score_word(word: str, is_prefix: bool, counts: Sequence[Counter[str]]) -> _Scores:
    if is_prefix:
        hits = [[other for other in document if other.startswith(word)] for document in counts]
    else:
        hits = [[word] if word in document else [] for document in counts]
    # InnoDB weighs all words with a prefix as one, and counts only the first of them in a row.
    frequency = sum(map(len, hits))
    if not frequency:
        return {}
    weight = math.log10(1.0001 if frequency == len(counts) else len(counts) / frequency) ** 2
    return {number: _round(counts[number][min(found)] * weight) for number, found in enumerate(hits) if found}


def _combine(operands: Sequence[tuple[str, _Scores]]) -> _Scores:
    """Apply the boolean operators of a group to the scores of their operands."""
    required = [set(scores) for operator, scores in operands if operator == "+"]
    optional = {number for operator, scores in operands if operator not in ("-", "~") for number in scores}
    totals = dict.fromkeys(optional.intersection(*required), 0.0)
    for operator, scores in operands:
        adjustment = RELEVANCE_ADJUSTMENTS.get(operator, 0.0)
        for number in totals.keys() & scores.keys():
            if operator == "-":
                del totals[number]
            else:
                totals[number] = _round(totals[number] + _round(adjustment + scores[number]))
    return totals


def _round(value: float) -> float:
    """Round to single precision, in which InnoDB sums."""
    return float(_FLOAT.unpack(_FLOAT.pack(value))[0])
