"""Test that Drizzle's queries for nested relations return each list in the requested order."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator

import pytest

from tests.support.accounts import Accounts

Place = tuple[asyncio.Runner, Accounts]

PARENTS, CHILDREN = 300, 20
#: (id, author, score); no two posts of an author have the same score.
POSTS = [(n + 1, n % PARENTS + 1, n * 7919 % 6007) for n in range(PARENTS * CHILDREN)]

_CHILDREN = {
    "window": "select *, row_number() over (order by p.score desc) from posts p where p.author = users.id",
    "window and limit": "select *, row_number() over (order by p.score desc) from posts p "
    "where p.author = users.id limit 5",
    "order by and limit": "select * from posts p where p.author = users.id order by p.score desc limit 5",
}
_AUTHOR = "from (select * from users a where a.id = p.author limit 1) a"
_MODES = {
    "default": f"""select users.id, x.data from users left join lateral (
        select coalesce(json_arrayagg(json_array(p.id, a.data)), json_array()) as data from ({{children}}) p
        left join lateral (select json_array(a.id) as data {_AUTHOR}) a on true) x on true""",
    "planetscale": f"""select id, (
        select coalesce(json_arrayagg(json_array(p.id, (select json_array(a.id) {_AUTHOR}))), json_array())
        from ({{children}}) p) as posts from users""",
}


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Place]:
    with asyncio.Runner() as runner:
        accounts = runner.run(Accounts(tmp_path_factory.mktemp("engine")).__aenter__())
        for sql in (
            "USE txn_case",
            "CREATE TABLE users (id INT PRIMARY KEY)",
            "CREATE TABLE posts (id INT PRIMARY KEY, author INT, score INT, KEY (author))",
            f"INSERT INTO users VALUES {', '.join(f'({n + 1})' for n in range(PARENTS))}",
            f"INSERT INTO posts VALUES {', '.join(map(str, POSTS))}",
        ):
            assert runner.run(accounts.answer("admin", sql)) is None
        yield runner, accounts
        runner.run(accounts.__aexit__())


@pytest.mark.parametrize("memory_plans", ["ON", "OFF"])
@pytest.mark.parametrize("form", _CHILDREN)
@pytest.mark.parametrize("mode", _MODES)
def test_children_keep_their_order(place: Place, mode: str, form: str, memory_plans: str) -> None:
    runner, accounts = place
    assert runner.run(accounts.answer("admin", f"SET aurora_memory_plans = {memory_plans}")) is None
    rows = runner.run(accounts.answer("admin", _MODES[mode].format(children=_CHILDREN[form])))
    expected: dict[int, list[object]] = {}
    for post, author, _ in sorted(POSTS, key=lambda post: -post[2]):
        expected.setdefault(author, []).append([post, [author]])
    count = 5 if "limit" in form else CHILDREN
    assert {user: json.loads(posts) for user, posts in rows} == {user: all_[:count] for user, all_ in expected.items()}
