"""Test that stored views can refer to a derived table's columns by names that include parentheses."""

from tests.support.fast_path_session import Session, in_session

_TABLE = "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9))", "INSERT INTO t VALUES (1, 'a')"


def test_a_derived_column_is_found_with_its_parentheses() -> None:
    async def work(session: Session) -> None:
        names = "`(t.id)`, d.`(( s ))`, `('z.y')`, `(1.50)`, `(NULL)`"
        items = "(t.id), (( s )), ('z.y'), (1.50), (NULL)"
        assert await session.answer(f"CREATE VIEW v AS SELECT {names} FROM (SELECT DISTINCT {items} FROM t) d") == 0
        assert [tuple(map(str, row)) for row in await session.rows("SELECT * FROM v")] == [
            ("1", "a", "z.y", "1.50", "None")
        ]
        for name, source in (("(s)", "t"), ("(1 + s)", "(SELECT s FROM t) d"), ("(')", "(SELECT s FROM t) d")):
            assert (await session.answer(f"SELECT `{name}` FROM {source}"))[0] == 1054

    in_session(_TABLE, lambda _: None, work)
