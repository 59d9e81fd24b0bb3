"""Fetch the other regions' tables of global clusters, periodically and before each action."""

from __future__ import annotations

import asyncio
import hashlib
import json
import logging
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TypedDict

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.manager_dir import UNREPLICATED_TABLE
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.global_clusters import records
from aurora_mysql.manager.services.global_clusters.merging import Table, merge_tables
from aurora_mysql.manager.services.global_clusters.records import GLOBAL_CLUSTERS
from aurora_mysql.manager.services.global_clusters.region_requests import RegionRequest, list_linked_regions
from aurora_mysql.manager.services.global_clusters.views import MemberView, fetch_local_views
from aurora_mysql.util.timers import sleep_aligned

log = logging.getLogger(__name__)

_INTERVAL_S, _TIMEOUT_S = 2.0, 4.0


class _Question(TypedDict):
    digest: str
    wants_views: bool


class _Answer(TypedDict):
    """`region` is the API's name, and `table` is empty if it has the question's digest.

    `unreplicated` has the names of the region's clusters that have no secondary.
    """

    region: str
    table: Table
    views: dict[str, MemberView]
    unreplicated: list[str]


_EXCHANGE = RegionRequest[_Question, _Answer]("exchange")


@dataclass(frozen=True, slots=True)
class Survey:
    """The views of the members whose regions have answered. `conflict` says why two regions can't work together."""

    views: dict[str, MemberView]
    conflict: str

    def require_distinct_regions(self) -> None:
        if self.conflict:
            raise ApiError("InvalidParameterCombination", self.conflict)


async def survey_regions(manager: Manager, *, wants_views: bool = True) -> Survey:
    """Merge the tables of the regions that answer. Raises ApiError if the state can't be changed."""
    question: _Question = {"digest": _compute_digest(manager), "wants_views": wants_views}

    async def ask(home_region: str) -> _Answer | None:
        try:
            return await _EXCHANGE.ask(manager, home_region, question, _TIMEOUT_S)
        except ControlError as error:  # the health reports a region that is away
            log.debug("the manager of region %s does not answer: %s", home_region, error)
            return None

    linked = list_linked_regions(manager)
    answers = await asyncio.gather(*map(ask, linked))
    await _record_unreplicated(manager, dict(zip(linked, answers, strict=True)))
    views, seen, conflict = dict[str, MemberView](), {manager.region}, ""
    for answer in filter(None, answers):
        if answer["region"] in seen:
            conflict = f"Two regions have `[manager] region = \"{answer['region']}\"`. Give each its own, and restart."
            continue
        seen.add(answer["region"])
        views |= answer["views"]
        if merge_tables(own := manager.document[GLOBAL_CLUSTERS], answer["table"]) != own:
            async with records.change(manager, answer["table"]):
                log.debug("the global clusters of region %s are merged", answer["region"])
    return Survey(views | (await fetch_local_views(manager) if wants_views else {}), conflict)


async def _record_unreplicated(manager: Manager, answers: Mapping[str, _Answer | None]) -> None:
    """Store the names for the health. Those of a region that doesn't answer stay, because it may be lost."""
    known = manager.document[UNREPLICATED_TABLE]
    reported = {name: known.get(name) if one is None else one["unreplicated"] for name, one in answers.items()}
    if (table := {region: names for region, names in reported.items() if names}) != known:
        async with manager.store.change() as document:
            document[UNREPLICATED_TABLE] = table


async def keep_exchanging(manager: Manager) -> None:
    while True:
        await sleep_aligned(_INTERVAL_S)
        try:
            await survey_regions(manager, wants_views=False)
        except ApiError as error:
            log.warning("the other regions' global clusters can't be recorded now: %s", error)


def _compute_digest(manager: Manager) -> str:
    return hashlib.sha256(json.dumps(manager.document[GLOBAL_CLUSTERS], sort_keys=True).encode()).hexdigest()


async def _answer(manager: Manager, question: _Question) -> _Answer:
    views = await fetch_local_views(manager) if question["wants_views"] else {}
    table = {} if question["digest"] == _compute_digest(manager) else manager.document[GLOBAL_CLUSTERS]
    unreplicated = records.list_unreplicated(manager.document)
    return {"region": manager.region, "table": table, "views": views, "unreplicated": unreplicated}


_EXCHANGE.register(_answer)
