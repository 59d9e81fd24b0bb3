"""Split a script in the mysqltest language into commands.

Scripts mix character sets, so all text in this package is decoded as Latin-1, which preserves the bytes.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

ENCODING = "latin-1"
SPACE = " \t\r\n"

_COMMAND = re.compile(
    r"""(delimiter|source|let|eval|if|while|inc|dec|expr|error|echo|exit|skip\w*|die|assert|output|ping|perl
    |connect|connection|disconnect|dirty_close|change_user|reset_connection|character_set|send\w*|reap|query\w*
    |(?:en|dis)able_\w+|replace_\w+|\w+_results?|result_format|(?:real_)?sleep|exec|execw|exec_in_background|system
    |\w+_files?|\w+_wildcard|file_exists|mkdir|rmdir|force-\w+|chmod|shutdown_server|sync_\w+|save_master_pos)\b""",
    re.I | re.X | re.A,
)
_GAP = re.compile(r"(?:\s+|#[^\n]*)*", re.A)
_QUOTED = r"""\\['"`]|'(?:[^'\\]|\\.)*+'|"(?:[^"\\]|\\.)*+"|`[^`]*`"""


class ScriptError(Exception):
    """A test script is missing or malformed."""


@dataclass
class Command:
    """A command has the name `query` if it is plain SQL. Only `if` and `while` have a body."""

    name: str
    argument: str
    place: str
    body: list[Command] = field(default_factory=list)


def parse(text: str, file_name: str, delimiter: str = ";") -> list[Command]:
    """Return the commands of a script. Raises ScriptError."""
    blocks: list[list[Command]] = [[]]
    position, start, line = 0, 0, 1
    while (gap := _GAP.match(text, position)) and gap.end() < len(text):
        line += text.count("\n", start, gap.end())
        start, place = gap.end(), f"{file_name}:{line}"
        if text[start] == "}":
            if len(blocks) == 1:
                raise ScriptError(f"{place}: there is no block to close")
            blocks.pop()
            position = start + 1
            continue
        command, position = _read_command(text, start, delimiter, place)
        blocks[-1].append(command)
        if command.name in ("if", "while"):
            blocks.append(command.body)
        elif command.name == "delimiter":
            delimiter = command.argument or delimiter
        elif command.name in ("perl", "write_file", "append_file"):
            position = _skip_inline_file(text, position, command)
    if len(blocks) > 1:
        raise ScriptError(f"{blocks[-2][-1].place}: the block is not closed")
    return blocks[0]


def _read_command(text: str, start: int, delimiter: str, place: str) -> tuple[Command, int]:
    """Return the command at `start`, and the position after it."""
    dashes = re.compile(r"--[ \t]*([^\n]*)").match(text, start)
    if dashes:
        start = dashes.start(1)
    if word := _COMMAND.match(text, start):
        name, start = word[0].lower(), word.end()
    else:
        name = "comment" if dashes else "query"
    if name in ("if", "while"):
        delimiter = "{"
    elif dashes:
        return Command(name, text[start : dashes.end()].strip(SPACE), place), dashes.end()
    for token in re.compile(rf"({re.escape(delimiter)})|/\*(?![!+]).*?\*/|{_QUOTED}", re.S).finditer(text, start):
        if token[1]:
            return Command(name, text[start : token.start()].strip(SPACE), place), token.end()
    raise ScriptError(f"{place}: the command doesn't end with {delimiter}")


def _skip_inline_file(text: str, position: int, command: Command) -> int:
    words = command.argument.split()[0 if command.name == "perl" else 1 :]
    marker = words[0] if words else "EOF"
    end = re.compile(rf"^[ \t]*{re.escape(marker)}\b", re.M).search(text, position)
    if end is None:
        raise ScriptError(f"{command.place}: {marker} is missing")
    return end.end()
