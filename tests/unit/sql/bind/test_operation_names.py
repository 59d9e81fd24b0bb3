"""Test the spelling of the names that are compared with `Expr.operation`. mypy accepts any string there."""

from __future__ import annotations

import ast
import importlib
from collections.abc import Collection
from pathlib import Path

import aurora_mysql.sql.builtins
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.type_rules.operations import OPERATORS

ROOT = Path(aurora_mysql.__file__).parent.parent


def is_operation(node, variables=()):
    return getattr(node, "attr", None) == "operation" or getattr(node, "id", None) in variables


def list_copies(function):
    """Yield the local variables to which `function` assigns an operation."""
    for node in ast.walk(function):
        if isinstance(node, ast.Assign):
            targets, values = (getattr(side, "elts", [side]) for side in (node.targets[0], node.value))
            pairs = zip(targets, values, strict=False)
            yield from (target.id for target, value in pairs if isinstance(target, ast.Name) and is_operation(value))


def list_compared(root, variables=()):
    """Yield the expressions that are compared with an operation or indexed by one, and the keys of rules."""
    for node in ast.walk(root):
        match node:
            case ast.FunctionDef() if node is not root and (copies := set(list_copies(node))):
                yield from list_compared(node, copies)
            case ast.Compare(left, _, others) if any(is_operation(side, variables) for side in (left, *others)):
                yield from (left, *others)
            case ast.Match(subject, cases) if is_operation(subject, variables):
                yield from (part for case in cases for part in ast.walk(case.pattern))
            case ast.Subscript(table, key) | ast.Call(ast.Attribute(table, "get"), [key, *_]):
                if is_operation(key, variables):
                    yield table
            case ast.Call(ast.Name("lowers" | "expands"), keys):
                yield from keys


def list_names(node, constants):
    """Return the strings of a literal or of a module's constant. Those of a dictionary are its keys."""
    match node:
        case ast.Constant(str(name)):
            return [name]
        case ast.Starred(value):
            return list_names(value, constants)
        case ast.Tuple(items) | ast.List(items) | ast.Set(items) | ast.Dict(items):
            return [name for item in items for name in list_names(item, constants)]
        case ast.Name(name) if isinstance(value := constants.get(name), Collection) and value is not FUNCTIONS:
            return [value] if isinstance(value, str) else [key for key in value if isinstance(key, str)]
    return []


def find_unknown(source, constants):
    known = OPERATORS.keys() | {function.operation for function in FUNCTIONS.values()}
    return {name for node in list_compared(ast.parse(source)) for name in list_names(node, constants)} - known


def test_compared_names_are_operations():
    unknown = {}
    for path in sorted(ROOT.glob("aurora_mysql/sql/**/*.py")):
        source = path.read_text()
        if any(word in source for word in (".operation", "lowers(", "expands(")):
            module = importlib.import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))
            if names := find_unknown(source, vars(module)):
                unknown[module.__name__] = names
    assert unknown == {}


def test_misspelt_names_are_found():
    source = """
@lowers(Case, "a", "neg")
def rule(e):
    name, t = e.operation, e.type
    match e.operation:
        case "b" | "abs":
            return e.operation == "c" or name in ("d", "sum") or TABLE.get(name) or t == "int"
"""
    assert find_unknown(source, {"TABLE": {"e": 1, "add": 2}}) == set("abcde")
