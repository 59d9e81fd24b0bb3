"""A statement with a slip is refused, or does what it does on MariaDB (`scripts/mutations --count 2000 --record`)."""

from __future__ import annotations

import json
from contextlib import closing
from itertools import islice
from pathlib import Path

from tests.rig.mutations import RECORDED, Trials, fault, slips
from tests.rig.observation import Observation
from tests.rig.servers import Session
from tests.support.cluster import PASSWORD, Cluster


def test_none_runs_that_the_reference_refuses(tmp_path: Path) -> None:
    recorded = dict(json.loads(line) for line in RECORDED.read_text().splitlines())
    assert list(recorded) == list(islice(slips(1), len(recorded))), "record them again"
    with closing(Cluster(tmp_path, readers=0)) as cluster:
        cluster.start()
        with closing(Session(cluster.address(), "admin", PASSWORD)) as session:
            trials = Trials(session)
            answers = {sql: trials.answer(sql) for sql in recorded}
        cluster.assert_clean_logs()
    faults = {sql: fault(sql, answers[sql], Observation.of(kept)) for sql, kept in recorded.items()}
    assert not {sql: found for sql, found in faults.items() if found}
    assert sum(not answer.error for answer in answers.values()) > 200, "good statements run"
