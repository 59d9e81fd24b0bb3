"""Decide whether a statement evaluates a WITH query, and how far. PostgreSQL computes only the rows that it needs.

A further query computes the conditions that lead to the references, in the statement's read view. If those conditions
can't be computed ahead, the WITH query counts as evaluated.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import aclosing
from copy import deepcopy

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.privileges import check_privileges, collect_privileges
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.rows.deferred import replace_limit
from aurora_mysql.postgresql.rows.row_query import RowQuery
from aurora_mysql.postgresql.statement import Session, Statement
from aurora_mysql.postgresql.translate.call_counts import has_counted_calls, list_functions
from aurora_mysql.postgresql.translate.subqueries import find_outer_nodes
from aurora_mysql.postgresql.translate.varying_code import may_have_effects
from aurora_mysql.postgresql.tree import EXISTS, RTE_SUBQUERY, RTE_VALUES, SELECT, WITH_TIES, Node, walk
from aurora_mysql.postgresql.write.recheck import split_conjunction
from aurora_mysql.postgresql.write.with_clause import WithClause, list_references

_TRUE, _FALSE = (
    {"node": "CONST", "consttype": types.BOOL, "consttypmod": -1, "constisnull": False, "constvalue": value}
    for value in (b"\1" + bytes(7), bytes(8))
)
_UNION = _LEFT_JOIN = 1
_CLAUSES_OF_ALL_ROWS = (
    *("sortClause", "groupClause", "groupingSets", "distinctClause", "havingQual"),
    *("hasAggs", "hasWindowFuncs", "hasTargetSRFs", "cteList"),
)


class QueryUse:
    """Finds out whether the main statement reads one of the WITH queries `names`, whose rows are a parameter."""

    def __init__(
        self, statement: Statement, builtins: Builtins, names: Collection[str], pending: Collection[str]
    ) -> None:
        self._statement, self._builtins, self._names = statement, builtins, names
        #: These WITH queries have effects, and have not run yet.
        self._pending = pending
        self._clause = WithClause(statement)

    async def is_evaluated(self, session: Session, params: Parameters) -> bool:
        query = self._unwrap(self._clause.main_tree)
        if await self._evaluate_limit(session, params, query) == 0:
            return False
        if query["setOperations"]:
            return not await self._is_limit_reached(session, params, query)
        for probe in filter(None, [self._build_probe(query), self._probe_left_side(query)]):
            if (values := await self._fetch(session, params, probe)) is not None and "t" not in values:
                return False
        return True

    async def count_wanted(self, session: Session, params: Parameters, max_rows: int) -> int | None:
        """Return the number of rows after which the statement stops reading, if that is known in advance.

        Unless `max_rows` is 0, the statement's caller reads only so many.
        """
        reader, main = self._find_only_reader(), self._clause.main_tree
        if reader is None or reader["jointree"]["quals"]:
            return None
        is_result = [one.get("ctename") in self._names for one in main["rtable"] or ()] == [True]
        if max_rows and is_result and not reader["limitCount"]:
            reader = {**replace_limit(reader, max_rows), "limitOffset": reader["limitOffset"]}
        return await self._count_consumed(session, params, reader)

    async def is_satisfied(self, session: Session, params: Parameters) -> bool:
        """Return True if the statement stops reading within the rows that `params` have."""
        reader = self._find_only_reader()
        wanted = None if reader is None else await self._count_consumed(session, params, reader)
        if reader is None or wanted is None:
            return False
        probe = {**reader, "targetList": [_make_target(_TRUE)], "limitOffset": None, "limitCount": None}
        return len(await self._fetch(session, params, probe) or ()) >= wanted

    def _find_only_reader(self) -> Node | None:
        """Return the query that has the only reference as its only source, if it passes on each row at once."""
        tree = self._clause.main_tree
        if len(self._names) > 1 or sum(name in self._names for name in list_references(tree, -1)) != 1:
            return None
        nodes = list(walk(tree))
        for query in (node for node in nodes if node["node"] == "QUERY" and len(node["rtable"] or ()) == 1):
            source = query["rtable"][0]
            is_shadowed = any(node.get("cteList") for node in nodes)
            if source.get("ctename") in self._names and not is_shadowed and not any(find_outer_nodes(query)):
                is_tested = any(node.get("subselect") is query and node["subLinkType"] == EXISTS for node in nodes)
                reader = deepcopy(query)
                _move_up(reader, 0, source["ctelevelsup"])
                if is_tested and not reader["limitCount"]:
                    reader["limitCount"] = {**_TRUE, "consttype": types.INT8}
                return None if any(reader[name] for name in _CLAUSES_OF_ALL_ROWS) else reader
        return None

    async def _count_consumed(self, session: Session, params: Parameters, query: Node) -> int | None:
        count = await self._evaluate_limit(session, params, query)
        offset = await self._evaluate_limit(session, params, query, "limitOffset") if query["limitOffset"] else 0
        return None if count is None or offset is None or query["limitOption"] == WITH_TIES else count + offset

    def _reads(self, item: object) -> bool:
        return any(name in self._names for name in list_references(item, 0))

    def _unwrap(self, query: Node) -> Node:
        """Return the only source of a query or an INSERT, if that is a subquery which has all references."""
        sources = [one for one in query["rtable"] or () if one["rtekind"] == RTE_SUBQUERY]
        if len(sources) != 1 or len(query["jointree"]["fromlist"] or ()) != 1 or sources[0]["subquery"]["cteList"]:
            return query
        others = [one for one in query["rtable"] if one is not sources[0]]
        is_joined = query["jointree"]["fromlist"][0]["node"] != "RANGETBLREF"
        if is_joined or self._list_conditions(query) or self._reads(list({**query, "rtable": others}.values())):
            return query
        inner = deepcopy(sources[0]["subquery"])
        _move_up(inner, 0, 1)
        return self._unwrap(inner)

    def _list_conditions(self, query: Node) -> list[Node]:
        """Return the terms of WHERE that depend neither on the rows nor on the WITH queries."""
        quals = query["jointree"]["quals"]
        terms = [] if quals is None else quals["args"] if quals.get("boolop") == "and" else [quals]
        return [term for term in terms if not self._reads(term) and not any(find_outer_nodes(term))]

    def _build_probe(self, query: Node) -> Node | None:
        """Return a query that has a true value if `query` reaches a reference."""
        quals, rtable = query["jointree"]["quals"], query["rtable"] or []
        if not self._reads(list({**query, "targetList": None, "returningList": None}.values())):
            return self._probe_result(query)
        if not self._reads(list({**query, "rtable": [one for one in rtable if one["rtekind"] != RTE_VALUES]}.values())):
            guard = self._guard([one["values_lists"] for one in rtable if one["rtekind"] == RTE_VALUES])
            return None if any(find_outer_nodes(guard)) else _select_value(query, guard)
        conditions = self._list_conditions(query)
        if quals is not None and not self._reads(list({**query, "jointree": query["jointree"]["fromlist"]}.values())):
            guard = self._guard(quals)
            conditions += [] if guard is _TRUE or any(find_outer_nodes(guard)) else [guard]
        if not conditions:
            return None
        return _select_value(query, {"node": "BOOLEXPR", "boolop": "and", "args": [*conditions, _TRUE]})

    def _probe_left_side(self, query: Node) -> Node | None:
        """Return the probe for a query whose references are all on the right of its last LEFT JOINs.

        In an inner join, PostgreSQL's plan decides whether an empty side keeps the other from being read.
        """
        items, rtable = query["jointree"]["fromlist"] or [], list(query["rtable"] or ())
        if len(items) != 1 or query["commandType"] != SELECT:
            return None
        left, dropped = items[0], set[int]()
        while left.get("jointype") == _LEFT_JOIN:
            dropped |= {left["rtindex"], *(node["rtindex"] for node in walk(left["rarg"]) if "rtindex" in node)}
            left = left["larg"]
        others = [entry for index, entry in enumerate(rtable, 1) if index not in dropped]
        if not dropped or self._reads(list({**query, "rtable": others, "jointree": left}.values())):
            return None
        terms = [
            term
            for term in split_conjunction(query["jointree"]["quals"])
            if not self._reads(term) and all(node.get("varno") not in dropped for node in find_outer_nodes(term))
        ]
        quals = {"node": "BOOLEXPR", "boolop": "and", "args": [*terms, _TRUE]} if terms else None
        jointree = {"node": "FROMEXPR", "fromlist": [left], "quals": quals}
        probe = {**_select_value(query, _TRUE), "rtable": rtable, "jointree": jointree}
        return replace_limit({**probe, "hasSubLinks": query["hasSubLinks"]}, 1)

    def _probe_result(self, query: Node) -> Node | None:
        """Return the probe for a query whose references are all in its select list, SET or RETURNING."""
        targets, returned = query["targetList"] or [], self._guard(query["returningList"])
        # RETURNING reads the new rows, which don't exist yet.
        guard = _make_case([(self._guard(targets), _TRUE)], _TRUE if any(find_outer_nodes(returned)) else returned)
        calls = [node for node in walk(targets) if node["node"] == "AGGREF"]
        is_one_row = query["hasAggs"] and not query["groupClause"]
        lacks_aggregate = is_one_row and not any(node is call for node in walk(guard) for call in calls)
        if query["hasWindowFuncs"] or query["hasTargetSRFs"] or self._reads(calls) or lacks_aggregate:
            return None
        keys = [{**one, "resjunk": True} for one in targets if one["ressortgroupref"]]
        probe = {**query, "commandType": SELECT, "resultRelation": 0, "returningList": None, "onConflict": None}
        if self._reads(keys) and (query["groupClause"] or query["hasAggs"]):
            return None
        # These clauses drop rows that were computed.
        if self._reads(keys) or query["distinctClause"] or query["limitOffset"]:
            probe |= dict.fromkeys(("sortClause", "distinctClause", "hasDistinctOn", "limitOffset", "limitCount"))
            keys = keys if query["groupClause"] else []
        if not query["jointree"]["fromlist"]:
            probe["rtable"] = None
        return {**probe, "targetList": [_make_target(guard), *keys]}

    def _guard(self, item: object) -> Node:
        """Return a condition that is true if the evaluation of an expression reaches a reference."""
        if not self._reads(item):
            return _FALSE
        if isinstance(item, list):
            guards = [guard for guard in map(self._guard, item) if guard is not _FALSE]
            return _TRUE if any(one is _TRUE for one in guards) else _make_case([(g, _TRUE) for g in guards], _FALSE)
        assert isinstance(item, dict)
        kind = item["node"]
        if kind == "COALESCEEXPR":
            return self._guard_sequence(item["args"], [_test_not_null(one) for one in item["args"]])
        if kind == "BOOLEXPR" and item["boolop"] != "not":
            is_or = item["boolop"] == "or"
            return self._guard_sequence(item["args"], [one if is_or else _negate(one) for one in item["args"]])
        if kind == "CASEEXPR" and not self._reads([item["arg"], *(branch["expr"] for branch in item["args"])]):
            branches = [{**branch, "result": self._guard(branch["result"])} for branch in item["args"]]
            return {**item, "casetype": types.BOOL, "args": branches, "defresult": self._guard(item["defresult"])}
        return _TRUE if kind == "QUERY" else self._guard(list(item.values()))

    def _guard_sequence(self, operands: Sequence[Node], ends: Sequence[Node]) -> Node:
        """Return the guard for operands that are evaluated until one of the conditions `ends` is true."""
        first = next(at for at, operand in enumerate(operands) if self._reads(operand))
        is_last = not self._reads(list(operands[first + 1 :]))
        return _make_case([(end, _FALSE) for end in ends[:first]], self._guard(operands[first]) if is_last else _TRUE)

    async def _is_limit_reached(self, session: Session, params: Parameters, query: Node) -> bool:
        """Return True if the earlier branches of UNION ALL have all rows that LIMIT wants."""
        operations = [node for node in walk(query["setOperations"]) if node["node"] == "SETOPERATIONSTMT"]
        last = query["setOperations"]["rarg"]
        if not all(node["op"] == _UNION and node["all"] for node in operations) or last["node"] != "RANGETBLREF":
            return False
        rtable, at = list(query["rtable"]), last["rtindex"] - 1
        branch = rtable[at]["subquery"]
        rtable[at] = {**rtable[at], "subquery": {**branch, "limitCount": {**_FALSE, "consttype": types.INT8}}}
        if query["sortClause"] or not query["limitCount"] or self._reads([*rtable[:at], query["limitCount"]]):
            return False
        found = await self._fetch(session, params, {**query, "rtable": rtable})
        return found is not None and await self._evaluate_limit(session, params, query) == len(found)

    async def _evaluate_limit(
        self, session: Session, params: Parameters, query: Node, clause: str = "limitCount"
    ) -> int | None:
        if not query[clause] or self._reads(query[clause]):
            return None
        values = await self._fetch(session, params, _select_value(query, query[clause]))
        return int(str(values[0])) if values and str(values[0]).isdecimal() else None

    async def _fetch(self, session: Session, params: Parameters, probe: Node) -> list[object] | None:
        """Return the first column of a query, or None if running it could have effects."""
        statement, read = self._statement, self._clause.list_read(probe)
        probe = {**probe, "cteList": [query.node for query in read] or None, "hasModifyingCTE": False}
        is_volatile = any(function.is_volatile for function in list_functions(probe, self._builtins))
        if is_volatile or any(query.name in self._pending for query in read) or probe["rowMarks"]:
            return None
        check_privileges(session, collect_privileges(statement))
        targets = [probe["targetList"][0]["expr"]]
        short = RowQuery.try_build(statement, self._builtins, session.settings["TimeZone"], probe, targets)
        if short is not None and (rows := await short.fetch(session, params)) is not None:
            return [row[0] for row in rows]
        async with aclosing(await Query(statement, probe).fetch(session, params)) as batches:
            return [row[0] async for batch in batches for row in batch]


def refuse_unread_sources(statement: Statement, builtins: Builtins) -> None:
    """PostgreSQL evaluates neither FROM nor WHERE of a query that has one group and no aggregate. The executors do."""
    nodes = list(walk(statement.tree))
    for query in nodes:
        if not (query.get("havingQual") or query.get("groupingSets")) or query["hasAggs"] or query["groupClause"]:
            continue
        sources, names = [query["rtable"], query["jointree"]], set[str]()
        while found := {one["ctename"] for one in walk(sources) if "ctelevelsup" in one} - names:
            names |= found
            read = [one["ctequery"] for one in nodes if one.get("ctequery") and one["ctename"] in found]
            sources += [one for one in read if one["commandType"] == SELECT]  # A write runs in any case.
        if has_counted_calls(sources, builtins) and may_have_effects(sources, builtins, statement.schema.catalog):
            feature = "a function with effects in FROM or WHERE of a query that has one group and no aggregate"
            raise unsupported(feature, "PostgreSQL doesn't call it. Remove it, or add an aggregate such as count(*).")


def _move_up(item: object, depth: int, levels: int) -> None:
    """Make a subquery that is `levels` deep the outermost query. `depth` counts its queries around `item`."""
    if isinstance(item, dict) and item.get("ctelevelsup", -1) >= max(depth, levels):
        item["ctelevelsup"] -= levels
    inner_depth = depth + (isinstance(item, dict) and item["node"] == "QUERY")
    for child in item.values() if isinstance(item, dict) else item if isinstance(item, list) else ():
        _move_up(child, inner_depth, levels)


def _select_value(template: Node, expression: Node) -> Node:
    """Return a query without FROM, which has the fields of the query `template`."""
    jointree = {"node": "FROMEXPR", "fromlist": None, "quals": None}
    query = {**dict.fromkeys(template), "node": "QUERY", "commandType": SELECT, "jointree": jointree}
    return {**query, "targetList": [_make_target(expression)]}


def _make_target(expression: Node) -> Node:
    return {"node": "TARGETENTRY", "expr": expression, "ressortgroupref": 0, "resjunk": False}


def _make_case(branches: Sequence[tuple[Node, Node]], default: Node) -> Node:
    whens = [{"node": "CASEWHEN", "expr": condition, "result": result} for condition, result in branches]
    case = {"node": "CASEEXPR", "casetype": types.BOOL, "casecollid": 0, "arg": None}
    return {**case, "args": whens, "defresult": default} if whens else default


def _test_not_null(expression: Node) -> Node:
    return {"node": "NULLTEST", "arg": expression, "nulltesttype": 1, "argisrow": False}


def _negate(condition: Node) -> Node:
    return {"node": "BOOLEXPR", "boolop": "not", "args": [condition]}
