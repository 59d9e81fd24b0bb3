"""How a join can be made in memory: in which order its tables are found, and by what."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from sqlglot import exp

from aurora_mysql.catalog.duckdb_schema import has_old_keys
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.keys import HASHED_TYPES, TableKeys, is_scannable, make_normalizer
from aurora_mysql.engine.rowstore.lookup import IndexColumns
from aurora_mysql.sql.context.services import SystemTable
from aurora_mysql.sql.evaluator.column_resolver import ColumnResolver
from aurora_mysql.sql.evaluator.compiler import RowCompiler, RowFunction
from aurora_mysql.sql.query.memory.conjuncts import Conjunct, Pair, told
from aurora_mysql.sql.query.memory.from_parts import from_parts
from aurora_mysql.sql.query.memory.join import Given, JoinAccess, OneOf, Step
from aurora_mysql.sql.query.memory.questions import rows_of_query
from aurora_mysql.sql.query.memory.virtual_rows import virtual_rows
from aurora_mysql.sql.syntax.parentheses import conjuncts

#: A table (by its number in the statement) and its column (lower case).
_Column = tuple[int, str]


@dataclass(slots=True)
class _Part:
    """A conjunct: what it says, and of which tables (by number) it speaks; None when that is not known."""

    node: exp.Expression
    said: Conjunct | Pair | None
    tables: frozenset[int] | None


@dataclass(frozen=True, slots=True)
class _Match:
    """The tables of a LEFT JOIN (several in parentheses), and what must hold of what they find."""

    tables: tuple[int, ...]
    parts: list[_Part]


@dataclass(slots=True)
class _Conditions:
    """What must hold of all rows that come out, and, for each table of a LEFT JOIN, of its match."""

    every: list[_Part] = field(default_factory=list)
    matching: dict[int, _Match] = field(default_factory=dict)


def join_access(ast: exp.Select, c: RowCompiler) -> JoinAccess | None:
    """How to join tables in memory; None when it needs DuckDB."""
    names = c.names
    stored = [table for number, (_, table) in enumerate(names.tables) if number not in names.derived]
    if not all(map(is_scannable, stored)):
        return None
    conditions = _conditions(ast, names)
    order = _Order(names, conditions)
    steps = order.steps()
    if steps is None or not _take_tests(steps, order, conditions, c):
        return None
    scanned = [step.table for number, step in steps.items() if step.all_rows and number not in names.derived]
    if any(map(has_old_keys, stored)) and not all(TableKeys(table).is_integer for table in scanned):
        return None  # keys of version 2 tell apart some strings that the join must match
    for number, source in names.derived.items():
        if isinstance(source, SystemTable):
            steps[number].rows = virtual_rows(c, number, source, [part.node for part in conditions.every])
        else:
            steps[number].rows = rows_of_query(c, source)
    return JoinAccess(list(steps.values()), names.starts[-1] + len(names.tables[-1][1].columns))


def _conditions(ast: exp.Select, names: ColumnResolver) -> _Conditions:
    found = _Conditions()

    def parts(node: exp.Expression | None) -> list[_Part]:
        return [_Part(part, told(part, names.resolve), _tables_of(part, names)) for part in conjuncts(node)]

    where = ast.args.get("where")
    found.every = parts(where)
    # A comparison is not true of a row that a LEFT JOIN has put NULLs into: then it gives what an inner join gives.
    must_match: set[int] = set()
    for one in found.every:
        if isinstance(one.said, Conjunct):
            must_match.add(one.said.table)
        elif one.said is not None:
            must_match |= {one.said.left[0], one.said.right[0]}
    number = 0
    for part in from_parts(ast) or ():
        tables = tuple(range(number, number + len(part.nodes)))
        number += len(part.nodes)
        said = [one for condition in part.conditions for one in parts(condition)]
        if part.optional and must_match.isdisjoint(tables):
            found.matching.update(dict.fromkeys(tables, _Match(tables, said)))
        else:
            found.every += said
    return found


def _tables_of(part: exp.Expression, names: ColumnResolver) -> frozenset[int] | None:
    """The tables of whose columns a conjunct speaks; of a subquery's it may be all."""
    if part.find(exp.Query) is not None:
        return frozenset(range(len(names.tables)))
    found = [names.resolve(node) for node in part.find_all(exp.Column)]
    if None in found:
        return None
    return frozenset(place[0] for place in found if place is not None)


class _Values:
    """What some conjuncts say of columns' values: literals, and those of other tables. `used`: the conjuncts that
    searches need no more."""

    def __init__(self, names: ColumnResolver, parts: Sequence[_Part]) -> None:
        self._names = names
        self.used: set[Conjunct] = set()
        self.bounds: list[Conjunct] = []
        self._literals: dict[_Column, Conjunct] = {}
        self._lists: dict[_Column, Conjunct] = {}
        self._alike: dict[_Column, list[_Column]] = {}
        for what in (part.said for part in parts):
            if isinstance(what, Pair):
                left, right = ((number, column.name.lower()) for number, column in (what.left, what.right))
                both = list(dict.fromkeys([*self._alike.get(left, [left]), *self._alike.get(right, [right])]))
                self._alike.update(dict.fromkeys(both, both))
            elif what is not None and what.source is not None:
                self._literals.setdefault((what.table, what.column.name.lower()), what)
            elif what is not None and what.several is not None:
                self._lists.setdefault((what.table, what.column.name.lower()), what)
            elif what is not None:
                self.bounds.append(what)

    def given(self, number: int, name: str, reached: Sequence[int]) -> Given | None:
        """Where the value of a column comes from; None when it is not known from the tables that are `reached`."""
        own = self._literals.get((number, name))
        if own is not None:
            return own.source
        alike = self._alike.get((number, name), [])
        for other in alike:
            literal = self._literals.get(other)
            if literal is not None:
                return literal.source
        for table, other_name in alike:
            if table in reached:
                column = self._names.tables[table][1].column(other_name)
                return None if column is None else self._names.position(table, column)
        one_of = self._lists.get((number, name))
        return None if one_of is None or one_of.several is None else OneOf(one_of.several)

    def use(self, number: int, names: Sequence[str], lists: Sequence[str]) -> None:
        """A search takes care of what is said of these columns, and of the lists of values of some of them."""
        self.used.update(self._literals[number, name] for name in names if (number, name) in self._literals)
        self.used.update(self._lists[number, name] for name in lists)


@dataclass(slots=True)
class _Search:
    """The columns by which a table is found: the first of its key, or of an index."""

    columns: list[str]
    given: list[Given]
    by_key: bool
    whole: bool

    @property
    def lists(self) -> list[str]:
        """Columns of which only a list of values is known; one at most."""
        return [name for name, given in zip(self.columns, self.given, strict=True) if isinstance(given, OneOf)]

    @property
    def rank(self) -> tuple[bool, bool, int, bool]:
        return self.whole, not self.lists, len(self.given), self.by_key


class _Order:
    """The order in which the tables are found. Those of a LEFT JOIN come when what their match hangs on is there."""

    def __init__(self, names: ColumnResolver, conditions: _Conditions) -> None:
        self._names, self._conditions = names, conditions
        self._every = _Values(names, conditions.every)
        values = {match.tables: _Values(names, match.parts) for match in conditions.matching.values()}
        self._matching = {number: values[match.tables] for number, match in conditions.matching.items()}
        self.reached: list[int] = []

    def steps(self) -> dict[int, Step] | None:
        """The steps by table, in their order; None when a table can't be found."""
        tables, derived = self._names.tables, self._names.derived
        left = list(range(len(tables)))
        steps: dict[int, Step] = {}
        while left:
            ready = self._begun(left) or [number for number in left if self._is_ready(number)]
            found = [(search, number) for number in ready if (search := self._search(number)) is not None]
            if found:
                search, number = max(found, key=lambda one: (one[1] not in self._matching, one[0].rank))
                steps[number] = self._step(number, search)
            else:
                if not ready:
                    return None
                number = max(
                    ready, key=lambda one: (one not in self._matching, one in derived, self._told_of(one), -one)
                )
                table, start = tables[number][1], self._names.starts[number]
                steps[number] = Step(table, start, [], all_rows=True, optional=number in self._matching)
            left.remove(number)
            self.reached.append(number)
        for match in self._conditions.matching.values():
            together = [steps[number] for number in self.reached if number in match.tables]
            for step in together if len(together) > 1 else ():
                step.optional, step.begins, step.ends = False, step is together[0], step is together[-1]
        return steps

    def _begun(self, left: Sequence[int]) -> list[int]:
        """The other tables of a LEFT JOIN whose last table was one of several."""
        match = self._conditions.matching.get(self.reached[-1]) if self.reached else None
        return [] if match is None else [number for number in left if number in match.tables]

    def _told_of(self, number: int) -> int:
        """How many conditions are about this table alone."""
        return sum(part.tables == frozenset([number]) for part in self._conditions.every)

    def values(self, number: int) -> _Values:
        """What may be used to find a table."""
        return self._matching.get(number, self._every)

    def _is_ready(self, number: int) -> bool:
        match = self._conditions.matching.get(number)
        if match is None:
            return True
        return bool(self.reached) and all(
            part.tables is not None and part.tables <= {*match.tables, *self.reached} for part in match.parts
        )

    def last_of(self, tables: Collection[int]) -> int:
        """Which of some tables is found last."""
        return max(tables, key=self.reached.index)

    def _search(self, number: int) -> _Search | None:
        table, values = self._names.tables[number][1], self.values(number)
        if number in self._names.derived:
            return None
        found: list[_Search] = []
        for columns, by_key in _indexes(table):
            given: list[Given] = []
            for name in columns:
                value = values.given(number, name.lower(), self.reached)
                column = table.column(name)
                if value is None or column is None or not (by_key or column.type.name in HASHED_TYPES):
                    break
                if isinstance(value, OneOf) and any(isinstance(other, OneOf) for other in given):
                    break
                given.append(value)
            if given:
                names = [name.lower() for name in columns[: len(given)]]
                found.append(_Search(names, given, by_key, by_key and len(given) == len(columns)))
        return max(found, key=lambda search: search.rank, default=None)

    def _step(self, number: int, search: _Search) -> Step:
        table, values = self._names.tables[number][1], self.values(number)
        step = Step(table, self._names.starts[number], search.given, search.whole, optional=number in self._matching)
        values.use(number, search.columns, search.lists)
        if search.by_key:
            step.normal = make_normalizer(table, search.columns)
        if not search.by_key:
            positions = tuple(table.position[name] for name in search.columns)
            step.index = IndexColumns(positions, make_normalizer(table, search.columns))
        elif not search.whole:
            after = table.key_columns[len(search.given)].lower()
            for bound in values.bounds:
                if bound.table == number and bound.column.name.lower() == after:
                    low, high = bound.low is not None, bound.high is not None
                    if not (low and step.low is not None) and not (high and step.high is not None):
                        step.low, step.high = bound.low or step.low, bound.high or step.high
                        values.used.add(bound)
        return step


def _indexes(table: Table) -> list[tuple[tuple[str, ...], bool]]:
    """The columns of the key, and of each index that can be searched; and whether they are the key's."""
    others = [
        (tuple(part.column for part in index.parts), False)
        for index in table.indexes
        if index.visible and index.kind in ("BTREE", "HASH") and index is not table.key_index
    ]
    return [(table.key_columns, True), *others]


def _take_tests(steps: dict[int, Step], order: _Order, conditions: _Conditions, c: RowCompiler) -> bool:
    """Give each step what its search does not take care of; False when something needs DuckDB."""
    for part in conditions.every:
        if isinstance(part.said, Conjunct) and part.said in order.values(part.said.table).used:
            continue
        if part.tables is None:
            return False
        if not part.tables:  # as in WHERE 1 = 1
            if not _take(steps[order.reached[0]].tests, part, c):
                return False
            continue
        last = order.last_of(part.tables)
        if part.tables & conditions.matching.keys():
            match = conditions.matching.get(last)
            if not _take(steps[last if match is None else order.last_of(match.tables)].after, part, c):
                return False
        elif not _take_one(steps[last], part, c):
            return False
    for match in {match.tables: match for match in conditions.matching.values()}.values():
        for part in match.parts:
            if isinstance(part.said, Conjunct) and part.said in order.values(match.tables[0]).used:
                continue
            if part.tables is None:
                return False
            step = steps[order.last_of(part.tables.intersection(match.tables) or match.tables)]
            taken = _take_one(step, part, c) if part.tables else _take(step.tests, part, c)
            if not taken:
                return False
    return True


def _take_one(step: Step, part: _Part, c: RowCompiler) -> bool:
    """What decides whether a row of the step's table goes with a joined row."""
    if isinstance(part.said, Pair) and part.said.is_plain:
        step.equal.append((c.names.position(*part.said.left), c.names.position(*part.said.right)))
        return True
    assert part.tables is not None
    if len(part.tables) == 1:
        (number,) = part.tables
        if c.names.starts[number] == step.start:
            test = c.for_table(number).try_compile_condition(part.node)
            if test is not None:
                step.rest.append(test)
            return test is not None
    return _take(step.tests, part, c)


def _take(tests: list[RowFunction], part: _Part, c: RowCompiler) -> bool:
    test = c.try_compile_condition(part.node)
    if test is not None:
        tests.append(test)
    return test is not None
