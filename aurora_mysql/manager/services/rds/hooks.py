"""The points at which other features extend clusters and instances. A module registers its functions when imported.

Before the checks run, this package has stored these parameters in the attributes, without validating references:

    DBClusterParameterGroupName          DBClusterParameterGroup, by default that of the engine version
    DBSubnetGroupName                    DBSubnetGroup, by default "default"
    VpcSecurityGroupIds                  VpcSecurityGroups, by default empty
    EnableIAMDatabaseAuthentication      IAMDatabaseAuthenticationEnabled
    EnableHttpEndpoint                   HttpEndpointEnabled
    EnableLocalWriteForwarding           LocalWriteForwardingStatus, "enabled" or "disabled"
    EnableCloudwatchLogsExports and CloudwatchLogsExportConfiguration    EnabledCloudwatchLogsExports
    DBParameterGroupName                 an instance's DBParameterGroups

ManageMasterUserPassword, RotateMasterUserPassword and MasterUserSecretKmsKeyId are left to the checks, which call
`records.set_master_password`. The home cluster and its instances get their records without any check.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass

from aurora_mysql.catalog.password_policy import PasswordPolicy
from aurora_mysql.cluster.state.group_parameters import ParameterValue
from aurora_mysql.errors import AuroraError
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Call, Manager
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.rds.names import format_arn, resolve_name
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord, OperationArguments, Source
from aurora_mysql.manager.tables.document import Document

DEFAULT_PARAMETER_GROUP = "default.aurora-mysql8.0"


@dataclass(frozen=True, slots=True)
class Change[R: (ClusterRecord, InstanceRecord)]:
    """A request inside its `store.change()`. `record` is part of `document`. `is_new` marks a creation or restore.

    `writer_policy` is the password policy that the cluster's writer has reported, if the request may set a password.
    """

    call: Call
    document: Document
    record: R
    params: Params
    is_new: bool = False
    writer_policy: PasswordPolicy | None = None

    def authorize_group(self, kind: str, parameter: str, name: str) -> None:
        """Raise AccessDenied unless the caller may attach the parameter or subnet group that the resource now has.

        A group that the request names in `parameter` needs an Allow. One that a new resource gets by default only must
        not be denied, so that a policy for clusters and instances alone is enough to create them.
        """
        call = self.call
        arn = format_arn(call.manager, kind, resolve_name(call.manager, kind, name))
        if call.params.get(parameter):
            call.require(call.action, arn)
        elif self.is_new:
            call.refuse_if_denied(arn)


@dataclass(frozen=True, slots=True)
class Creation:
    """The complete parameters of CreateDBCluster, and the key in SOURCES that creates the cluster's data."""

    params: Params
    kind: str


class OperationError(AuroraError):
    """A queued operation can never succeed. The reconciler drops it, and records the message as an event."""


#: A check raises ApiError to refuse the request, and may change the record and the document.
type Check[R: (ClusterRecord, InstanceRecord)] = Callable[[Change[R]], None]

#: Awaited first in CreateDBCluster. Each returns None unless the request is one that it has to complete.
CREATIONS: list[Callable[[Call], Awaitable[Creation | None]]] = []
#: Run when a cluster is created, restored or modified.
CLUSTER_CHECKS: list[Check[ClusterRecord]] = []
#: Run when an instance is created or modified.
INSTANCE_CHECKS: list[Check[InstanceRecord]] = []
#: Run in RebootDBInstance.
REBOOT_CHECKS: list[Check[InstanceRecord]] = []
#: Run in DeleteDBCluster, before remaining instances make it fail. `record["final_snapshot"]` is a name or None.
DELETE_CHECKS: list[Check[ClusterRecord]] = []
#: Run in DeleteDBInstance with the record of the cluster, after the instance is marked.
INSTANCE_DELETIONS: list[Callable[[Manager, Document, ClusterRecord], None]] = []

#: Awaited once a cluster that is being deleted has no processes, while its directory is whole. They must be repeatable.
#: The deletion waits until they succeed.
BEFORE_DELETE: list[Callable[[Manager, ClusterRef, ClusterRecord], Awaitable[None]]] = []
#: Run inside the change that removes the record.
CLUSTER_CLEANUPS: list[Callable[[Manager, Document, ClusterRecord], None]] = []
INSTANCE_CLEANUPS: list[Callable[[Manager, Document, InstanceRecord], None]] = []
#: Run inside the change that renames a resource, with its new record and its old name.
CLUSTER_RENAMES: list[Callable[[Manager, Document, ClusterRecord, str], None]] = []
INSTANCE_RENAMES: list[Callable[[Manager, Document, InstanceRecord, str], None]] = []
#: Each returns whether unfinished work reads the volume of the named cluster, which may have stopped.
VOLUME_READERS: list[Callable[[Document, str], bool]] = []

#: Awaited in each pass of a cluster's reconciler once the directory exists, with or without processes. A pass follows
#: every change of the state, so a step must return at once if it has nothing to do.
CLUSTER_STEPS: list[Callable[[Manager, ClusterRef], Awaitable[None]]] = []

#: By kind, the functions that perform what `records.queue_operation` has queued; they get its arguments. Operations run
#: in order, while the cluster has a writer. One is repeated after a crash, and after any error but OperationError.
OPERATIONS: dict[str, Callable[[Manager, ClusterRef, OperationArguments], Awaitable[None]]] = {}

#: By `source["kind"]` of `new_cluster.add_cluster`, the functions that create a cluster's data directory, with its
#: cluster.json, from `source`. The directory is absent at each attempt. The reconciler sets name, ports and instances.
SOURCES: dict[str, Callable[[Manager, ClusterRef, Source], Awaitable[None]]] = {}

#: By the kind in its ARN, the function that adds a parameter group with a name, a description and values.
GROUP_BUILDERS: dict[str, Callable[[Document, str, str, Mapping[str, ParameterValue]], None]] = {}

#: Add members to the description of a cluster, or of one of its instances. They must not modify nested values in place.
CLUSTER_VIEWS: list[Callable[[Manager, ClusterRef, Params], Awaitable[None]]] = []
INSTANCE_VIEWS: list[Callable[[Manager, ClusterRef, Params], Awaitable[None]]] = []


@dataclass(frozen=True, slots=True)
class ResourceKind:
    """A kind of resource that can have tags. `exists` gets the name, and `not_found` is the code of the error."""

    exists: Callable[[Document, str], bool]
    not_found: str


#: By the word before the name in an ARN, such as "cluster-snapshot".
RESOURCE_KINDS: dict[str, ResourceKind] = {
    "cluster": ResourceKind(lambda document, name: name in document[CLUSTERS], "DBClusterNotFoundFault"),
    "db": ResourceKind(lambda document, name: name in map(str.lower, document[INSTANCES]), "DBInstanceNotFoundFault"),
}
