"""Test the findings of `aurora-mysql migrate check` that need no server."""

from __future__ import annotations

import pytest

from aurora_mysql.migration.checks import check_name_case, check_tables
from aurora_mysql.migration.client import MigrationError, require_supported_version
from aurora_mysql.migration.dependencies import check_exclusions, find_used_names
from aurora_mysql.migration.inventory import Column, Inventory, Program, Table


@pytest.mark.parametrize("version", ["5.7.44-log", "5.7.12", "8.0.21", "10.4.32-MariaDB"])
def test_an_old_source_is_told_the_supported_versions(version):
    with pytest.raises(MigrationError, match=rf"the source has version {version}, .* MySQL 8.0.22, .* MariaDB 10.5.9"):
        require_supported_version("the source", version)
    for supported in ("8.0.22", "8.4.0-commercial", "10.11.19-MariaDB-0+deb12u1-log"):
        require_supported_version("the source", supported)


def test_every_other_value_of_lower_case_table_names_is_reported():
    advice = {source + own: item.advice for source in "012" for own in "01" for item in check_name_case(source, own)}
    assert list(advice) == ["01", "10", "20", "21"]
    assert [values for values, text in advice.items() if "--lower-case-table-names 1" in text] == ["10", "20"]


def test_a_prefix_in_the_primary_key_needs_no_warning():
    column = Column("u", "varchar", "varchar(20)", "utf8mb4", False, False)
    definition = "CREATE TABLE `t` (\n  `u` varchar(20),\n  PRIMARY KEY (`u`(5))\n) ENGINE=InnoDB"
    table = Table("m", "t", "TABLE", definition, "", "InnoDB", (column,), column, 0, 0)
    assert list(check_tables(Inventory({}, [table], []))) == []


@pytest.mark.parametrize(
    ("body", "is_used"),
    [
        ("INSERT INTO lg VALUES (1)", True),
        ("UPDATE `m`.`lg` SET n = 1", True),
        ("SET NEW.n = (SELECT 1 FROM (SELECT 1 FROM a WHERE 1) x, lg)", True),
        ("CALL lg", True),
        ("SET NEW.n = lg(1)", True),
        ("SELECT n, lg INTO @a, @b FROM a WHERE lg = 'FROM lg' ORDER BY n, lg /* FROM lg */", False),
        ("INSERT INTO o.lg (n, lg) VALUES (1, NEW.lg) ON DUPLICATE KEY UPDATE n = 1, lg = 2", False),
    ],
)
def test_a_program_uses_tables_and_routines_but_not_columns_of_that_name(body, is_used):
    text = f"CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW {body}"
    assert (("m", "lg") in find_used_names(Program("m", "g", "TRIGGER", text, "", "", {}))) == is_used


def test_an_exclusion_that_matches_nothing_is_reported():
    findings = check_exclusions(["m.t", "m.T", "m.t*", "m.%", "m.later"], [("m", "t")])
    problems = {finding.text.split()[1]: finding.is_problem for finding in findings}
    assert problems == {"m.T": True, "m.t*": True, "m.%": True, "m.later": False}
