"""The stored records of events, event subscriptions, alarms and log groups."""

from typing import NotRequired, TypedDict


class EventRecord(TypedDict):
    SourceType: str
    SourceIdentifier: str
    EventCategories: list[str]
    Message: str
    Date: float


class Events(TypedDict, total=False):
    #: Oldest first.
    events: list[EventRecord]


class EventSubscription(TypedDict):
    """The stored members of EventSubscription. An empty filter matches every event."""

    CustomerAwsId: str
    CustSubscriptionId: str
    EventSubscriptionArn: str
    SubscriptionCreationTime: str
    SnsTopicArn: str
    SourceType: str
    SourceIdsList: list[str]
    EventCategoriesList: list[str]
    Enabled: bool


class Dimension(TypedDict):
    Name: str
    Value: str


class MetricSelector(TypedDict, total=False):
    """The members with which an alarm or a request names a metric."""

    Namespace: str
    MetricName: str
    Dimensions: list[Dimension]
    Unit: str


class AlarmSettings(MetricSelector, total=False):
    """The members of MetricAlarm that PutMetricAlarm sets. A field here is accepted as a parameter."""

    AlarmName: str
    AlarmDescription: str
    Statistic: str
    Period: int
    EvaluationPeriods: int
    DatapointsToAlarm: int
    Threshold: float
    ComparisonOperator: str
    TreatMissingData: str
    ActionsEnabled: bool
    OKActions: list[str]
    AlarmActions: list[str]
    InsufficientDataActions: list[str]


class AlarmState(TypedDict, total=False):
    """The members of MetricAlarm that PutMetricAlarm keeps."""

    StateValue: str
    StateReason: str
    StateReasonData: str
    StateUpdatedTimestamp: float
    StateTransitionedTimestamp: float


class AlarmAttributes(AlarmSettings, AlarmState, total=False):
    AlarmArn: str
    AlarmConfigurationUpdatedTimestamp: float


class AlarmRecord(TypedDict):
    attributes: AlarmAttributes
    #: The actions to which the alarm's author was allowed to publish.
    topics: NotRequired[list[str]]
    #: A state that SetAlarmState has set is kept until then.
    held_until_s: NotRequired[float]


class AlarmHistoryItem(TypedDict):
    AlarmName: str
    AlarmType: str
    Timestamp: float
    HistoryItemType: str
    HistorySummary: str
    HistoryData: str


class AlarmHistory(TypedDict, total=False):
    #: Oldest first.
    items: list[AlarmHistoryItem]


class LogGroupAttributes(TypedDict, total=False):
    """The members of LogGroup that a user has set."""

    creationTime: int | None
    logGroupClass: str
    retentionInDays: int
