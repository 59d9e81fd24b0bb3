"""Three machines, some of which return to older disk images. `scripts/chaos --images` runs more such events."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.support.chaos import testbed
from tests.support.chaos.images import ImageEvents

pytestmark = [pytest.mark.cluster, pytest.mark.fault]


@pytest.mark.exhaustive  # tests/faults returns copies and volumes to older images by default, on one machine
def test_a_machine_with_discarded_commits_reports_them_and_serves_the_other_history(tmp_path):
    with ExitStack() as stack:
        machines = testbed.Testbed(stack, tmp_path, 3, None, 120, has_own_disks=False)
        events = ImageEvents(stack, machines, seed=1)
        events.run("one image while a machine is down")
        assert events.counts["reports from volume"] == 2
        assert not machines.list_logged_errors()
