"""The stored records of clusters and instances.

`attributes` uses the member names of AWS's DBCluster or DBInstance, and descriptions return it almost unchanged.
A key is optional if only some records have it, or if an earlier release did not write it.
"""

from typing import NotRequired, TypedDict

from aurora_mysql.cluster.state.group_parameters import ParameterValue
from aurora_mysql.manager.tables.global_clusters import Membership


class SharedOptions(TypedDict, total=False):
    """The members of both clusters and instances that are stored as a request gives them."""

    PreferredMaintenanceWindow: str
    AutoMinorVersionUpgrade: bool
    MonitoringInterval: int
    MonitoringRoleArn: str
    PerformanceInsightsRetentionPeriod: int
    PerformanceInsightsKMSKeyId: str
    DatabaseInsightsMode: str
    CopyTagsToSnapshot: bool


class ClusterOptions(SharedOptions, total=False):
    """The members of a cluster that are stored as a request gives them. A field here is accepted as a parameter."""

    PreferredBackupWindow: str
    StorageType: str
    EngineLifecycleSupport: str
    NetworkType: str
    EngineVersion: str
    BackupRetentionPeriod: int
    BacktrackWindow: int
    DeletionProtection: bool


class InstanceOptions(SharedOptions, total=False):
    """The members of an instance that are stored as a request gives them. A field here is accepted as a parameter."""

    PubliclyAccessible: bool
    CACertificateIdentifier: str
    PromotionTier: int


class SecurityGroupMembership(TypedDict):
    VpcSecurityGroupId: str
    Status: str


class AssociatedRole(TypedDict):
    RoleArn: str
    Status: str
    FeatureName: NotRequired[str]


class ScalingConfiguration(TypedDict, total=False):
    MinCapacity: float
    MaxCapacity: float
    SecondsUntilAutoPause: int


class MasterUserSecret(TypedDict):
    SecretArn: str
    SecretStatus: str
    KmsKeyId: NotRequired[str]


class ClusterIdentity(TypedDict, total=False):
    """The members that a green cluster doesn't copy from its blue one. It also has its own EngineVersion."""

    DBClusterIdentifier: str
    DBClusterArn: str
    DbClusterResourceId: str
    #: One of creating, available, stopping, stopped, starting, deleting and failed.
    Status: str
    ClusterCreateTime: float
    Endpoint: str
    ReaderEndpoint: str
    #: Only a cluster in the open VPC has this address. AWS has no such member.
    RoutingEndpoint: str
    DBClusterParameterGroup: str


class ClusterAttributes(ClusterOptions, ClusterIdentity, total=False):
    """The stored members of DBCluster. A new cluster gets them in several steps, so the type requires none."""

    Engine: str
    EngineMode: str
    AllocatedStorage: int
    AvailabilityZones: list[str]
    Port: int
    #: The port of the MySQL endpoint of a cluster whose engine is PostgreSQL. AWS has no such member.
    MysqlPort: int
    #: Whether the data has lower_case_table_names=1. AWS has no such member.
    LowerCaseTableNames: bool
    MasterUsername: str
    MasterUserSecret: MasterUserSecret
    DatabaseName: str
    DBSubnetGroup: str
    VpcSecurityGroups: list[SecurityGroupMembership]
    EnabledCloudwatchLogsExports: list[str]
    AssociatedRoles: list[AssociatedRole]
    ReadReplicaIdentifiers: list[str]
    DomainMemberships: list[str]
    StorageEncrypted: bool
    KmsKeyId: str
    IAMDatabaseAuthenticationEnabled: bool
    HttpEndpointEnabled: bool
    PerformanceInsightsEnabled: bool
    LocalWriteForwardingStatus: str
    ServerlessV2ScalingConfiguration: ScalingConfiguration
    CloneGroupId: str


class Source(TypedDict, total=False):
    """The data that a new cluster, an unfinished snapshot or an export task reads."""

    #: For a cluster, the key in `hooks.SOURCES`.
    kind: str
    #: The encryption key of an empty cluster.
    key: str
    #: The key with which the copy is encrypted again, or "".
    new_key: str
    #: The identifier of the cluster whose volume or chunk store is read.
    cluster: str
    #: The id of the snapshot that is read.
    snapshot: str
    #: None until the cluster of a final snapshot has stopped.
    until_us: int | None
    #: The last commit at the request, if the latest state is wanted and the cluster had a writer then.
    until_lsn: int
    is_latest: bool
    is_final: bool


class OperationArguments(TypedDict, total=False):
    """The arguments of all kinds of queued operations."""

    password: str
    #: The database to create.
    name: str
    #: The instances of a failover.
    writer: str
    target: str | None
    statements: list[str]
    #: The session's `timestamp` for some of the statements.
    timestamps_s: dict[str, int]
    waits_for_restarts: bool
    #: The version of a secret that a rotation makes the current one.
    version_id: str


class Operation(TypedDict):
    """Queued work that needs a writer. The cluster shows `status` until it is done."""

    id: str
    kind: str
    status: str
    arguments: OperationArguments


class BackupLengths(TypedDict, total=False):
    retention_s: float
    backtrack_window_s: float


class BucketFields(TypedDict):
    """The fields of a ChunkBackend."""

    url: str
    endpoint: str
    region: str
    allow_http: bool
    credentials_file: NotRequired[str]
    ca: NotRequired[str]
    conditional_writes: NotRequired[bool]


class BacktrackAttributes(TypedDict):
    DBClusterIdentifier: str
    BacktrackIdentifier: str
    BacktrackTo: float
    BacktrackedFrom: float
    BacktrackRequestCreationTime: float
    Status: str


class Backtrack(TypedDict):
    attributes: BacktrackAttributes
    until_us: int
    keeps_binlog: NotRequired[bool]
    #: The epoch of the writer that has received the request.
    epoch: NotRequired[int]


class Machines(TypedDict, total=False):
    """A machine needs these values to join a multi-machine cluster."""

    port: int
    is_spread: bool
    is_restored: bool
    is_recovered: bool
    founder: str
    cluster_id: str
    abandoned_ids: list[str]
    token: str
    token_until_s: float


class ReportedPause(TypedDict, total=False):
    """The last pause or resume, and the reasons against a pause, that events have reported."""

    time_s: float
    reasons: list[str]


class PreviousVersion(TypedDict):
    """A cluster had this EngineVersion until the API upgraded its major version."""

    name: str
    until_s: float


class Modifiable(TypedDict, total=False):
    """The keys of both clusters' and instances' records."""

    #: By parameter, the changes that wait for the maintenance window.
    pending: dict[str, str | bool]
    #: By member, when a request set a backup or maintenance window.
    windows_set_s: dict[str, float]


class ClusterFeatures(Modifiable, total=False):
    """The keys that only some clusters' records have."""

    source: Source
    last_writer: str
    previous_version: PreviousVersion
    machines: Machines
    global_cluster: Membership
    #: The name of the final snapshot of a cluster that is being deleted.
    final_snapshot: str | None
    #: The home cluster's windows from its configuration file, and those that the API has set.
    configured_backup: BackupLengths
    backup: BackupLengths
    backtracks: list[Backtrack]
    #: The stored names of the snapshots that have yet to be deleted in the cluster's chunk store.
    dropped_snapshots: list[str]
    #: The bucket to which the backups move.
    bucket: BucketFields
    is_in_bucket: bool
    #: The id of the volume that is being deleted. Its bucket is emptied only if no other volume has claimed it.
    deleted_cluster_id: str
    #: The cluster is being deleted, and its store has snapshots that have no record yet.
    has_unknown_snapshots: bool
    #: The bucket of the volume that a recovery has replaced. The manager never changes or deletes anything there.
    previous_bucket: BucketFields
    #: Why the move has failed, as long as it is unfinished.
    move_error: str
    #: Earlier releases stored MinCapacity=0 without this key, and never paused.
    is_auto_pause_on: bool
    #: These keep the next leader from repeating events.
    auto_pause_reported: ReportedPause
    problems: list[str]
    #: By machine, the directories that it has set aside.
    set_aside: dict[str, list[str]]
    replication_failed_s: float
    shortened_by: str | None


class ClusterRecord(ClusterFeatures):
    """A cluster. The home cluster is the one in whose data directory the manager runs."""

    is_home: bool
    attributes: ClusterAttributes
    operations: list[Operation]


class InstanceEndpoint(TypedDict):
    Address: str
    Port: int


class ParameterGroupMembership(TypedDict):
    DBParameterGroupName: str
    ParameterApplyStatus: str


class InstanceIdentity(TypedDict, total=False):
    """The members of an instance that a green instance doesn't copy from its blue one."""

    DBInstanceIdentifier: str
    DBInstanceArn: str
    DbiResourceId: str
    DBClusterIdentifier: str
    DBInstanceClass: str
    #: One of creating, available, modifying, rebooting, renaming and deleting.
    DBInstanceStatus: str
    InstanceCreateTime: float
    #: An instance of the home cluster has none until its supervisor has chosen one.
    Endpoint: InstanceEndpoint
    DBParameterGroups: list[ParameterGroupMembership]


class InstanceAttributes(InstanceOptions, InstanceIdentity, total=False):
    """The stored members of DBInstance. A new instance gets them in several steps, so the type requires none."""

    Engine: str
    AvailabilityZone: str
    PerformanceInsightsEnabled: bool


class Restart(TypedDict):
    """A requested restart. `pid` is the process that must be replaced, once the reconciler has seen it."""

    pid: int | None
    may_fail_over: bool


class InstanceRecord(Modifiable):
    attributes: InstanceAttributes
    #: The name of the instance's process and files if it isn't the identifier, as after a rename.
    process_id: NotRequired[str]
    restart: NotRequired[Restart]
    machine: NotRequired[str | None]
    is_displaced: NotRequired[bool]
    #: The request has named the `AvailabilityZone`. Release 0.6 didn't record this.
    is_zone_requested: NotRequired[bool]
    is_auto_scaled: NotRequired[bool]


class GroupParameter(TypedDict):
    """A parameter that a group sets. `text` is as the request gave it, and `value` is parsed."""

    text: str
    value: ParameterValue
    method: str


class ParameterGroup(TypedDict):
    description: str
    family: NotRequired[str]
    parameters: dict[str, GroupParameter]
    #: The parameters whose last change applies at the next restart.
    deferred: list[str]
