"""Run a statement on the endpoint and on PostgreSQL, and compare the bytes of the answers."""

import enum
import re
from collections.abc import Sequence
from itertools import product
from typing import NamedTuple

from psycopg.pq import DiagnosticField

from tests.support.postgresql import WARM_EXECUTIONS

_FIRST_USER_OID = 16384


class Case(NamedTuple):
    sql: str
    params: Sequence[str | None] = ()
    is_binary: bool = False


class Answer(NamedTuple):
    """A result or an error. `table` has the rows of t after a write."""

    sqlstate: str = ""
    message: str = ""
    tag: bytes = b""
    columns: Sequence = ()
    rows: Sequence = ()
    table: Sequence = ()


class Verdict(enum.Enum):
    """SQL leaves open which expressions are evaluated for which rows, so data errors (classes 21, 22) may differ."""

    SAME = "same result"
    SAME_ERROR = "same error"
    #: PostgreSQL's planner can reduce a CASE or COALESCE to one operand, and then reports the modifier of its type.
    NO_MODIFIER = "same result, but a column lacks its type modifier"
    REFUSED = "refused with 0A000"
    OTHER_DATA_ERROR = "different data errors"
    ONLY_WE_FAIL = "data error only on the endpoint"
    ONLY_POSTGRESQL_FAILS = "data error or planner limit only on PostgreSQL"
    WRONG_ERROR = "WRONG ERROR"
    DIFFERENT = "SILENTLY DIFFERENT"


FAILURES = (Verdict.WRONG_ERROR, Verdict.DIFFERENT)


def _is_sorted(sql):
    count = 1
    while count:
        sql, count = re.subn(r"\([^()]*\)", "", sql)
    return "ORDER BY" in sql


def _execute(connection, case):
    if case.params or case.is_binary:
        params = [None if value is None else value.encode() for value in case.params]
        result = connection.pgconn.exec_params(case.sql.encode(), params, result_format=int(case.is_binary))
    else:
        result = connection.pgconn.exec_(case.sql.encode())
    if result.error_message:
        return Answer(
            (result.error_field(DiagnosticField.SQLSTATE) or b"08006").decode(), result.error_message.decode()
        )
    fields = range(result.nfields)
    rows = [[result.get_value(row, at) for at in fields] for row in range(result.ntuples)]
    for row, at in product(rows if case.is_binary else (), fields):
        if result.ftype(at) >= _FIRST_USER_OID and (row[at] or b"").startswith(b"\0"):
            row[at] = row[at][:8] + row[at][12:]  # an array of an enum has its type's id
    columns = [(result.fname(at), min(result.ftype(at), _FIRST_USER_OID), result.fmod(at)) for at in fields]
    return Answer("", "", result.command_status, columns, rows if _is_sorted(case.sql) else sorted(rows, key=repr))


def observe(connection, case):
    """Return the answer to a statement. A write is rolled back."""
    if not case.sql.startswith(("INSERT", "UPDATE", "DELETE")):
        return _execute(connection, case)
    with connection.transaction(force_rollback=True):
        answer = _execute(connection, case)
        return answer if answer.sqlstate else answer._replace(table=_execute(connection, Case("TABLE t")).rows)


def observe_warm(connection, case, expected):
    """Return the worst of the answers to the executions up to the first that the core may run."""
    answers = [observe(connection, case) for _ in range(WARM_EXECUTIONS)]
    return max(answers, key=lambda answer: list(Verdict).index(judge(answer, expected)))


def _lacks_only_modifiers(ours, theirs):
    if ours._replace(columns=theirs.columns) != theirs or len(ours.columns) != len(theirs.columns):
        return False
    return all(own in (other, (*other[:2], -1)) for own, other in zip(ours.columns, theirs.columns, strict=True))


def judge(ours, theirs):
    if ours != theirs and _lacks_only_modifiers(ours, theirs):
        return Verdict.NO_MODIFIER
    if ours.sqlstate == theirs.sqlstate:
        return Verdict.SAME_ERROR if ours.sqlstate else Verdict.SAME if ours == theirs else Verdict.DIFFERENT
    if ours.sqlstate == "0A000":
        return Verdict.REFUSED
    if not ours.sqlstate:
        return Verdict.ONLY_POSTGRESQL_FAILS if theirs.sqlstate.startswith(("21", "22", "0A")) else Verdict.DIFFERENT
    if ours.sqlstate.startswith(("21", "22")) and theirs.sqlstate[:2] in ("", "21", "22", "0A"):
        return Verdict.OTHER_DATA_ERROR if theirs.sqlstate else Verdict.ONLY_WE_FAIL
    return Verdict.WRONG_ERROR


def describe(case, ours, theirs):
    """Return the statement and the first part in which the answers differ."""
    sides = [answer.message.replace("\n", " ") or answer.tag for answer in (ours, theirs)]
    if not (ours.sqlstate or theirs.sqlstate):
        sides = next((pair for pair in zip(ours, theirs, strict=True) if pair[0] != pair[1]), sides)
        if isinstance(sides[0], list):
            sides = next((pair for pair in zip(*sides, strict=False) if pair[0] != pair[1]), sides)
    options = f"{list(case.params) or ''}{' binary' * case.is_binary}"
    return f"{case.sql} {options}\n  endpoint:   {ours.sqlstate} {sides[0]}\n  PostgreSQL: {theirs.sqlstate} {sides[1]}"
