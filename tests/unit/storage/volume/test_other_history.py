"""Test a volume whose zones return to older images, so that LSNs and epochs are used a second time."""

from __future__ import annotations

import dataclasses
import random
import shutil
from contextlib import closing, contextmanager

import pytest

from aurora_mysql.storage.copies.discarded import set_aside
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.volume.reader import VolumeReader
from tests.support.exhaustive import mark_seeds
from tests.unit.storage.volume.test_volume import VolumeHarness, is_healthy, until


class Zones:
    def __init__(self, root):
        self.rig = VolumeHarness(root / "data")
        self.reader = VolumeReader(self.rig.root, self.rig.layout, "c")
        self._paths = [self.rig.path(copy).parent for copy in (1, 3, 5)]
        self._images = root / "images"
        self._count = 0

    def close(self):
        self.rig.close()

    def take_image(self, zone):
        self._count += 1
        return zone, shutil.copytree(self._paths[zone], self._images / str(self._count))

    def put_back(self, image):
        zone, path = image
        shutil.rmtree(self._paths[zone])
        shutil.copytree(path, self._paths[zone])

    @contextmanager
    def without(self, zone):
        path, away = self._paths[zone], self._images.with_name("away")
        path.rename(away)
        path.touch()  # so that no writer creates the zone again
        yield
        path.unlink()
        away.rename(path)

    def write(self, *counts):
        """Open one epoch for each count, and commit that many records in it. Return their payloads."""
        payloads = []
        for count in counts:
            volume = self.rig.open()
            for _ in range(count):
                self._count += 1
                payloads.append(b"record %d" % self._count)
                lsn = volume.append([payloads[-1]])
                until(lambda lsn=lsn, volume=volume: volume.vdl >= lsn)
            self.rig.volumes.pop().close()
        return payloads

    def read(self):
        return [record.payload for record in self.reader.read(1, self.reader.recoverable_vdl())]

    def repair(self):
        """Open the volume until all six copies have the log. Return the discarded ranges by copy, and delete them."""
        volume = self.rig.open()
        until(lambda: is_healthy(volume))
        found = {}

        def list_discarded():
            kept = {copy.id for copy in self.rig.layout if list(copy.path.glob("discarded-*"))}
            found.update({copy.id: copy.discarded for copy in volume.status(1).copies if copy.discarded})
            return kept == set(found)

        until(list_discarded)
        logs = [list(writer.copy.read(volume.history, 1, volume.vdl)) for writer in volume.writers()]
        assert all(log == logs[0] for log in logs)
        self.rig.volumes.pop().close()
        for path in self.rig.root.glob("volume/*/*/discarded-*"):
            assert list(path.glob("*.redo"))
            shutil.rmtree(path)
        return {copy: [one[:2] for one in ranges] for copy, ranges in found.items()}


@pytest.mark.parametrize(
    ("lost_epochs", "new_epochs"),
    [((5,), (9,)), ((9,), (5,)), ((5,), (5,)), ((0, 0, 5), (9,)), ((3, 3, 3), (2,)), ((5,), (0, 4, 4))],
)
@pytest.mark.parametrize("current", [0, 1])
def test_the_majority_keeps_its_history_and_the_other_is_reported(tmp_path, current, lost_epochs, new_epochs):
    with closing(Zones(tmp_path)) as zones:
        shared = zones.write(4)
        zones.repair()
        image = zones.take_image(1 - current)
        with zones.without(2):
            lost = zones.write(*lost_epochs)
        zones.put_back(image)
        with zones.without(current):
            new = zones.write(*new_epochs)
        assert zones.read() == shared + new
        assert zones.repair() == {2 * current + number: [(5, 4 + len(lost))] for number in (1, 2)}
        assert zones.read() == shared + new
        assert zones.repair() == {}


def test_copies_that_recovery_has_filled_report_their_commits(tmp_path):
    with closing(Zones(tmp_path)) as zones:
        shared = zones.write(4)
        zones.repair()
        images = [zones.take_image(zone) for zone in (0, 1)]
        with zones.without(2):
            zones.write(5)
        with zones.without(0):  # The writer has no quorum, and so no VDL, until it has filled zone 2.
            zones.write(0)
        for image in images:
            zones.put_back(image)
        with zones.without(2):
            new = zones.write(3)
        assert zones.repair() == {5: [(5, 9)], 6: [(5, 9)]}
        assert zones.read() == shared + new


def test_one_old_image_beside_two_current_zones_loses_nothing(tmp_path):
    with closing(Zones(tmp_path)) as zones:
        log = zones.write(4)
        image = zones.take_image(0)
        log += zones.write(3, 0, 3)
        zones.put_back(image)
        assert zones.read() == log
        assert zones.repair() == {}
        assert zones.read() == log


def test_an_empty_segment_does_not_hide_the_records_to_keep(tmp_path):
    with closing(Zones(tmp_path)) as zones:
        log = zones.write(6)
        layout = zones.rig.layout[0]
        copy = LocalCopy(layout, "c")
        history = copy.read_history()
        copy.start_next_segment(history.epoch, history, 3, 0, 4096)[0].close()
        set_aside(copy, 4, 6, 1)
        kept = LocalCopy(dataclasses.replace(layout, path=layout.path / "discarded-4-6-1"), "c")
        assert [record.payload for record in kept.read(history, 4, 6)] == log[3:]


@pytest.mark.parametrize("seed", mark_seeds(range(40), default=(0, 1, 2)))
def test_random_images_never_mix_two_histories(tmp_path, seed):
    rng = random.Random(seed)

    def choose_epochs():
        return [rng.choice((0, 2, 3)) for _ in range(rng.randint(0, 2))] + [rng.randint(2, 6)]

    with closing(Zones(tmp_path)) as zones:
        log = zones.write(2)
        zones.repair()
        for _ in range(3):
            # Each zone returns to the image of another moment, and the newest starts last.
            images, logs = [], []
            for zone in rng.sample(range(3), 3):
                images.append(zones.take_image(zone))
                logs.append(log.copy())
                log += zones.write(*choose_epochs())
                zones.repair()
            for image in images:
                zones.put_back(image)
            last = images[2][0]
            with zones.without(last):
                log = logs[1] + zones.write(*choose_epochs())
            assert zones.read() == log
            assert zones.repair() == {2 * last + number: [(len(logs[1]) + 1, len(logs[2]))] for number in (1, 2)}
            assert zones.read() == log
