"""The CloudWatch actions on metric alarms and their tags."""

from __future__ import annotations

import json
import math
import time

from aurora_mysql.manager.api.scalars import to_datetime
from aurora_mysql.manager.core import tags
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.cloudwatch.alarm_states import (
    ACTION_LISTS,
    ALARMS,
    NOT_MEASURED,
    AlarmEvaluator,
    add_history,
    list_history,
    list_notified_topics,
    set_state,
)
from aurora_mysql.manager.services.cloudwatch.evaluation import (
    COMPARISONS,
    INSUFFICIENT_DATA,
    MISSING_DATA_POLICIES,
    STATES,
    Verdict,
)
from aurora_mysql.manager.services.cloudwatch.parameters import check_choice, check_period, check_statistic
from aurora_mysql.manager.services.cloudwatch.repository import is_measured
from aurora_mysql.manager.services.sns.records import PUBLISH, TOPICS
from aurora_mysql.manager.tables.document import Document, list_fields, select_fields
from aurora_mysql.manager.tables.monitoring import (
    AlarmAttributes,
    AlarmRecord,
    AlarmSettings,
    AlarmState,
    MetricSelector,
)

SERVICE = Service("cloudwatch", tasks=[lambda manager: manager.get_component(AlarmEvaluator).keep_evaluating()])

MAX_ALARMS, MAX_NAME_CHARS, MAX_REASON_CHARS, MAX_ALARM_CHARS = 500, 255, 1023, 8192
#: A state that SetAlarmState has set is kept this long before the alarm is evaluated again.
MANUAL_STATE_S = 10
_REQUIRED = ("Namespace", "MetricName", "Statistic", "Period", "EvaluationPeriods", "Threshold", "ComparisonOperator")


def _find_arns(call: Call) -> list[str]:
    names = [call.params["AlarmName"]] if "AlarmName" in call.params else call.params.get("AlarmNames") or ["*"]
    return [call.manager.format_arn("cloudwatch", f"alarm:{name}") for name in names]


def _find_tagged_arn(call: Call) -> list[str]:
    return [call.params["ResourceARN"]]


def _get_record(document: Document, name: str) -> AlarmRecord:
    if name not in document[ALARMS]:
        raise ApiError("ResourceNotFound", f"The alarm {name} does not exist.")
    return document[ALARMS][name]


def _list_alarms(call: Call) -> list[AlarmAttributes]:
    return [record["attributes"] for _, record in sorted(call.manager.document[ALARMS].items())]


def _wants_metric_alarms(params: Params) -> bool:
    return "MetricAlarm" in (params.get("AlarmTypes") or ["MetricAlarm"])


@SERVICE.action("PutMetricAlarm", " ".join((*list_fields(AlarmSettings), "Tags")), _find_arns)
async def put_metric_alarm(call: Call) -> Params:
    """Create an alarm, or replace its settings. As in AWS, an existing alarm keeps its state and its tags."""
    settings = AlarmSettings(
        ActionsEnabled=True, Dimensions=[], OKActions=[], AlarmActions=[], InsufficientDataActions=[]
    )
    settings |= select_fields(AlarmSettings, call.params)
    _check_settings(settings)
    name, (arn,), now_s = call.params["AlarmName"], _find_arns(call), time.time()
    async with call.manager.store.change() as document:
        topics = _authorize_actions(call, document, settings)
        old = document[ALARMS].get(name)
        if old is not None:
            state = select_fields(AlarmState, old["attributes"])
        else:
            if len(document[ALARMS]) >= MAX_ALARMS:
                raise ApiError("LimitExceeded", f"There can be at most {MAX_ALARMS} alarms.")
            if call.params.get("Tags"):
                call.require("cloudwatch:TagResource", arn)
                tags.add_tags(document, arn, call.params["Tags"])
            reason = "Unchecked: Initial alarm creation" if is_measured(settings) else NOT_MEASURED
            state = {"StateValue": INSUFFICIENT_DATA, "StateReason": reason}
            state |= {"StateUpdatedTimestamp": now_s, "StateTransitionedTimestamp": now_s}
        attributes: AlarmAttributes = {
            **settings,
            **state,
            "AlarmArn": arn,
            "AlarmConfigurationUpdatedTimestamp": now_s,
        }
        document[ALARMS][name] = {"attributes": attributes, "topics": topics}
        verb = "create" if old is None else "update"
        add_history(document, name, "ConfigurationUpdate", f'Alarm "{name}" {verb}d', type=verb.title())
    return {}


def _authorize_actions(call: Call, document: Document, alarm: AlarmSettings) -> list[str]:
    """Return the actions that may publish, also to a topic that is created later. Other actions are only recorded.

    Raises:
        AccessDenied: an action is an existing topic to which the caller may not publish.
    """
    actions = dict.fromkeys(action for key in ACTION_LISTS.values() for action in alarm[key])
    for topic in actions.keys() & document[TOPICS].keys():
        call.require(PUBLISH, topic)
    return [arn for arn in actions if arn.startswith("arn:aws:sns:") and call.is_allowed(PUBLISH, arn)]


def _check_settings(alarm: AlarmSettings) -> None:
    if missing := [key for key in _REQUIRED if key not in alarm]:
        raise InvalidParameter(f"An alarm needs {', '.join(missing)}.")
    if len(alarm["AlarmName"]) > MAX_NAME_CHARS or not alarm["AlarmName"].isprintable():
        raise InvalidParameter(f"AlarmName has at most {MAX_NAME_CHARS} characters, and no control characters.")
    if len(json.dumps(alarm, ensure_ascii=False)) > MAX_ALARM_CHARS:
        raise InvalidParameter(f"An alarm's settings have at most {MAX_ALARM_CHARS} characters in all.")
    check_statistic(alarm["Statistic"])
    check_period(alarm["Period"])
    check_choice("ComparisonOperator", alarm["ComparisonOperator"], COMPARISONS)
    check_choice("TreatMissingData", alarm.get("TreatMissingData", "missing"), MISSING_DATA_POLICIES)
    if not -1e300 < alarm["Threshold"] < 1e300:
        raise InvalidParameter("Threshold must be a finite number.")
    if alarm.get("DatapointsToAlarm", 1) > alarm["EvaluationPeriods"]:
        raise InvalidParameter("DatapointsToAlarm must not exceed EvaluationPeriods.")
    max_window_s = 3600 if alarm["Period"] < 60 else 86400 if alarm["Period"] < 3600 else 7 * 86400
    if alarm["Period"] * alarm["EvaluationPeriods"] > max_window_s:
        raise InvalidParameter(f"With this Period, Period times EvaluationPeriods must not exceed {max_window_s}.")


@SERVICE.action(
    "DescribeAlarms", "AlarmNames AlarmNamePrefix AlarmTypes StateValue ActionPrefix MaxRecords NextToken", _find_arns
)
async def describe_alarms(call: Call) -> Params:
    params = call.params
    if params.get("AlarmNames") and "AlarmNamePrefix" in params:
        raise InvalidParameter("AlarmNames and AlarmNamePrefix can't be used together.")
    check_choice("StateValue", params.get("StateValue", INSUFFICIENT_DATA), STATES)
    prefix = params.get("ActionPrefix")
    alarms = [
        alarm
        for alarm in (_list_alarms(call) if _wants_metric_alarms(params) else ())
        if alarm["AlarmName"] in (params.get("AlarmNames") or [alarm["AlarmName"]])
        and alarm["AlarmName"].startswith(params.get("AlarmNamePrefix", ""))
        and params.get("StateValue") in (None, alarm["StateValue"])
        and (not prefix or any(action.startswith(prefix) for key in ACTION_LISTS.values() for action in alarm[key]))
    ]
    page = paginate(params, "MetricAlarms", alarms, by_members("AlarmName"), token="NextToken")
    return {"CompositeAlarms": [], **page}


@SERVICE.action("DescribeAlarmsForMetric", "Namespace MetricName Dimensions Statistic Period Unit")
async def describe_alarms_for_metric(call: Call) -> Params:
    def list_dimensions(metric: MetricSelector) -> list[tuple[str, str]]:
        return sorted((item["Name"], item["Value"]) for item in metric.get("Dimensions", ()))

    wanted = {key: value for key, value in call.params.items() if key != "Dimensions"}
    alarms = [alarm for alarm in _list_alarms(call) if wanted.items() <= alarm.items()]
    return {
        "MetricAlarms": [
            alarm
            for alarm in alarms
            if list_dimensions(alarm) == list_dimensions(select_fields(MetricSelector, call.params))
        ]
    }


@SERVICE.action("DeleteAlarms", "AlarmNames", _find_arns)
async def delete_alarms(call: Call) -> Params:
    """Delete the alarms. As in AWS, a name that doesn't exist is no error."""
    async with call.manager.store.change() as document:
        for name in call.params["AlarmNames"]:
            if (record := document[ALARMS].pop(name, None)) is not None:
                tags.remove_tags(document, record["attributes"]["AlarmArn"])
                add_history(document, name, "ConfigurationUpdate", f'Alarm "{name}" deleted', type="Delete")
    return {}


@SERVICE.action(
    "DescribeAlarmHistory",
    "AlarmName AlarmTypes HistoryItemType StartDate EndDate MaxRecords NextToken ScanBy",
    _find_arns,
)
async def describe_alarm_history(call: Call) -> Params:
    params, order = call.params, call.params.get("ScanBy", "TimestampDescending")
    check_choice("ScanBy", order, ("TimestampDescending", "TimestampAscending"))
    start_s = to_datetime(params["StartDate"]).timestamp() if "StartDate" in params else -math.inf
    end_s = to_datetime(params["EndDate"]).timestamp() if "EndDate" in params else math.inf
    items = [
        item
        for item in (list_history(call.manager.document) if _wants_metric_alarms(params) else ())
        if start_s <= item["Timestamp"] <= end_s
        and all(params.get(key) in (None, item.get(key)) for key in ("AlarmName", "HistoryItemType"))
    ]
    key, is_descending = by_members("Timestamp", "AlarmName", "HistorySummary"), order == "TimestampDescending"
    ordered = items[::-1] if is_descending else items
    return paginate(params, "AlarmHistoryItems", ordered, key, is_descending=is_descending, token="NextToken")


@SERVICE.action("SetAlarmState", "AlarmName StateValue StateReason StateReasonData", _find_arns)
async def set_alarm_state(call: Call) -> Params:
    params = call.params
    check_choice("StateValue", params["StateValue"], STATES)
    data = params.get("StateReasonData")
    if len(params["StateReason"]) > MAX_REASON_CHARS or len(data or "") > MAX_ALARM_CHARS:
        raise InvalidParameter(
            f"StateReason has at most {MAX_REASON_CHARS} characters, and its data {MAX_ALARM_CHARS}."
        )
    try:
        json.loads(data or "{}")
    except (ValueError, RecursionError):
        raise ApiError("InvalidFormat", "StateReasonData must be JSON.") from None
    async with call.manager.store.change() as document:
        record = _get_record(document, params["AlarmName"])
        if record["attributes"]["ActionsEnabled"]:  # the caller's StateReason would reach the subscribers
            for topic in list_notified_topics(document, params["AlarmName"], params["StateValue"]):
                call.require(PUBLISH, topic)
        set_state(document, params["AlarmName"], Verdict(params["StateValue"], params["StateReason"]))
        record["held_until_s"] = time.time() + MANUAL_STATE_S
        if data:
            record["attributes"]["StateReasonData"] = data
    return {}


@SERVICE.action("EnableAlarmActions", "AlarmNames", _find_arns)
async def enable_alarm_actions(call: Call) -> Params:
    return await _set_actions_enabled(call, True)


@SERVICE.action("DisableAlarmActions", "AlarmNames", _find_arns)
async def disable_alarm_actions(call: Call) -> Params:
    return await _set_actions_enabled(call, False)


async def _set_actions_enabled(call: Call, is_enabled: bool) -> Params:
    async with call.manager.store.change() as document:
        for name in document[ALARMS].keys() & call.params["AlarmNames"]:
            document[ALARMS][name]["attributes"]["ActionsEnabled"] = is_enabled
    return {}


def _require_alarm_arn(document: Document, arn: str) -> str:
    if all(record["attributes"]["AlarmArn"] != arn for record in document[ALARMS].values()):
        raise ApiError("ResourceNotFoundException", f"There is no alarm with the ARN {arn}.")
    return arn


@SERVICE.action("TagResource", "ResourceARN Tags", _find_tagged_arn)
async def tag_resource(call: Call) -> Params:
    async with call.manager.store.change() as document:
        tags.add_tags(document, _require_alarm_arn(document, call.params["ResourceARN"]), call.params["Tags"])
    return {}


@SERVICE.action("UntagResource", "ResourceARN TagKeys", _find_tagged_arn)
async def untag_resource(call: Call) -> Params:
    async with call.manager.store.change() as document:
        tags.remove_tags(document, _require_alarm_arn(document, call.params["ResourceARN"]), call.params["TagKeys"])
    return {}


@SERVICE.action("ListTagsForResource", "ResourceARN", _find_tagged_arn)
async def list_tags_for_resource(call: Call) -> Params:
    document = call.manager.document
    return {"Tags": tags.list_tags(document, _require_alarm_arn(document, call.params["ResourceARN"]))}
