"""Parse PARTITION BY and the partition clauses of ALTER TABLE."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.catalog.partitions import MAXVALUE, Partition, Partitioning, split_values
from aurora_mysql.errors import ER, MySQLError, mysql_error, unsupported
from aurora_mysql.sql.parse.ddl.columns import parse_enclosed_list
from aurora_mysql.sql.parse.ddl.stored_expressions import canonicalize
from aurora_mysql.sql.parse.grammar.statements import check_expression, parse_enclosed_expression
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

_OPTIONS = {"ENGINE", "MAX_ROWS", "MIN_ROWS", "TABLESPACE", "NODEGROUP"}
MAINTENANCE_ACTIONS = ("ANALYZE", "CHECK", "OPTIMIZE")


@dataclass
class PartitionAction:
    """A partition clause of ALTER TABLE.

    `kind` is BY, REMOVE, ADD, DROP, TRUNCATE, REORGANIZE, COALESCE, EXCHANGE, REBUILD, ANALYZE, CHECK or OPTIMIZE.
    `names` is None for ALL.
    `values` is the VALUES form of `new_partitions` (see :func:`check_values_clause`).
    `count` belongs to ADD PARTITION PARTITIONS and COALESCE, and the table `other` to EXCHANGE.
    """

    kind: str
    names: list[str] | None = None
    new_partitions: tuple[Partition, ...] = ()
    values: str = ""
    count: int = 0
    partitioning: Partitioning | None = None
    other: tuple[str, str] = ("", "")


def parse_partition_by(cur: TokenCursor) -> Partitioning:
    """Parse a ``PARTITION BY`` clause.

    Raises:
        MySQLError: 1064; 1492 for RANGE or LIST without definitions.
    """
    cur.expect_word("PARTITION", "BY")
    method, expression = _parse_method(cur)
    count = cur.expect_integer() if cur.accept_word("PARTITIONS") else 0
    sub_method, sub_expression, sub_count = "", "", 0
    if cur.accept_word("SUBPARTITION", "BY"):
        sub_method, sub_expression = _parse_method(cur)
        sub_count = cur.expect_integer() if cur.accept_word("SUBPARTITIONS") else 0
    partitions, values = _parse_definitions(cur, sub_count) if cur.peek_op("(") else ((), "")
    if sub_method and not sub_count:
        sub_count = max([1, *(len(partition.subpartitions) for partition in partitions)])
    check_values_clause(method, values)
    if not partitions and method.split()[0] in ("RANGE", "LIST"):
        raise mysql_error(ER.PARTITIONS_MUST_BE_DEFINED_ERROR, method.split()[0])
    if partitions and count and count != len(partitions):
        raise mysql_error(ER.PARTITION_WRONG_NO_PART_ERROR)
    numbered = tuple(Partition(f"p{n}") for n in range(count or 1))
    return Partitioning(
        method, expression, partitions or numbered, bool(partitions), sub_method, sub_expression, sub_count
    )


def _parse_method(cur: TokenCursor) -> tuple[str, str]:
    linear = "LINEAR " if cur.accept_word("LINEAR") else ""
    word = cur.expect_any("HASH", "KEY") if linear else cur.expect_any("HASH", "KEY", "RANGE", "LIST")
    if word == "KEY" and cur.accept_word("ALGORITHM"):
        cur.expect_op("=")
        cur.expect_integer()
    columns = " COLUMNS" if word in ("RANGE", "LIST") and cur.accept_word("COLUMNS") else ""
    if word != "KEY" and not columns:
        return f"{linear}{word}", parse_enclosed_expression(cur)
    start = cur.position + 1
    parse_enclosed_list(cur, cur.expect_ident, allow_empty=not columns)
    return f"{linear}{word}{columns}", cur.text_between(start, cur.position - 1)


def _parse_values(cur: TokenCursor) -> str:
    """Parse parenthesized constants and return their SQL text. Raises 1064, or 1054 for a column name."""
    start = cur.position
    source = cur.skip_parentheses()
    constants = " ".join("0" if token.upper == MAXVALUE else token.text for token in cur.tokens[start : cur.position])
    check_expression(constants)
    canonicalize(constants, None, lambda name: mysql_error(ER.BAD_FIELD_ERROR, name, "partition function"))
    return source


def check_values_clause(method: str, values: str) -> None:
    """Raise 1480 if the VALUES form `values` (LESS THAN, IN or '') does not fit the partitioning method."""
    required = "RANGE" if values == "LESS THAN" else "LIST"
    if values and required not in method:
        raise mysql_error(ER.PARTITION_WRONG_VALUES_ERROR, required, values)


def _parse_definitions(cur: TokenCursor, sub_count: int = 0) -> tuple[tuple[Partition, ...], str]:
    """Parse partition definitions. Return them with their VALUES form: LESS THAN, IN or ''.

    All must name the same number of subpartitions: none, or `sub_count` unless that is 0.
    """
    cur.expect_op("(")
    partitions: list[Partition] = []
    kinds: set[str] = set()
    while not partitions or cur.accept_op(","):
        partition, kind = _parse_definition(cur)
        partitions.append(partition)
        named = len(partition.subpartitions)
        if named != len(partitions[0].subpartitions) or (named and sub_count and named != sub_count):
            # MySQL's parser reports the text of 1485 as a syntax error.
            reason = mysql_error(ER.PARTITION_WRONG_NO_SUBPART_ERROR).message
            raise MySQLError(ER.PARSE_ERROR, "42000", f"{reason} in partition '{partition.name}'")
        kinds.add(kind)
    cur.expect_op(")")
    if len(kinds) > 1:
        required = ("RANGE", "LESS THAN") if "LESS THAN" in kinds else ("LIST", "IN")
        raise mysql_error(ER.PARTITION_REQUIRES_VALUES_ERROR, *required)
    return tuple(partitions), kinds.pop()


def _normalize_bounds(text: str) -> str:
    """Normalize the spelling of MAXVALUE in the values of LESS THAN."""
    values = split_values(text)
    if not any(value.upper() == MAXVALUE for value in values):
        return text
    return ", ".join(MAXVALUE if value.upper() == MAXVALUE else value for value in values)


def _parse_definition(cur: TokenCursor) -> tuple[Partition, str]:
    cur.expect_word("PARTITION")
    name, kind, values = cur.expect_ident(), "", ""
    if cur.accept_word("VALUES", "LESS", "THAN"):
        kind, values = "LESS THAN", MAXVALUE if cur.accept_word(MAXVALUE) else _normalize_bounds(_parse_values(cur))
    elif cur.accept_word("VALUES", "IN"):
        kind, values = "IN", _parse_values(cur)
    comment = _parse_options(cur, "")
    subpartitions = parse_enclosed_list(cur, lambda: _parse_subpartition(cur, comment)) if cur.peek_op("(") else []
    return Partition(name, values, comment, tuple(subpartitions)), kind


def _parse_subpartition(cur: TokenCursor, inherited_comment: str) -> Partition:
    cur.expect_word("SUBPARTITION")
    return Partition(cur.expect_ident(), comment=_parse_options(cur, inherited_comment))


def _parse_options(cur: TokenCursor, comment: str) -> str:
    """Parse the options of a partition or subpartition. Return its comment, for which `comment` is the default."""
    while True:
        cur.accept_word("STORAGE")
        if cur.accept_word("COMMENT"):
            cur.accept_op("=")
            comment = cur.expect_string()
        elif cur.accept_any("DATA", "INDEX"):
            raise unsupported("DATA DIRECTORY")
        elif cur.accept_any(*_OPTIONS):
            cur.accept_op("=")
            cur.expect_option()
        else:
            return comment


def parse_partition_action(cur: TokenCursor) -> PartitionAction | None:
    """Parse a partition clause of ALTER TABLE. Return None, consuming nothing, if another clause follows.

    Raises:
        MySQLError: 1064; 1235 for DISCARD and IMPORT.
    """
    if cur.peek_word("PARTITION", "BY"):
        return PartitionAction("BY", partitioning=parse_partition_by(cur))
    if cur.accept_word("REMOVE", "PARTITIONING"):
        return PartitionAction("REMOVE")
    following = cur.peek(1)
    if following is None or following.upper != "PARTITION":
        return None
    if cur.accept_word("EXCHANGE", "PARTITION"):
        name = cur.expect_ident()
        cur.expect_word("WITH", "TABLE")
        action = PartitionAction("EXCHANGE", [name], other=cur.expect_name())
        if cur.accept_any("WITH", "WITHOUT"):
            cur.expect_word("VALIDATION")
        return action
    word = cur.accept_any("ADD", "DROP", "TRUNCATE", "REORGANIZE", "COALESCE", "REBUILD", *MAINTENANCE_ACTIONS)
    if word is None:
        if cur.peek_any("DISCARD", "IMPORT", "REPAIR"):
            raise unsupported(f"ALTER TABLE ... {cur.next().upper} PARTITION")
        return None
    cur.expect_word("PARTITION")
    if word == "ADD":
        if cur.accept_word("PARTITIONS"):
            return PartitionAction(word, count=cur.expect_integer())
        return PartitionAction(word, None, *_parse_definitions(cur))
    if word == "COALESCE":
        return PartitionAction(word, count=cur.expect_integer())
    names = None
    if not cur.accept_word("ALL") and not (word == "REORGANIZE" and cur.at_end):
        names = cur.parse_list(cur.expect_ident)
    if word == "REORGANIZE":
        cur.expect_word("INTO")
        return PartitionAction(word, names, *_parse_definitions(cur))
    return PartitionAction(word, names)
