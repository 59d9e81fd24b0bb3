"""The types with which `config.py` declares the settings, and which parse and check a setting's value."""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Callable
from dataclasses import dataclass
from typing import TypedDict, Unpack

from aurora_mysql.cluster.state.config_values import (
    Value,
    check_address,
    convert_parameter,
    convert_value,
    format_amount,
    normalize_host,
    unit_of,
)
from aurora_mysql.errors import ConfigError


class Kind(enum.Enum):
    """This says what a string names, if the string needs special treatment."""

    TEXT = enum.auto()
    #: An IP address, or "localhost".
    HOST = enum.auto()
    #: A path, in which `~` and environment variables are expanded.
    PATH = enum.auto()
    #: The path of a file that must exist.
    FILE = enum.auto()


class Heirs(enum.Enum):
    """This says which clusters of the API inherit a setting from the manager's configuration."""

    NONE = enum.auto()
    #: Those that other machines may reach.
    OPEN = enum.auto()
    ALL = enum.auto()


class Options(TypedDict, total=False):
    """A declaration may give these. `heirs` and `is_restored` default to those of the section."""

    #: The key in the file, if it is not the field's name.
    key: str
    kind: Kind
    #: The inclusive range of a number.
    between: tuple[float, float]
    #: The smallest valid number above 0.
    min_unless_zero: float
    #: Returns the canonical spelling of a string.
    normalize: Callable[[str], str]
    #: Raises ConfigError for an invalid string. Rules that involve several settings are in `config_checks.py`.
    check: Callable[[str], object]
    #: The value is kept out of `repr` and run/config.json, so only the command and its supervisor know it.
    is_secret: bool
    #: Removes the secrets from a string for run/config.json. The value is also kept out of `repr`.
    redact: Callable[[str], str]
    #: A copy of the cluster warns that it lacks this protection (guards.py).
    is_guard: bool
    #: The default is only a fallback, because `load_config` derives the value from the machine's memory.
    depends_on_memory: bool
    heirs: Heirs
    #: A cluster that is restored from the bucket gets the setting.
    is_restored: bool


@dataclass(frozen=True, slots=True)
class Section:
    """This is a table of the configuration file. Its `description` is Markdown, with links relative to docs/.

    With `takes_parameter_forms`, its values may also be written as Aurora's parameters are.
    """

    name: str
    description: str
    heirs: Heirs = Heirs.NONE
    is_restored: bool = True
    takes_parameter_forms: bool = False

    def add[T](self, default: T, **options: Unpack[Options]) -> T:
        """Return the dataclass field for a setting of this section. The type of `default` selects the parser."""
        is_shown = not (options.get("is_secret") or "redact" in options)
        return dataclasses.field(default=default, repr=is_shown, metadata={"section": self, "options": options})


@dataclass(frozen=True, slots=True)
class Setting:
    """This is the declaration of one setting. `name` is its field, whose ending gives the unit (see `unit_of`)."""

    name: str
    default: Value
    section: Section
    options: Options

    @property
    def key(self) -> str:
        return self.options.get("key", self.name)

    @property
    def location(self) -> str:
        """The place in the file, such as "[metrics] port"."""
        return f"[{self.section.name}] {self.key}"

    @property
    def kind(self) -> Kind:
        return self.options.get("kind", Kind.TEXT)

    @property
    def heirs(self) -> Heirs:
        return self.options.get("heirs", self.section.heirs)

    @property
    def is_restored(self) -> bool:
        return self.options.get("is_restored", self.section.is_restored) and not self.options.get("is_secret")

    def format_amount(self, amount: float) -> str:
        return format_amount(amount, unit_of(self.name))

    def parse(self, written: object, where: str) -> Value:
        """Return the value for what the file has. Raises ConfigError with a message that starts with `where`."""
        if self.section.takes_parameter_forms:
            written = convert_parameter(written, self.default)
        value = convert_value(written, self.default, unit_of(self.name), where)
        normalize = normalize_host if self.kind is Kind.HOST else self.options.get("normalize")
        return normalize(value) if normalize is not None and isinstance(value, str) else value

    def check(self, value: Value) -> None:
        """Raise ConfigError if the value is invalid, whatever the other settings are."""
        if isinstance(value, int | float):
            self._check_range(value)
        elif self.kind is Kind.HOST:
            check_address(self.location, str(value))
        elif "check" in self.options:
            self.options["check"](str(value))

    def _check_range(self, value: float) -> None:
        if "between" in self.options:
            low, high = self.options["between"]
            if not low <= value <= high:
                actual, minimum, maximum = map(self.format_amount, (value, low, high))
                raise ConfigError(f"{self.location} is {actual}; it must be between {minimum} and {maximum}")
        if 0 < value < (low := self.options.get("min_unless_zero", 0)):
            raise ConfigError(f"{self.location} is {value}; it must be 0, or at least {self.format_amount(low)}")


def collect_settings(config_class: type) -> dict[str, Setting]:
    """Return the settings that a dataclass declares with :meth:`Section.add`, by field name."""
    defaults = config_class()
    return {
        field.name: Setting(field.name, getattr(defaults, field.name), **field.metadata)
        for field in dataclasses.fields(config_class)
        if field.metadata
    }
