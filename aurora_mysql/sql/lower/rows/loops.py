"""Compiles the nested loops that the access planner has chosen for a block."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from functools import partial
from itertools import repeat

from aurora_mysql.core.programs import instructions
from aurora_mysql.core.programs import searches as native
from aurora_mysql.core.programs.operands import BufferId, Register
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.predicates import Comparison
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.relations import ROW_NUMBER, Source
from aurora_mysql.sql.bound_tree.sources import CurrentRow, DerivedSource, SuppliedSource, TableSource
from aurora_mysql.sql.lower.rows.compiler import ExpressionCompiler
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.lower.rows.searches import compile_search, describe_reading
from aurora_mysql.sql.plan.catalog_reads import HashKey, list_hash_keys
from aurora_mysql.sql.plan.covering import (
    find_covering,
    is_anti_join,
    list_implied,
    list_null_rejections,
    reads_entries,
)
from aurora_mysql.sql.plan.dependencies import STATE, VOLATILE
from aurora_mysql.sql.plan.joins import BlockPlan, Loop, Loops
from aurora_mysql.sql.plan.searches import Search

#: Emits the instructions for one row. They end by falling through.
Body = Callable[[], None]


class LoopCompiler:
    """Gives the columns of a block's tables their registers. `later` are the expressions that follow the loops.

    Attributes:
        live: the registers of the columns that `later` reads.
        filled: the derived tables that are computed before the loops.
        counted: the loops whose first rows the block only counts.
    """

    def __init__(self, compiler: ExpressionCompiler, plans: Sequence[BlockPlan], later: Sequence[Expr]) -> None:
        self._compiler, self._code = compiler, compiler.code
        kept = compiler.planner.dependencies.find_all(later, compiler.merged)
        evaluated: list[Expr | Query] = []
        for plan in plans:
            evaluated += plan.loops.list_expressions()
        #: The positions of the columns that the block reads.
        self._used: dict[object, set[int]] = defaultdict(set)
        for owner, position in kept | compiler.planner.dependencies.find_all(evaluated, compiler.merged):
            self._used[owner].add(position)
        self._evaluated = [*later, *evaluated]
        self.counted: dict[Loop, native.Counted] = {}
        self._registers: dict[Source, list[Register]] = {}
        self.filled: dict[Source, BufferId] = {}
        for source, _ in plans[0].loops.list_reads():
            if isinstance(source, CurrentRow):
                continue
            if not isinstance(source, TableSource | DerivedSource | SuppliedSource):
                raise NeedsDuckDB
            positions: Sequence[int] = range(1 + max(self._used[source], default=-1))
            if isinstance(source, DerivedSource | SuppliedSource):
                positions = [ROW_NUMBER, *range(max(source.width, len(positions)))]
            self._registers[source] = self._code.allocate_list(len(positions))
            compiler.columns.update(zip(zip(repeat(source), positions), self._registers[source], strict=True))
        self.live = sorted([compiler.columns[one] for one in kept if one[0] in self._registers])

    def emit(self, nest: Loops, body: Body, wanted: Register | None = None) -> None:
        """Emit loops, which the body probably leaves after `wanted` rows."""
        self.fill_derived_tables(nest, only_volatile=True)
        self._compiler.emit_if(nest.filters, partial(self._emit_loops, nest.loops, body, wanted))

    def fill_derived_tables(self, nest: Loops, *, only_volatile: bool) -> None:
        """Fill derived tables now. In one with RAND() or the like, every row of the outer loops must find the same."""
        for source, loop in nest.list_reads():
            if isinstance(source, DerivedSource) and self._can_fill(source, only_volatile):
                self.filled[source] = self._fill(source, loop.query)

    def compile_searches(
        self, source: TableSource, searches: Sequence[Search], wanted: Register | None
    ) -> list[native.Search]:
        """Compile searches, whose values become known, so that each is computed once."""
        compiler = self._compiler
        for search in searches:
            for restriction in search.restrictions:
                for value in () if restriction.repeated else restriction.values:
                    compiler.known[value] = compiler.compile(value)
        width = len(self._registers.get(source, ()))
        return list(map(partial(compile_search, compiler, source, wanted=wanted, width=width), searches))

    def _add_reading(self, loop: Loop, search: Search, described: native.Search) -> None:
        planner, merged, (scan,) = self._compiler.planner, self._compiler.merged, described["scans"]
        covering = None
        # Most searches fail this test, which is much cheaper than the analysis.
        if self._used[loop.source].issubset(search.index.positions):
            covering = find_covering(loop, search, self._evaluated, planner.dependencies, merged)
        can_count = loop in self.counted and list_implied(loop, search, merged).issuperset(loop.filters)
        described["reading"] = describe_reading(search, scan, covering, self.counted[loop] if can_count else None)
        scan["ranges"][0]["skips_nulls"] = bool(list_null_rejections(loop, search, merged))
        if planner.compiled is not None and covering is not None:
            planner.compiled.covering.add(search)

    def _can_fill(self, source: DerivedSource, only_volatile: bool) -> bool:
        inputs = self._compiler.planner.dependencies.find_all([source.query], self._compiler.merged)
        if (only_volatile and VOLATILE not in inputs) or STATE in inputs or source in self.filled:
            return False
        if VOLATILE in inputs and len(source.readers) > 1:
            raise NeedsDuckDB  # each reader would compute its own copy of the CTE
        return not any(owner in self._registers for owner, _ in inputs)

    def _emit_loops(self, loops: Sequence[Loop], body: Body, wanted: Register | None) -> None:
        if not loops:
            body()
            return
        loop, compiler, code = loops[0], self._compiler, self._code
        cursor = None if loop.search is None else code.make_cursor()

        # As in MySQL's hash join, a key with effects is computed once for each outer row.
        keys = []
        for key in self._list_volatile_keys(loop) if loop.filters else ():
            if key not in compiler.known:
                keys.append(key)
                compiler.known[key] = compiler.compile(key)
        filters = loop.filters
        hash_keys: list[HashKey] = []
        if compiler.is_repeated and loop.search is None:
            hash_keys += list_hash_keys(loop, compiler.planner.dependencies, compiler.merged)
            filters = [one for one in filters if all(one is not key.test for key in hash_keys)]

        def emit_rest() -> None:
            was_repeated = compiler.is_repeated
            compiler.is_repeated |= loop.search is None or not loop.search.is_one_row
            end = code.make_label()  # cheaper than `skippable`, and every query has this loop
            compiler.jump_unless(filters, end)
            for key in keys:
                compiler.known.pop(key, None)
            if cursor is not None and (compiler.locks is not None or compiler.planner.compiled is not None):
                code.emit(instructions.lock_match(cursor, end))
            self._emit_loops(loops[1:], body, wanted)
            code.place(end)
            compiler.is_repeated = was_repeated

        if loop.optional is not None:
            is_anti = compiler.locks is None and is_anti_join(loop, compiler.merged)
            self._emit_optional(loop.optional, emit_rest, wanted, is_anti=is_anti)
        elif isinstance(loop.source, CurrentRow):
            emit_rest()
        elif isinstance(loop.source, TableSource) and cursor is not None:
            known = compiler.known  # cheaper than `forgetting`
            compiler.known = dict(known)  # the searched values are known only within the searches
            searches = self.compile_searches(loop.source, loop.searches, wanted)
            compiler.known = known
            for search, described in zip(loop.searches, searches, strict=True):
                if compiler.locks is None and reads_entries(search):
                    self._add_reading(loop, search, described)
            if compiler.planner.compiled is not None:
                compiler.planner.compiled.loops[cursor] = loop
            code.read_rows(cursor, searches, self._registers[loop.source], emit_rest)
        elif isinstance(loop.source, DerivedSource | SuppliedSource) and hash_keys:
            registers = self._registers[loop.source]
            with code.scan(self._find_matches(self._fill(loop.source, loop.query), registers, hash_keys), registers):
                emit_rest()
        elif isinstance(loop.source, DerivedSource | SuppliedSource):
            number, *registers = self._registers[loop.source]
            code.emit(instructions.copy(number, code.add_constant(0)))
            start, earlier = code.place(code.make_label()), code.compute(instructions.copy, number)
            with code.scan(self._fill(loop.source, loop.query), registers):
                code.emit(instructions.increment(number, 1))
                emit_rest()
            if isinstance(loop.source, SuppliedSource) and loop.source.is_batched:
                code.jump_when(number, ">", earlier, start)
        else:
            raise NeedsDuckDB

    def _find_matches(self, rows: BufferId, registers: list[Register], keys: Sequence[HashKey]) -> BufferId:
        """Return a buffer with the `rows` that have the values of `keys`. Each row starts with its number."""
        compiler = self._compiler
        code = self._code
        number, *columns = registers
        with code.once():
            hashed = code.make_buffer()
            code.emit(instructions.copy(number, code.add_constant(0)))
            with code.scan(rows, columns):
                code.emit(instructions.increment(number, 1))
                own = [compiler.compile_key(key.column, key.test.collation) for key in keys]
                code.emit(instructions.append_by_key(hashed, own, registers))
        wanted = [compiler.compile_key(key.value, key.test.collation) for key in keys]
        matches = code.make_buffer()
        code.emit(instructions.gather(matches, hashed, wanted))
        return matches

    def _list_volatile_keys(self, loop: Loop) -> Iterator[Expr]:
        """Yield the values of outer rows that call a function with effects, and are compared with the loop's rows."""
        dependencies, merged = self._compiler.planner.dependencies, self._compiler.merged
        for test in loop.filters:
            if isinstance(test, Comparison) and VOLATILE in (inputs := dependencies.find_all([test], merged)):
                for side in test.args if loop.source in dict(inputs) else ():
                    owners = dict(dependencies.find_all([side], merged))
                    is_outer = len(owners) > 1 and loop.source not in owners
                    if is_outer and VOLATILE[0] in owners and not dependencies.has_volatile_builtin(side):
                        yield self._compiler.find_origin(side)

    def _fill(self, source: DerivedSource | SuppliedSource, query: Query | None) -> BufferId:
        compiler, code = self._compiler, self._code
        if source in self.filled:
            return self.filled[source]
        if isinstance(source, DerivedSource):
            inputs = compiler.planner.dependencies.find(source.query)
            if compiler.planner.dependencies.is_constant_with_effects(source.query):
                return compiler.fill_once(query or source.query)
            # A CTE is computed once, even with RAND().
            may_change = bool(inputs - {VOLATILE} if source.readers else inputs)
        else:
            may_change = bool(source.arguments or source.is_stateful or source.is_batched)
        with nullcontext() if may_change else code.once():
            buffer = code.make_buffer()
            if isinstance(source, DerivedSource):
                compiler.append_rows(query or source.query, buffer)
            else:
                code.needs_python = True
                code.emit(instructions.load(buffer, code.add_call(source.load), compiler.compile_all(source.arguments)))
        return buffer

    def _emit_optional(self, nest: Loops, body: Body, wanted: Register | None, *, is_anti: bool) -> None:
        """Emit the optional side of an outer join. Without a match, its row of NULLs jumps into the same body."""
        code, body_start = self._code, self._code.make_label()
        has_row, is_padded = code.make_variable(0), code.make_variable(0)
        if is_anti and all(loop.search and loop.search.is_restricted for loop in nest.loops):
            wanted = code.add_constant(1)

        def emit_match() -> None:
            code.emit(instructions.copy(has_row, code.add_constant(1)))
            if is_anti:
                code.emit(instructions.jump(end))
            code.place(body_start)
            body()
            code.emit(instructions.jump_if("True", is_padded, end))

        with code.skippable() as end:
            self._compiler.emit_if(nest.filters, partial(self._emit_loops, nest.loops, emit_match, wanted))
            code.emit(instructions.jump_if("True", has_row, end))
            registers = [one for source, _ in nest.list_reads() for one in self._registers.get(source, ())]
            code.pad_with_nulls(registers, is_padded, body_start)
