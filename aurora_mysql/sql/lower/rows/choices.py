"""Compiles the candidate plans of a block, and describes them to `core/native/src/exec/choice.rs`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from aurora_mysql.core.programs import instructions
from aurora_mysql.core.programs import searches as native
from aurora_mysql.core.programs.operands import BufferId, Label, Register
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.bound_tree.sources import TableSource
from aurora_mysql.sql.bound_tree.subqueries import Exists, InQuery
from aurora_mysql.sql.lower.rows.compiler import ExpressionCompiler
from aurora_mysql.sql.lower.rows.loops import Body, LoopCompiler
from aurora_mysql.sql.plan.candidates import EarlyStop, add_alternatives
from aurora_mysql.sql.plan.joins import BlockPlan, Loop, Loops
from aurora_mysql.sql.plan.searches import Search

#: The guess for a lateral derived table.
_UNKNOWN_ROWS = 10


class ChoiceCompiler:
    """Compiles one choice. It follows the one-row loops, which all `candidates` share."""

    def __init__(self, compiler: ExpressionCompiler, loops: LoopCompiler, candidates: Sequence[BlockPlan]) -> None:
        self._compiler, self._code, self._loops, self._candidates = compiler, compiler.code, loops, candidates
        first, start = candidates[0].loops, candidates[0].count_one_row_loops()
        self.shared = Loops(first.filters, first.loops[:start])
        self._nests = [Loops(loops=plan.loops.loops[start:]) for plan in candidates]
        self._probes: list[native.Search] = []
        #: The number of each probe, by what it searches.
        self._numbers: dict[object, int] = {}
        #: The numbers of each table's probes. All loops of a table share its list, to which later candidates add.
        self._table_probes: dict[Source, list[int]] = {source: [] for source, _ in self._nests[0].list_reads()}
        self.matches = self._code.allocate()

    def emit(
        self,
        emit_rows: Callable[[BlockPlan, Loops, Body], None],
        rate_stop: EarlyStop,
        live: list[Register],
        wanted: Register | None,
    ) -> BufferId:
        """Return a buffer with the `live` registers of the first `wanted` rows, which `emit_rows` produces."""
        code, compiler, scanned = self._code, self._compiler, list[set[int]]()
        self._loops.fill_derived_tables(self._nests[0], only_volatile=False)
        buffer, earlier_scans = code.make_buffer(), code.scanned_tables
        pairs = list(zip(self._candidates, self._nests, strict=True))
        with compiler.forgetting(), code.skippable() as end:
            described = [self._describe(nest, stops_early=bool(rate_stop(plan))) for plan, nest in pairs]
            choice: native.Choice = {
                "probes": self._probes,
                "candidates": described,
                "wanted": wanted,
                "matches": self.matches,
            }
            code.emit(instructions.choose(choice))
            for (plan, nest), candidate in zip(pairs, described, strict=True):
                code.scanned_tables = set()
                compiler.planner.note_plan(plan, code.place(candidate["start"]))
                code.emit(instructions.clear(buffer))
                emit_rows(plan, nest, partial(self._append, buffer, live, code.make_variable(0), wanted, end))
                code.emit(instructions.jump(end))
                code.place(candidate["end"])
                scanned.append(code.scanned_tables)
                if any(search.has_subquery for search in nest.loops[0].searches):
                    code.offer_scans(scanned[0], scanned[-1])
        code.emit(instructions.END_CHOICE)
        code.scanned_tables = earlier_scans | scanned[0] if all(scanned) else earlier_scans
        return buffer

    def _append(
        self, rows: BufferId, live: list[Register], count: Register, wanted: Register | None, end: Label
    ) -> None:
        self._code.emit(instructions.append(rows, list(live)))
        if wanted is not None:
            self._code.emit(instructions.increment(count, 1))
            self._code.jump_when(count, ">=", wanted, end)

    def _describe(self, nest: Loops, *, stops_early: bool) -> native.Candidate:
        earlier = self._list_subquery_reads(nest.loops[0])
        loops: list[native.Loop] = [
            {
                "table": source.table.id if isinstance(source, TableSource) else None,
                "probes": self._table_probes.setdefault(source, []),
                "reads": self._describe_reads(source, loop),
                "subqueries": sum(isinstance(one, InQuery | Exists) for one in loop.filters),
                "is_optional": loop not in nest.loops and (source, loop) not in earlier,
            }
            for source, loop in (*earlier, *nest.list_reads())
        ]
        start, end = self._code.make_label(), self._code.make_label()
        return {"start": start, "end": end, "loops": loops, "stops_early": stops_early and not earlier}

    def _list_subquery_reads(self, loop: Loop) -> list[tuple[Source, Loop]]:
        """Return the loops of the subquery whose values `loop` searches, which cost as much as outer loops."""
        for one in loop.search.restrictions if loop.search else ():
            if isinstance(one.query, Select):
                plan = add_alternatives(self._compiler.planner.plan(one.query))
                self._compiler.merged.update(plan.merged)
                return plan.loops.list_reads()
        return []

    def _describe_reads(self, source: Source, loop: Loop) -> list[native.Read]:
        if not isinstance(source, TableSource):
            return [{"Buffer": self._loops.filled[source]} if source in self._loops.filled else {"Rows": _UNKNOWN_ROWS}]
        return list(filter(None, (self._describe_search(source, one) for one in loop.searches if one.is_restricted)))

    def _describe_search(self, source: TableSource, search: Search) -> native.Read | None:
        values = [value for one in search.restrictions for value in one.values]
        inputs = self._compiler.planner.dependencies.find_all(values, self._compiler.merged)
        if not search.has_subquery and not any(owner in self._table_probes for owner, _ in inputs):
            number = self._numbers.setdefault((source, *search.index_names, *values), len(self._probes))
            if number == len(self._probes):
                self._table_probes[source].append(number)
                self._probes += self._loops.compile_searches(source, [search], None)
            return {"Probe": number}
        if search.has_unique_keys:
            return {"Rows": len(search.ranges)}
        if search.inverted or not (parts := len(search.ranges[0].prefix)):
            return {"Rows": _UNKNOWN_ROWS} if search.is_narrow else None
        return {"Key": native.JoinedKey(search.index.number, parts)}
