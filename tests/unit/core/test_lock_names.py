"""Python and the core agree on the names of locks."""

import re

from aurora_mysql.core import lock_names
from aurora_mysql.core.lock_names import LockKind
from tests.support.cluster import ROOT
from tests.support.prepare import CRATE

KINDS = {name: label for name, label in vars(LockKind).items() if name.isupper()}


def test_both_languages_list_the_same_kinds():
    source = (ROOT / CRATE / "src/locks/name.rs").read_text()
    names = re.search(r"const ALL: .* = \[(.*)\];", source)[1].split(", ")
    labels = re.findall(r'"(\w+)"', re.search(r"(\[.*\])\[self as usize\]", source)[1])
    in_rust = {re.sub(r"\B(?=[A-Z])", "_", name).upper(): label for name, label in zip(names, labels, strict=True)}
    assert in_rust == KINDS


def test_names_that_prepared_transactions_store_do_not_change():
    assert lock_names.name_row_lock(7, (1, "a")) == ("r", 7, (1, "a"))
    assert lock_names.name_unique_lock(7, "email", ("a",)) == ("u", 7, "email", ("a",))
    assert lock_names.name_table_lock(7) == ("t", 7)
    assert lock_names.name_metadata_lock(7) == ("m", 7)
