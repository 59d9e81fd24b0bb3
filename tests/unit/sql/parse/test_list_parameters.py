"""Test which runs of literals collapse into a list parameter and which stay as written."""

import pytest

from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.rewrites import list_parameters
from aurora_mysql.sql.parse.tokens.statement import split


def _rewrite(sql: str) -> str:
    pieces, literals = list_parameters.collapse_lists(split(sql)[0])
    return " ".join(str(literals[at][1]) if at in literals else piece for at, piece in enumerate(pieces))


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("a IN (1, 2, 3) AND b IN ('x', 'y', 'z')", "a IN ( (1, 2, 3) ) AND b IN ( ('x', 'y', 'z') )"),
        ("a IN (1, 2) AND b IN (1, 'x', 3)", "a IN ( 1 , 2 ) AND b IN ( _ANY_OF ( (1, 'x', 3) ) )"),
        ("a IN (1, 2, 3, b)", "a IN ( 1 , 2 , 3 , b )"),
        ("(a, b) IN ((1, 'x'), (2, 'y'), (3, 'z'))", "( a , b ) IN ( ( (1, 2, 3) , ('x', 'y', 'z') ) )"),
        ("(a, b) IN ((1, 2), (3, 4), (5, c))", "( a , b ) IN ( ( 1 , 2 ) , ( 3 , 4 ) , ( 5 , c ) )"),
        ("a = 1 OR a = 2 OR a = 3", "a IN ( (1, 2, 3) )"),
        ("(t.a = 1) OR (t.a = 2) OR (t.a = 3) ORDER BY a", "t . a IN ( (1, 2, 3) ) ORDER BY a"),
        ("b AND a = 1 OR a = 2 OR a = 3 OR a = 4", "b AND a = 1 OR a IN ( (2, 3, 4) )"),
        ("a = 1 OR a = 2 OR a = 3 OR a = 4 + 1", "a IN ( (1, 2, 3) ) OR a = 4 + 1"),
        ("a = 1 OR a = 2 OR a = 3 OR a = 4 AND b", "a IN ( (1, 2, 3) ) OR a = 4 AND b"),
        ("a = 1 AND b = 2 OR a = 3 AND b = 4 OR a = 5 AND b = 6", "( a , b ) IN ( ( (1, 3, 5) , (2, 4, 6) ) )"),
        ("(a = 1 AND b) = 2 OR (a = 1 AND b) = 3 OR (a = 1 AND b) = 4",
         "( a = 1 AND b ) = 2 OR ( a = 1 AND b ) = 3 OR ( a = 1 AND b ) = 4"),
        ("a <> 1 AND a <> 2 AND a <> 3", "a NOT IN ( (1, 2, 3) )"),
        ("b BETWEEN 0 AND a <> 1 AND a <> 2 AND a <> 3 AND a <> 4",
         "b BETWEEN 0 AND a <> 1 AND a NOT IN ( (2, 3, 4) )"),
        ("x'41' = 1 OR x'42' = 2 OR x'43' = 3", "x'41' = 1 OR x'42' = 2 OR x'43' = 3"),
        ("`é` = 007 OR `é` = 8 OR `é` = 9", "`é` IN ( (7, 8, 9) )"),
        ("CASE a IN (1, 2, 3) WHEN 1 THEN 5 WHEN 2 THEN 6 WHEN 3 THEN 7 END",
         "CASE a IN ( (1, 2, 3) ) WHEN 1 THEN 5 WHEN 2 THEN 6 WHEN 3 THEN 7 END"),
        ("a <> 1 OR a <> 2 OR a <> 3", "a <> 1 OR a <> 2 OR a <> 3"),
        ("CASE a WHEN 1 THEN 'x' WHEN 2 THEN 'y' WHEN 3 THEN 'z' END",
         "_CASE_OF_LIST ( a , (1, 2, 3) , ('x', 'y', 'z') , NULL )"),
        ("CASE WHEN (a = 1) THEN 5 WHEN (a = 2) THEN 6 WHEN (a = 3) THEN 7 ELSE CASE WHEN b THEN 8 END END",
         "_CASE_OF_LIST ( a , (1, 2, 3) , (5, 6, 7) , CASE WHEN b THEN 8 END )"),
        ("CASE a WHEN 1 THEN 5 WHEN 2 THEN 6 WHEN 3 THEN 7 WHEN b THEN 8 END",
         "CASE a WHEN 1 THEN 5 WHEN 2 THEN 6 WHEN 3 THEN 7 WHEN b THEN 8 END"),
        ("a) UNION ALL SELECT 1, 'x' UNION ALL SELECT 2, 'y' UNION ALL SELECT 3, 'z' ORDER BY 1",
         "a ) UNION ALL SELECT _EACH ( (1, 2, 3) ) , _EACH ( ('x', 'y', 'z') ) ORDER BY 1"),
        ("a UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 + 1",
         "a UNION SELECT _EACH ( (1, 2, 3) ) UNION SELECT 4 + 1"),
        ("a UNION SELECT 1 UNION SELECT 2 UNION SELECT c", "a UNION SELECT 1 UNION SELECT 2 UNION SELECT c"),
    ],
)  # fmt: skip
def test_uniform_literals_collapse_into_lists(sql: str, expected: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(list_parameters, "LIST_THRESHOLD", 3)
    assert _rewrite(f"SELECT b FROM t WHERE {sql}") == f"SELECT b FROM t WHERE {expected}"


@pytest.mark.parametrize("listed", [list(range(20_500)), [f"x,{i}) (" for i in range(1_500)], list(range(1_000))])
@pytest.mark.parametrize("comma", [",", " ,\n "])
def test_long_in_list_is_read_as_one_literal(listed: list[int | str], comma: str) -> None:
    sql = f"SELECT 1 FROM t WHERE a IN ( {comma.join(map(repr, listed))} ) AND b = 2"
    statement = split(sql)[0]
    assert [kind for kind, _ in statement.literals.values()] == ["i", "*s" if isinstance(listed[0], str) else "*i", "i"]
    assert parameterize(statement).params == [1, tuple(listed), 2]
    assert [value for _, value in split(sql, reads_lists=False)[0].literals.values()] == [1, *listed, 2]
    assert parameterize(split(sql.replace("SELECT 1", "INSERT INTO u SELECT 1"))[0]).params == [1, tuple(listed), 2]


@pytest.mark.parametrize("odd", ["-5", "1.5", "a", "'x' 'y'", "99999999999999999999", "(1)"])
def test_irregular_in_list_is_read_item_by_item(odd: str) -> None:
    alike = "'t'" if "'" in odd else "7"
    statement = split(f"SELECT 1 FROM t WHERE a IN ({','.join([alike] * 1200)}, {odd})")[0]
    assert len(statement.literals) > 1200


@pytest.mark.parametrize(
    ("odd", "backslash", "value"), [("'it''s'", True, "it's"), (r"'a\'b'", True, "a'b"), (r"'a\n'", False, r"a\n")]
)
def test_long_lists_of_a_later_statement_keep_their_escapes(odd: str, backslash: bool, value: str) -> None:
    items = ", ".join(["'é'"] * 1200)
    _, statement = split(f"SELECT 'ü'; (SELECT a FROM t WHERE a IN ({items}, {odd}))", backslash=backslash)
    assert parameterize(statement).params == [(*["é"] * 1200, value)]


@pytest.mark.parametrize("template", ["/*!50000 SELECT 'a' FROM t WHERE a IN ({}) */", r"SELECT 'a\' WHERE a IN ({})"])
def test_zero_filled_list_is_one_literal_in_any_text(template: str) -> None:
    (statement,) = split(template.format(",".join(f"{n:05}" for n in range(1200))), backslash=False)
    assert list(statement.literals.values())[1:] == [("*i", tuple(range(1200)))]


def test_terms_after_a_comment_are_not_read_as_items() -> None:
    (statement,) = split(f"SELECT 1 IN /* c */ ({' OR '.join(['1, a'] * 1200)})")
    assert len(statement.literals) == 1201
