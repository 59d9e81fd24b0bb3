"""Test the rows of the time zone tables for slim zone files, which conda-forge's Python uses."""

from __future__ import annotations

import struct

from aurora_mysql.sql.statements.show.information_schema.time_zones import _parse_zone


def test_transitions_continue_by_the_rule_until_2037() -> None:
    def build_block(time_code: str) -> bytes:
        """Return Berlin's transition of March 1996, and only the type that it needs."""
        header = struct.pack(">5s15x6L", b"TZif2", 0, 0, 0, 1, 1, 5)
        return header + struct.pack(f">{time_code}BlBB5s", 828_234_000, 0, 7200, 1, 0, b"CEST")

    transitions, types = _parse_zone(build_block("l") + build_block("q") + b"\nCET-1CEST,M3.5.0,M10.5.0/3\n", 7)
    assert types == [(7, 0, 7200, 1, "CEST"), (7, 1, 3600, 0, "CET")]
    assert [type_id for _, _, type_id in transitions] == [0, 1] * (2038 - 1996)
    assert (transitions[8], transitions[-1]) == ((7, 954_032_400, 0), (7, 2_140_045_200, 1))
