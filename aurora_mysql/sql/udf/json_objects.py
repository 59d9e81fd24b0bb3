"""The UDF of JSON_OBJECTAGG. Arrow sorts the members of a whole vector of groups at once, without the GIL."""

from __future__ import annotations

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.udf.registry import vector_udf

_ORDER = [("object", "ascending"), ("length", "ascending"), ("key", "ascending"), ("position", "descending")]


@vector_udf("my_json_objectagg", ["VARCHAR[]", "VARCHAR[]"], "VARCHAR")
def json_objectagg(keys: pa.ChunkedArray, members: pa.ChunkedArray) -> pa.Array:
    """Build one object for each list of `keys`. `members` has the text of each key with its value.

    Keys are sorted as in MySQL, by length and then bytes, and the last of equal keys wins. Raises 3158 for a NULL key.
    """
    lists = keys.combine_chunks()
    key = pc.list_flatten(lists).cast(pa.large_binary())
    if key.null_count:
        raise mysql_error(ER.JSON_DOCUMENT_NULL_KEY)
    member = pc.list_flatten(members.combine_chunks()).cast(pa.large_string())
    columns = [pc.list_parent_indices(lists), pc.binary_length(key), key, np.arange(len(key)), member]
    table = pa.table(columns, ["object", "length", "key", "position", "member"]).sort_by(_ORDER).combine_chunks()
    objects, sorted_keys = table["object"].to_numpy(), table["key"]
    is_first = np.ones(len(table), bool)
    is_first[1:] = (objects[1:] != objects[:-1]) | pc.not_equal(sorted_keys[1:], sorted_keys[:-1]).to_numpy()
    unique_members = table["member"].filter(pa.array(is_first)).combine_chunks()
    starts = np.searchsorted(objects[is_first], np.arange(len(lists) + 1))
    comma, begin, end, empty = (pa.scalar(text, pa.large_string()) for text in (", ", "{", "}", ""))
    joined = pc.binary_join(pa.LargeListArray.from_arrays(starts, unique_members), comma)
    return pc.binary_join_element_wise(begin, joined, end, empty)
