"""Test the volume under seeded failure schedules. `scripts/simulate` runs many more."""

from __future__ import annotations

import gc
import weakref

import pytest

from aurora_mysql.storage.volume.peers import Peers
from tests.simulation.appender_mutations import APPENDER_MUTATIONS
from tests.simulation.journal_mutations import JOURNAL_MUTATIONS
from tests.simulation.mutations import LEASE_MUTATIONS, MUTATIONS, NETWORK_MUTATIONS, Mutation
from tests.simulation.run import run_seed
from tests.simulation.world import FIRST_NETWORK_SEED, World
from tests.support.exhaustive import mark_seeds, mark_variants


@pytest.mark.parametrize("first", mark_seeds(range(0, 100, 20), default=[0]))
def test_guarantees_hold_under_random_faults(first: int) -> None:
    for seed in range(first, first + 20):
        run_seed(seed)


@pytest.mark.parametrize("first", mark_seeds(range(0, 40, 10), default=[0]))
def test_guarantees_hold_under_network_faults(first: int) -> None:
    for seed in range(first, first + 10):
        run_seed(FIRST_NETWORK_SEED + seed)


@pytest.mark.parametrize("fault", ["power", "zombie", "errors", "lose", "replace", "slow"])
@pytest.mark.parametrize("seed", mark_seeds(range(5), default=[0]))
def test_guarantees_hold_when_a_fault_interrupts_a_lockstep(fault: str, seed: int) -> None:
    run_seed(seed, only=("lockstep", fault))


@pytest.mark.parametrize("fault", ["power_under_load", "fail_under_load", "zombie", "lossy"])
@pytest.mark.parametrize("seed", mark_seeds(range(10), default=[0]))
def test_guarantees_hold_when_services_use_journals(fault: str, seed: int) -> None:
    run_seed(seed, only=("burst", "restart_service", fault))


def test_same_seed_replays_identically() -> None:
    def trace(seed: int) -> tuple[list[str], int, dict[int, tuple[bytes, bool]]]:
        world = World(seed)
        world.run()
        return world.events, world.kernel.steps, world.truth.log

    for seed in (3, 7, 11, FIRST_NETWORK_SEED):
        assert trace(seed) == trace(seed)


def test_finished_schedule_frees_its_memory() -> None:
    world = World(FIRST_NETWORK_SEED)
    world.run()
    reference = weakref.ref(world)
    del world
    gc.collect()
    assert reference() is None


#: Mutations test the simulator itself, so a sample runs by default. Those with remote copies take much longer.
LOCAL_MUTATIONS = (*MUTATIONS, *JOURNAL_MUTATIONS, *LEASE_MUTATIONS)


@pytest.mark.parametrize(
    "mutation",
    mark_variants((*LOCAL_MUTATIONS, *NETWORK_MUTATIONS, *APPENDER_MUTATIONS), default=LOCAL_MUTATIONS[::6]),
    ids=lambda one: one.name,
)
def test_simulator_detects_injected_bug(mutation: Mutation, monkeypatch: pytest.MonkeyPatch) -> None:
    """Seeds that detected the mutation before run first. Others take over when the code has changed."""
    mutation.apply(monkeypatch.setattr)
    # The seeds were found without these reads before a refill, which change every schedule that has one.
    monkeypatch.setattr(Peers, "verify_replaceable", lambda *_: None)
    with pytest.raises(AssertionError, match=f"seed .*{mutation.says}"):
        for seed in (*mutation.seeds, *range(400)):
            run_seed(seed, only=mutation.faults)
