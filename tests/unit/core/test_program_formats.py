"""Python and Rust list the same instructions, opcodes and requests, with the same operands in the same order."""

from __future__ import annotations

import inspect
import re
from collections import defaultdict
from functools import cache
from pathlib import Path
from typing import Literal, get_args, get_origin, is_typeddict

import pytest

from aurora_mysql import core
from aurora_mysql.core.programs import commands, instructions, opcodes, operands, postgresql, routines, searches, writes
from aurora_mysql.sql.statements.row_writer.requests import RowWriter

#: A single operand has no name in Rust, because it is sent without an array.
ONE_OPERAND = ("_",)
DEFINITION = re.compile(r"((?:^#\[.*\]\n)*)^(?:pub\S* )?(enum|struct) (\w+)(?:<.*>)? \{\n((?:.*\n)*?)^\}", re.MULTILINE)
VARIANT = re.compile(r'(?:#\[serde\(rename = "([^"]+)"\)\]\s*|#\[.*\]\s*)?(\w+)(?: \{([^}]*)\}|(\(.*\)))?,')
FIELD = re.compile(r"(?<!:)\b(\w+): ")
#: The name of each family's enum in Rust.
FAMILIES = {
    opcodes.Logic: "Logic",
    opcodes.Arithmetic: "Operator",
    opcodes.Math: "Function",
    opcodes.Convert: "Conversion",
    opcodes.String: "Function",
    opcodes.Date: "Function",
    opcodes.Json: "Function",
    opcodes.Spatial: "Function",
    opcodes.Session: "SessionValue",
    opcodes.Postgresql: "Function",
}
#: The types that have another name in Rust.
RUST_NAMES = {
    "ComparisonOperator": "Comparison",
    "InsertedRows": "Insert",
    "JsonTarget": "Target",
    "ReferentialAction": "Action",
    "TextMode": "Mode",
    "ValueType": "Type",
}
ENUMS = {
    commands: "Action Kind",
    opcodes: "ElementType JsonTarget Relation Rounding Signedness",
    operands: "AggregateFunction ComparisonOperator FrameBound Test TextMode WindowFunction",
    postgresql: "Action Parameter ValueType",
    routines: "Action Operation Pattern Site",
    searches: "Choices ColumnSource Needed OnConflict Read Terms",
    writes: "DefaultValue Operation ReferentialAction Source Storage",
}
STRUCTS = {
    commands: "Description Output",
    instructions: "Code",
    operands: "Aggregate Window",
    postgresql: "Description InsertedRows",
    routines: "Code Handler Instruction ResultFormat Scope UserTarget Variable",
    searches: "Candidate Choice Index IndexScan InvertedScan KeyPart Locking Loop Range Reading Search",
    writes: "Assignment Check Column Definition Expr ForeignKey Identity Key Lookup Rules Unique",
}


def to_snake_case(name):
    return re.sub(r"(?<!^)(?=[A-Z])", "_", name).lower()


def parse_variants(attributes, body):
    """Return the operands of each variant, by the name that serde gives it."""
    style = re.search(r'rename_all = "(\w+)"', attributes)
    rename = {None: str, "snake_case": to_snake_case, "lowercase": str.lower, "UPPERCASE": str.upper}[
        style and style[1]
    ]
    return {
        renamed or rename(name): ONE_OPERAND if unnamed else tuple(FIELD.findall(fields))
        for renamed, name, fields, unnamed in VARIANT.findall(body)
    }


@cache
def read_rust_types():
    """Return the variants of the crate's enums and the fields of its structs. Several types may have one name."""
    found = defaultdict(list)
    for path in Path(core.__file__).with_name("native").glob("src/**/*.rs"):
        source = re.sub(r"^ *(//.*|#\[serde\(skip\)\]\n.*)\n", "", path.read_text(), flags=re.MULTILINE)
        for attributes, kind, name, body in DEFINITION.findall(source):
            found[name].append(parse_variants(attributes, body) if kind == "enum" else FIELD.findall(body))
    return found


def list_variants(enum):
    """Return the operands of each variant of a union of `Literal` and `TypedDict` types."""
    if get_origin(enum) is Literal:
        return dict.fromkeys(get_args(enum), ())
    if not is_typeddict(enum):
        return {name: fields for member in get_args(enum) for name, fields in list_variants(member).items()}
    # A public TypedDict is a struct of Rust, and a private one has the fields of a variant.
    return {
        name: tuple(kind.__annotations__)
        if hasattr(kind, "_fields") or (is_typeddict(kind) and kind.__name__.startswith("_"))
        else ONE_OPERAND
        for name, kind in enum.__annotations__.items()
    }


def build_with_names(member):
    """Return a constant, or the result of a function whose arguments are the names of its parameters."""
    return member(*inspect.signature(member).parameters) if callable(member) else member


def read_variant(encoded):
    if isinstance(encoded, str):
        return encoded, ()
    ((name, fields),) = encoded.items()
    return name, fields if isinstance(fields, tuple) else ONE_OPERAND


def list_cases(names_by_module):
    return [
        pytest.param(getattr(module, name), RUST_NAMES.get(name, name), id=f"{module.__name__.split('.')[-1]}.{name}")
        for module, names in names_by_module.items()
        for name in names.split()
    ]


def test_instructions_match():
    members = {name: one for name, one in vars(instructions).items() if name.isupper() or re.match("[a-z]", name)}
    variants = dict(read_variant(build_with_names(one)) for one in members.values())
    assert variants in read_rust_types()["Instruction"]
    assert list(map(to_snake_case, variants)) == list(map(str.lower, members))


@pytest.mark.parametrize("family", FAMILIES)
def test_opcodes_match(family):
    members = {name: build_with_names(getattr(family, name)) for name in vars(family) if not name.startswith("_")}
    variants = dict(read_variant(opcode[family.__name__.lower()]) for opcode in members.values())
    assert variants in read_rust_types()[FAMILIES[family]]
    assert [opcode.name for opcode in members.values()] == list(map(str.lower, members))


def test_opcode_families_match():
    assert {family.__name__.lower(): ONE_OPERAND for family in FAMILIES} in read_rust_types()["Function"]


def test_requests_match_their_handlers():
    writer, variants = object.__new__(RowWriter), {}
    for name in get_args(writes.Request):
        handler = writer._get_handler(name)
        assert handler.__name__ == f"_on_{name}"
        _table, *fields = inspect.signature(handler).parameters
        # The binding adds the pages to this request.
        variants[name.title().replace("_", "")] = () if name == "fetch_pages" else tuple(fields)
    assert variants in read_rust_types()["Request"]


@pytest.mark.parametrize(("enum", "rust_name"), list_cases(ENUMS))
def test_enums_match(enum, rust_name):
    assert list_variants(enum) in read_rust_types()[rust_name]


@pytest.mark.parametrize(("struct", "rust_name"), list_cases(STRUCTS))
def test_structs_match(struct, rust_name):
    assert list(struct.__annotations__) in read_rust_types()[rust_name]
