"""Generate passwords."""

from __future__ import annotations

import secrets
import string

from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params

MAX_PASSWORD_CHARS = 4096
_CLASSES = {
    "ExcludeLowercase": string.ascii_lowercase,
    "ExcludeUppercase": string.ascii_uppercase,
    "ExcludeNumbers": string.digits,
    "ExcludePunctuation": string.punctuation,
}


def generate_password(params: Params) -> str:
    """Return a password that meets the parameters of GetRandomPassword. Raises InvalidParameter."""
    length, excluded = params.get("PasswordLength", 32), set(params.get("ExcludeCharacters", ""))
    included = [chars for switch, chars in _CLASSES.items() if not params.get(switch)]
    classes = [allowed for chars in included if (allowed := sorted(set(chars) - excluded))]
    alphabet = [char for chars in classes for char in chars]
    if params.get("IncludeSpace") and " " not in excluded:
        alphabet.append(" ")
    required = classes if params.get("RequireEachIncludedType", True) else []
    if not alphabet:
        raise InvalidParameter("All characters are excluded.")
    if not len(required) <= length <= MAX_PASSWORD_CHARS:
        raise InvalidParameter(f"PasswordLength must be {max(1, len(required))} to {MAX_PASSWORD_CHARS}.")
    password = [secrets.choice(chars) for chars in (*required, *[alphabet] * (length - len(required)))]
    secrets.SystemRandom().shuffle(password)
    return "".join(password)
