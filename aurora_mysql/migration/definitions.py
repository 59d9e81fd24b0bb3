"""Compare the definitions of the source with those of the cluster.

Servers print one definition in different ways. If two texts differ, the cluster therefore creates an empty object from
the source's text in the migration's own database, and prints that.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Iterator
from dataclasses import replace

from aurora_mysql.catalog.collations.mariadb import find_nearest
from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.migration.client import Client, StatementError, quote_name
from aurora_mysql.migration.definition_text import (
    FOREIGN_KEY_LINE,
    list_trigger_order,
    outline_table,
    outline_view,
    split_program,
    split_table,
)
from aurora_mysql.migration.inventory import Inventory, Program, Table, show_definition
from aurora_mysql.migration.output import Finding, print_findings
from aurora_mysql.migration.state import STATE_DATABASE, State
from aurora_mysql.migration.statements import convert_table, list_sql_modes, try_create_program

_NAME = r'(?:`(?:[^`]|``)*`|"(?:[^"]|"")*")'
#: The group skips strings, qualified names, and names that no parenthesis follows.
_FUNCTION_CALL = re.compile(rf"('(?:[^'\\]|\\.)*'|\.(?>{_NAME})|(?>{_NAME})(?!\())|{_NAME}", re.S)


def compare_definitions(
    cluster: Client, theirs: Inventory, ours: Inventory, state: State, *, is_mariadb: bool
) -> list[str]:
    """Describe how the objects that both servers have differ. `theirs` is the source's inventory."""
    differences = [
        f"database {name} differs: the source has {collation}, the cluster has {ours.databases[name]}"
        for name, collation in theirs.databases.items()
        if name in ours.databases
        and ours.databases[name] != (find_nearest(collation) or collation.replace("utf8_", "utf8mb3_"))
    ]
    for label, item, other in _list_pairs(theirs, ours):
        if isinstance(item, Table) and isinstance(other, Table):
            their_parts, our_parts = normalize_tables(cluster, item, other)
            texts = _describe_parts(their_parts, our_parts)
            has_same_outline = outline_table(their_parts) == outline_table(our_parts)
        else:
            assert isinstance(item, Program) and isinstance(other, Program)
            texts = list(_compare_programs(cluster, item, other, is_mariadb))
            has_same_outline = item.kind == "VIEW" and outline_view(item) == outline_view(other)
        digests = [item.digest, other.digest]
        if not texts:
            state.equal_digests[label] = digests
        elif has_same_outline and all(map(operator.ne, digests, state.equal_digests.get(label, ()), strict=False)):
            # Both have changed, as after replicated DDL, and each server rewrites its expressions in its own way.
            advice = f"Check that SHOW CREATE {item.kind} means the same on both."
            print_findings([Finding(f"the servers print an expression of {label} differently", advice, False)])
        else:
            differences += [f"{label} differs: {text}" for text in texts]
    our_orders = list_trigger_order(ours.programs)
    for group, names in list_trigger_order(theirs.programs).items():
        if sorted(names) == sorted(our_orders.get(group, ())) and names != our_orders[group]:
            differences.append(f"the triggers {', '.join(names)} fire in another order in the cluster")
    return differences


def record_copied_definitions(theirs: Inventory, ours: Inventory, state: State) -> None:
    state.equal_digests = {label: [item.digest, other.digest] for label, item, other in _list_pairs(theirs, ours)}


def _list_pairs(theirs: Inventory, ours: Inventory) -> Iterator[tuple[str, Table | Program, Table | Program]]:
    """Yield a label and both versions of each object that both servers have."""

    def index(inventory: Inventory) -> dict[tuple[str, str], Table | Program]:
        items: list[Table | Program] = [*inventory.tables, *inventory.programs]
        return {(item.kind, item.sql_name): item for item in items}

    present = index(ours)
    for key, item in index(theirs).items():
        if key in present:
            yield f"{item.kind.lower()} {item}", item, present[key]


def normalize_tables(cluster: Client, theirs: Table, ours: Table) -> tuple[list[str], list[str]]:
    """Return the parts of both definitions, in forms that are equal if the definitions are."""
    if cluster.ignores_case:
        theirs = _fold_foreign_keys(theirs)
        ours = _fold_foreign_keys(ours)
    their_parts, our_parts = split_table(theirs.definition), split_table(ours.definition)
    if their_parts != our_parts:
        their_parts = split_table(_reprint_table(cluster, theirs))
    if their_parts != our_parts:
        our_parts = split_table(_reprint_table(cluster, ours))
    return their_parts, our_parts


def _fold_foreign_keys(table: Table) -> Table:
    """Put all names of foreign keys into lower case. A generated name of a key starts with that of its table."""

    def fold_line(line: re.Match[str]) -> str:
        return re.sub(_NAME, lambda name: lower_name(name[0]), line[0])

    return replace(table, definition=FOREIGN_KEY_LINE.sub(fold_line, table.definition))


def _describe_parts(theirs: list[str], ours: list[str]) -> list[str]:
    texts = [f"only the source has {part}" for part in theirs if part not in ours]
    texts += [f"only the cluster has {part}" for part in ours if part not in theirs]
    their_columns, our_columns = ([part for part in parts if part.startswith("`")] for parts in (theirs, ours))
    return texts or ([] if their_columns == our_columns else ["the columns are in another order"])


def _reprint_table(cluster: Client, table: Table) -> str:
    """Return a definition as the cluster would print it, or as it is if the cluster refuses it."""
    # The scratch table must not become the child of a real one.
    foreign_keys = "".join(FOREIGN_KEY_LINE.findall(table.definition))
    definition = FOREIGN_KEY_LINE.sub("", convert_table(table))
    definition = re.sub(_NAME, _quote_scratch("TABLE"), definition, count=1)
    with cluster.skip_binary_log():
        _drop_scratch(cluster, "TABLE")
        try:
            cluster.run(definition)
        except StatementError:
            return table.definition
        printed = show_definition(cluster, "TABLE", STATE_DATABASE, _name_scratch("TABLE"))[0]
        _drop_scratch(cluster, "TABLE")
    return printed.replace("\n)", f"{foreign_keys}\n)", 1)


def _drop_scratch(cluster: Client, kind: str) -> None:
    cluster.run(f"DROP {kind} IF EXISTS {_quote_scratch(kind)}")


def _name_scratch(kind: str) -> str:
    return f"scratch_{kind.lower()}"


def _quote_scratch(kind: str) -> str:
    return quote_name(STATE_DATABASE, _name_scratch(kind))


def _compare_programs(cluster: Client, theirs: Program, ours: Program, is_mariadb: bool) -> Iterator[str]:
    words = split_program(ours)
    if split_program(theirs) != words and split_program(_reprint_program(cluster, theirs)) != words:
        yield f"SHOW CREATE {theirs.kind} gives another text"
    # MariaDB has modes of its own, and expands combinations such as ANSI differently.
    if not is_mariadb and (modes := set(list_sql_modes(theirs)) ^ set(list_sql_modes(ours))):
        yield f"only one server runs it with sql_mode {','.join(sorted(modes))}"
    zones = [re.sub(r"^(SYSTEM|\+00:00)$", "UTC", item.settings.get("time_zone", "")) for item in (theirs, ours)]
    if zones[0] != zones[1]:
        yield f"its time zone is {zones[0]} on the source, and {zones[1]} in the cluster"


def _reprint_program(cluster: Client, program: Program) -> Program:
    """Return a program as the cluster would print it. A trigger is printed as it was written anyway."""
    kind = program.kind
    name = re.search(rf" {kind} ({_NAME}(?:\.{_NAME})?)", program.definition)
    if kind == "TRIGGER" or name is None:
        return program
    start, end = program.definition[: name.start(1)], program.definition[name.end(1) :]
    if kind == "VIEW":  # it would look for its functions in the scratch view's database
        end = _FUNCTION_CALL.sub(lambda call: call[1] or f"{quote_name(program.database)}.{call[0]}", end)
    definition = start + _quote_scratch(kind) + end
    with cluster.skip_binary_log():
        _drop_scratch(cluster, kind)
        if try_create_program(cluster, replace(program, definition=definition)) is not None:
            return program
        printed = show_definition(cluster, kind, STATE_DATABASE, _name_scratch(kind))[0]
        _drop_scratch(cluster, kind)
    scratch = _quote_scratch(kind) if kind == "VIEW" else quote_name(_name_scratch(kind))
    return replace(program, definition=printed.replace(scratch, name[1], 1))
