"""Find the foreign keys and stored programs that connect what moves with what stays on the source."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace

from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.migration.client import Client
from aurora_mysql.migration.definition_text import tokenize_program
from aurora_mysql.migration.inventory import Inventory, Program, list_databases, list_objects, read_programs
from aurora_mysql.migration.output import Finding
from aurora_mysql.migration.state import Selection, State

#: A database, and a name in it.
Name = tuple[str, str]

_EVERYTHING = Selection([], [], False)
_NAME_LISTS = (
    ("tables", "table_schema", "table_name"),
    ("routines", "routine_schema", "routine_name"),
    ("triggers", "trigger_schema", "trigger_name"),
    ("events", "event_schema", "event_name"),
)
#: An unqualified name counts only after one of these words. Elsewhere it may be a column or a variable.
_BEFORE_OBJECT = (
    "FROM", "JOIN", "STRAIGHT_JOIN", "INTO", "INSERT", "REPLACE", "UPDATE", "IGNORE", "LOW_PRIORITY", "TABLE",
    "TRUNCATE", "USING", "CALL",
)  # fmt: skip
_AFTER_TABLE_LIST = ("WHERE", "SET", "SELECT", "GROUP", "ORDER", "LIMIT", "INTO", "VALUES", "VALUE", "DUPLICATE", ";")


@dataclass(frozen=True, slots=True)
class Dependency:
    """`user` needs `needed`. `kind` is "table" for a foreign key, and otherwise the kind of program."""

    kind: str
    user: Name
    needed: Name


def check_dependencies(source: Client, cluster: Client, inventory: Inventory, state: State) -> list[Finding]:
    selection = state.selection
    if not selection.databases and not selection.excluded:
        return []
    existing = _list_names(source)
    moved = {(item.database, item.name) for item in (*inventory.tables, *inventory.programs)}
    local = {name for name in _list_names(cluster) if name[0] not in state.databases}
    # The cluster itself refuses a view that lacks something.
    programs = [program for program in inventory.programs if program.kind != "VIEW"]
    if others := sorted(list_databases(source).keys() - inventory.databases.keys()):
        programs += read_programs(source, replace(_EVERYTHING, databases=others))
    dependencies = _read_foreign_keys(source)
    for program in programs:
        user = program.database, program.name
        dependencies += [Dependency(program.kind.lower(), user, name) for name in sorted(find_used_names(program))]
    if source.ignores_case:
        stored = {tuple(map(lower_name, name)): name for name in existing}
        dependencies = [
            replace(item, needed=stored.get(tuple(map(lower_name, item.needed)), item.needed)) for item in dependencies
        ]
    crossing = (item for item in dependencies if item.needed in existing)
    return [*check_exclusions(selection.excluded, existing), *report_dependencies(crossing, moved, local)]


def _list_names(client: Client) -> set[Name]:
    return {(database, name) for query in _NAME_LISTS for database, name in list_objects(client, _EVERYTHING, *query)}


def _read_foreign_keys(source: Client) -> list[Dependency]:
    columns = "table_name, referenced_table_schema, referenced_table_name"
    rows = list_objects(source, _EVERYTHING, "key_column_usage", "table_schema", columns)
    return list(dict.fromkeys(Dependency("table", (row[0], row[1]), (row[2], row[3])) for row in rows if row[3]))


def find_used_names(program: Program) -> set[Name]:
    """Return the names in a program that may be tables, views or routines. Dynamic SQL is not examined."""
    tokens, names = tokenize_program(program), set[Name]()
    words = [token.upper if token.kind in ("word", "op") else "" for token in tokens] + [""]
    #: For each open parenthesis, whether a comma is followed by a table.
    in_table_list = [False]
    for at, token in enumerate(tokens):
        word, previous, following = words[at], words[at - 1], words[at + 1]
        if word == "(":
            in_table_list.append(False)
        elif word == ")" and len(in_table_list) > 1:
            in_table_list.pop()
        elif word in ("FROM", "UPDATE", *_AFTER_TABLE_LIST):
            in_table_list[-1] = word not in _AFTER_TABLE_LIST and previous != "KEY"
        if token.kind not in ("word", "ident") or previous == ".":
            continue
        if following == "." and at + 2 < len(tokens):
            names.add((token.value, tokens[at + 2].value))
        elif previous in _BEFORE_OBJECT or following == "(" or (previous == "," and in_table_list[-1]):
            names.add((program.database, token.value))
    return names


def report_dependencies(
    dependencies: Iterable[Dependency], moved: Collection[Name], local: Collection[Name]
) -> Iterator[Finding]:
    """Report the dependencies of which only one end moves. `local` has the objects of the cluster's own databases."""
    for item in dependencies:
        user, needed = f"{item.kind} {'.'.join(item.user)}", ".".join(item.needed)
        verb = "has a foreign key to" if item.kind == "table" else "uses"
        if item.user in moved and item.needed not in moved:
            # Only these act during the application's writes. Another program may never be called.
            is_problem = item.kind in ("table", "trigger") and item.needed not in local
            advice = f"Move {needed} too, remove the dependency on the source, or pass --exclude {'.'.join(item.user)}."
            yield Finding(f"{user} {verb} {needed}, which is not copied", advice, is_problem)
        elif item.needed in moved and item.user not in moved:
            advice = "Move it too, or it works with the source's outdated copy after the cutover."
            yield Finding(f"{user} is not copied, but {verb} {needed}", advice, is_problem=False)


def check_exclusions(excluded: Iterable[str], existing: Iterable[Name]) -> Iterator[Finding]:
    """Report the exclusions that match nothing. One that doesn't look like a mistake may be for a future table."""
    names = sorted(map(".".join, existing))
    for name in sorted(set(excluded).difference(names)):
        text = f"--exclude {name} matches nothing"
        if similar := [other for other in names if other.lower() == name.lower()]:
            yield Finding(text, f"Names are case-sensitive: the source has {similar[0]}.")
        elif not set(name).isdisjoint("*%?`"):
            yield Finding(text, "Give each name in full, without wildcards or quotes.")
        else:
            yield Finding(text, "Check the name's spelling.", is_problem=False)
