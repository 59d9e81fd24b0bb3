"""Finds the mixes of character sets and collations that are combined as Unicode here, but that MySQL refuses."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bound_tree.expressions import Expr, get_written
from aurora_mysql.sql.bound_tree.groups import GroupConcat
from aurora_mysql.sql.bound_tree.operators import BoundCase
from aurora_mysql.sql.functions.lookup import get_properties
from aurora_mysql.sql.functions.registry import ALL
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.type_rules.collations import EXPLICIT, IMPLICIT, find_literal_conflict, make_mix_error

#: The operands of these operators need one common collation.
_COMPARISONS = word_set("eq neq lt lte gt gte")
_SHOWN_BYTES = 6


def find_refused_mix(e: Expr, connection_charset: str) -> MySQLError | None:
    """Return MySQL's error for the string operands of `e`, if their types and hexadecimal literals imply one."""
    if (conversion := get_properties(e.operation).converts) is not None:
        t = e.args[conversion.to].type
        if t.kind != "string" or (e.operation == "field" and not all(arg.type.textual for arg in e.args)):
            return None
        return _find_unconvertible(e.args[conversion.arguments], t.charset or connection_charset)
    operands = _list_combined(e)
    if any(one.type.has_bytes and one.operation not in ("literal", "introducer") for one in operands):
        return None
    texts = [one for one in operands if one.type.kind == "string"]
    explicit = [one for one in texts if one.operation == "collate"]
    if len(explicit) > 1 and explicit[0].type.charset == explicit[1].type.charset:
        return _find_conflict(explicit, EXPLICIT, e.operation)
    columns = [one for one in texts if one.origin and one.origin.relation and one.origin.relation.table]
    if e.type.conflict and len(columns) == len(texts) == 2 and texts[0].type.charset != texts[1].type.charset:
        return _find_conflict(columns, IMPLICIT, e.operation)
    is_choice = isinstance(e, BoundCase) or get_properties(e.operation).is_lazy
    if explicit or not columns or is_choice or isinstance(e, GroupConcat):
        return None  # MySQL doesn't check the bytes of these operands.
    charsets = {one.type.charset for one in texts if one.type.collation}
    return _find_unconvertible(operands, charsets.pop() or "binary") if len(charsets) == 1 else None


def find_literal_mix(e: Expr) -> MySQLError | None:
    """Return MySQL's error for literals of incompatible character sets among the operands of `e`."""
    conversion = get_properties(e.operation).converts
    if conversion is not None and conversion.includes_literals:
        return None
    return find_literal_conflict(e.operands, e.operation)


def find_malformed_literal(data: bytes, charset: str) -> MySQLError | None:
    """Return error 1300 if `charset` is a form of UTF-8 and `data` is not valid UTF-8."""
    if charset.startswith("utf8"):
        try:
            data.decode()
        except UnicodeDecodeError as error:
            return mysql_error(ER.INVALID_CHARACTER_STRING, charset, data[error.start : error.start + 3].hex().upper())
    return None


def _list_combined(e: Expr) -> Sequence[Expr]:
    if isinstance(e, BoundCase):
        return e.results
    if isinstance(e, GroupConcat):
        return list(map(get_written, e.args[: e.width]))
    combined = ALL if e.operation in _COMPARISONS else get_properties(e.operation).combines
    return () if combined is None else e.operands[combined]


def _find_conflict(operands: Sequence[Expr], level: int, operation: str) -> MySQLError | None:
    first, second = operands[0].type.collation, operands[1].type.collation
    return None if first == second else make_mix_error([(first, level), (second, level)], operation)


def _find_unconvertible(operands: Sequence[Expr], target: str) -> MySQLError | None:
    for e in operands:
        data, source = (e.operands[0] if e.operation == "introducer" else e).constant, e.type.charset or "binary"
        if isinstance(data, bytes) and not _can_convert(data, source, target):
            shown = "".join(chr(byte) if 32 <= byte < 127 else f"\\x{byte:02X}" for byte in data[:_SHOWN_BYTES])
            return mysql_error(ER.CANNOT_CONVERT_STRING, shown + "..." * (len(data) > _SHOWN_BYTES), source, target)
    return None


def _can_convert(data: bytes, source: str, target: str) -> bool:
    if source == "binary":
        return find_malformed_literal(data, target) is None
    if target not in (source, "binary"):
        try:
            data.decode(NON_UTF8_CODECS.get(source, "utf-8"), "ignore").encode(NON_UTF8_CODECS.get(target, "utf-8"))
        except UnicodeEncodeError:
            return False
    return True
