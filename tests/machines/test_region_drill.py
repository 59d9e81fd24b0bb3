"""Seeded drills of two regions with three machines each, 70 ms apart. Other files test regions of one machine."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from tests.support.machines.region_drill import RegionDrill
from tests.support.machines.regions import RegionFleet

pytestmark = [pytest.mark.cluster, pytest.mark.fault, pytest.mark.exhaustive]


@pytest.mark.parametrize("seed", range(2))
def test_nothing_durable_is_lost_and_the_regions_agree_again(tmp_path: Path, seed: int) -> None:
    with closing(RegionFleet(tmp_path, 3, "[volume]\ncheckpoint_interval_s = 30", round_trip_ms=70)) as fleet:
        drill = RegionDrill(fleet, seed)
        fleet.start_region("east")
        drill.prepare()
        fleet.start_region("west")
        drill.run()
        # An instance that starts while a seed replaces the log finds neither log complete, and starts again.
        fleet.assert_clean_logs("no checkpoint reaches it", "this instance's file is kept")
