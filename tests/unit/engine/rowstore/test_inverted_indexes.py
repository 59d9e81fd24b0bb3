"""Test that multi-valued, full-text and spatial indexes find what DuckDB's scan finds, and that they are used."""

import asyncio
import json
import random
import struct

import pymysql
import pytest

from aurora_mysql.engine.rowstore import loader, table_copy
from aurora_mysql.spatial import relations
from tests.support.exhaustive import mark_seeds
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.restartable import with_restartable

WORDS = ["apple", "Apples", "apply", "café", "CAFE", "the", "ab", "数据库", "fig", "grape"]
INDEXES = {
    "tags": "KEY tags (k, (CAST(j AS SIGNED ARRAY)))",
    "words": "FULLTEXT words (a, b)",
    "ngrams": "FULLTEXT ngrams (b) WITH PARSER ngram",
    "region": "SPATIAL KEY region (g)",
}
COLUMNS = "k INT, j JSON, a VARCHAR(99), b TEXT, g GEOMETRY NOT NULL SRID 0"


def make_box(rng, size):
    x, y = rng.randrange(-20, 20), rng.randrange(-20, 20)
    right, top = x + rng.randint(1, size), y + rng.randint(1, size)
    return f"ST_GeomFromText('POLYGON(({x} {y}, {right} {y}, {right} {top}, {x} {top}, {x} {y}))')"


def make_values(rng):
    texts = [" ".join(rng.choices(WORDS, k=rng.randrange(5))) for _ in "ab"]
    point = f"POINT({rng.randrange(-20, 20)}, {rng.randrange(-20, 20)})"
    tags = json.dumps(rng.choices(range(-3, 9), k=rng.randrange(4)))
    return [str(rng.randrange(3)), f"'{tags}'", *map(repr, texts), rng.choice([point, make_box(rng, 9)])]


def make_searches(rng):
    """Return a query for each index."""
    word, other, tag = rng.choice(WORDS), rng.choice(WORDS), rng.randrange(-3, 9)
    strings = [f"'{word} {other}'", f"'{word}' WITH QUERY EXPANSION"]
    strings += [f"'{text}' IN BOOLEAN MODE" for text in (f"+{word} -{other}", f'"{word} {other}"', f"{word[:2]}* >fig")]
    tags = [f"{tag} MEMBER OF (j)", f"JSON_OVERLAPS(j, '[{tag}, 4]')", f"JSON_CONTAINS(j, '[{tag}, 4]')"]
    relation = rng.choice(["MBRContains", "MBRIntersects", "ST_Contains", "ST_Intersects", "ST_Overlaps"])
    conditions = {
        "tags": rng.choice(["", "k = 1 AND "]) + rng.choice(tags),
        "words": f"MATCH (a, b) AGAINST ({rng.choice(strings)})",
        "ngrams": f"MATCH (b) AGAINST ({rng.choice(strings)})",
        "region": f"{relation}({make_box(rng, 20)}, g)",
    }
    order = rng.choice(["ORDER BY id", "ORDER BY id LIMIT 3", "ORDER BY id DESC LIMIT 3"])
    return {name: f"SELECT id, ROUND({one}, 4) FROM t WHERE {one} {order}" for name, one in conditions.items()}


async def search_index(instance, sql):
    instance.session.ctx.usage.used_duckdb = False
    rows = await instance.fetch(sql)
    assert not instance.session.ctx.usage.used_duckdb, sql
    return rows


async def check_searches(instance, rng, names):
    await instance.settle()
    for name, sql in make_searches(rng).items():
        if name in names:
            assert await search_index(instance, sql) == await instance.fetch(in_duckdb(sql)), sql


@pytest.mark.parametrize("seed", mark_seeds(range(4), default=[1]))
def test_searches_follow_transactions_flushes_schema_changes_and_crashes(seed, tmp_path, monkeypatch):
    rng, names = random.Random(seed), set(INDEXES)
    monkeypatch.setattr(table_copy, "MAX_INLINE_ROWS", rng.choice([3, 2000]))
    monkeypatch.setattr(table_copy, "SMALL_TABLE_ROWS", rng.choice([0, 10_000]))

    def make_write():
        key, column = rng.randrange(60), rng.randrange(5)
        return rng.choice([
            f"REPLACE INTO t (id, k, j, a, b, g) VALUES ({key}, {', '.join(make_values(rng))})",
            f"UPDATE t SET {'kjabg'[column]} = {make_values(rng)[column]} WHERE id IN ('{key}', '{key + 1}')",
            f"DELETE FROM t WHERE id = '{key}'",
        ])  # fmt: skip

    async def work(instance):
        rows = ", ".join(f"({key}, {', '.join(make_values(rng))})" for key in range(50))
        definition = f"id {'VARCHAR(9)' if seed % 2 else 'INT'} PRIMARY KEY, {COLUMNS}, {', '.join(INDEXES.values())}"
        await instance.run(f"CREATE TABLE t ({definition})", f"INSERT INTO t VALUES {rows}")
        await instance.load()
        for step in range(30):
            await instance.run(make_write(), make_write())
            engine, action, name = instance.engine, rng.randrange(9), rng.choice(list(INDEXES))
            if action < 2:
                engine.row_store.file.flush(engine.row_store.file.store, engine.visible_lsn)
            elif action == 2:
                await instance.save()
                await instance.run(make_write())
                await instance.restart()
            elif action == 3:
                await instance.run(f"ALTER TABLE t {f'DROP INDEX {name}' if name in names else f'ADD {INDEXES[name]}'}")
                names.symmetric_difference_update([name])
            elif action == 4:
                await instance.run(f"ALTER TABLE t ADD c{step} INT FIRST")
            await instance.load()
            if action > 6:
                await instance.run("BEGIN", *(make_write() for _ in range(6)))
                await check_searches(instance, rng, names)
                await instance.run("SAVEPOINT s", make_write())
                await check_searches(instance, rng, names)
                await instance.run("ROLLBACK TO s")
            await check_searches(instance, rng, names)
            await instance.run(rng.choice(["COMMIT", "ROLLBACK"]))

    with_restartable(tmp_path, work)


def test_rows_that_change_during_a_load_count_only_for_their_new_words(tmp_path, monkeypatch):
    search = (
        "SELECT id, ROUND(MATCH (b) AGAINST ('old kept'), 4) FROM t WHERE MATCH (b) AGAINST ('old kept') ORDER BY 1"
    )

    async def work(instance):
        await instance.run("CREATE TABLE t (id INT PRIMARY KEY, b TEXT, FULLTEXT (b))")
        await instance.run("INSERT INTO t VALUES (1, 'old kept'), (2, 'old'), (3, 'other'), (4, 'other')")
        await instance.engine.apply_queue.wait(instance.engine.visible_lsn)
        loop, encode, store = asyncio.get_running_loop(), loader.TableLoader._encode, instance.engine.row_store

        async def change():
            await instance.run("UPDATE t SET b = 'new kept' WHERE id = 1")
            store.file.flush(store.file.store, instance.engine.visible_lsn)

        def encode_and_change(*arguments):
            yield from encode(*arguments)
            instance.get_stored().release_waiters()
            asyncio.run_coroutine_threadsafe(change(), loop).result(30)

        monkeypatch.setattr(loader.TableLoader, "_encode", encode_and_change)
        instance.get_stored().unload()
        await instance.load()
        assert await search_index(instance, search) == [(1, 0.3625), (2, 0.3625)]

    with_restartable(tmp_path, work)


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("inverted")) as running:
        yield running


def count_duckdb_statements(client):
    return sum(int(value) for _, value in query(client, "SHOW GLOBAL STATUS LIKE 'Aurora_duckdb_reason_%'"))


def test_a_search_reads_its_transactions_snapshot(server):
    searches = ["SELECT id FROM seen WHERE MATCH (b) AGAINST ('old')", "SELECT id FROM seen WHERE 1 MEMBER OF (j)"]
    with server.connect() as reader, server.connect() as writer:
        query(
            writer,
            "CREATE TABLE seen (id INT PRIMARY KEY, b TEXT, j JSON, FULLTEXT (b), KEY ((CAST(j AS SIGNED ARRAY))))",
        )
        query(writer, "INSERT INTO seen VALUES (1, 'old', '[1]'), (2, 'new', '[2]')")
        query(reader, "BEGIN")
        assert [query(reader, sql) for sql in searches] == [[(1,)]] * 2
        query(writer, "UPDATE seen SET b = IF(id = 1, 'new', 'old'), j = JSON_ARRAY(3 - id)")
        assert [query(reader, sql) for sql in searches] == [[(1,)]] * 2
        query(reader, "COMMIT")
        assert [query(reader, sql) for sql in searches] == [[(2,)]] * 2
        assert [query(reader, f"EXPLAIN {sql}")[0][4] for sql in searches] == ["fulltext", "range"]


def test_common_terms_and_large_rows(server):
    with server.connect() as client:
        query(client, "CREATE TABLE big (id INT PRIMARY KEY, b LONGTEXT, FULLTEXT (b))")
        query(client, "INSERT INTO big VALUES " + ", ".join(f"({n}, 'common word{n}')" for n in range(9000)))
        search = "SELECT COUNT(*) FROM big WHERE MATCH (b) AGAINST ('{}' IN BOOLEAN MODE)"
        assert query(client, search.format("word1")) == [(1,)]
        query(client, "INSERT INTO big VALUES (-1, CONCAT(REPEAT('large ', 200000), 'needle'))")
        before = count_duckdb_statements(client)
        counts = [query(client, search.format(text))[0][0] for text in ("common", "word*", "+common +word7") * 6]
        assert counts == [9000, 9000, 1] * 6 and count_duckdb_statements(client) == before
        query(client, "INSERT INTO big VALUES (-2, CONCAT(REPEAT('larger ', 700000), 'needle'))")
        assert query(client, search.format("needle")) == [(2,)] and count_duckdb_statements(client) > before
        for text, errno in (("word " * 20_000, 191), ("+", 1064)):
            for sql in (search.format(text), in_duckdb(search).replace("'{}'", f"CONCAT('{text}')")):
                with pytest.raises(pymysql.MySQLError) as caught:
                    query(client, sql)
                assert caught.value.args[0] == errno


@pytest.mark.parametrize("kind", ["TABLE", "TEMPORARY TABLE"])
def test_elements_are_unique_also_without_the_row_store(server, kind):
    with server.connect() as client:
        query(client, f"CREATE {kind} one (id INT PRIMARY KEY, j JSON, UNIQUE ((CAST(j AS CHAR(5) ARRAY))))")
        query(client, "INSERT INTO one VALUES (1, JSON_ARRAY('é', 'a\"b', '1'))")
        if kind == "TABLE":
            engine = server.services.engine
            server.call(lambda: engine.row_store.table(engine.catalog.tables["d", "one"].id).suspend("test"))
        for element in ("'é'", "'a\"b'", "1"):
            with pytest.raises(pymysql.MySQLError, match="1062"):
                query(client, f"INSERT INTO one VALUES (2, JSON_ARRAY('new', {element}))")
        query(client, "INSERT INTO one VALUES (2, JSON_ARRAY('e', 'a'))")
        query(client, "DROP TABLE one")


@pytest.mark.parametrize("srid", [0, 4326])
def test_the_cores_spatial_relations_agree_with_the_python_bodies(server, srid):
    rng = random.Random(srid)
    with server.connect() as client:
        query(client, f"CREATE TABLE p{srid} (id INT PRIMARY KEY, g POINT NOT NULL SRID {srid}, SPATIAL KEY (g))")
        for x, y, size in ((51, -0.001, 0.002), (-33, 151, 1), (70, 20, 8), (-2, -2, 4), (10, 171, 8)):
            corners = [
                (x, y),
                (x + size, y + size / 4),
                (x + size / 2, y + size / 2),
                (x + size, y + size),
                (x, y + size),
            ]
            points = [(x + size * rng.randrange(-1, 10) / 8, y + size * rng.randrange(-1, 10) / 8) for _ in range(60)]
            points = [(a + rng.choice([0, size * 1e-3 * rng.uniform(-9, 9)]), b) for a, b in points]
            rows = (f"({n}, ST_GeomFromText('POINT({a} {b})', {srid}))" for n, (a, b) in enumerate(points))
            query(client, f"REPLACE INTO p{srid} VALUES {', '.join(rows)}")
            ring = ", ".join(f"{a} {b}" for a, b in (*corners, corners[0]))
            for relation in ("ST_Contains", "ST_Intersects", "MBRContains", "MBRCovers", "MBRIntersects"):
                sql = f"SELECT id FROM p{srid} WHERE {relation}(ST_GeomFromText('POLYGON(({ring}))', {srid}), g)"
                assert query(client, sql) == query(client, in_duckdb(sql)) != [], sql


@pytest.mark.parametrize("coordinates", [(0, 100, 1, 120), (-500, -100, 1, -91), (1e308, 0, -1e308, float("nan"))])
def test_a_geometry_off_the_globe_is_stored_and_reported(server, coordinates):
    line = struct.pack("<IBII4d", 4326, 1, 2, 2, *coordinates).hex()
    search = "SELECT 1 FROM off WHERE ST_Intersects(g, ST_GeomFromText('POINT(1 1)', 4326))"
    with server.connect() as client:
        query(client, "CREATE TABLE off (g GEOMETRY NOT NULL SRID 4326, SPATIAL KEY (g))")
        assert query(client, search) == []
        query(client, f"INSERT INTO off VALUES (0x{line})")
        with pytest.raises(pymysql.MySQLError, match=r"3731|3732|3037"):
            query(client, search)
        query(client, "DROP TABLE off")


def test_wide_regions_and_the_180th_meridian_read_only_nearby_rows(server, monkeypatch):
    rng, tested = random.Random(0), []
    monkeypatch.setattr(
        relations, "_find_boxes", lambda *shapes, find=relations._find_boxes: tested.append(1) or find(*shapes)
    )
    shapes = [f"POINT({rng.randint(-70, 70)} {rng.choice([-180, 180, rng.randint(-180, 180)])})" for _ in range(300)]
    shapes += ["LINESTRING(50 179, 51 -179)", "LINESTRING(48 -180, 49 -170)", "MULTIPOINT(50 170, 50 -170)"]
    with server.connect() as client:
        query(client, "CREATE TABLE wide (id INT PRIMARY KEY, g GEOMETRY NOT NULL SRID 4326, SPATIAL KEY (g))")
        rows = (f"({number}, ST_GeomFromText('{shape}', 4326))" for number, shape in enumerate(shapes))
        query(client, f"INSERT INTO wide VALUES {', '.join(rows)}")
        for west, east in ((175, -175), (179, 180), (-180, -179), (0, 120), (100, -140), (-179.5, -178)):
            ring = f"45 {west}, 45 {east}, 55 {east}, 55 {west}, 45 {west}"
            sql = f"SELECT id FROM wide WHERE MBRIntersects(ST_GeomFromText('POLYGON(({ring}))', 4326), g)"
            tested.clear()
            found = query(client, sql)
            assert len(tested) < len(shapes) / 4, sql
            assert found == query(client, in_duckdb(sql)) != [], sql
