"""Generate stored procedures and functions that change the tables, and statements that call them."""

from __future__ import annotations

import itertools

from tests.stateful.dml import Dml
from tests.stateful.expressions import AUDIT_TABLE, Expressions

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
_FUNCTIONS = ("func1", "func2")
_MAX_DEPTH = 2


class Programs:
    def __init__(self, expressions: Expressions, dml: Dml) -> None:
        self._x, self._dml = expressions, dml
        self._labels = itertools.count(1)

    def create_all(self) -> list[str]:
        self._x.variables = _VARIABLES
        statements = [*map(self._create_function, _FUNCTIONS), *map(self._create_procedure, _PROCEDURES)]
        self._x.variables = {}
        return ["SET @p = 1, @q = 2, @w = 'a'", *statements]

    def call(self) -> str:
        x = self._x
        table, function = x.pick(x.base_tables), x.pick(_FUNCTIONS)
        return x.pick_weighted(
            {
                f"CALL {x.pick(_PROCEDURES)}({x.pick(('1', '2', '5', '@p', 'NULL'))}, @{x.pick('pq')}, @w)": 8,
                "SELECT @p, @q, @w": 3,
                f"SELECT {function}({x.random.randint(1, 5)})": 1,
                f"SELECT {function}(4) FROM {table.name}": 1,
                f"INSERT INTO {AUDIT_TABLE} VALUES ('call', {function}(2)), ('call', {function}(4))": 1,
                f"SET @q = {function}(@p)": 1,
            }
        )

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
            )
        )
        declarations = "DECLARE m, n, q INT DEFAULT 2; DECLARE w, z VARCHAR(6) DEFAULT 'a';"
        return f"CREATE FUNCTION {name} (p INT) RETURNS INT MODIFIES SQL DATA BEGIN {declarations} {body} END"

    def _create_procedure(self, name: str) -> str:
        x = self._x
        modes = [x.pick(("IN", "OUT", "INOUT")) for _ in range(2)]
        head = f"CREATE PROCEDURE {name} (p INT, {modes[0]} q INT, {modes[1]} w VARCHAR(6))"
        return f"{head} BEGIN DECLARE m, n INT DEFAULT {x.random.randint(0, 3)}; {self._block(0)} END"

    def _block(self, depth: int) -> str:
        x = self._x
        parts = [f"DECLARE z VARCHAR(6) DEFAULT {x.pick(('NULL', 'w', repr('b')))};"]
        if x.chance(0.3):
            table, label = x.pick(x.base_tables), f"l{next(self._labels)}"
            parts += [
                f"DECLARE done INT DEFAULT 0; DECLARE cur CURSOR FOR SELECT 'c' FROM {table.name} LIMIT 3;",
                "DECLARE CONTINUE HANDLER FOR NOT FOUND SET done = 1;",
                f"OPEN cur; {label}: LOOP FETCH cur INTO z; IF done THEN LEAVE {label}; END IF;",
                f"{self._statement(depth + 1)} END LOOP; CLOSE cur;",
            ]
        elif x.chance(0.4):
            parts.append(
                f"DECLARE {x.pick(('CONTINUE', 'EXIT'))} HANDLER FOR {x.pick(_CONDITIONS)} {x.pick(_HANDLERS)};"
            )
        return " ".join(parts + [self._statement(depth) for _ in range(x.random.randint(1, 3))])

    def _statement(self, depth: int) -> str:
        x = self._x
        table = x.pick(x.base_tables)
        if depth < _MAX_DEPTH and x.chance(0.15):
            return self._compound_statement(depth + 1)
        return x.pick_weighted(
            {
                f"{self._dml.write(table)};{x.pick(('', '', ' SET m = ROW_COUNT();'))}": 10,
                f"SET {x.pick((*_INTEGERS, 'w', 'z'))} = {x.pick((*_INTEGERS, 'p + 1', '3'))};": 2,
                f"SELECT COUNT(*) INTO m FROM {table.name} WHERE {x.condition(table)};": 2,
                f"SIGNAL SQLSTATE '{x.pick(('45000', '01000'))}';": 1,
                x.pick(("START TRANSACTION;", "COMMIT;", "ROLLBACK;", "SAVEPOINT s;", "ROLLBACK TO s;")): 1.5,
                f"CALL {x.pick(_PROCEDURES)}(p, m, z);": 1,
            }
        )

    def _compound_statement(self, depth: int) -> str:
        x = self._x
        inner, counter = self._statement(depth), f"@loop{next(self._labels)}"
        return x.pick(
            (
                f"IF {x.pick(_INTEGERS)} {x.pick('<>=')} 2 THEN {inner} ELSE {self._statement(depth)} END IF;",
                f"SET {counter} = 0; WHILE {counter} < 2 DO SET {counter} = {counter} + 1; {inner} END WHILE;",
                f"BEGIN {self._block(depth)} END;",
            )
        )
