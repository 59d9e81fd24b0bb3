"""Test the printed definitions that differ from MySQL's on purpose, so that they can be loaded again."""

from __future__ import annotations

import pytest

from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.sql.statements.show.expression_text import expression_text


@pytest.mark.parametrize(
    ("body", "shown"),
    [("DELETE/*!FROM*/t", "DELETE FROM t"), ("DO 1 </*!99999 x*/= 2", "DO 1 < = 2"), ("DO 1/*!+2*/", "DO 1+2")],
)
def test_removed_version_comments_do_not_merge_tokens(body: str, shown: str) -> None:
    assert split(f"CREATE PROCEDURE p() {body}")[0].written == f"CREATE PROCEDURE p() {shown}"


def test_expressions_for_mariadb_omit_what_it_cannot_load() -> None:
    text = expression_text(r"json_value(`j`, '$') <> 'a\nb'", for_mariadb=True)
    assert text == r"(json_value(`j`, _utf8mb4'$') <> 'a\nb')"
