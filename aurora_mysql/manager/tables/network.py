"""The stored records of security groups, subnet groups, custom endpoints and the DNS identity."""

from typing import NotRequired, TypedDict


class SecurityGroupRule(TypedDict, total=False):
    """The stored members of EC2's SecurityGroupRule. A rule has one of the three sources."""

    SecurityGroupRuleId: str
    IsEgress: bool
    IpProtocol: str
    FromPort: int
    ToPort: int
    Description: str | None
    CidrIpv4: str
    CidrIpv6: str
    ReferencedGroupId: str


class SecurityGroup(TypedDict):
    GroupId: str
    GroupName: str
    Description: str
    rules: list[SecurityGroupRule]
    #: Present if the request that created the group named a VPC.
    VpcId: NotRequired[str]


class SubnetGroup(TypedDict):
    description: str
    subnets: list[str]
    vpc: NotRequired[str]


class ClusterEndpoint(TypedDict, total=False):
    """The members of DBClusterEndpoint that are not derived. A built-in endpoint has only the first three."""

    DBClusterIdentifier: str
    EndpointType: str
    Endpoint: str
    DBClusterEndpointIdentifier: str
    DBClusterEndpointResourceIdentifier: str
    CustomEndpointType: str
    StaticMembers: list[str]
    ExcludedMembers: list[str]


class DnsIdentity(TypedDict, total=False):
    """The id in all DNS names, and the certificate authority in PEM. It is empty until a zone is configured."""

    id: str
    key: str
    certificate: str
