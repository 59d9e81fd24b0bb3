"""Run a short version of scripts/bench/faults: clients see no errors and all six copies recover automatically."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from tests.support.cluster import Cluster
from tests.support.fault_drill import CONFIG, Drill, FillerLoad, check_everywhere, small_disk
from tests.support.ledger import Ledger

pytestmark = pytest.mark.fault


@pytest.mark.exhaustive  # other files test these faults one at a time by default
def test_storage_faults_cause_no_client_errors(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, readers=1, config=CONFIG)
    try:
        cluster.start()
        assert cluster.stop() == 0
        with small_disk(cluster) as has_disk:
            try:
                cluster.start()
                ledger = Ledger(cluster.connect, workers=4, pace_s=0.02)
                ledger.create()
                ballast = FillerLoad(cluster, 400_000)
                ballast.start()
                ledger.start()
                ledger.wait_for_commit_after(time.monotonic(), 30)
                drill = Drill(cluster, ledger, calm_s=1.0)
                phases = [drill.delete_a_copy, drill.flip_bytes, drill.slow_a_disk, drill.remove_a_zone]
                if has_disk:
                    phases.append(drill.fill_a_disk)
                for phase in (*phases, drill.az_plus_one):
                    figures = phase()
                    assert not figures.errors, figures
                ledger.stop()
                ballast.stop()
                check_everywhere(cluster, ledger)
            finally:
                cluster.close()
    finally:
        cluster.close()
    if not has_disk:
        pytest.skip("the full-disk phase needs the privilege to mount a small disk; all other phases passed")
