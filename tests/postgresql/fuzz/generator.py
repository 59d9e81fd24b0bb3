"""Generate random statements from grammar.txt."""

import random
import re
from pathlib import Path

from tests.postgresql.fuzz.comparison import Case
from tests.postgresql.fuzz.data import CANONICAL_KINDS, KINDS

_SYMBOL = re.compile(r"<(\w+)(?:@(\w*))?>")


def _read_rules():
    rules = {}
    for line in Path(__file__).with_name("grammar.txt").read_text().splitlines():
        if line.startswith(" "):
            rules[next(reversed(rules))] += line.strip().split(" ; ")
        elif line and not line.startswith("#"):
            rules[line.removesuffix(":")] = []
    return rules


class Generator:
    def __init__(self, seed):
        self._rng, self._rules, self._params = random.Random(seed), _read_rules(), []

    def generate(self):
        self._params = []
        sql = self._expand("statement", "a", self._rng.choice((0, 1, 1, 2, 2, 3))).replace(" /**/", "")
        return Case(sql, self._params, is_binary=self._rng.random() < 0.3)

    def _expand(self, name, aliases, depth):
        rng = self._rng
        variables = {"T": rng.choice([*KINDS, "numeric", "text"]), "K": rng.choice(CANONICAL_KINDS)}
        is_type = name in KINDS
        if is_type and (not depth or rng.random() < 0.15):
            return self._choose_leaf(KINDS[name], aliases)
        if is_type and rng.random() < 0.25:
            variables["T"], name = name, "any"

        def expand_symbol(match):
            return self._expand(
                variables.get(match[1], match[1]), aliases if match[2] is None else match[2], depth - is_type
            )

        sql = _SYMBOL.sub(expand_symbol, rng.choice(self._rules[name]))
        return f"({sql})" if is_type else sql

    def _choose_leaf(self, kind, aliases):
        rng = self._rng
        if aliases and kind.columns and rng.random() < 0.7:
            return f"({rng.choice(aliases)}.{rng.choice(kind.columns.split())})"
        value = rng.choice(kind.list_values())
        if rng.random() < 0.2:
            self._params.append(value)
            return f"(${len(self._params)}::{kind.sql})"
        literal = "NULL" if value is None else "'" + value.replace("'", "''") + "'"
        return f"({literal}::{kind.sql})"
