"""Test that the forms of numbers and dates that MySQL refuses run with a warning."""

import pytest

from tests.support.outcomes import outcomes_of

FORMS = {
    "SELECT have - need FROM stock": 1690,
    "SELECT POINT(have, 1) > POINT(1, 1) FROM stock": 1210,
    "SELECT CAST(have AS FLOAT(60)) FROM stock": 1426,
    "SELECT TIMESTAMP'2031-01-02' FROM stock": 1525,
    "SELECT NOW(-2) FROM stock": 1064,
    "CREATE TABLE years (y YEAR(2))": 1818,
    "CREATE TABLE fine (f FLOAT(60,40))": 1425,
}


@pytest.mark.parametrize("row_executor", ["ON", "OFF"])
def test_each_form_warns_with_the_error_number_of_mysql(tmp_path, row_executor):
    setup = [
        f"SET aurora_memory_plans = {row_executor}",
        "CREATE TABLE stock (have DECIMAL(6,2) UNSIGNED, need DECIMAL(6,2) UNSIGNED)",
        "INSERT INTO stock VALUES (3, 5)",
    ]
    outcomes = outcomes_of(tmp_path, [*setup, *(sql for form in FORMS for sql in (form, "SHOW WARNINGS"))])
    assert outcomes[len(setup)][1] == [(-2,)]
    for (form, errno), (_, warnings, _) in zip(FORMS.items(), outcomes[len(setup) + 1 :: 2], strict=True):
        assert ("Warning", errno) in [row[:2] for row in warnings], form
