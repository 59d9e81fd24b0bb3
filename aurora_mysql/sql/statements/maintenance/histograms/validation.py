"""Validate the histogram of UPDATE HISTOGRAM ... USING DATA, with MySQL's messages."""

from __future__ import annotations

import base64
import math
import re
from decimal import Decimal
from typing import Any

from aurora_mysql.catalog.collations.charsets import CHARSETS, COLLATIONS
from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.converters import INTEGER_RANGES
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.sql.statements.maintenance.histograms.buckets import MAX_BUCKETS, STRING_PREFIX

_NUMBER = (int, float, Decimal)
_ATTRIBUTES: dict[str, tuple[type, ...]] = {
    "histogram-type": (str,),
    "data-type": (str,),
    "sampling-rate": _NUMBER,
    "number-of-buckets-specified": (int,),
    "null-values": _NUMBER,
    "collation-id": (int,),
    "buckets": (list,),
}
_FORMATS = {
    "string": STRING_PREFIX + r"[\w+/=\n]{0,1024}",
    "date": r"\d{4}-\d\d-\d\d",
    "time": r"-?\d{2,3}:\d\d:\d\d(\.\d{1,6})?",
    "datetime": r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d{1,6})?",
}


class HistogramError(Exception):
    """A column gets no histogram. Each argument is the message of one result row."""


def _require(condition: bool, message: str) -> None:
    if not condition:
        raise HistogramError(message)


def _require_type(value: JsonNode, path: str, *types: type) -> None:
    _require(type(value) in types, f"Wrong attribute type at '{path}'.")


def _require_fraction(value: Any, path: str, name: str = "frequency") -> None:
    _require_type(value, path, *_NUMBER)
    _require(0 <= value <= 1, f"The {name} must be greater than or equal to 0 and less than or equal to 1 at '{path}'.")


def validate_histogram(data: dict[str, Any], kind: ColumnType, data_type: str) -> dict[str, JsonNode]:
    """Return the known attributes of `data`. Raises HistogramError."""
    paths = {name: f'$."{name}"' if "-" in name else f"$.{name}" for name in _ATTRIBUTES}
    for name, types in _ATTRIBUTES.items():
        _require(name in data, f"Missing attribute at '{paths[name]}'.")
        _require_type(data[name], paths[name], *types)
    for name, allowed, message in (
        ("histogram-type", ("singleton", "equi-height"), "Unsupported histogram type"),
        ("data-type", (data_type,), "Histogram data type does not match column data type"),
        ("collation-id", [collation.id for collation in COLLATIONS.values()], "The charset ID does not exist"),
        (
            "number-of-buckets-specified",
            range(1, MAX_BUCKETS + 1),
            "The value of attribute number-of-buckets-specified must be an integer in the range from 1 to 1024",
        ),
    ):
        _require(data[name] in allowed, f"{message} at '{paths[name]}'.")
    buckets, nulls, is_singleton = data["buckets"], data["null-values"], data["histogram-type"] == "singleton"
    _require_fraction(data["sampling-rate"], paths["sampling-rate"], "sampling rate")
    _require_fraction(nulls, paths["null-values"])
    _require(
        len(buckets) <= data["number-of-buckets-specified"],
        "The number of real buckets must be less than or equal to the number specified by attribute "
        "number-of-buckets-specified.",
    )
    if buckets:
        _require(
            math.isclose(_validate_buckets(buckets, kind, data_type, is_singleton) + float(nulls), 1, abs_tol=1e-7),
            "The sum of the null values fraction and the cumulative frequency of the last bucket should be 1.'",
        )
    else:
        _require(is_singleton, "Equi-height histogram must have at least one bucket")
        _require(nulls in (0, 1), "The null values fraction should be 0 or 1.")
    return {name: data[name] for name in _ATTRIBUTES}


def _validate_buckets(buckets: list[Any], kind: ColumnType, data_type: str, is_singleton: bool) -> float:
    """Check the form and the order of the buckets, and return the last cumulative frequency."""
    size, word, frequency_at = (2, "Two", 1) if is_singleton else (4, "Four", 2)
    high, frequency = None, -1.0
    for number, bucket in enumerate(buckets):
        path = f"$.buckets[{number}]"
        _require_type(bucket, path, list)
        _require(len(bucket) == size, f"{word} elements required for bucket at '{path}'.")
        _require_fraction(bucket[frequency_at], f"{path}[{frequency_at}]")
        keys = [_make_sort_key(bucket[at], f"{path}[{at}]", kind, data_type) for at in range(frequency_at)]
        ascends = high is None or keys[0] > high
        if is_singleton:
            _require(ascends, f"The value at '{path}[0]' must be greater than that of previous bucket.")
        else:
            _require_type(bucket[3], f"{path}[3]", int)
            _require(bucket[3] > 0, f"The number of distinct values must be a positive integer at '{path}[3]'.")
            subject = f"The lower inclusive value of bucket at '{path}[0]'"
            _require(keys[0] <= keys[1], f"{subject} must be less than or equal to upper inclusive value.")
            _require(ascends, f"{subject} must be greater than the upper inclusive value of previous bucket.")
        subject = f"The cumulative frequency of bucket at '{path}[{frequency_at}]'"
        _require(float(bucket[frequency_at]) > frequency, f"{subject} must be greater than that of previous bucket.")
        high, frequency = keys[-1], float(bucket[frequency_at])
    return frequency


def _make_sort_key(value: Any, path: str, kind: ColumnType, data_type: str) -> Any:
    if data_type not in _FORMATS:
        _require_type(value, path, *(_NUMBER if data_type in ("double", "decimal") else (int,)))
        limits = INTEGER_RANGES.get((kind.name, kind.unsigned))
        _require(limits is None or limits[0] <= value <= limits[1], f"Out of range value for column at '{path}'.")
        return value
    _require_type(value, path, str)
    malformed = f"Value format error at '{path}'."
    _require(re.fullmatch(_FORMATS[data_type], value) is not None, malformed)
    if data_type != "string":
        return Decimal(value[0] + re.sub("[-: ]", "", value[1:]))
    try:
        raw = base64.b64decode(value.removeprefix(STRING_PREFIX))
        if kind.collation is None or kind.collation == "binary":
            return raw
        return text_sort_key(raw.decode(CHARSETS[COLLATIONS[kind.collation].charset].codec), kind.collation)
    except ValueError as error:
        raise HistogramError(malformed) from error
