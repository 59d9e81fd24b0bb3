"""Run the scripts in `scripts/` on the endpoint and on PostgreSQL. A line that begins with --- names a new case."""

import re
from pathlib import Path

import pytest

from tests.support.exhaustive import mark_variants
from tests.support.postgresql_scripts import assert_same_results
from tests.support.postgresql_tools import dump

CASES = dict(
    case.split("\n", 1)
    for path in sorted(Path(__file__).with_name("scripts").glob("*.sql"))
    for case in re.split(r"(?m)^--- ", path.read_text())[1:]
)
#: A dump takes about as long as a script. By default, only the cases that change a definition compare theirs.
DUMPED = [name for name, script in CASES.items() if re.search(r"\b(ALTER|COMMENT ON)\b", script)]


@pytest.mark.parametrize("name", [name for name in CASES if name not in DUMPED])
def test_script_matches_postgresql(pg, oracle, name):
    assert_same_results(pg, oracle, CASES[name])


@pytest.mark.parametrize("name", mark_variants(CASES, default=DUMPED))
def test_script_and_its_dump_match_postgresql(pg, oracle, name):
    assert_same_results(pg, oracle, CASES[name])
    assert dump(pg, "--schema-only").splitlines() == dump(oracle, "--schema-only").splitlines()
