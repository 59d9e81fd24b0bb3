"""Types of parsed JSON and msgpack data whose structure is not known. A record with known keys is a TypedDict."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

#: What `json.loads` returns.
type JsonValue = bool | int | float | str | list["JsonValue"] | dict[str, "JsonValue"] | None
type JsonObject = dict[str, JsonValue]

#: What `json.dumps` takes. Unlike `JsonValue`, it accepts a `list[str]`, a tuple or a TypedDict.
type JsonInput = bool | int | float | str | Sequence["JsonInput"] | Mapping[str, object] | None

#: What `msgpack.unpackb` returns with its default options, for data without extensions.
type MsgpackValue = bool | int | float | str | bytes | list["MsgpackValue"] | dict[str, "MsgpackValue"] | None
