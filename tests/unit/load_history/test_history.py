"""Periods, their limits, the file and its summaries, with a clock that the tests choose."""

from __future__ import annotations

import os
import random
import sqlite3
import time
from contextlib import closing

import pytest

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.supervisor.load_histories import KEPT_UNUSED_FILES, prune_unused_histories
from aurora_mysql.engine.waits import Wait
from aurora_mysql.load_history import model
from aurora_mysql.load_history.advice import WAIT_ADVICE
from aurora_mysql.load_history.history_file import HOUR, MINUTE, RESOLUTIONS_S, SECOND, HistoryFile, locate_file
from aurora_mysql.load_history.model import OTHER, Activity, Blocker, Period, Statement, clip_text
from aurora_mysql.load_history.summary import Grid, Histories, Selection, Summary
from aurora_mysql.load_history.writer import GrowingPeriods, HistoryWriter
from aurora_mysql.manager.services.pi.dimensions import Grouping
from aurora_mysql.manager.services.pi.local_reads import read_extremes
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES
from tests.support.cluster import ROOT, wait_for

START_S = 1_800_000_000
DAY_S = 24 * HOUR


def make_second(time_s, statement="s", wait="CPU", sessions=1, instance="one", text="SELECT 1", host="h"):
    period = Period(time_s, time_s + 1)
    period.seconds[Activity(instance, wait, statement, "db", "app", host, "")] = sessions
    period.statements[statement] = Statement(text[:1024], text, True, "SELECT", False, "db", "app", "%", 0.1, "", "")
    return period


def write(directory, seconds, instance="one"):
    with closing(HistoryFile(locate_file(directory, instance), None, creates=True)) as file:
        periods = GrowingPeriods(file)
        for second in seconds:
            periods.add(second)
        periods.flush(*RESOLUTIONS_S)


def sum_load(directory, start_s, end_s, step_s):
    summary = Histories(directory).summarize(Selection(start_s, end_s, step_s))
    assert not summary.problems
    total_s = sum(summary.total.seconds.values())
    assert sum(map(sum, summary.points.values())) * step_s == pytest.approx(total_s)
    return total_s


def test_every_wait_has_advice_a_colour_and_a_line_in_the_manual():
    manual, style = (
        (ROOT / "docs/reference/load-history.md").read_text(),
        ROOT / "aurora_mysql/manager/console/static/console.css",
    )
    assert list(Wait) == [wait for wait in Wait if wait in WAIT_ADVICE and f"| `{wait}` |" in manual]
    assert f"--wait-{len(Wait) - 1}:" in style.read_text()


@pytest.mark.parametrize("seed", range(3))
def test_a_limited_period_keeps_the_load_of_each_wait_and_fits_into_a_message(seed):
    chance, total, expected = random.Random(seed), Period(0, HOUR), dict.fromkeys(Wait, 0)
    for number in range(3000):
        wait, text = chance.choice(list(Wait)), chance.randbytes(2048).hex()
        total.add(make_second(number, f"s{number}", wait, text=text, host=f"host{chance.randrange(2000)}"))
        expected[wait] += 1
    assert len(total.statements) <= 2 * model.GROWING_SCALE * model.MAX_STATEMENTS
    for number in range(100):  # a statement that becomes frequent only now
        total.add(make_second(number, "late"))
    expected[Wait.CPU] += 100
    stored = Period.try_decode(data := total.encode())
    assert stored.sum_by(lambda activity: activity.wait) == expected
    assert len(stored.seconds) <= model.MAX_ACTIVITIES and len(stored.statements) == model.MAX_STATEMENTS
    by_statement = stored.sum_by(lambda activity: activity.statement)
    assert by_statement["late"] == 100 and by_statement.keys() <= {OTHER, *stored.statements}
    assert len(data) * 4 / 3 < MAX_LINE_BYTES / 2


def test_a_blocker_keeps_the_state_that_lasted_longest():
    idle = Blocker("one", 7, "app", "h", "db", "a row", "idle", 29.0, 30.0, "UPDATE", 0, 10, 39)
    ending = idle._replace(state="commit", state_s=0.01, transaction_age_s=31.0, statement="COMMIT", last_seen_s=40)
    assert idle.merge(ending) == ending.merge(idle) == idle._replace(transaction_age_s=31.0, last_seen_s=40)


def test_clipped_text_is_valid_unicode():
    assert clip_text("a\udcff€€", 6) == "a?€"


def test_all_resolutions_have_the_same_load_also_after_a_restart_or_a_clock_change(tmp_path):
    write(tmp_path, [make_second(START_S + 7 * number, sessions=2) for number in range(600)])
    write(tmp_path, [make_second(START_S + 4193), make_second(START_S + 7)])
    write(tmp_path, [make_second(START_S, instance="two")], "two")
    assert [sum_load(tmp_path, START_S, START_S + 2 * HOUR, step_s) for step_s in (10, 300, HOUR)] == [1203] * 3


def test_longer_periods_stand_in_for_deleted_ones_until_the_retention_ends(tmp_path):
    write(tmp_path, [make_second(START_S + number) for number in range(180)])
    with closing(HistoryFile(locate_file(tmp_path, "one"), None, creates=True)) as file:
        file.delete_old(START_S + DAY_S + 90, 7 * DAY_S, 1 << 30)
        assert len(list(file.read_stored(SECOND, 0, 2 * START_S))) == 60
        assert sum_load(tmp_path, START_S + 30, START_S + 150, 1) == 120
        assert Histories(tmp_path).summarize(Selection(START_S, START_S + 60, 1)).resolution_s == MINUTE
        file.delete_old(START_S + 7 * DAY_S, 7 * DAY_S, 1 << 30)
        assert sum_load(tmp_path, START_S, START_S + HOUR, MINUTE) == 180
        file.delete_old(START_S + 7 * DAY_S + HOUR, 7 * DAY_S, 1 << 30)
        assert sum_load(tmp_path, START_S, START_S + HOUR, 1) == 0


def test_the_file_stays_within_its_limit_and_keeps_the_newest_load(tmp_path):
    chance, path, limit_bytes = random.Random(1), locate_file(tmp_path, "one"), 1 << 20
    with closing(HistoryFile(path, None, creates=True)) as file:
        periods = GrowingPeriods(file)
        for time_s in range(START_S, START_S + 3000 * 100, 100):
            periods.add(make_second(time_s, text=chance.randbytes(chance.randrange(2048)).hex()))
            periods.flush(*RESOLUTIONS_S)
            if time_s % 1000 == 0:
                file.delete_old(time_s, 7 * DAY_S, limit_bytes)
    assert limit_bytes / 3 < path.stat().st_size < 1.1 * limit_bytes
    assert sum_load(tmp_path, time_s - 900, time_s + 100, 1) == 10
    assert sum_load(tmp_path, START_S + 48 * HOUR, START_S + 72 * HOUR, MINUTE) == 24 * 36


def test_damage_is_reported_and_hides_nothing_else(tmp_path):
    write(tmp_path, [make_second(START_S), make_second(START_S + 1)])
    locate_file(tmp_path, "two").write_bytes(b"not a database" * 100)
    with closing(sqlite3.connect(locate_file(tmp_path, "one"))) as database, database:
        database.execute("UPDATE periods SET data = x'00' WHERE length_s = 1 AND start_s = ?", (START_S,))
    summary = Histories(tmp_path).summarize(Selection(START_S, START_S + 60, 1))
    assert sum(summary.total.seconds.values()) == 1 and summary.problems.keys() == {"one", "two"}


def test_the_writer_keeps_a_damaged_file_and_begins_another(tmp_path):
    path, now_s = locate_file(tmp_path, "one"), int(time.time())
    path.write_bytes(damaged := b"not a database" * 100)
    writer = HistoryWriter(path, None, DAY_S, 1 << 20)
    writer.start()
    kept = tmp_path / "one.db.damaged"
    wait_for(kept.exists, 10, "the rename")
    writer.add(make_second(now_s))
    writer.stop(30)
    assert kept.read_bytes() == damaged
    assert sum_load(tmp_path, now_s - now_s % HOUR, now_s - now_s % HOUR + HOUR, HOUR) == 1


def test_the_last_step_is_an_average_over_the_time_that_has_passed():
    summary = Summary(Grid.choose(START_S, START_S + 9999, 3, START_S + 135))
    assert summary.grid == (START_S, START_S + 135, 60)
    for time_s in range(START_S + 120, START_S + 135):
        summary.add_period(make_second(time_s, sessions=4))
    merged = Summary(summary.grid)
    for _ in range(2):
        merged.add_message(summary.to_message())
    assert merged.points["CPU"] == pytest.approx([0, 0, 8])


def test_only_expired_or_surplus_histories_of_removed_instances_are_deleted(tmp_path):
    directory = DataDir(tmp_path)
    directory.load_histories.mkdir()
    ages_s = {"member": 9 * DAY_S, "expired": 8 * DAY_S, **{f"r{n}": n for n in range(KEPT_UNUSED_FILES + 1)}}
    for name, age_s in ages_s.items():
        (path := locate_file(directory.load_histories, name)).touch()
        os.utime(path, (time.time() - 10 * age_s if name[0] == "r" else time.time() - age_s,) * 2)
    prune_unused_histories(directory, {"member"}, 7 * DAY_S)
    kept = set(Histories(directory.load_histories).list_instances())
    assert ages_s.keys() - kept == {"expired", f"r{KEPT_UNUSED_FILES}"}


def test_extremes_come_from_single_seconds(tmp_path):
    busy = [make_second(START_S + second, sessions=9 if second == 5 else 2) for second in range(MINUTE)]
    write(tmp_path, [*busy, make_second(START_S + 70, sessions=3, host="other")])

    def read(is_max):
        asked = {"instance": "one", "steps": (START_S, START_S + 3 * MINUTE, MINUTE), "wanted": {}}
        series = read_extremes(Histories(tmp_path), **asked, group=Grouping.parse("db.host", (), 2), is_max=is_max)
        return [points for _, points in series]

    assert read(is_max=True) == [[9, 3, 0], [9, 0, 0], [0, 3, 0]]
    assert read(is_max=False) == [[2, 0, 0], [2, 0, 0], [0, 0, 0]]
