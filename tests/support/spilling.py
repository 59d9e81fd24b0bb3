"""Make small commits take the paths of those that are too large for memory."""

import pytest


def spill_early(monkeypatch: pytest.MonkeyPatch, part_bytes: int = 1000) -> None:
    for module in ("redo.spilled_changes", "redo.large_body", "backup.redo_diff"):
        monkeypatch.setattr(f"aurora_mysql.{module}.MEMORY_BYTES", 2 * part_bytes)
    for module in ("redo.codec", "redo.large_body"):
        monkeypatch.setattr(f"aurora_mysql.{module}.PART_BYTES", part_bytes)
