"""The stored records of global clusters. Every region has a copy of the table, and merges the others' into it."""

from typing import NotRequired, TypedDict


class GlobalOptions(TypedDict, total=False):
    """The members of GlobalCluster that are stored as a request gives them."""

    Engine: str
    EngineVersion: str
    EngineLifecycleSupport: str
    DatabaseName: str
    StorageEncrypted: bool
    DeletionProtection: bool


class GlobalSettings(TypedDict):
    """Any region may change these. The highest `version` wins, and then the last `author` in the alphabet."""

    version: int
    author: str
    name: str
    attributes: GlobalOptions
    #: When the global cluster was deleted, or 0.
    deleted_s: float


class MemberFacts(TypedDict):
    """Only a member's own region changes these."""

    #: The region's names in the API, in the home cluster's map, and in the map of the member itself.
    region: str
    home_region: str
    cluster_region: str
    arn: str
    endpoint: str
    engine_version: str
    is_seeding: bool
    forwards_writes: bool


class GlobalMember(TypedDict):
    """A cluster that is or was part of a global cluster. Whether it is the writer is not stored."""

    facts: MemberFacts
    #: Counts the changes of `facts`.
    version: int
    #: Counts removals and returns, so it is odd while the member is removed. Any region may raise it.
    removals: int
    joined_s: float
    removed_s: float
    #: The resource id of the first member, from which this one's data descends.
    origin: str


def is_removed(member: GlobalMember) -> bool:
    return member["removals"] % 2 == 1


def mark_removed(member: GlobalMember, now_s: float) -> None:
    member["removals"], member["removed_s"] = member["removals"] | 1, now_s


class GlobalRecord(TypedDict):
    """A global cluster. `members` are by the resource ids of their clusters."""

    created_s: float
    settings: GlobalSettings
    members: dict[str, GlobalMember]


class Takeover(TypedDict):
    """A requested switchover or failover to this cluster. It is not begun after `until_s`."""

    from_arn: str
    allows_loss: bool
    until_s: float


class Membership(TypedDict):
    """A cluster's record has this until it has left the global cluster with the resource id `id`."""

    id: str
    #: The name of its region in its own map of the regions.
    cluster_region: str
    #: The home cluster's names of the regions in which other members have the data. `aurora-mysql status` reads this.
    home_regions: list[str]
    #: It is a secondary that has not yet got its first copy of the data.
    is_seeding: bool
    forwards_writes: bool
    #: The id in its map of the regions, and the last generation that an event has reported.
    database_id: NotRequired[str]
    generation: NotRequired[int]
    #: Its map has other regions. These may include one whose removal it has yet to carry out.
    has_regions: NotRequired[bool]
    takeover: NotRequired[Takeover]
