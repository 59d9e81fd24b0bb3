"""Test the rules of the map of regions."""

from __future__ import annotations

import itertools
import json
from dataclasses import replace

import pytest

from aurora_mysql.errors import ConfigError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.region_map import PrimaryTerm, Region, RegionMap
from aurora_mysql.network.roster import Machine


def make_region(name, incarnation=1):
    return Region(name, incarnation, (Machine("one", f"{name}.example", 3310, "az-a", name, f"{name}{incarnation}"),))


EAST, WEST, SOUTH = map(make_region, ("east", "west", "south"))
MAP = RegionMap.begin("id", EAST).with_region(WEST).with_region(SOUTH)


def list_writers(regions, logged):
    return [one.name for one in (EAST, WEST, SOUTH) if regions.view_from(one).may_write(logged)]


def test_only_the_region_that_its_log_names_may_write():
    assert list_writers(MAP, ()) == ["east"]
    assert list_writers(MAP, MAP.build_next_term((), "west", 5)) == ["west"]
    assert list_writers(MAP, ("another database", 9, 5, "west")) == ["east"]


def test_a_later_term_in_the_map_stops_a_writer_but_starts_none():
    promoted = replace(MAP, term=PrimaryTerm(2, 5, "west"))
    assert list_writers(promoted, ()) == []
    assert list_writers(promoted, ("id", 2, 4, "south")) == []
    assert list_writers(promoted, ("id", 2, 6, "south")) == ["south"]
    assert promoted.build_next_term((), "east", 1) == ("id", 3, 1, "east")


def test_maps_converge_in_any_order():
    maps = [
        replace(MAP, term=PrimaryTerm(2, 5, "west")),
        MAP.with_region(replace(SOUTH, is_removed=True)),
        MAP.with_region(replace(SOUTH, version=(0, 1, 7, 0))),
        MAP.with_region(make_region("east", 2)),
    ]
    results = set()
    for first, *others in itertools.permutations(maps):
        for other in others:
            first = first.merge(other, is_same_region=False)
        results.add(first)
    (merged,) = results
    assert [(one.name, one.incarnation) for one in merged.members] == [("east", 2), ("west", 1)]
    assert not merged.is_member and merged.others == []  # this is the first east
    assert [merged.view_from(WEST).find_by_certificate(one) is not None for one in ("east1", "east2", "south1")] == [
        0,
        1,
        0,
    ]


def test_a_region_that_was_promoted_during_its_removal_stops_writing_and_replaces_no_primary():
    removed, logged = MAP.with_region(replace(WEST, is_removed=True)), ("id", 2, 5, "west")
    promoted = replace(MAP, term=PrimaryTerm(2, 5, "west"))
    for one, other in ((removed, promoted), (promoted, removed)):
        merged = one.merge(other, is_same_region=False)
        assert (list_writers(merged, logged), list_writers(merged, ())) == ([], ["east"])


def test_only_the_own_region_can_report_its_independence():
    west = MAP.view_from(WEST)
    alone = west.detach(WEST, 7)
    assert alone.may_write(("id", 2, 5, "east")) and alone.database_id != "id"
    assert west.merge(alone, is_same_region=True) == alone == alone.merge(west, is_same_region=True)
    assert MAP.merge(alone, is_same_region=False) == MAP


def test_an_unreadable_map_is_not_taken_for_none(tmp_path):
    (tmp_path / "machine").mkdir()
    assert NodeDirectory(tmp_path).regions is None
    NodeDirectory(tmp_path).save_regions(MAP)
    assert NodeDirectory(tmp_path).regions == MAP
    NodeDirectory(tmp_path).regions_path.write_text(json.dumps({}))
    with pytest.raises(ConfigError, match="can't be read"):
        assert NodeDirectory(tmp_path).regions
