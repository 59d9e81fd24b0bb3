"""Test what `aurora-mysql copy replace` prints while it waits for the new copy."""

from __future__ import annotations

import argparse
from pathlib import Path

import pytest

from aurora_mysql.cluster.commands import copy
from aurora_mysql.cluster.process.rpc import ControlError


def make_status(filled_percents, change=None):
    copies = [{"id": id_, "state": "filling", "filled_percent": percent} for id_, percent in filled_percents.items()]
    return {"volume": {"copies": copies, "membership": {"change": change}}}


def replace_copy(monkeypatch, *statuses):
    """Replace copy 1 by copy 7, with a supervisor that answers with these statuses or raises them."""
    answers = iter([{"copy": 7, "old_path": "/old"}, *statuses])

    def call_supervisor(*_, **__):
        if isinstance(answer := next(answers), ControlError):
            raise answer
        return answer

    monkeypatch.setattr(copy, "_POLL_S", 0)
    options = argparse.Namespace(action="replace", copy=1, path=Path("/new"), zone=None, no_wait=False)
    return copy.CopyCommands(call_supervisor)._run(options)


def test_each_change_of_the_progress_is_printed_once_although_the_writer_fails(monkeypatch, capsys):
    begun, later = (make_status({1: 100, 7: percent}, "replacing") for percent in (10, 62.5))
    statuses = begun, begun, ControlError("there is no writer now"), {"volume": None}, later, make_status({7: 100})
    assert replace_copy(monkeypatch, *statuses) == 0
    output = capsys.readouterr()
    assert output.err == "copy 7: filling, 10% filled\ncopy 7: filling, 62.5% filled\n"
    assert output.out.endswith("copy 7 has replaced copy 1; /old is no longer needed\n")


def test_a_cancelled_replacement_ends_the_wait(monkeypatch):
    with pytest.raises(ControlError, match="cancelled: copy 1 stays"):
        replace_copy(monkeypatch, make_status({1: 100, 7: 10}, "replacing"), make_status({1: 100}))
