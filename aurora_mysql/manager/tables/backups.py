"""The stored records of snapshots, export tasks and the buckets of deleted clusters."""

from typing import NotRequired, TypedDict

from aurora_mysql.manager.tables.clusters import BucketFields, Operation, Source


class InheritedParameters(TypedDict, total=False):
    """The attributes of a cluster that become the parameters of a cluster that is restored from it."""

    MasterUsername: str
    DatabaseName: str
    Engine: str
    EngineVersion: str
    LowerCaseTableNames: bool
    BackupRetentionPeriod: int
    StorageEncrypted: bool
    KmsKeyId: str


class InheritedGuards(TypedDict):
    """The groups that a restored cluster gets unless its request names others."""

    security_groups: list[str]
    parameter_group: str
    has_configured_rules: bool


class Inherited(TypedDict):
    """A restored cluster gets this from its source. `operations` are those that the data may lack."""

    parameters: InheritedParameters
    operations: list[Operation]
    guards: NotRequired[InheritedGuards]


class SnapshotClusterMembers(TypedDict, total=False):
    """The members of DBClusterSnapshot that are copied from its cluster."""

    AvailabilityZones: list[str]
    DBClusterIdentifier: str
    DbClusterResourceId: str
    ClusterCreateTime: float
    Port: int
    MasterUsername: str
    Engine: str
    EngineMode: str
    EngineVersion: str
    IAMDatabaseAuthenticationEnabled: bool
    AllocatedStorage: int
    StorageEncrypted: bool
    KmsKeyId: str
    StorageType: str


class SnapshotAttributes(SnapshotClusterMembers, total=False):
    DBClusterSnapshotIdentifier: str
    DBClusterSnapshotArn: str
    SnapshotType: str
    Status: str
    SnapshotCreateTime: float
    LicenseModel: str
    PercentProgress: int
    SourceDBClusterSnapshotArn: str


class SnapshotRecord(TypedDict):
    """A snapshot. Its data is in its cluster's chunk store, in an export that `id` names, or in both."""

    id: str
    attributes: SnapshotAttributes
    inherits: Inherited
    #: Present until the files are complete: either a cluster and `until_us`, or a snapshot and `new_key`.
    source: NotRequired[Source]
    #: The name in the chunk store, where a snapshot costs only what differs from the checkpoints.
    stored_name: NotRequired[str]
    #: The snapshot has no export, so it doesn't outlive its cluster.
    is_only_stored: NotRequired[bool]
    #: The snapshot is too large for an export. It is only in this path, which keeps it after its cluster's deletion.
    bucket: NotRequired[BucketFields]
    #: The command line has taken the snapshot.
    is_adopted: NotRequired[bool]
    #: On several machines, this identifies the export that every machine must have.
    digest: NotRequired[str]


class ExportAttributes(TypedDict, total=False):
    """The stored members of ExportTask."""

    ExportTaskIdentifier: str
    IamRoleArn: str
    KmsKeyId: str
    ExportOnly: list[str]
    SourceArn: str
    SourceType: str
    SnapshotTime: float
    S3Bucket: str
    S3Prefix: str
    Status: str
    PercentProgress: int
    TotalExtractedDataInGB: int
    TaskStartTime: float
    TaskEndTime: float
    FailureCause: str
    WarningMessage: str


class ExportRecord(TypedDict):
    """A task that exports to Parquet."""

    id: str
    attributes: ExportAttributes
    #: The number of attempts that have begun.
    attempts: int
    #: The key with which the bucket encrypts the files, or "" for its default.
    kms_key: str
    #: The source type and the name under which the task's events are recorded.
    event_source: list[str]
    #: Present until the task has ended. It keeps the snapshot or the cluster from being deleted.
    source: NotRequired[Source]


class RetiredBucket(TypedDict):
    """The path of a deleted cluster. Release 0.6 stores only `bucket`."""

    bucket: BucketFields
    cluster_id: NotRequired[str]
    #: The stored names of the snapshots that had a record. No other snapshot is deleted.
    snapshots: NotRequired[list[str]]
