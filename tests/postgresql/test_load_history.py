"""Sessions of the PostgreSQL endpoint in the history of load."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.cluster import wait_for

pytestmark = pytest.mark.cluster


@pytest.mark.parametrize("warm_up", [0, 5], ids=["python", "core"])
def test_a_blocker_and_its_waiter_are_sampled(endpoint, database, pg, warm_up):
    pg.execute('CREATE TABLE "Stock" (id int PRIMARY KEY, amount int); INSERT INTO "Stock" VALUES (1, 0)')
    update = 'UPDATE "Stock" SET amount = %s WHERE id = 1'
    with endpoint.connect(database) as waiter, ThreadPoolExecutor(1) as pool:
        for connection in (pg, waiter) * warm_up:
            connection.execute(update, (1,))
        with pg.transaction():
            pg.execute(update, (41,))
            waiting = pool.submit(waiter.execute, update, (42,))
            sql = f"""SELECT DISTINCT b.STATE, b.STATEMENT, l.DIGEST_TEXT FROM information_schema.AURORA_LOAD l
                JOIN information_schema.AURORA_LOAD_BLOCKERS b ON b.CONNECTION_ID = l.BLOCKING_ID AND b.DB = l.DB
                WHERE l.DB = '{database}' AND l.WAIT = 'row lock'"""
            ((state, statement, digest),) = wait_for(lambda: endpoint.cluster.query(sql), 60, "the samples")
        waiting.result(30)
    assert (state, digest) == ("idle", "UPDATE `Stock` SET `amount` = ? WHERE `id` = ?")
    assert statement.replace("'", "") == update % 41
