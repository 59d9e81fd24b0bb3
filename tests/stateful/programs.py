"""Generate stored procedures, functions and triggers that change the tables, and statements that call them."""

from __future__ import annotations

import itertools

from tests.stateful.dml import Dml
from tests.stateful.expressions import AUDIT_TABLE, Expressions
from tests.stateful.schema import Table
from tests.stateful.values import family_of

_INTEGERS = ("p", "q", "m", "n")
_VARIABLES = {"integer": _INTEGERS, "string": ("w", "z")}
_CONDITIONS = ("SQLEXCEPTION", "SQLEXCEPTION", "1062", "SQLSTATE '23000'", "SQLSTATE '45000'", "NOT FOUND")
_HANDLERS = (
    f"INSERT INTO {AUDIT_TABLE} VALUES ('handler', m)",
    "SET q = -1",
    "BEGIN GET DIAGNOSTICS CONDITION 1 n = MYSQL_ERRNO; SET q = n > 0; END",
    "BEGIN ROLLBACK; SET q = 5; END",
    "RESIGNAL",
    "BEGIN END",
)
_PROCEDURES = ("proc1", "proc2", "proc3")
#: These have only IN parameters, so the core can run their CALL.
_PLAIN_PROCEDURES = ("plain1", "plain2", "plain3")
_DECLARATIONS = "DECLARE m, n, q INT DEFAULT 2; DECLARE w, z VARCHAR(6) DEFAULT 'a';"
_FUNCTIONS = ("func1", "func2")
_NOTED = f"CREATE FUNCTION noted (p INT) RETURNS INT BEGIN INSERT INTO {AUDIT_TABLE} VALUES ('noted', p); RETURN p; END"
_MAX_DEPTH = 2


class Programs:
    def __init__(self, expressions: Expressions, dml: Dml) -> None:
        self._x, self._dml = expressions, dml
        self._labels = itertools.count(1)
        #: Set within a function or trigger, which may write only these tables.
        self._writable: list[Table] | None = None

    def create_all(self) -> list[str]:
        self._x.variables = _VARIABLES
        statements = [
            *map(self._create_function, _FUNCTIONS),
            self._create_reader(),
            _NOTED,
            *map(self._create_procedure, _PROCEDURES + _PLAIN_PROCEDURES),
        ]
        self._x.variables = {}
        statements += map(self.create_trigger, self._x.pick_some(self._x.base_tables, 2))
        return ["SET @p = 1, @q = 2, @w = 'a'", *statements]

    def call(self) -> str:
        x = self._x
        table, function = x.pick(x.base_tables), x.pick(_FUNCTIONS)
        return x.pick_weighted(
            {
                f"CALL {x.pick(_PROCEDURES)}({x.pick(('1', '2', '5', '@p', 'NULL'))}, @{x.pick('pq')}, @w)": 5,
                f"CALL {x.pick(_PLAIN_PROCEDURES)}({x.pick(('1', '2', '-1', 'NULL', 'SIGN(NOW())'))}, 3, 'a')": 8,
                "SELECT @p, @q, @w": 3,
                f"SELECT {function}({x.random.randint(1, 5)})": 1,
                f"SELECT {function}(4) FROM {table.name}": 1,
                f"INSERT INTO {AUDIT_TABLE} VALUES ('call', {function}(2)), ('call', {function}(4))": 1,
                f"SET @q = {function}(@p)": 1,
                f"SELECT reader(2) FROM {table.name} WHERE {x.condition(table)}": 2,
                "SELECT reader(3)": 1,
                **dict.fromkeys(self._list_keyed_writes(table), 1),
            }
        )

    def _list_keyed_writes(self, table: Table) -> list[str]:
        if not table.primary_key:
            return []
        key = self._x.primary_key_condition(table)
        numbers = [one.name for one in table.writable if family_of(one) == "integer"]
        updates = [f"UPDATE {table.name} SET {name} = noted(3) WHERE {key}" for name in numbers[-1:]]
        return [*updates, f"DELETE FROM {table.name} WHERE {key} AND noted(2) > 2"]

    def _create_reader(self) -> str:
        """Return a function without effects. Only such a function lets the core run a query of tables."""
        table = self._x.pick(self._x.base_tables)
        body = f"SELECT COUNT(*) INTO m FROM {table.name} WHERE {self._x.condition(table)}; RETURN p + m;"
        return f"CREATE FUNCTION reader (p INT) RETURNS INT READS SQL DATA BEGIN {_DECLARATIONS} {body} END"

    def create_trigger(self, table: Table) -> str:
        """Return a trigger with a compound body. Its effects don't depend on the order of the statement's rows."""
        x = self._x
        event, timing = x.pick(("INSERT", "UPDATE", "DELETE")), x.pick(("BEFORE", "AFTER"))
        row = "OLD" if event == "DELETE" else "NEW"
        numbers = [f"{row}.{one.name} % 7" for one in table.writable if family_of(one) == "integer"]
        body = f"DECLARE p INT DEFAULT {x.pick([*numbers, '1'])}; {_DECLARATIONS} {self._nested_block([], table)}"
        head = f"CREATE TRIGGER h{next(self._labels)} {timing} {event} ON {table.name} FOR EACH ROW"
        return f"{head} BEGIN {body} INSERT INTO {AUDIT_TABLE} VALUES ('{event}', CONCAT_WS(' ', p, q, m, n, w)); END"

    def _nested_block(self, writable: list[Table], hidden: Table | None = None) -> str:
        x = self._x
        earlier = x.schema, x.variables
        x.schema = {name: table for name, table in x.schema.items() if table is not hidden}
        x.variables, self._writable = _VARIABLES, writable
        block = f"BEGIN {self._block(0)} END;"
        (x.schema, x.variables), self._writable = earlier, None
        return block

    def _create_function(self, name: str) -> str:
        x = self._x
        table = x.pick(x.base_tables)
        body = x.pick(
            (
                f"RETURN (SELECT COUNT(*) FROM {table.name} WHERE {x.condition(table)});",
                f"IF p > {x.random.randint(1, 5)} THEN SIGNAL SQLSTATE '45000'; END IF; RETURN p + 1;",
                f"INSERT INTO {AUDIT_TABLE} VALUES ('{name}', p); RETURN p;",
                f"{self._dml.insert(table)}; RETURN ROW_COUNT();",
                f"{self._dml.delete(table)}; RETURN p;",
                f"{self._nested_block([])} RETURN p + m;",
                f"{self._nested_block([table])} RETURN q + m;",
            )
        )
        return f"CREATE FUNCTION {name} (p INT) RETURNS INT MODIFIES SQL DATA BEGIN {_DECLARATIONS} {body} END"

    def _create_procedure(self, name: str) -> str:
        x = self._x
        modes = ["IN" if name in _PLAIN_PROCEDURES else x.pick(("IN", "OUT", "INOUT")) for _ in range(2)]
        head = f"CREATE PROCEDURE {name} (p INT, {modes[0]} q INT, {modes[1]} w VARCHAR(6))"
        result = x.pick(("", "SELECT p, q, m, n, w; ")) if name in _PLAIN_PROCEDURES else ""
        return f"{head} BEGIN DECLARE m, n INT DEFAULT {x.random.randint(0, 3)}; {self._block(0)} {result}END"

    def _block(self, depth: int) -> str:
        x = self._x
        parts = [f"DECLARE z VARCHAR(6) DEFAULT {x.pick(('NULL', 'w', repr('b')))};"]
        if x.chance(0.3):
            query, label = self._cursor_query(), f"l{next(self._labels)}"
            parts += [
                f"DECLARE done INT DEFAULT 0; DECLARE cur CURSOR FOR {query};",
                "DECLARE CONTINUE HANDLER FOR NOT FOUND SET done = 1;",
                f"OPEN cur; {label}: LOOP FETCH cur INTO z, n; IF done THEN LEAVE {label}; END IF;",
                f"{self._statement(depth + 1)} END LOOP; CLOSE cur;",
            ]
        elif x.chance(0.4):
            handlers = [one for one in _HANDLERS if self._writable is None or "ROLLBACK" not in one]
            parts.append(
                f"DECLARE {x.pick(('CONTINUE', 'EXIT'))} HANDLER FOR {x.pick(_CONDITIONS)} {x.pick(handlers)};"
            )
        return " ".join(parts + [self._statement(depth) for _ in range(x.random.randint(1, 3))])

    def _cursor_query(self) -> str:
        x = self._x
        if not x.base_tables:
            return "SELECT 'c', p UNION ALL SELECT w, 2"
        table = x.pick(x.base_tables)
        number = x.pick([*(f"{one.name} % 7" for one in table.writable if family_of(one) == "integer"), "p"])
        return f"SELECT 'c', {number} FROM {table.name}{x.total_order(table)} LIMIT 3"

    def _statement(self, depth: int) -> str:
        x = self._x
        if depth < _MAX_DEPTH and x.chance(0.25):
            return self._compound_statement(depth + 1)
        options: dict[str, float] = {
            f"SET {x.pick((*_INTEGERS, 'w', 'z'))} = {x.pick((*_INTEGERS, 'p + 1', '3'))};": 3,
            f"INSERT INTO {AUDIT_TABLE} VALUES (z, {x.pick(_INTEGERS)});": 1,
            f"SELECT p INTO n FROM DUAL WHERE {x.pick(_INTEGERS)} > 2;": 1,
            f"SIGNAL SQLSTATE '{x.pick(('45000', '01000'))}';": 0.5,
        }
        if x.base_tables:
            table = x.pick(x.base_tables)
            options[f"SELECT COUNT(*) INTO m FROM {table.name} WHERE {x.condition(table)};"] = 2
        if tables := x.base_tables if self._writable is None else self._writable:
            options[f"{self._dml.write(x.pick(tables))};{x.pick(('', '', ' SET m = ROW_COUNT();'))}"] = 10
        if self._writable is None:
            options[x.pick(("START TRANSACTION;", "COMMIT;", "ROLLBACK;", "SAVEPOINT s;", "ROLLBACK TO s;"))] = 1.5
            options[f"CALL {x.pick(_PROCEDURES)}(p, m, z);"] = 1
            options[f"SET m = {x.pick(_FUNCTIONS)}(p);"] = 0.5
        return x.pick_weighted(options)

    def _compound_statement(self, depth: int) -> str:
        x = self._x
        inner, counter = self._statement(depth), f"k{next(self._labels)}"
        start, step = f"BEGIN DECLARE {counter} INT DEFAULT 0;", f"SET {counter} = {counter} + 1;"
        return x.pick(
            (
                f"IF {x.pick(_INTEGERS)} {x.pick('<>=')} 2 THEN {inner} ELSE {self._statement(depth)} END IF;",
                f"CASE {x.pick(_INTEGERS)} WHEN 1 THEN {inner} WHEN 2 THEN {self._statement(depth)} END CASE;",
                f"SET @{counter} = 0; WHILE @{counter} < 2 DO SET @{counter} = @{counter} + 1; {inner} END WHILE;",
                f"{start} REPEAT {step} {inner} UNTIL {counter} = 2 END REPEAT; END;",
                f"{start} {counter}: WHILE {counter} < 3 DO {step} IF {counter} = p THEN ITERATE {counter}; END IF;"
                f" {inner} END WHILE; END;",
                f"BEGIN {self._block(depth)} END;",
            )
        )
