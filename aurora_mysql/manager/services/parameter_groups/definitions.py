"""The parameters that a group can set: their descriptions, and the validation of their values."""

from __future__ import annotations

import re
from typing import Any, NoReturn

from aurora_mysql.errors import MySQLError
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.sql.context.variables.variable_definitions import APPLIED, VARIABLES, Variable
from aurora_mysql.sql.context.variables.variable_values import validate_value

MAX_VALUE_CHARS = 2048
#: Only an instance can check mandatory roles, and the manager itself must be able to write to every cluster.
_EXCLUDED = ("gtid_purged", "mandatory_roles", "transaction_read_only")

PARAMETERS: dict[str, Variable] = {
    name: variable
    for name, variable in sorted(VARIABLES.items())
    if (variable.dynamic or name == "require_secure_transport")
    and variable.scope != "session"
    and name not in _EXCLUDED
}
_DATA_TYPES = {bool: "boolean", int: "integer", float: "float", str: "string"}


def check_name(text: str) -> str:
    """Return a parameter's name in lower case. Raises InvalidParameter unless a group can set it."""
    name = text.lower()
    if name in PARAMETERS:
        return name
    if name in VARIABLES:
        raise InvalidParameter(f"The parameter {name} cannot be modified.")
    raise InvalidParameter(f"Could not find parameter with name: {text[:200]}")


def parse_value(name: str, text: str) -> Any:
    """Return the value of the system variable for a parameter's text. Raises InvalidParameter."""
    variable = PARAMETERS[name]

    def refuse(*_: object) -> NoReturn:
        allowed = _format_allowed_values(variable)
        hint = f" Allowed values are {allowed}." if allowed else ""
        raise InvalidParameter(f"Invalid parameter value: {text[:200]} for: {name}.{hint}") from None

    if len(text) > MAX_VALUE_CHARS or not text.isprintable():
        refuse()
    value: str | float = text
    if re.fullmatch(r"[0-9]{1,20}", text) and (variable.choices or not isinstance(variable.default, str)):
        value = int(text)
    elif isinstance(variable.default, float) and re.fullmatch(r"[0-9]{0,10}\.[0-9]{1,10}", text):
        value = float(text)
    try:
        parsed = validate_value(name, variable, value, refuse)  # SET only warns about a value that is out of range
    except MySQLError:
        refuse()
    return refuse() if parsed is None else parsed


def describe_default(name: str) -> dict[str, Any]:
    """Return the API's description of a parameter that no group has changed."""
    variable = PARAMETERS[name]
    default = variable.default
    return {
        "ParameterName": name,
        "ParameterValue": str(int(default) if isinstance(default, bool) else default),
        "Description": f"The system variable {name}" + ("" if variable.effect is APPLIED else ", which has no effect"),
        "Source": "engine-default",
        "ApplyType": "dynamic",
        "DataType": _DATA_TYPES[type(default)],
        "AllowedValues": _format_allowed_values(variable) or None,
        "IsModifiable": True,
        "ApplyMethod": "pending-reboot",
    }


def _format_allowed_values(variable: Variable) -> str:
    if isinstance(variable.default, bool):
        return "0,1"
    if isinstance(variable.default, int):
        return f"{variable.low}-{variable.high}"
    return ",".join(filter(None, variable.choices))
