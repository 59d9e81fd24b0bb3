"""The console in headless Chromium. Each effect is checked through SQL."""

from __future__ import annotations

import datetime as dt
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pymysql
import pytest
from selenium.webdriver.common.keys import Keys

from tests.support.cluster import wait_for
from tests.support.console import Browser
from tests.support.manager import connect, query
from tests.support.skips import needs_programs

pytestmark = [pytest.mark.cluster, needs_programs("chromium", "chromedriver")]


@pytest.fixture(scope="module")
def chromium(manager):
    with closing(Browser(manager)) as browser:
        browser.log_in()
        yield browser


@pytest.fixture
def browser(chromium):
    yield chromium
    assert chromium.list_errors() == []


@pytest.fixture
def cluster(shared_cluster):
    query(shared_cluster, "CREATE TABLE shop.console (id INT PRIMARY KEY, v INT)")
    query(shared_cluster, "INSERT INTO shop.console VALUES (1, 0)")
    yield shared_cluster
    query(shared_cluster, "DROP TABLE shop.console")


def test_find_and_kill_a_blocking_session_by_keyboard(browser, cluster):
    browser.open("/console/clusters/shared/sessions")
    browser.find("#blocking", "No session is waiting")
    with ThreadPoolExecutor() as pool, connect(cluster, autocommit=False) as blocker:
        blocker.query("UPDATE shop.console SET v = 100")
        waiter = pool.submit(query, cluster, "UPDATE shop.console SET v = v + LENGTH('<b>')")
        browser.find(".chain ul", "LENGTH('<b>')")
        browser.find(".chain > li > .session button", "Kill").send_keys(Keys.ENTER)
        browser.find("dialog[open]", f"Kill session {blocker.thread_id()}?")
        browser.driver.switch_to.active_element.send_keys(Keys.ENTER)  # the default is to go back
        browser.wait(lambda: not browser.find_all("[aria-busy]"), "the dialog to close")
        blocker.ping(reconnect=False)
        browser.driver.switch_to.active_element.send_keys(Keys.ENTER)
        browser.find("dialog[open]")
        browser.driver.switch_to.active_element.send_keys(Keys.TAB, Keys.ENTER)
        waiter.result(30)
        with pytest.raises(pymysql.OperationalError):
            blocker.commit()
    assert query(cluster, "SELECT v FROM shop.console") == [(3,)]
    browser.find("#blocking", "No session is waiting")


def test_fail_over(manager, browser, shared_cluster):
    ((reader,),) = query(shared_cluster, "SELECT @@aurora_server_id", "ReaderEndpoint")
    browser.open("/console/")
    browser.find("main a", "shared").click()
    browser.find(".instance.reader", reader)
    assert len(browser.find_all(".zone .copy-card")) == 6
    browser.find("#failover").click()
    browser.confirm("Fail over shared?")
    browser.find(".instance.writer", reader)
    browser.find(".instance.reader", "available")
    manager.wait_until_available("shared")
    assert query(shared_cluster, "SELECT @@aurora_server_id, @@innodb_read_only") == [(reader, 0)]
    browser.find(".tabs a", "Events").click()
    browser.find("#events .badge", "failover")


@pytest.mark.exhaustive  # test_backups.py restores through the API by default
def test_restore_to_a_point_in_time(manager, browser, cluster):
    moment = dt.datetime.now(dt.UTC).replace(tzinfo=None).isoformat(" ")
    query(cluster, "DELETE FROM shop.console")
    browser.open("/console/clusters/shared/backups")
    slider, field = browser.find("#slider"), browser.find("#time")
    slider.send_keys(Keys.HOME)
    assert dt.datetime.fromisoformat(field.get_property("value"))
    field.clear()
    field.send_keys(moment, Keys.TAB, "console-")
    # A live update must keep the focus and the typed text.
    end = slider.get_attribute("max")
    browser.wait(lambda: slider.get_attribute("max") != end, "a live update")
    browser.driver.switch_to.active_element.send_keys("restored", Keys.ENTER)
    browser.find("h1", "console-restored")
    browser.find(".instance.writer", "available")
    assert query(manager.wait_until_available("console-restored"), "SELECT * FROM shop.console") == [(1, 0)]
    browser.open("/console/")
    rds = manager.client("rds")
    rds.delete_db_instance(DBInstanceIdentifier="console-restored-1")
    rds.delete_db_cluster(DBClusterIdentifier="console-restored", SkipFinalSnapshot=True)
    wait_for(lambda: "console-restored" not in str(rds.describe_db_clusters()), 60, "the deletion", every_s=0.2)
