"""Test real instances on a simulated terabyte. scripts/bench/terabytes adds merges of the base, and larger sizes."""

import pytest

from tests.support.computed.scenario import create_scenario

pytestmark = pytest.mark.cluster


def test_a_terabyte_is_served_and_restored_without_reading_or_listing_it(tmp_path):
    with create_scenario(tmp_path, 1e12) as scenario:
        scenario.start_empty()
        scenario.change_rows(60)
        scenario.take_checkpoint()
        scenario.fail_over()
        scenario.check_instances(40)
        scenario.restore(40)
        assert "a proof of all rows takes 11 days" in scenario.cluster.cli("status").stdout
        scenario.cluster.assert_clean_logs()
        # The table has 15,000 files with a million parts.
        assert scenario.bucket.requests.total() < 10_000 and not scenario.bucket.deleted
