"""Follow a script's variables, conditions, loops and includes, and yield the SQL of its default connection.

All other commands are ignored, so a script can't run a program or write a file. That includes `skip`, `die` and
`exit`, whose conditions check the build of MySQL or the effects of statements that are skipped here.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.support.mysql_test.parser import ENCODING, SPACE, Command, ScriptError, parse

MAX_ITERATIONS = 100_000
_MAX_INCLUDE_DEPTH = 16
#: These includes check the build, wait for other connections, or restart the server.
_HARNESS_INCLUDE = re.compile(r"(have|not?|force|wait|restart|start|shutdown|kill|rpl)_|count_sessions")
_SENDS_SQL = ("query", "query_vertical", "query_horizontal", "send", "eval", "send_eval")
_COMPARISONS = {
    "==": operator.eq, "!=": operator.ne, "<=": operator.le, ">=": operator.ge, "<": operator.lt, ">": operator.gt,
}  # fmt: skip
_ARITHMETIC = {"+": operator.add, "-": operator.sub, "*": operator.mul}

#: Runs a query whose result the script needs, and returns each row's values by column name.
Query = Callable[[str], Sequence[Mapping[str, str]]]


@dataclass(frozen=True)
class Statement:
    """`expected_error` is the argument of the preceding `error` command. It is reported, but MySQL's answer decides."""

    sql: str
    place: str
    expected_error: str = ""


def list_default_tests() -> list[str]:
    return Path(__file__).with_name("default_tests.txt").read_text().split()


def find_test(folder: Path, name: str) -> Path:
    """Return `t/x.test` for the name `x`, and `suite/json/t/x.test` for `json/x`. Raises ScriptError."""
    if not (folder / "t").is_dir():
        raise ScriptError(f"{folder} has no folder t: pass the mysql-test folder of MySQL 8.0's source code")
    suite, _, test = name.removesuffix(".test").rpartition("/")
    path = (folder / "suite" / suite if suite else folder) / "t" / f"{test}.test"
    if not path.is_file():
        raise ScriptError(f"there is no test {name}: {path} is missing")
    return path


class Interpreter:
    """An interpreter runs one test. The caller executes each statement before it asks for the next one."""

    def __init__(self, folder: Path, query: Query) -> None:
        self.variables: dict[str, str] = {}
        self._folder, self._query = folder, query
        self._includes: list[Path] = []
        self._delimiter, self._expected_error = ";", ""
        self._on_default_connection, self._enabled = True, True

    def run_file(self, path: Path) -> Iterator[Statement]:
        """Yield the statements of the script at `path`. Raises ScriptError."""
        self._includes.append(path)
        yield from self._run_block(parse(path.read_bytes().decode(ENCODING), path.name, self._delimiter))
        self._includes.pop()

    def _run_block(self, commands: list[Command]) -> Iterator[Statement]:
        for command in commands:
            if command.name in ("disable_testcase", "enable_testcase"):
                self._enabled = command.name == "enable_testcase"
            elif not self._enabled:
                continue
            elif command.name in _SENDS_SQL:
                sql = self._expand(command.argument) if "eval" in command.name else command.argument
                if sql and self._on_default_connection:
                    yield Statement(sql, command.place, self._expected_error)
                self._expected_error = ""
            elif command.name == "source":
                yield from self._run_include(command)
            elif command.name == "while":
                yield from self._run_loop(command)
            elif command.name == "if":
                yield from self._run_block(command.body if self._is_true(command) else [])
            else:
                self._update_state(command)

    def _run_include(self, command: Command) -> Iterator[Statement]:
        name = re.sub(r"[\s;].*", "", self._expand(command.argument))
        if _HARNESS_INCLUDE.match(Path(name).name):
            return
        if len(self._includes) > _MAX_INCLUDE_DEPTH:
            raise ScriptError(f"{command.place}: includes are nested too deeply")
        path = next(
            (base / name for base in (self._includes[-1].parent, self._folder) if (base / name).is_file()), None
        )
        if path is None:
            raise ScriptError(f"{command.place}: {name} is missing")
        yield from self.run_file(path)

    def _run_loop(self, command: Command) -> Iterator[Statement]:
        for _ in range(MAX_ITERATIONS):
            if not self._is_true(command):
                return
            yield from self._run_block(command.body)
        raise ScriptError(f"{command.place}: the loop doesn't end")

    def _update_state(self, command: Command) -> None:
        name, _, value = (part.strip(SPACE) for part in command.argument.removeprefix("$").partition("="))
        match command.name:
            case "let":
                self.variables[name] = self._evaluate(value)
            case "inc" | "dec":
                step = 1 if command.name == "inc" else -1
                self.variables[name] = str(_read_integer(self.variables.get(name, "")) + step)
            case "expr":
                parts = re.fullmatch(r"(-?\d+)\s*([-+*])\s*(-?\d+)", self._expand(value))
                if parts is None:
                    raise ScriptError(f"{command.place}: expr supports only +, - and * of integers")
                self.variables[name] = str(_ARITHMETIC[parts[2]](int(parts[1]), int(parts[3])))
            case "error":
                self._expected_error = self._expand(command.argument)
            case "delimiter":
                self._delimiter = command.argument or self._delimiter
            case "connect" | "connection":
                self._on_default_connection = bool(re.match(r"\W*default\b", self._expand(command.argument)))

    def _expand(self, text: str) -> str:
        return re.sub(r'\\([$\\"])|\$(\w+)', lambda m: m[1] or self.variables.get(m[2], ""), text, flags=re.A)

    def _evaluate(self, text: str) -> str:
        expanded = self._expand(text)
        if text.startswith("`") and text.endswith("`"):
            rows = self._query(expanded[1:-1])
            return "\t".join(rows[0].values()) if rows else ""
        if call := re.fullmatch(r"query_get_value\s*\((.*),(.*),\s*(\d+)\s*\)", expanded, re.S):
            rows = self._query(call[1].strip('" '))[int(call[3]) - 1 :]
            return rows[0].get(call[2].strip('" '), "") if rows else "No such row"
        return expanded

    def _is_true(self, command: Command) -> bool:
        condition = re.match(r"\(\s*(!?)\s*(.*\S)\s*\)", command.argument, re.S)
        if condition is None:
            raise ScriptError(f"{command.place}: a condition in parentheses is missing")
        if parts := re.fullmatch(r"(\$\w+)\s*([=!<>]=|[<>])\s*(.*)", condition[2], re.S):
            left, right = self._evaluate(parts[1]), self._evaluate(parts[3]).strip("'\"")
            compare = _COMPARISONS[parts[2]]
            return bool(
                compare(_read_integer(left), int(right)) if re.fullmatch(r"-?\d+", right) else compare(left, right)
            )
        return (self._evaluate(condition[2]).strip() in ("", "0")) == bool(condition[1])


def _read_integer(text: str) -> int:
    digits = re.match(r"\s*-?\d+", text)
    return int(digits[0]) if digits else 0
