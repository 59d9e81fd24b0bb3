"""Test mysql.rds_set_configuration and mysql.rds_show_configuration."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import ANY

from tests.support.accounts import open_script_runner

NAME = "binlog retention hours"
SHOW = "CALL mysql.rds_show_configuration"


def test_the_setting_is_validated_stored_and_protected(tmp_path: Path) -> None:
    def assign(value: str) -> str:
        return f"CALL mysql.rds_set_configuration('{NAME}', {value})"

    with open_script_runner(tmp_path) as player:
        player.play(
            ["CREATE USER ann"],
            [
                ("admin", SHOW, [(NAME, None, ANY)]),
                ("admin", assign("GREATEST(12, 24)"), None),
                ("admin", "SHOW WARNINGS", []),
                *[("admin", assign(value), 1644) for value in ("0", "2161", "-1", "'x'")],
                ("admin", "CALL mysql.rds_set_configuration('other', 1)", 1644),
                ("admin", assign("1, 2"), 1318),
                ("admin", "RESET PERSIST", None),
                ("ann", SHOW, 1370),
                ("admin", "GRANT EXECUTE ON PROCEDURE mysql.rds_show_configuration TO ann", None),
                ("ann", SHOW + "()", [(NAME, "24", ANY)]),
                ("ann", assign("1"), 1370),
                ("admin", assign("NULL"), None),
                ("ann", SHOW, [(NAME, None, ANY)]),
            ],
        )
