"""The stored records of auto scaling. They use the member names of Application Auto Scaling."""

from typing import TypedDict


class ScaledResource(TypedDict, total=False):
    """The members by which targets, policies and activities name a cluster's readers."""

    ServiceNamespace: str
    ResourceId: str
    ScalableDimension: str


class SuspendedState(TypedDict, total=False):
    DynamicScalingInSuspended: bool
    DynamicScalingOutSuspended: bool
    ScheduledScalingSuspended: bool


class TargetSettings(TypedDict, total=False):
    """The members of ScalableTarget that are stored as a request gives them."""

    MinCapacity: int
    MaxCapacity: int
    RoleARN: str


class TargetAttributes(ScaledResource, TargetSettings, total=False):
    ScalableTargetARN: str
    CreationTime: float
    SuspendedState: SuspendedState


class MetricSpecification(TypedDict, total=False):
    PredefinedMetricType: str
    ResourceLabel: str


class TrackingConfiguration(TypedDict, total=False):
    PredefinedMetricSpecification: MetricSpecification
    TargetValue: float
    ScaleOutCooldown: int
    ScaleInCooldown: int
    DisableScaleIn: bool


class ScalingPolicy(ScaledResource):
    PolicyName: str
    PolicyARN: str
    PolicyType: str
    Alarms: list[str]
    CreationTime: float
    TargetTrackingScalingPolicyConfiguration: TrackingConfiguration


class TargetRecord(TypedDict):
    attributes: TargetAttributes
    #: By name.
    policies: dict[str, ScalingPolicy]
    #: When the cooldowns began.
    scaled_out_s: float
    scaled_in_s: float


class ActivityAttributes(ScaledResource, total=False):
    ActivityId: str
    Description: str
    Cause: str
    Details: str
    StartTime: float
    EndTime: float
    StatusCode: str
    StatusMessage: str


class ActivityRecord(TypedDict):
    attributes: ActivityAttributes
    #: The readers that the activity adds or removes.
    instances: list[str]
    is_scale_out: bool
