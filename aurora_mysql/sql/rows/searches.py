"""Compiles the search of a table."""

from __future__ import annotations

from collections.abc import Iterable

from aurora_mysql.catalog.duckdb_schema import needs_collation_key
from aurora_mysql.catalog.model import Table
from aurora_mysql.sql.plan.indexes import TableIndex, describe_indexes
from aurora_mysql.sql.plan.restrictions import Restriction
from aurora_mysql.sql.plan.searches import Range, Search
from aurora_mysql.sql.rows.assembler import Assembler, Data, Register
from aurora_mysql.sql.rows.expressions import ExpressionCompiler


def describe_index(code: Assembler, table: Table, number: int, positions: Iterable[int], *, is_sorted: bool) -> Data:
    """Describe the leading columns of a stored index, which has the sort keys of strings if it `is_sorted`."""
    kinds, positions = describe_indexes(table).layout.kinds, tuple(positions)
    parts = []
    for position in positions:
        column = table.columns[position]
        collation = (
            code.add_collation(column.type.collation) if needs_collation_key(column) and column.type.collation else None
        )
        parts.append(
            {
                "position": position,
                "kind": kinds[position],
                "collation": collation,
                "is_sorted": is_sorted and collation is not None,
            }
        )
    return {
        "table": table.id,
        "number": number,
        "parts": parts,
        "is_whole_key": number == 0 and positions == table.key_positions,
    }


def compile_choices(compiler: ExpressionCompiler, restriction: Restriction) -> Data:
    code = compiler.code
    if restriction.list_index is not None:
        return {"Buffer": compiler.load_list(restriction.list_index)}
    if restriction.query is not None:
        buffer = code.make_buffer()
        compiler.emit_query(restriction.query, lambda compile_row: code.emit("Append", buffer, compile_row()))
        return {"Buffer": buffer}
    values = compiler.compile_all(restriction.values)
    return {"NullSafe": values[0]} if restriction.role == "null_safe" else {"Values": values}


def _compile_range(compiler: ExpressionCompiler, searched: Range) -> Data:
    bounds = {"low": searched.low, "high": searched.high}
    return {
        "prefix": [compile_choices(compiler, one) for one in searched.prefix],
        **{name: [compiler.compile(one.values[0]), one.is_included] for name, one in bounds.items() if one},
        "starts_with": searched.starts_with and compiler.compile(searched.starts_with.values[0]),
    }


def _compile_scan(compiler: ExpressionCompiler, table: Table, index: TableIndex, ranges: Iterable[Range]) -> Data:
    return {
        "index": describe_index(compiler.code, table, index.number, index.positions, is_sorted=index.number > 0),
        "ranges": [_compile_range(compiler, one) for one in ranges],
    }


def is_key_lookup(search: Search) -> bool:
    """Return True if the search gives one primary key, in values that have the types of its columns."""
    if not (search.is_one_row and search.index.is_primary and search.only_range):
        return False
    kinds = describe_indexes(search.table).layout.kinds
    wanted = {"int": ("int", "uint"), "unsigned": ("int", "uint"), "text": ("string",), "bytes": ("binary",)}
    return all(one.values[0].type.kind in wanted.get(kinds[one.position], ()) for one in search.only_range.prefix)


def compile_search(compiler: ExpressionCompiler, search: Search, wanted: Register | None) -> Data:
    """Emit the instructions for the searched values, and return the operand of `Seek`."""
    code, is_fetched = compiler.code, is_key_lookup(search)
    scans = [_compile_scan(compiler, search.table, *scan) for scan in search.scans]
    code.use_table(search.table, is_scanned=not search.is_restricted and wanted is None, is_fetched=is_fetched)
    fetch = None
    if is_fetched:
        fetch = [code.add_call(search.table), [choices["Values"][0] for choices in scans[0]["ranges"][0]["prefix"]]]
    return {"scans": scans, "backwards": search.backwards, "wanted": wanted, "fetch": fetch}
