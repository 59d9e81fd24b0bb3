"""Send steps as prepared statements, as a driver with a statement cache does.

A session prepares a text when it first runs it, and keeps the statement. Other steps, such as USE, therefore come
between PREPARE and EXECUTE.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from decimal import Decimal
from typing import Any

import pymysql
from pymysql.constants import COMMAND

from tests.rig.observation import CONNECTION_LOST_ERRORS, LostConnection, Observation, observe
from tests.rig.ways.binary_protocol import Parameter, execute, prepare
from tests.stateful.script import Sending

#: A literal that is a whole operand. A minus with a space after it stays in the text, and negates the parameter.
_OPERAND = re.compile(
    r"((?:[=<>,] |\(|BETWEEN )(?:- )?)(NULL|'[^']*'|-?\d{1,9}(?:\.\d+|e\d)?)(?=$|[,)]| (?:AND|OR|WHERE|ORDER|FOR|ON)\b)"
)
#: MySQL derives a parameter's type from its place, so one in a function or a select list differs from a literal.
#: MySQL 8.0.33 finds no row for ``time_column IN (?, ?)``, although it does with OR, so times in a list stay too.
_KEEPS_LITERALS = re.compile(
    r"((?<!VALUES)(?<=\w)\([^()]*\)|SELECT .*?(?= FROM |\)|$)|\bIN \((?!SELECT)[^()]*'-?\d+:\d\d:[^()]*\))"
)


def replace_parameters(sql: str, replace: Callable[[str], str]) -> str:
    """Call `replace` with the text of each literal that a prepared statement sends as a parameter."""
    parts = _KEEPS_LITERALS.split(sql)
    parts[::2] = [_OPERAND.sub(lambda match: match[1] + replace(match[2]), part) for part in parts[::2]]
    return "".join(parts)


def extract_parameters(sql: str) -> tuple[str, list[str]]:
    """Return the statement with placeholders, and the literals that they stand for."""
    literals: list[str] = []

    def extract(text: str) -> str:
        literals.append(text)
        return "?"

    return replace_parameters(sql, extract), literals


def _to_parameter(text: str) -> Parameter:
    if text == "NULL" or text[0] == "'":
        return None if text == "NULL" else text[1:-1].replace(r"\0", "\0")
    return float(text) if "e" in text else Decimal(text) if "." in text else int(text)


class PreparedStatements:
    """The prepared statements of one connection, by their texts."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._ids: dict[str, bytes] = {}
        self._names: dict[str, str] = {}

    def run(self, sql: str, sending: Sending) -> Observation:
        """Return the answer of the execution, or the error of the PREPARE. Raises LostConnection."""
        text, literals = extract_parameters(sql)
        if sending is Sending.SQL:
            return self._run_in_sql(text, literals)
        try:
            if text not in self._ids:
                self._ids[text] = prepare(self._connection, text)
            return execute(self._connection, self._ids[text], list(map(_to_parameter, literals)))[0]
        except pymysql.MySQLError as error:
            if error.args[0] in CONNECTION_LOST_ERRORS:
                raise LostConnection(sql) from error
            return Observation(error=error.args[0])

    def _run_in_sql(self, text: str, literals: list[str]) -> Observation:
        if text not in self._names:
            name = f"s{len(self._names)}"
            answer = observe(self._connection, f"PREPARE {name} FROM {self._connection.escape(text)}")
            if answer.error:
                return answer
            self._names[text] = name
        if not literals:
            return observe(self._connection, f"EXECUTE {self._names[text]}")
        variables = [f"@p{number}" for number in range(len(literals))]
        answer = observe(self._connection, "SET " + ", ".join(map("{} = {}".format, variables, literals, strict=False)))
        if answer.error:
            return answer
        return observe(self._connection, f"EXECUTE {self._names[text]} USING {', '.join(variables)}")

    def forget(self) -> None:
        """Have every text prepared again. After a schema change, MySQL would parse it again in the current sql_mode."""
        for number in self._ids.values():
            self._connection._execute_command(COMMAND.COM_STMT_CLOSE, number)
        self._ids.clear()
        self._names.clear()
