"""Write the statements that create, in the mirror, the tables and views that an account may see."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal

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
_SPELLED_NUMBER = re.compile(rf"('?)(?P<digits>{NUMBER.pattern})\1(::(smallint|bigint|numeric|real|double precision))?")
_SYSTEM_COLUMNS = ("tableoid", "xmin", "cmin", "xmax", "cmax", "ctid")
_PRIVILEGES = {
    "SELECT": "SELECT", "INSERT": "INSERT", "UPDATE": "UPDATE", "DELETE": "DELETE", "DROP": "TRUNCATE",
    "REFERENCES": "REFERENCES", "TRIGGER": "TRIGGER",
}  # fmt: skip
_INTEGERS = ("smallint", "integer", "bigint")


@dataclass
class Definition:
    """One relation for the mirror. Equal definitions create equal relations.

    Attributes:
        columns: the visible columns, by their PostgreSQL names. `positions` has their places in the source.
        statements: each is tried separately, so that one which PostgreSQL rejects omits only its own detail.
        foreign_keys: the parent's qualified name and the statement of each; they run when all tables exist.
    """

    source: Table | View = field(compare=False)
    schema: str
    name: str
    columns: dict[str, Column] = field(default_factory=dict)
    positions: list[int] = field(default_factory=list)
    index_names: dict[str, str] = field(default_factory=dict)
    sequence_name: str = ""
    statements: list[str] = field(default_factory=list)
    grants: list[str] = field(default_factory=list)
    foreign_keys: list[tuple[str, str]] = field(default_factory=list)

    @property
    def kind(self) -> str:
        return "TABLE" if isinstance(self.source, Table) else "VIEW"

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


def define_relations(
    sources: Sequence[tuple[Table | View, Sequence[Column]]],
    visibility: Visibility,
    role: str,
    previous: Mapping[str, Definition],
    schemas: Collection[str],
) -> dict[str, Definition]:
    """Return the definitions of visible tables and views, which come with all their columns, by qualified name."""
    taken: dict[str, set[str]] = defaultdict(set)
    definitions = {}
    # Names that need no truncation come first, so that they are never renumbered.
    for source, columns in sorted(sources, key=lambda pair: (len(pair[0].name.encode()), pair[0].name)):
        schema, name = names.split_name(source) if isinstance(source, Table) else ("", "")
        if schema not in schemas:
            schema, name = names.PUBLIC, source.name
        definitions[source.name] = definition = Definition(source, schema, names.claim_name(name, taken[schema]))
        _name_columns(definition, columns, visibility)
    for schema, in_schema in taken.items():
        _name_indexes_and_sequences([one for one in definitions.values() if one.schema == schema], in_schema)
    for definition in definitions.values():
        if isinstance(definition.source, Table):
            old = previous.get(definition.qualified_name)
            if old is not None and _shows_same_table(old, definition):
                definition.statements = old.statements
            else:
                definition.statements += _define_table(definition, definition.source)
            definition.foreign_keys += _define_foreign_keys(definition, definition.source, definitions)
        else:
            definition.statements.append(_define_view(definition, definition.source, visibility))
        definition.grants += _define_privileges(definition, visibility, quote_name(role))
    return {definition.qualified_name: definition for definition in definitions.values()}


def _shows_same_table(old: Definition, new: Definition) -> bool:
    has_same_names = old.index_names == new.index_names and old.sequence_name == new.sequence_name
    return old.source is new.source and old.positions == new.positions and has_same_names


def _name_columns(definition: Definition, columns: Sequence[Column], visibility: Visibility) -> None:
    source = definition.source
    is_visible = visibility.index_column_filter(source.database, source.name)
    declared = {column.name for column in (source.user_columns if isinstance(source, Table) else columns)}
    visible = {name for name in declared if is_visible(name)}
    valid = {name for name in visible if name == names.truncate_name(name) and name not in _SYSTEM_COLUMNS}
    taken = {*valid, *_SYSTEM_COLUMNS}
    for position, column in enumerate(columns):
        if column.name in visible:
            definition.columns[column.name if column.name in valid else names.claim_name(column.name, taken)] = column
            definition.positions.append(position)


def _name_indexes_and_sequences(definitions: Sequence[Definition], taken: set[str]) -> None:
    """Choose names that are unique in the schema. MySQL's index names are unique only in their table."""
    tables = [(definition, definition.source) for definition in definitions if isinstance(definition.source, Table)]
    indexes = [
        (definition, index, names.name_index(table, index))
        for definition, table in tables
        for index in (*table.indexes, *table.postgresql_indexes)
        if index.kind == "BTREE" and not names.is_support_index(index)
        if index.postgresql or definition.quote_columns(index.columns)
    ]
    uses = Counter([*taken, *(name for _, _, name in indexes)])
    for definition, index, name in sorted(indexes, key=lambda entry: uses[entry[2]]):
        preferred = name if uses[name] == 1 else f"{definition.name}_{name}"
        definition.index_names[index.name] = names.claim_name(preferred, taken)
    for definition, table in tables:
        if (column := table.auto_increment_column) is not None and definition.quote_columns([column.name]):
            usual = names.truncate_name(f"{table.name}_{column.name}", "_seq")
            definition.sequence_name = names.claim_name(names.read_annotations(table).get("sequence", usual), taken)


def _define_view(definition: Definition, view: View, visibility: Visibility) -> str:
    """Return a view with the right columns. If a dump takes it to PostgreSQL, reading it there is an error."""
    columns = ", ".join(f"NULL::{map_type(c.type)} AS {quote_name(name)}" for name, c in definition.columns.items())
    text = f"MySQL view: {view.definition}" if visibility.can_see_view_definition(view) else "MySQL view"
    return f"CREATE VIEW {definition.qualified_name} AS SELECT {columns} WHERE {quote_literal(text)}::text::boolean"


def _define_table(definition: Definition, table: Table) -> Iterator[str]:
    target, annotations = definition.qualified_name, names.read_annotations(table)
    # A generated column's expression may not fit, and the type may be gone if its creator couldn't see this table.
    variants: tuple[list[str], ...] = [], [], []
    for name, column in definition.columns.items():
        start, end, type_name = (
            quote_name(name),
            "" if column.nullable else " NOT NULL",
            _spell_type(column, annotations),
        )
        variants[0].append(f"{start} {type_name}{end}{_define_generation(definition, column)}")
        variants[1].append(f"{start} {type_name}{end}")
        variants[2].append(f"{start} {map_type(column.type)}{end}")
    for columns in dict.fromkeys(map(", ".join, variants)):
        yield f"CREATE TABLE IF NOT EXISTS {target} ({columns})"
    if table.comment:
        yield f"COMMENT ON TABLE {target} IS {quote_literal(table.comment)}"
    for name, column in definition.columns.items():
        if column.auto_increment:
            yield _define_sequence(definition, name, annotations.get("identity", "default"), names.read_start(table))
        elif default := _convert_default(column, annotations.get(f"default:{column.name}", "")):
            yield f"ALTER TABLE {target} ALTER {quote_name(name)} SET DEFAULT {default}"
        if column.comment:
            yield f"COMMENT ON COLUMN {target}.{quote_name(name)} IS {quote_literal(column.comment)}"
    for trigger in table.postgresql_triggers:
        yield define_trigger(trigger, trigger.events, target)
    for index in (*table.indexes, *table.postgresql_indexes):
        if index.name in definition.index_names:
            yield from _define_index(definition, index, annotations)
    for check in table.checks:
        if check.enforced and (condition := convert_to_postgresql(check.expression, definition.columns)):
            name = quote_name(names.name_constraint(table, check.name))
            yield f"ALTER TABLE {target} ADD CONSTRAINT {name} CHECK ({condition})"


def define_trigger(trigger: PostgresqlTrigger, events: Sequence[str], target: str) -> str:
    return (
        f"CREATE TRIGGER {quote_name(trigger.name)} {trigger.timing} {' OR '.join(events)} ON {target} {trigger.action}"
    )


def _spell_type(column: Column, annotations: Mapping[str, str]) -> str:
    usual, collation = get_type_name(column), ' COLLATE "C"' if f"collation:{column.name}" in annotations else ""
    synonym = "character varying" if usual == "text" else usual.replace("timestamp ", "timestamp(6) ")
    return (synonym if annotations.get(f"type:{column.name}") == synonym else usual) + collation


def _define_generation(definition: Definition, column: Column) -> str:
    """Return the GENERATED clause if PostgreSQL would compute the same values, because pg_dump then omits them."""
    if column.generated is None:
        return ""
    columns = definition.columns
    if not _CONCATENATION.fullmatch(column.generated):
        columns = {name: other for name, other in columns.items() if other.type.collation in (None, COLLATION)}
    expression = convert_to_postgresql(column.generated, columns)
    return f" GENERATED ALWAYS AS ({expression}) STORED" if expression else ""


def _define_sequence(definition: Definition, column_name: str, identity: str, start: int) -> str:
    sequence, column = definition.qualify(definition.sequence_name), quote_name(column_name)
    alter = f"ALTER TABLE {definition.qualified_name} ALTER {column}"
    type_name = map_type(definition.columns[column_name].type)
    if identity != "serial" and type_name in _INTEGERS:
        when = "ALWAYS" if identity == "always" else "BY DEFAULT"
        return f"{alter} ADD GENERATED {when} AS IDENTITY (SEQUENCE NAME {sequence} START {start})"
    return (
        f"CREATE SEQUENCE {sequence} AS {type_name if type_name in _INTEGERS else 'bigint'} START {start} "
        f"OWNED BY {definition.qualified_name}.{column}; {alter} SET DEFAULT nextval({quote_literal(sequence)})"
    )


def _convert_default(column: Column, spelling: str) -> str | None:
    if column.postgresql is not None and column.postgresql.default:
        return column.postgresql.default
    default, type_name = column.default, map_type(column.type)
    if default is None:
        return None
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
    return quote_literal(f"\\x{value.hex()}" if type_name == "bytea" else value.decode(errors="replace"))


def _define_index(definition: Definition, index: Index, annotations: Mapping[str, str]) -> Iterator[str]:
    target, name = definition.qualified_name, quote_name(definition.index_names[index.name])
    columns = definition.quote_columns(index.columns)
    if index.postgresql.startswith("USING "):
        yield f"CREATE {'UNIQUE ' if index.unique else ''}INDEX {name} ON {target} {index.postgresql}"
    elif index.postgresql:
        yield f"ALTER TABLE {target} ADD CONSTRAINT {name} {index.postgresql}"
    elif index.unique and f"index:{index.name}" not in annotations:
        kind = "PRIMARY KEY" if index.name == "PRIMARY" else "UNIQUE"
        yield f"ALTER TABLE {target} ADD CONSTRAINT {name} {kind} ({', '.join(columns)})"
    else:
        pattern = annotations.get(f"pattern:{index.name}")
        parts = [
            f"{column} {quote_name(pattern) if pattern else ''} {'DESC' if part.descending else ''}"
            for column, part in zip(columns, index.parts, strict=True)
        ]
        yield f"CREATE {'UNIQUE ' if index.unique else ''}INDEX {name} ON {target} ({', '.join(parts)})"
    if index.comment:
        yield f"COMMENT ON INDEX {quote_name(definition.schema)}.{name} IS {quote_literal(index.comment)}"


def _define_foreign_keys(
    definition: Definition, table: Table, definitions: Mapping[str, Definition]
) -> Iterator[tuple[str, str]]:
    for key in table.foreign_keys:
        parent = definitions.get(key.ref_table) if key.ref_database == table.database else None
        columns = definition.quote_columns(key.columns)
        if parent is not None and columns and (referenced := parent.quote_columns(key.ref_columns)):
            name = quote_name(names.name_constraint(table, key.name))
            statement = (
                f"ALTER TABLE {definition.qualified_name} ADD CONSTRAINT {name} FOREIGN KEY ({', '.join(columns)}) "
                f"REFERENCES {parent.qualified_name} ({', '.join(referenced)}) "
                f"ON DELETE {key.on_delete} ON UPDATE {key.on_update}"
                + (f" DEFERRABLE INITIALLY {key.deferral}" if key.deferral else "")
            )
            yield parent.qualified_name, statement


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
