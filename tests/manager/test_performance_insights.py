"""The history of load through the `pi` API, CloudWatch and the console, after one staged incident."""

from __future__ import annotations

import datetime as dt
import html
import json
import os
import re
from contextlib import closing
from functools import partial
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import pytest
from botocore.exceptions import ClientError
from selenium.webdriver import ActionChains

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from tests.support import incidents
from tests.support.cluster import wait_for
from tests.support.console import Browser, ConsoleClient, get_administrator_key
from tests.support.iam import create_user, format_policy
from tests.support.manager import connect, query
from tests.support.skips import needs_programs

pytestmark = pytest.mark.cluster

MARKUP = "<img src=x onerror=alert(1)>"
BLOCKING_SQL = f"UPDATE stock SET note = '{MARKUP}' WHERE id = 1"
WAITING_SQL = "UPDATE stock SET amount = amount + 1 WHERE id = 1"
PAGE = "/console/clusters/shared/load"


def describe_range(minutes=4):
    now = dt.datetime.now(dt.UTC)
    return {"StartTime": now - dt.timedelta(minutes=minutes), "EndTime": now}


@pytest.fixture(scope="module")
def incident(manager, shared_cluster):
    """Return the writer, its `target` parameters and the id of a connection that has blocked four others."""
    rds, pi = manager.client("rds"), manager.client("pi")
    ((writer,),) = query(shared_cluster, "SELECT @@aurora_server_id")
    changed = rds.modify_db_instance(DBInstanceIdentifier=writer, EnablePerformanceInsights=True, ApplyImmediately=True)
    target = {"ServiceType": "RDS", "Identifier": changed["DBInstance"]["DbiResourceId"]}
    query(shared_cluster, "CREATE DATABASE insights")
    connect_to_shop = partial(connect, shared_cluster, database="insights")
    incidents.create_shop(connect_to_shop, orders=500)

    def count_samples():
        arguments = {"Metric": "db.load.avg", "GroupBy": {"Group": "db.blocking_sql"}, "PeriodInSeconds": 1}
        keys = pi.describe_dimension_keys(**target, **describe_range(1), **arguments)["Keys"]
        return sum(60 * key["Total"] for key in keys if MARKUP in key["Dimensions"]["db.blocking_sql.sql"])

    with incidents.idle_blocker(connect_to_shop, BLOCKING_SQL) as connection_id:
        wait_for(lambda: count_samples() > 10, 60, "samples of the lock wait")
    yield SimpleNamespace(
        writer=writer, target=target, connection_id=connection_id, began=describe_range(2)["StartTime"]
    )
    rds.modify_db_instance(DBInstanceIdentifier=writer, EnablePerformanceInsights=False, ApplyImmediately=True)
    query(shared_cluster, "DROP DATABASE insights")


def test_series_and_keys_agree(manager, incident):
    pi, wanted = manager.client("pi"), {"db.name": "insights"}
    asked = {**incident.target, **describe_range(), "PeriodInSeconds": 1}
    queries = [{"Metric": "db.load.avg", "GroupBy": {"Group": "db.wait_event", "Limit": 1}, "Filter": wanted}]
    answer = pi.get_resource_metrics(**asked, MetricQueries=queries)
    total, waits = answer["MetricList"]
    assert total["Key"] == {"Metric": "db.load.avg"}
    assert waits["Key"]["Dimensions"] == {"db.wait_event.name": "row lock", "db.wait_event.type": "lock"}
    values = [point["Value"] for point in waits["DataPoints"]]
    assert max(values) == 4 and waits["DataPoints"][-1]["Timestamp"] == answer["AlignedEndTime"]
    groups = {"GroupBy": {"Group": "db.sql", "Limit": 1}, "PartitionBy": {"Group": "db.wait_event", "Limit": 1}}
    keys = pi.describe_dimension_keys(**asked, Metric="db.load.avg", Filter=wanted, **groups)
    (key,) = keys["Keys"]
    assert key["Partitions"] == [pytest.approx(sum(values) / len(values), rel=0.4)]
    assert keys["PartitionKeys"] == [{"Dimensions": waits["Key"]["Dimensions"]}]
    details = pi.get_dimension_key_details(
        **incident.target, Group="db.sql", GroupIdentifier=key["Dimensions"]["db.sql.id"]
    )
    assert details["Dimensions"] == [{"Value": WAITING_SQL, "Dimension": "db.sql.statement", "Status": "AVAILABLE"}]


def test_every_listed_group_can_be_queried(manager, incident):
    pi = manager.client("pi")
    metrics = pi.list_available_resource_metrics(**incident.target, MetricTypes=["db", "os"])["Metrics"]
    listed = pi.list_available_resource_dimensions(**incident.target, Metrics=[metrics[0]["Metric"]])
    assert pi.get_resource_metadata(**incident.target)["Identifier"] == incident.target["Identifier"]
    for group in listed["MetricDimensions"][0]["Groups"]:
        asked = {
            "Metric": "db.load.avg",
            "GroupBy": {"Group": group["Group"]},
            "Filter": {"db.wait_event.name": "row lock"},
        }
        key, *_ = pi.describe_dimension_keys(**incident.target, **describe_range(), **asked)["Keys"]
        assert key["Dimensions"].keys() == {dimension["Identifier"] for dimension in group["Dimensions"]}


@pytest.mark.parametrize(
    "change",
    [
        {"Identifier": "db-UNKNOWN"},
        {"ServiceType": "DOCDB"},
        {"PeriodInSeconds": 7},
        {"PeriodInSeconds": 1, "StartTime": 0},
        {"StartTime": 2**33, "EndTime": 2**34},
        {"MetricQueries": [{"Metric": "os.cpuUtilization.total.avg"}]},
        {"MetricQueries": [{"Metric": "db.load.avg", "GroupBy": {"Group": "db.other"}}]},
        {"MetricQueries": [{"Metric": "db.load.avg", "GroupBy": {"Group": "db", "Dimensions": ["db.user.name"]}}]},
        {"MetricQueries": [{"Metric": "db.load.avg", "Filter": {"name": "x"}}]},
    ],
)
def test_bad_requests_get_aws_error(manager, incident, change):
    asked = {**incident.target, **describe_range(), "MetricQueries": [{"Metric": "db.load.avg"}], **change}
    with pytest.raises(ClientError, match="InvalidArgumentException"):
        manager.client("pi").get_resource_metrics(**asked)


def test_the_api_needs_the_switch_and_a_permission(manager, incident):
    iam, rds = manager.client("iam"), manager.client("rds")
    key = create_user(iam, "insights-viewer", format_policy(["rds:Describe*", "aurora-console:ListStatements"]))
    with pytest.raises(ClientError, match="NotAuthorizedException"):
        manager.client("pi", *key).get_resource_metadata(**incident.target)
    page = ConsoleClient(manager).log_in(*key).request(PAGE)
    assert page.status == 403 and "stock" not in page.text
    iam.attach_user_policy(
        UserName="insights-viewer", PolicyArn="arn:aws:iam::aws:policy/AmazonRDSPerformanceInsightsReadOnly"
    )
    assert manager.client("pi", *key).get_resource_metadata(**incident.target)["Features"]
    reader = rds.describe_db_instances(DBInstanceIdentifier=({"shared-1", "shared-2"} - {incident.writer}).pop())
    with pytest.raises(ClientError, match=r"NotAuthorizedException.*is off"):
        manager.client("pi").get_resource_metadata(
            ServiceType="RDS", Identifier=reader["DBInstances"][0]["DbiResourceId"]
        )


def test_the_retention_period_reaches_the_instance(manager, shared_cluster, incident):
    change = {"PerformanceInsightsRetentionPeriod": 93, "ApplyImmediately": True}
    manager.client("rds").modify_db_instance(DBInstanceIdentifier=incident.writer, **change)
    (directory,) = manager.data_dir.glob(f"**/{shared_cluster['DbClusterResourceId']}")
    assert ManagedSettings(DataDir(directory), None).read("load") == {incident.writer: 93 * 86400}


def test_cloudwatch_has_the_load(manager, incident):
    def read_maximum(metric):
        dimensions = [{"Name": "DBInstanceIdentifier", "Value": incident.writer}]
        asked = {"Namespace": "AWS/RDS", "MetricName": metric, "Dimensions": dimensions, "Statistics": ["Maximum"]}
        points = manager.client("cloudwatch").get_metric_statistics(**asked, **describe_range(), Period=5)["Datapoints"]
        return max((point["Maximum"] for point in points), default=0)

    wait_for(lambda: read_maximum("DBLoadNonCPU") > 0.5, 30, "the metric")
    assert read_maximum("DBLoad") >= read_maximum("DBLoadNonCPU")


def test_the_page_escapes_statements_and_refuses_bad_ranges(manager, incident):
    console = ConsoleClient(manager).log_in(*get_administrator_key(manager))
    page = console.request(f"{PAGE}?instance={incident.writer}").text
    assert "&lt;img src=x" in page and "<img src=x" not in page and f"Connection {incident.connection_id} on" in page
    assert (
        "<img" not in console.request(f"{PAGE}?statement=%22%3E%3Cimg&instance=%22%3E%3Cimg").text.partition("<main")[2]
    )
    for parameters in ("from=never", "from=2999-01-01", "from=2020-01-02&to=2020-01-01"):
        assert console.request(f"{PAGE}?{parameters}").status == 400
    for parameters in ("from=0001-01-01", "from=2020-01-01&to=2020-01-02", "range=7+days"):
        assert console.request(f"{PAGE}?{parameters}").status == 200


def test_the_statistics_of_a_minute_agree(manager, incident):
    wanted = {"db.name": "insights", "db.wait_event.name": "row lock"}
    queries = [{"Metric": f"db.load.{name}", "Filter": wanted} for name in ("max", "min", "sum", "sample_count")]
    asked = {**incident.target, **describe_range(), "PeriodInSeconds": 60, "MetricQueries": queries}
    series = manager.client("pi").get_resource_metrics(**asked)["MetricList"]
    highest, lowest, sums, counts = ([point["Value"] for point in one["DataPoints"]] for one in series)
    assert (max(highest), lowest[0], counts[0]) == (4, 0, 60)
    assert sums == pytest.approx([round(value) for value in sums])


def test_every_dimension_shows_the_incident(manager, incident):
    console = ConsoleClient(manager).log_in(*get_administrator_key(manager))
    labels = {"wait": "row lock", "database": "insights", "instance": incident.writer, "statement": "UPDATE stock"}
    for dimension, label in labels.items():
        page = console.request(f"{PAGE}?by={dimension}&from={incident.began:%Y-%m-%dT%H:%M:%S}").text
        chart = json.loads(html.unescape(re.search(r'data-load="([^"]+)"', page)[1]))
        named = [stack for stack in chart["stacks"] if stack["label"].startswith(label)]
        assert sum(sum(stack["values"]) for stack in named) * chart["step"] > 9, chart["stacks"]
        assert 1 <= chart["vcpus"] <= os.cpu_count()


#: Counts the chart's pixels that have the colour of a row lock.
COUNT_PIXELS = """
const canvas = document.querySelector("#load canvas");
const data = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data;
const marker = getComputedStyle(document.querySelector("#waits .wait-3"), "::before").backgroundColor;
return data.filter((_, at) => at % 4 === 0 && `rgb(${data[at]}, ${data[at + 1]}, ${data[at + 2]})` === marker).length;
"""


@pytest.mark.exhaustive  # the tests above request this page without a browser by default
@needs_programs("chromium", "chromedriver")
def test_select_a_range_and_a_statement_in_both_themes(manager, incident):
    with closing(Browser(manager)) as browser:
        browser.log_in()
        browser.open(f"{PAGE}?from={incident.began:%Y-%m-%dT%H:%M:%S}")
        backgrounds = set()
        for _ in ("light", "dark"):
            browser.wait(lambda: browser.driver.execute_script(COUNT_PIXELS) > 200, "the bars of the lock wait")
            backgrounds.add(browser.find("body").value_of_css_property("background-color"))
            browser.find("#theme").click()
        assert len(backgrounds) == 2
        browser.find("#blockers", MARKUP)
        assert not browser.find_all("main img")

        def select(first_share, last_share):
            chart, earlier = browser.find("#load .u-over"), browser.driver.current_url
            width = chart.size["width"]
            drag = ActionChains(browser.driver).move_to_element_with_offset(chart, int(width * (first_share - 0.5)), 0)
            drag.click_and_hold().move_by_offset(int(width * (last_share - first_share)), 0).release().perform()
            browser.wait(lambda: browser.driver.current_url != earlier, "the selected range")
            assert parse_qs(urlsplit(browser.driver.current_url).query).keys() == {"from", "to"}

        select(0.01, 0.1)
        browser.find("#load")
        assert MARKUP not in browser.find("main").text
        browser.driver.back()
        select(0.2, 0.99)
        browser.find("#blockers", "idle for")
        browser.find("#statements a", "amount + ?").click()
        browser.find("#statement pre", WAITING_SQL)
        browser.find("#plan", "PRIMARY")
        assert browser.list_errors() == []
