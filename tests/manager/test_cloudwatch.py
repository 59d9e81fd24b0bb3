"""Test CloudWatch through boto3, with a real manager and a real cluster."""

from __future__ import annotations

import time

import pytest
from botocore.exceptions import ClientError

from aurora_mysql.manager.services.cloudwatch.definitions import GLOBAL_METRICS, SERVERLESS_UNITS, UNITS
from tests.support.cluster import wait_for
from tests.support.manager import connect, query

pytestmark = pytest.mark.cluster

CONNECTIONS = {
    "Namespace": "AWS/RDS",
    "MetricName": "DatabaseConnections",
    "Dimensions": [{"Name": "DBClusterIdentifier", "Value": "shared"}, {"Name": "Role", "Value": "WRITER"}],
}
ALARM = {**CONNECTIONS, "Statistic": "Maximum", "Period": 10, "EvaluationPeriods": 1, "Threshold": 3.0}
ALARM |= {"ComparisonOperator": "GreaterThanOrEqualToThreshold"}


def test_open_connections_are_measured_and_raise_an_alarm(manager, shared_cluster):
    def list_names():
        found = cloudwatch.list_metrics(Dimensions=CONNECTIONS["Dimensions"][:1])["Metrics"]
        return {metric["MetricName"] for metric in found}

    cloudwatch = manager.client("cloudwatch")
    cloudwatch.put_metric_alarm(AlarmName="connections", **ALARM)
    with connect(shared_cluster), connect(shared_cluster), connect(shared_cluster):
        wait_for(
            lambda: cloudwatch.describe_alarms(AlarmNames=["connections"], StateValue="ALARM")["MetricAlarms"],
            40,
            "the alarm",
            every_s=0.2,
        )
    cloudwatch.delete_alarms(AlarmNames=["connections"])
    wanted = UNITS.keys() - {*SERVERLESS_UNITS, *GLOBAL_METRICS}
    wait_for(lambda: list_names() == wanted, 20, "every metric to be measured", every_s=0.2)


@pytest.mark.parametrize("protocol", ["json", "smithy-rpc-v2-cbor", "query"])
def test_every_protocol_carries_metrics_alarms_and_errors(manager, shared_cluster, monkeypatch, protocol):
    monkeypatch.setattr("botocore.model.PRIORITY_ORDERED_SUPPORTED_PROTOCOLS", (protocol,))
    cloudwatch = manager.client("cloudwatch")
    assert cloudwatch.meta.service_model.resolved_protocol == protocol
    times = {"StartTime": time.time() - 600, "EndTime": time.time() + 60}
    statistics = {**CONNECTIONS, **times, "Period": 5, "Statistics": ["Maximum"]}
    points = wait_for(lambda: cloudwatch.get_metric_statistics(**statistics)["Datapoints"], 20, "a sample", every_s=0.2)
    queries = [{"Id": "c", "MetricStat": {"Metric": CONNECTIONS, "Period": 5, "Stat": "Maximum"}}]
    (result,) = cloudwatch.get_metric_data(MetricDataQueries=queries, **times)["MetricDataResults"]
    assert (result["Timestamps"][-1], result["Values"][-1]) == (points[0]["Timestamp"], points[0]["Maximum"])

    name, tags = f"<{protocol}> & é", [{"Key": "team", "Value": "db"}]
    cloudwatch.put_metric_alarm(AlarmName=name, Tags=tags, OKActions=[], **ALARM)
    cloudwatch.set_alarm_state(AlarmName=name, StateValue="OK", StateReason="a drill")
    (alarm,) = cloudwatch.describe_alarms_for_metric(**CONNECTIONS)["MetricAlarms"]
    assert alarm.items() >= (ALARM | {"AlarmName": name, "StateValue": "OK", "OKActions": []}).items()
    cloudwatch.tag_resource(ResourceARN=alarm["AlarmArn"], Tags=[{"Key": "old", "Value": ""}])
    cloudwatch.untag_resource(ResourceARN=alarm["AlarmArn"], TagKeys=["old"])
    assert cloudwatch.list_tags_for_resource(ResourceARN=alarm["AlarmArn"])["Tags"] == tags
    cloudwatch.delete_alarms(AlarmNames=[name])
    assert "deleted" in cloudwatch.describe_alarm_history(AlarmName=name)["AlarmHistoryItems"][0]["HistorySummary"]
    with pytest.raises(cloudwatch.exceptions.ResourceNotFound):
        cloudwatch.set_alarm_state(AlarmName=name, StateValue="OK", StateReason="a drill")
    with pytest.raises(ClientError, match=r"\(InvalidParameterValue\).*Period"):
        cloudwatch.get_metric_statistics(**statistics | {"Period": 7})


def test_the_logs_of_running_instances_are_groups_and_files(manager, shared_cluster):
    def export(action):
        change = {action: ["error", "general"]}
        rds.modify_db_cluster(
            DBClusterIdentifier="shared", CloudwatchLogsExportConfiguration=change, ApplyImmediately=True
        )

    rds, logs = manager.client("rds"), manager.client("logs")
    export("EnableLogTypes")
    for statement in ("SET GLOBAL general_log = ON", "SELECT 'a marked query'", "SET GLOBAL general_log = OFF"):
        query(shared_cluster, statement)
    search = {"logGroupName": "/aws/rds/cluster/shared/general", "filterPattern": '"marked query"'}
    (event,) = wait_for(lambda: logs.filter_log_events(**search)["events"], 10, "the event", every_s=0.1)
    writer = event["logStreamName"]
    assert query(shared_cluster, "SELECT @@aurora_server_id") == [(writer,)]
    errors = logs.get_log_events(logGroupName="/aws/rds/cluster/shared/error", logStreamName=writer)["events"]
    assert any("available at LSN" in error["message"] for error in errors)
    (file,) = rds.describe_db_log_files(DBInstanceIdentifier=writer, FilenameContains="general")["DescribeDBLogFiles"]
    portion = rds.download_db_log_file_portion(DBInstanceIdentifier=writer, LogFileName=file["LogFileName"])
    assert event["message"] in portion["LogFileData"]
    export("DisableLogTypes")
    with pytest.raises(logs.exceptions.ResourceNotFoundException):
        logs.filter_log_events(**search)
