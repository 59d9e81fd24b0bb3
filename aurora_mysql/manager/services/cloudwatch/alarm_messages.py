"""Describe an alarm's change of state as CloudWatch does in a notification. This module does no I/O."""

from __future__ import annotations

import json

from aurora_mysql.manager.services.sns.messages import format_time
from aurora_mysql.manager.tables.monitoring import AlarmAttributes

_MAX_SUBJECT_NAME_CHARS = 40


def build_message(alarm: AlarmAttributes, old_state: str) -> tuple[str, str]:
    """Return the subject and the text for an alarm that has just left `old_state`."""
    name, (region, account) = alarm["AlarmName"], alarm["AlarmArn"].split(":")[3:5]
    trigger = {
        "MetricName": alarm["MetricName"],
        "Namespace": alarm["Namespace"],
        "Period": alarm["Period"],
        "EvaluationPeriods": alarm["EvaluationPeriods"],
        "Threshold": alarm["Threshold"],
        "StatisticType": "Statistic",
        "Statistic": alarm["Statistic"].replace("SampleCount", "Sample_Count").upper(),
        "Unit": alarm.get("Unit"),
        "Dimensions": [{"value": item["Value"], "name": item["Name"]} for item in alarm["Dimensions"]],
        "DatapointsToAlarm": alarm.get("DatapointsToAlarm", alarm["EvaluationPeriods"]),
        "ComparisonOperator": alarm["ComparisonOperator"],
        "TreatMissingData": alarm.get("TreatMissingData", "missing"),
    }
    content = {
        "AlarmName": name,
        "AlarmDescription": alarm.get("AlarmDescription"),
        "AWSAccountId": account,
        "AlarmConfigurationUpdatedTimestamp": f"{format_time(alarm['AlarmConfigurationUpdatedTimestamp'])}+0000",
        "NewStateValue": alarm["StateValue"],
        "NewStateReason": alarm["StateReason"],
        "StateChangeTime": f"{format_time(alarm['StateTransitionedTimestamp'])}+0000",
        "Region": region,
        "OldStateValue": old_state,
        "AlarmArn": alarm["AlarmArn"],
        "OKActions": alarm["OKActions"],
        "AlarmActions": alarm["AlarmActions"],
        "InsufficientDataActions": alarm["InsufficientDataActions"],
        "Trigger": trigger,
    }
    short_name = name if len(name) <= _MAX_SUBJECT_NAME_CHARS else f"{name[: _MAX_SUBJECT_NAME_CHARS - 3]}..."
    return f'{alarm["StateValue"]}: "{short_name}" in {region}', json.dumps(content, ensure_ascii=False)
