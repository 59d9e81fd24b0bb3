"""Test CloudWatch Logs and RDS's log files in process, on files that the instances' own writer produces."""

from __future__ import annotations

import asyncio
import datetime as dt
import time

import msgpack
import pytest

from aurora_mysql.cluster.state.config import InstanceSpec
from aurora_mysql.cluster.state.data_dir import ClusterState
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.logs import access, files, local_reads, pages, portions
from aurora_mysql.manager.services.logs.patterns import parse_pattern
from aurora_mysql.query_logs.files import LogFiles, LogWriter
from tests.support.monitored_cluster import MonitoredCluster

START_MS = 1_700_000_000_000
AUDIT = {"logGroupName": "/aws/rds/cluster/shop/audit"}
FIRST = {**AUDIT, "logStreamName": "shop-1"}


@pytest.fixture(params=[None, RootKey.generate()], ids=["plain", "encrypted"])
def shop(request, tmp_path, monkeypatch):
    """Return a cluster with tiny sections and pages, so that a few entries cross every kind of boundary."""
    monkeypatch.setattr(files, "SECTION_BYTES", 301)
    monkeypatch.setattr(pages, "MAX_SCANNED_BYTES", 3000)
    monkeypatch.setattr(portions, "MAX_PORTION_BYTES", 500)
    monkeypatch.setattr(access, "unlock_cluster", lambda *_, **__: request.param)
    with asyncio.Runner() as runner:
        shop = MonitoredCluster(tmp_path, runner)
        shop.root, directory = request.param, shop.cluster.directory
        directory.logs.mkdir(parents=True)
        directory.save(ClusterState("id", "shop", members=[InstanceSpec("shop-1"), InstanceSpec("shop-2")]))
        yield shop


def open_log(shop, instance="shop-1", kind="audit", **options):
    return LogWriter(LogFiles(shop.cluster.directory.query_logs(instance), kind, shop.root), 40_000, **options)


def write(writer, numbers):
    """Append an audit entry for each number, that many milliseconds after the start. Return the messages."""
    messages = [f"{(START_MS + n) * 1000},QUERY,'row {n} {'é' * (400 if n % 50 == 7 else n % 9)}',0" for n in numbers]
    for start in range(0, len(messages), 3):
        writer.append([f"{message}\n".encode() for message in messages[start : start + 3]])
    return messages


def search(shop, **params):
    found = shop.list_pages("logs", "FilterLogEvents", "nextToken", **AUDIT | params)
    return [event for page in found for event in page["events"]]


def get_messages(events):
    return [event["message"] for event in events]


def spread_over_machines(shop):
    """Make each instance's files answer as if they were on a machine of their own."""

    async def ask_machines(_, request):
        answers = []
        for name in ("shop-1", "shop-2"):
            logs = local_reads.ClusterLogs(shop.cluster.directory, (name,), shop.root)
            answers.append(send(local_reads.READS[request[1]](logs, **send(request[2]))))
        return answers

    def send(value):
        return msgpack.unpackb(msgpack.packb(value))

    shop.manager.document["rds.clusters"]["shop"]["is_home"] = True
    shop.manager.ask_machines = ask_machines


@pytest.mark.parametrize("machines", [1, 2])
def test_a_search_merges_streams_and_finds_any_time_range(shop, machines):
    if machines > 1:
        spread_over_machines(shop)
    messages = sorted(write(open_log(shop), range(0, 400, 2)) + write(open_log(shop, "shop-2"), range(1, 400, 2)))
    events = search(shop, limit=37)
    assert get_messages(events) == messages and len({event["eventId"] for event in events}) == 400
    for first in range(0, 400, 19):
        assert search(shop, startTime=START_MS + first, endTime=START_MS + first + 9) == events[first : first + 10]
    assert search(shop, startFromHead=False, endTime=START_MS + 300) == events[300::-1]
    assert search(shop, filterPattern='"row 399 "') == events[399:]
    assert search(shop, logStreamNames=["shop-2"]) == events[1::2]
    assert shop.call("logs", "FilterLogEvents", **AUDIT, filterPattern="absent")["nextToken"]
    streams = shop.call("logs", "DescribeLogStreams", **AUDIT, orderBy="LastEventTime", descending=True)["logStreams"]
    assert [(s["logStreamName"], s["firstEventTimestamp"], s["lastEventTimestamp"]) for s in streams] == [
        ("shop-2", START_MS + 1, START_MS + 399),
        ("shop-1", START_MS, START_MS + 398),
    ]


def test_tokens_of_a_stream_lead_both_ways_and_survive_rotation(shop):
    def follow(page, token):
        found = []
        while (following := shop.call("logs", "GetLogEvents", **FIRST, nextToken=page[token]))[token] != page[token]:
            page, new = following, get_messages(following["events"])
            found = found + new if token == "nextForwardToken" else new + found
        return found

    writer = open_log(shop)
    empty = shop.call("logs", "GetLogEvents", **FIRST)
    messages = write(writer, range(200))
    tail = shop.call("logs", "GetLogEvents", **FIRST, limit=5)
    assert get_messages(tail["events"]) == messages[-5:]
    messages += write(writer, range(200, 400))
    assert follow(tail, "nextBackwardToken") == messages[:195]
    assert follow(tail, "nextForwardToken") == messages[200:]
    assert follow(empty, "nextForwardToken") == messages
    write(writer, range(400, 1500))
    remaining = get_messages(search(shop))
    assert messages[200] not in remaining and follow(tail, "nextForwardToken") == remaining


def test_entries_of_several_lines_are_one_event_and_a_long_one_is_cut(shop):
    time = dt.datetime.fromtimestamp(START_MS / 1000, dt.UTC).strftime("%Y-%m-%dT%H:%M:%S")
    entries = [f"# Time: {time}.00{n}000Z\nSELECT\n\t'{'x' * size}';" for n, size in enumerate((1, 1000, 1))]
    open_log(shop, kind="slowquery", get_banner=lambda: b"a banner\n").append(
        [f"{entry}\n".encode() for entry in entries]
    )
    assert get_messages(search(shop, logGroupName="/aws/rds/cluster/shop/slowquery")) == entries
    lines = [f"{time}.001Z INFO old", f"{time}.002Z ERROR stuck\n  a stack", f"{time}.003Z INFO {'x' * 300_000}"]
    path = shop.cluster.directory.log("shop-1")
    path.with_suffix(".log.1").write_text(f"{lines[0]}\n")
    path.write_text(f"{lines[1]}\n{lines[2]}\n{time}.004Z INFO unfinish")
    found = get_messages(search(shop, logGroupName="/aws/rds/cluster/shop/error"))
    assert found == [line[: files.MAX_MESSAGE_BYTES] for line in lines]


def test_a_download_returns_every_line_once_although_the_file_rotates(shop):
    def download(**params):
        return shop.call("rds", "DownloadDBLogFilePortion", **name | params)

    name, writer = {"DBInstanceIdentifier": "SHOP-1", "LogFileName": "audit/audit.log"}, open_log(shop)
    lines = [f"{message}\n" for message in write(writer, range(30))]
    tail, parts = download(NumberOfLines=2), [download(Marker="0", NumberOfLines=4)]
    assert (tail["LogFileData"], parts[0]["LogFileData"]) == ("".join(lines[-2:]), "".join(lines[:4]))
    lines += [f"{message}\n" for message in write(writer, [30])]
    writer.rotate()
    write(writer, [31])
    while parts[-1]["AdditionalDataPending"]:
        parts.append(download(Marker=parts[-1]["Marker"]))
    assert "".join(part["LogFileData"] for part in parts) == "".join(lines)
    assert download(Marker=tail["Marker"])["LogFileData"] == lines[-1]
    listed = shop.call("rds", "DescribeDBLogFiles", DBInstanceIdentifier="shop-1")["DescribeDBLogFiles"]
    assert [download(LogFileName=file["LogFileName"], NumberOfLines=1)["LogFileData"][:16] for file in listed] == [
        str((START_MS + n) * 1000) for n in (31, 30)
    ]
    for path in ("../cluster.json", "audit/../../cluster.json", str(shop.cluster.directory.state_path)):
        with pytest.raises(ApiError, match="does not exist"):
            download(LogFileName=path)


def test_only_exported_logs_and_known_streams_exist(shop):
    groups = shop.call("logs", "DescribeLogGroups", logGroupNamePrefix="/aws/rds/cluster/shop/")["logGroups"]
    assert [group["logGroupName"].rpartition("/")[2] for group in groups] == ["audit", "error", "slowquery"]
    assert shop.call("logs", "FilterLogEvents", logGroupIdentifier=groups[0]["arn"])["events"] == []
    for wrong, message in [
        ({"logGroupName": "/aws/rds/cluster/shop/general"}, "group does not exist"),
        ({"logStreamName": "../log/shop-1"}, "stream does not exist"),
        ({"nextToken": "f/WzFd"}, "nextToken"),
    ]:
        with pytest.raises(ApiError, match=message):
            shop.call("logs", "GetLogEvents", **FIRST | wrong)


def test_filter_patterns():
    expected = {"": "abc", '" "': "abc", "DROP": "ab", "DROP t": "ab", '"DROP t"': "a", "DROP -VIEW": "a"}
    expected |= {"?VIEW ?SELECT": "bc", "drop": "", r'"\"x\""': "c"}
    messages = {"a": b"DROP t", "b": b"DROP VIEW t", "c": b'SELECT "x"'}
    for pattern, names in expected.items():
        assert "".join(name for name, message in messages.items() if parse_pattern(pattern)(message)) == names
    for pattern in ("{ $.a = 1 }", "[a, b]", "%DR.P%", "?%a%", '"open', "x" * 2000):
        with pytest.raises(ApiError, match="filterPattern"):
            parse_pattern(pattern)


def describe_groups(shop, prefix):
    return shop.call("logs", "DescribeLogGroups", logGroupNamePrefix=prefix)["logGroups"]


def test_a_group_exists_before_its_cluster(shop):
    later = {"logGroupName": "/aws/rds/cluster/later/error"}
    shop.call("logs", "CreateLogGroup", **later, tags={"a": "1", "b": "2"})
    shop.call("logs", "PutRetentionPolicy", **later, retentionInDays=7)
    [group] = describe_groups(shop, later["logGroupName"])
    assert (group["retentionInDays"], group["storedBytes"]) == (7, 0)
    assert search(shop, **later) == shop.call("logs", "DescribeLogStreams", **later)["logStreams"] == []
    shop.call("logs", "TagResource", resourceArn=group["logGroupArn"], tags={"c": "3"})
    shop.call("logs", "UntagResource", resourceArn=group["logGroupArn"], tagKeys=["a"])
    assert shop.call("logs", "ListTagsLogGroup", **later)["tags"] == {"b": "2", "c": "3"}
    for action, params, message in (
        ("CreateLogGroup", later, "already exists"),
        ("CreateLogGroup", {"logGroupName": "a b"}, "letters, digits"),
        ("CreateLogGroup", {"logGroupName": "a", "kmsKeyId": "key"}, "does not support kmsKeyId"),
        ("PutRetentionPolicy", later | {"retentionInDays": 2}, "must be one of"),
        ("DeleteLogGroup", {"logGroupName": "a"}, "does not exist"),
    ):
        with pytest.raises(ApiError, match=message):
            shop.call("logs", action, **params)
    shop.call("logs", "DeleteLogGroup", **later)
    assert describe_groups(shop, later["logGroupName"]) == []
    shop.call("logs", "CreateLogGroup", **later)
    assert shop.call("logs", "ListTagsForResource", resourceArn=group["logGroupArn"])["tags"] == {}


def test_retention_and_deletion_hide_events_and_keep_the_files(shop):
    shop.call("logs", "CreateLogGroup", **AUDIT)
    old, recent = write(open_log(shop), [0, int(time.time() * 1000) - 60_000 - START_MS])
    shop.call("logs", "PutRetentionPolicy", **AUDIT, retentionInDays=1)
    assert get_messages(search(shop)) == get_messages(shop.call("logs", "GetLogEvents", **FIRST)["events"]) == [recent]
    shop.call("logs", "DeleteRetentionPolicy", **AUDIT)
    assert get_messages(search(shop)) == [old, recent]
    shop.call("logs", "DeleteLogGroup", **AUDIT)
    assert search(shop) == [] and describe_groups(shop, AUDIT["logGroupName"])[0]["storedBytes"] > 0
