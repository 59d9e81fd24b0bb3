"""Write the statements that create a table or a view of the engine in the mirror."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import NamedTuple
from urllib.parse import unquote

import numpy as np

from aurora_mysql.catalog.model import Column, Index, Table, View
from aurora_mysql.catalog.postgresql import PostgresqlTrigger
from aurora_mysql.postgresql.lexer import quote_literal, quote_name
from aurora_mysql.postgresql.mirror import names
from aurora_mysql.postgresql.mirror.column_types import COLLATION, get_type_name, map_type
from aurora_mysql.postgresql.mirror.expressions import NUMBER, convert_to_postgresql
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.parse.tokens.lexer import tokenize

_NOW = r"now\(\)|CURRENT_TIMESTAMP"
#: The ways to write the transaction's start time as a default.
CURRENT_TIME = re.compile(r"now\(\)|transaction_timestamp\(\)|(CURRENT_TIMESTAMP|LOCALTIMESTAMP)(\(6\))?")
UTC_TIME = re.compile(rf"timezone\('(utc|UTC)'::text, ({_NOW})\)|\(({_NOW}) AT TIME ZONE '(utc|UTC)'::text\)")
RANDOM_UUID = re.compile(r"gen_random_uuid\(\)|uuidv4\(\)|\w+\.uuid_generate_v4\(\)")
_MYSQL_CURRENT_TIME = re.compile(r"(?i)(CURRENT_TIMESTAMP|now)(\(\d?\))?")
#: A MySQL expression that compares nothing, so that collations don't affect it.
_CONCATENATION = re.compile(r"concat\((`[^`]*`|'[^']*'|_utf8mb4|[, ])*\)")
_SPELLED_NUMBER = re.compile(
    rf"('?)(?P<digits>{NUMBER.pattern})\1(::(smallint|integer|bigint|numeric|real|double precision))?"
)
_SPELLED_NULL = re.compile(
    r"NULL::(character varying|bpchar|numeric|bit varying|\"bit\"|time(stamp)? with(out)? time zone)"
)
_STRING_TYPES = ("text", "character varying", "bpchar")
_PRIVILEGES = {
    "SELECT": "SELECT", "INSERT": "INSERT", "UPDATE": "UPDATE", "DELETE": "DELETE", "DROP": "TRUNCATE",
    "REFERENCES": "REFERENCES", "TRIGGER": "TRIGGER",
}  # fmt: skip
_INTEGERS = ("smallint", "integer", "bigint")


class Detail(NamedTuple):
    """A statement adds one detail to a table, and `undo` removes it. Without `undo`, the table must be dropped."""

    statement: str
    undo: str = ""
    #: The qualified name of a foreign key's parent.
    parent: str = ""


@dataclass
class Definition:
    """One relation for the mirror. Equal definitions create equal relations.

    Attributes:
        columns: the visible columns, by their PostgreSQL names. `positions` has their places in the source.
        clauses: the definition of each of those columns, without NOT NULL.
        not_null_names: the NOT NULL constraints that don't have the usual name, by their columns.
        creations: the statements that create the relation. The first one that PostgreSQL accepts has an effect.
        details: each is tried separately, so that one which PostgreSQL rejects omits only itself.
    """

    source: Table | View = field(compare=False)
    schema: str
    name: str
    columns: dict[str, Column] = field(default_factory=dict)
    positions: list[int] = field(default_factory=list)
    index_names: dict[str, str] = field(default_factory=dict)
    sequence_name: str = ""
    clauses: list[str] = field(default_factory=list)
    not_null_names: dict[str, str] = field(default_factory=dict)
    creations: list[str] = field(default_factory=list)
    details: list[Detail] = field(default_factory=list)
    grants: list[str] = field(default_factory=list)
    foreign_keys: list[Detail] = field(default_factory=list)

    @property
    def kind(self) -> str:
        if isinstance(self.source, View):
            return "VIEW"
        return "MATERIALIZED VIEW" if self.source.postgresql.query else "TABLE"

    @property
    def qualified_name(self) -> str:
        return self.qualify(self.name)

    def qualify(self, name: str) -> str:
        """Return the SQL for a relation in the same schema."""
        return f"{quote_name(self.schema)}.{quote_name(name)}"

    def quote_columns(self, mysql_names: Sequence[str]) -> list[str]:
        """Return the PostgreSQL names of columns, or nothing if one of them is not visible."""
        shown = {column.name: quote_name(name) for name, column in self.columns.items()}
        return [shown[name] for name in mysql_names] if shown.keys() >= set(mysql_names) else []


def add_statements(definition: Definition, visibility: Visibility, role: str) -> None:
    """Complete a definition that has its names, except for its foreign keys."""
    source = definition.source
    if isinstance(source, Table):
        annotations = names.read_annotations(source)
        _define_table(definition, source, annotations)
        definition.details += _define_details(definition, source, annotations)
    else:
        definition.creations.append(_define_view(definition, source, visibility))
    definition.grants += _define_privileges(definition, visibility, quote_name(role))


def _define_view(definition: Definition, view: View, visibility: Visibility) -> str:
    """Return a view with the right columns. If a dump takes it to PostgreSQL, reading it there is an error."""
    columns = ", ".join(f"NULL::{map_type(c.type)} AS {quote_name(name)}" for name, c in definition.columns.items())
    text = f"MySQL view: {view.definition}" if visibility.can_see_view_definition(view) else "MySQL view"
    return f"CREATE VIEW {definition.qualified_name} AS SELECT {columns} WHERE {quote_literal(text)}::text::boolean"


def _define_table(definition: Definition, table: Table, annotations: Mapping[str, str]) -> None:
    target = definition.qualified_name
    # A generated column's expression may not fit, and the type may be gone if its creator couldn't see this table.
    variants: tuple[list[str], ...] = [], [], []
    for name, column in definition.columns.items():
        plain = f"{quote_name(name)} {_spell_type(column, annotations)}"
        definition.clauses.append(plain + _define_generation(definition, column))
        end = "" if column.nullable else " NOT NULL"
        label = ""
        if end and (constraint := annotations.get(f"not_null:{column.name}")):
            definition.not_null_names[name] = constraint
            label = f" CONSTRAINT {quote_name(constraint)}"
        variants[0].append(definition.clauses[-1] + label + end)
        variants[1].append(plain + end)
        variants[2].append(f"{quote_name(name)} {map_type(column.type)}{end}")
    if table.postgresql.query:
        # The account may be unable to see the query's tables, or a MySQL client may have changed their types.
        types = quote_literal(", ".join(map(get_type_name, definition.columns.values())))
        definition.creations.append(
            f"CREATE MATERIALIZED VIEW {target} ({', '.join(map(quote_name, definition.columns))}) "
            f"AS {table.postgresql.query} WITH NO DATA; CALL mirror_require_types({quote_literal(target)}, {types})"
        )
    definition.creations += [
        f"CREATE TABLE IF NOT EXISTS {target} ({one})" for one in dict.fromkeys(map(", ".join, variants))
    ]


def _define_details(definition: Definition, table: Table, annotations: Mapping[str, str]) -> Iterator[Detail]:
    target = definition.qualified_name
    alter = f"ALTER TABLE {target}"
    if table.comment:
        yield _define_comment(f"{definition.kind} {target}", table.comment)
    if table.postgresql.has_row_security:
        yield Detail(f"{alter} ENABLE ROW LEVEL SECURITY", f"{alter} DISABLE ROW LEVEL SECURITY")
    for name, column in definition.columns.items():
        if column.auto_increment:
            identity = annotations.get("identity", "default")
            yield Detail(_define_sequence(definition, name, identity, table))
        elif default := _convert_default(column, annotations.get(f"default:{column.name}", "")):
            start = f"{alter} ALTER {quote_name(name)}"
            yield Detail(f"{start} SET DEFAULT {default}", f"{start} DROP DEFAULT")
        if column.comment:
            yield _define_comment(f"COLUMN {target}.{quote_name(name)}", column.comment)
    for trigger in table.postgresql_triggers:
        yield _define_trigger(trigger, target)
    for index in (*table.indexes, *table.postgresql_indexes):
        if index.name in definition.index_names:
            yield _define_index(definition, index, annotations)
    for check in table.checks:
        if check.enforced and (condition := convert_to_postgresql(check.expression, definition.columns)):
            yield _define_constraint(target, names.name_constraint(table, check.name), f"CHECK ({condition})")
    for rule in table.postgresql.checks:
        yield _define_constraint(
            target, rule.name, f"CHECK ({rule.expression}){'' if rule.is_validated else ' NOT VALID'}"
        )
    for key, text in annotations.items():
        if key.startswith(("comment:CONSTRAINT:", "comment:TRIGGER:")):
            _, kind, name = key.split(":", 2)
            yield _define_comment(f"{kind} {quote_name(name)} ON {target}", unquote(text))


def _define_comment(subject: str, text: str) -> Detail:
    return Detail(f"COMMENT ON {subject} IS {quote_literal(text)}", f"COMMENT ON {subject} IS NULL")


def _define_constraint(target: str, name: str, text: str) -> Detail:
    alter = f"ALTER TABLE {target}"
    return Detail(f"{alter} ADD CONSTRAINT {quote_name(name)} {text}", f"{alter} DROP CONSTRAINT {quote_name(name)}")


def _define_trigger(trigger: PostgresqlTrigger, target: str) -> Detail:
    name = quote_name(trigger.name)
    kind = "CONSTRAINT TRIGGER" if trigger.is_constraint else "TRIGGER"
    statement = f"CREATE {kind} {name} {trigger.timing} {' OR '.join(trigger.events)} ON {target} {trigger.action}"
    if not trigger.is_enabled:
        statement += f"; ALTER TABLE {target} DISABLE TRIGGER {name}"
    return Detail(statement, f"DROP TRIGGER {name} ON {target}")


def _spell_type(column: Column, annotations: Mapping[str, str]) -> str:
    usual, collation = get_type_name(column), ' COLLATE "C"' if f"collation:{column.name}" in annotations else ""
    synonym = "character varying" if usual == "text" else usual.replace("timestamp ", "timestamp(6) ")
    return (synonym if annotations.get(f"type:{column.name}") == synonym else usual) + collation


def _define_generation(definition: Definition, column: Column) -> str:
    """Return the GENERATED clause if PostgreSQL would compute the same values, because pg_dump then omits them."""
    if column.postgresql is not None and column.postgresql.generated:
        return f" GENERATED ALWAYS AS ({column.postgresql.generated}) STORED"
    if column.generated is None:
        return ""
    columns = definition.columns
    if not _CONCATENATION.fullmatch(column.generated):
        columns = {name: other for name, other in columns.items() if other.type.collation in (None, COLLATION)}
    expression = convert_to_postgresql(column.generated, columns)
    return f" GENERATED ALWAYS AS ({expression}) STORED" if expression else ""


def _define_sequence(definition: Definition, column_name: str, identity: str, table: Table) -> str:
    start, minimum = names.read_start(table), names.read_minimum(table)
    sequence, column = definition.qualify(definition.sequence_name), quote_name(column_name)
    alter = f"ALTER TABLE {definition.qualified_name} ALTER {column}"
    type_name = map_type(definition.columns[column_name].type)
    if identity != "serial" and type_name in _INTEGERS:
        when = "ALWAYS" if identity == "always" else "BY DEFAULT"
        return f"{alter} ADD GENERATED {when} AS IDENTITY (SEQUENCE NAME {sequence} START {start} MINVALUE {minimum})"
    if (maximum := names.read_maximum(table)) is not None:
        type_name = names.SEQUENCE_TYPES[maximum]
    return (
        f"CREATE SEQUENCE {sequence} AS {type_name if type_name in _INTEGERS else 'bigint'} START {start} "
        f"OWNED BY {definition.qualified_name}.{column}; {alter} SET DEFAULT nextval({quote_literal(sequence)})"
    )


def _convert_default(column: Column, spelling: str) -> str | None:
    if column.postgresql is not None and column.postgresql.default:
        return column.postgresql.default
    default, type_name = column.default, map_type(column.type)
    if default is None:
        return spelling if _SPELLED_NULL.fullmatch(spelling) else None
    if _MYSQL_CURRENT_TIME.fullmatch(default):
        return spelling if CURRENT_TIME.fullmatch(spelling) else "CURRENT_TIMESTAMP"
    if default.startswith("utc_timestamp(") and UTC_TIME.fullmatch(spelling):
        return spelling
    if default == "curdate()":
        return "CURRENT_DATE"
    if NUMBER.fullmatch(default) and type_name != "boolean":
        spelled, parse = _SPELLED_NUMBER.fullmatch(spelling), np.float32 if type_name == "real" else Decimal
        return spelling if spelled and parse(spelled["digits"]) == parse(default) else default
    first, *rest = tokenize(default.removeprefix(f"_{column.type.charset or 'utf8mb4'} "))
    if column.default_is_expr and (rest or first.kind in ("word", "ident")):
        return convert_to_postgresql(default, {})
    value = first.value if isinstance(first.value, bytes) else (default if rest else str(first.value)).encode()
    if column.type.name == "bit" and not isinstance(first.value, int):
        return str(int.from_bytes(value))
    literal = quote_literal(f"\\x{value.hex()}" if type_name == "bytea" else value.decode(errors="replace"))
    return spelling if spelling in (f"{literal}::{name}" for name in _STRING_TYPES) else literal


def _define_index(definition: Definition, index: Index, annotations: Mapping[str, str]) -> Detail:
    target = definition.qualified_name
    name = definition.index_names[index.name]
    columns = definition.quote_columns(index.columns)
    create = f"CREATE {'UNIQUE ' if index.unique else ''}INDEX {quote_name(name)} ON {target}"
    drop = f"DROP INDEX {definition.qualify(name)}"
    if index.postgresql.startswith("USING "):
        detail = Detail(f"{create} {index.postgresql}", drop)
    elif index.postgresql:
        detail = _define_constraint(target, name, index.postgresql)
    elif index.unique and f"index:{index.name}" not in annotations:
        kind = "PRIMARY KEY" if index.name == "PRIMARY" else "UNIQUE"
        detail = _define_constraint(target, name, f"{kind} ({', '.join(columns)})")
    else:
        pattern = annotations.get(f"pattern:{index.name}")
        parts = [
            f"{column} {quote_name(pattern) if pattern else ''} {'DESC' if part.descending else ''}"
            for column, part in zip(columns, index.parts, strict=True)
        ]
        detail = Detail(f"{create} ({', '.join(parts)})", drop)
    if index.comment:
        comment = _define_comment(f"INDEX {definition.qualify(name)}", index.comment)
        return detail._replace(statement=f"{detail.statement}; {comment.statement}")
    return detail


def define_foreign_keys(definition: Definition, definitions: Mapping[str, Definition]) -> Iterator[Detail]:
    """Yield the keys whose parents are among `definitions`, which are keyed by their MySQL names."""
    table = definition.source
    for key in table.foreign_keys if isinstance(table, Table) else ():
        assert isinstance(table, Table)
        parent = definitions.get(key.ref_table) if key.ref_database == table.database else None
        columns = definition.quote_columns(key.columns)
        if parent is not None and columns and (referenced := parent.quote_columns(key.ref_columns)):
            order = names.read_key_order(table, key)
            columns = [columns[at] for at in order]
            referenced = [referenced[at] for at in order]
            text = (
                f"FOREIGN KEY ({', '.join(columns)}) REFERENCES {parent.qualified_name} ({', '.join(referenced)}) "
                f"ON DELETE {key.on_delete} ON UPDATE {key.on_update}"
                + (f" DEFERRABLE INITIALLY {key.deferral}" if key.deferral else "")
                + ("" if key.is_validated else " NOT VALID")
            )
            detail = _define_constraint(definition.qualified_name, names.name_constraint(table, key.name), text)
            yield detail._replace(parent=parent.qualified_name)


def _define_privileges(definition: Definition, visibility: Visibility, role: str) -> Iterator[str]:
    """Leave the role only the account's privileges. It is the owner, so that it can try DDL."""
    source, target = definition.source, definition.qualified_name
    held = visibility.privileges_on(source.database, source.name)
    missing = [privilege for mysql_name, privilege in _PRIVILEGES.items() if mysql_name not in held]
    if not missing:
        return
    yield f"REVOKE {', '.join(missing)} ON {target} FROM {role}"
    list_privileges = visibility.column_privileges(source.database, source.name)
    for name, column in definition.columns.items():
        for privilege in list_privileges(column.name).upper().split(","):
            if privilege in missing:
                yield f"GRANT {privilege} ({quote_name(name)}) ON {target} TO {role}"
