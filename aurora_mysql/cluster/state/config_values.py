"""Read configuration files leniently: common text encodings, quoted numbers, amounts with units, paths with ``~``."""

from __future__ import annotations

import codecs
import ipaddress
import os
import re
import tomllib
import unicodedata
from pathlib import Path

from aurora_mysql.errors import ConfigError

#: The value of a setting.
Value = bool | int | float | str | Path

_BYTE_ORDER_MARKS = {
    codecs.BOM_UTF8: "utf-8-sig",
    codecs.BOM_UTF32_LE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}
#: Common TOML mistakes, each with a hint for fixing it.
_HINTS = (
    (re.compile("[\u2018\u2019\u201a\u201b]|[\u201c\u201d\u201e\u201f\u00ab\u00bb]"), 'use plain quotes: "..."'),
    (re.compile(r"=\s*(?:yes|no|on|off|y|n)\s*(?:#|$)", re.IGNORECASE), "write true or false"),
    (re.compile(r"=\s*(?:true|false)\s*(?:#|$)", re.IGNORECASE), "write true or false in lowercase"),
    (re.compile(r"=\s*[0-9.]+\s*[A-Za-z]+\s*(?:#|$)"), 'put a number with a unit in quotes: "1G", "10m"'),
    (re.compile(r"""=\s*(?![\s"'\[{+-])[^\s#0-9]"""), 'put strings in quotes: "..."'),
    (re.compile(r'="?[^"]*\\|=\s*"[^"]*\\'), "write a path with / or in single quotes"),
)
_POSITION = re.compile(r"\(at line (\d+), column (\d+)")

_AMOUNT = re.compile(r"\s*(\d{1,30}(?:\.\d+)?)\s*([A-Za-z]*)\s*")
#: As in MySQL's option files, K is 1024.
_BYTES = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}
_SECONDS = {
    name: seconds
    for seconds, names in (
        (0.001, ("ms", "millisecond", "milliseconds")),
        (1.0, ("", "s", "sec", "secs", "second", "seconds")),
        (60.0, ("m", "min", "mins", "minute", "minutes")),
        (3600.0, ("h", "hr", "hrs", "hour", "hours")),
        (86_400.0, ("d", "day", "days")),
        (604_800.0, ("w", "week", "weeks")),
    )
    for name in names
}
#: The units in which messages show amounts, largest first.
_DISPLAY_UNITS = {
    "bytes": (("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)),
    "s": (("d", 86_400), ("h", 3600), ("min", 60)),
}
_BOOLEANS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
_NUMBER = re.compile(r"\s*[+-]?[0-9]{1,30}(?:\.[0-9]+)?\s*")


def read_text(path: Path) -> str:
    """Return the text of a file in UTF-8, or in an encoding with a byte order mark. Raises ConfigError."""
    try:
        data = path.read_bytes()
    except FileNotFoundError:
        raise ConfigError(f"{path}: no such configuration file") from None
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from None
    bom = next((bom for bom in _BYTE_ORDER_MARKS if data.startswith(bom)), b"")
    try:
        text = data.decode(_BYTE_ORDER_MARKS.get(bom, "utf-8"))
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise ConfigError(f"{path}: line {line} is not in UTF-8: save the file in that encoding") from None
    if "\0" in text:
        raise ConfigError(f"{path}: is not in UTF-8: save the file in that encoding")
    return text.replace("\r\n", "\n")


def read_document(path: Path) -> dict[str, object]:
    """Parse the TOML file at `path`.

    Raises:
        ConfigError: the file is unreadable or not valid TOML. The message quotes the line and suggests a fix.
    """
    # The added line break gives an error in the last line a line number too.
    text = read_text(path).replace("\r", "\n") + "\n"
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise ConfigError(f"{path}: {error}{_hint(text, str(error))}") from None


def _hint(text: str, message: str) -> str:
    """Return the line that the parser rejected, with a hint if one applies."""
    match = _POSITION.search(message)
    if match is None:
        return ""
    line, column = text.split("\n")[int(match[1]) - 1], int(match[2])
    character = line[column - 1 : column]
    if not character.isascii() and not character.isprintable():
        name = unicodedata.name(character, "invisible character").lower()
        return f": found U+{ord(character):04X} ({name}); delete it or type a normal space"
    hint = next((hint for pattern, hint in _HINTS if pattern.search(line)), "")
    return f": {line.strip()}" + (f"; {hint}" if hint else "") if line.strip() else ""


def unit_of(setting: str) -> str:
    """Return "bytes" for a size, "s" for a duration, and an empty string for any other setting."""
    return "bytes" if "_bytes" in setting else "s" if setting.endswith("_s") else ""


def convert_value(value: object, default: Value, unit: str, where: str) -> Value:
    """Convert a TOML value to the type of `default`. Numbers and booleans may be in quotes.

    Raises:
        ConfigError: the value can't be converted. The message starts with `where`.
    """
    if isinstance(default, bool):
        converted = _BOOLEANS.get(value.strip().lower()) if isinstance(value, str) else value
        if isinstance(converted, bool):
            return converted
        raise ConfigError(f"{where} must be true or false, not {value!r}")
    if isinstance(default, int | float):
        return _convert_number(value, type(default), unit, where)
    if isinstance(default, Path):
        if isinstance(value, str) and value:
            return Path(value)
        raise ConfigError(f"{where} must be a path, not {value!r}")
    if isinstance(value, str):
        return value
    raise ConfigError(f"{where} must be a string, not {value!r}")


def convert_parameter(value: object, default: Value) -> object:
    """Convert the forms that Aurora's parameters also take: 0 or 1 for a Boolean, and an array for a list."""
    if isinstance(default, bool) and value in (0, 1, "0", "1"):
        return value in (1, "1")
    if isinstance(default, str) and isinstance(value, list) and all(isinstance(item, str) for item in value):
        return ",".join(value)
    return value


def _convert_number(value: object, kind: type[int | float], unit: str, where: str) -> float:
    if isinstance(value, str) and unit:
        amount = parse_amount(value, unit)
        if amount is None:
            expected = 'bytes, or "64M", "1G"' if unit == "bytes" else 'seconds, or "30s", "10m", "7 days"'
            raise ConfigError(f"{where} must be a number of {expected}; not {value!r}")
        return kind(amount)
    number = float(value) if isinstance(value, str) and _NUMBER.fullmatch(value) else value
    if type(number) is int or (type(number) is float and (kind is float or number.is_integer())):
        return kind(number)
    raise ConfigError(f"{where} must be {'a number' if kind is float else 'a whole number'}, not {value!r}")


def find_warning(setting: str, value: object) -> str:
    """Return a warning about a value that is valid but probably not what was meant, or an empty string."""
    if not isinstance(value, str):
        return ""
    if unit_of(setting) == "s" and (match := _AMOUNT.fullmatch(value)) is not None and match[2] == "M":
        return f'is ambiguous: "M" is read as minutes, not months. Write "{match[1]} min", or a number of days'
    if setting.endswith("_password") and re.search(r"\$\{\w+\}|^\$[A-Z_][A-Z0-9_]*$", value):
        advice = "; use password_env or password_file" if setting == "admin_password" else ""
        return f"is used literally: environment variables are not expanded in it{advice}"
    return ""


def normalize_host(text: str) -> str:
    """Return the IP address for "localhost", and any other host without its surrounding spaces."""
    return "127.0.0.1" if text.strip().lower() == "localhost" else text.strip()


def check_address(name: str, address: str) -> None:
    """Raise ConfigError unless the value of the setting `name` is an IP address."""
    try:
        ipaddress.ip_address(address)
    except ValueError:
        raise ConfigError(f"{name} is {address!r}; it must be an IP address of this machine") from None


def format_amount(value: float, unit: str) -> str:
    """Format a setting's value exactly, in the largest unit that divides it: "64 MiB", "35 d", "0.5 s"."""
    for name, factor in _DISPLAY_UNITS.get(unit, ()):
        if value and value % factor == 0:
            return f"{int(value // factor)} {name}"
    return f"{value:.16g} {unit if value else ''}".rstrip()


def parse_amount(value: str, unit: str) -> float | None:
    """Parse "1G" or "10 min" as bytes (`unit` "bytes") or seconds ("s"). Return None if it is invalid."""
    match = _AMOUNT.fullmatch(value)
    if match is None:
        return None
    if unit == "s":
        factor = _SECONDS.get(match.group(2).lower())
    else:
        factor = _BYTES.get(re.sub("I?B?$", "", match.group(2).upper()))
    return None if factor is None else float(match.group(1)) * factor


def expand_path(value: str, where: str) -> str:
    """Expand ``~`` and environment variables in a path, unless a file with the literal name exists.

    Raises:
        ConfigError: there is no such variable or home directory.
    """
    if Path(value).exists():
        return value
    try:
        path = os.path.expandvars(Path(value).expanduser())
    except RuntimeError:
        raise ConfigError(f"{where}: there is no home directory for {value.split('/')[0]}") from None
    missing = re.search(r"\$(?:\{\w+\}|[A-Za-z_]\w*)", path)
    if missing is not None:
        raise ConfigError(f"{where}: {missing.group()} is not set")
    return path
