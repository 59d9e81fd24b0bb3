"""The native executor and Python give the same responses to random statements, and leave the same rows."""

from __future__ import annotations

from collections import Counter

import pytest

from tests.support.exhaustive import mark_seeds
from tests.support.native_twins import Twins
from tests.support.native_workload import Workload

_TEMPLATES, _EXECUTIONS = 80, 8


@pytest.mark.parametrize("seed", mark_seeds(range(20), default=[0]))
def test_random_statements(twins: Twins, seed: int) -> None:
    workload, native = Workload(seed), Counter[bool]()
    random = workload.random
    twins.set_up(*workload.create_tables())
    for table in workload.keys:
        for template in [workload.make_insert(table) for _ in range(4)] * 6:
            twins.compare(*workload.bind(template))
    writes = workload.list_simple_writes()
    for _ in range(_TEMPLATES):
        is_write, is_binary = random.random() < 0.3, random.random() < 0.4
        template = workload.make_write() if is_write else workload.make_query()
        for _ in range(_EXECUTIONS):
            if in_transaction := random.random() < 0.4:
                twins.compare("BEGIN")
                twins.compare(*workload.bind(random.choice(writes)), is_ordered=False)
            sql, values = workload.bind(template)
            native[in_transaction] += twins.compare(sql, values, is_binary=is_binary, is_ordered="ORDER BY" in sql)
            if in_transaction:
                twins.compare("COMMIT" if is_write and random.random() < 0.5 else "ROLLBACK")
        if is_write:
            twins.compare("SELECT LAST_INSERT_ID()")
            for table in workload.keys:
                twins.compare(f"SELECT * FROM {table}", is_ordered=False)
    assert native[False] >= _TEMPLATES / 2 and native[True] >= 5, native
