"""The typed forms of what Python compiles for the native core: instructions, opcodes and descriptions.

Each form is already the value that `json.dumps` writes, so that planning a statement converts nothing. The names and
the order of the operands are those of the Rust types, which `tests/unit/core/test_program_formats.py` checks. None of
these forms is stored or sent to another process.

An enum of Rust is a union of a `Literal`, for its variants without operands, and a `TypedDict` that is not total, of
which a value has exactly one key. The enums that many modules build have a constant or a function for each variant.

These modules don't postpone annotations, because a `TypedDict` compiles each postponed one, which slows the import.
"""
